//! Reads the manifests that another tool has rendered, from a file or from stdin.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::cli::common::exit::{ExitStatus, Failure, not_found};
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_io::files;
use serin_manifest::decision::edit::read_objects;

/// Enough for a chart with large CRDs.
const MAX_MIB: usize = 32;

/// The objects in `file`, where `-` is stdin. Those without a namespace get `namespace`.
pub(crate) fn read_rendered(here: &Path, file: &Path, namespace: &str) -> Result<Vec<Arc<Object>>, Failure> {
    let is_stdin = file == Path::new("-");
    let name = if is_stdin { "stdin".to_owned() } else { file.display().to_string() };
    let limit = MAX_MIB << 20;
    let read = if is_stdin { files::read_from(io::stdin(), limit) } else { files::read(&here.join(file), limit) };
    let invalid = |why: String| Failure::message(ExitStatus::Findings, why);
    let text = read.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => {
            invalid(format!("{name} is larger than {MAX_MIB} MiB")).hint("render only the app of the agent")
        }
        _ => not_found(format!("cannot read {name}: {error}")),
    })?;
    let objects = read_objects(&TreePath::new(&name), &text, namespace).map_err(|error| invalid(error.to_string()))?;
    if objects.is_empty() {
        return Err(invalid(format!("{name} has no Kubernetes objects"))
            .hint("pass the output of `helm template` or `kustomize build`"));
    }
    Ok(objects.into_iter().map(Arc::new).collect())
}
