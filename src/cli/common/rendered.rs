//! Reads the manifests that another tool has rendered, from a file or from stdin.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use crate::cli::common::exit::{ExitStatus, Failure, not_found};
use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_manifest::decision::edit::read_objects;

/// Enough for a chart with large CRDs.
const MAX_MIB: usize = 32;

/// The objects in `file`, where `-` is stdin. Those without a namespace get `namespace`.
pub(crate) fn read_rendered(here: &Path, file: &Path, namespace: &str) -> Result<Vec<Arc<Object>>, Failure> {
    let is_stdin = file == Path::new("-");
    let mut text = Vec::new();
    let name = if is_stdin { "stdin".to_owned() } else { file.display().to_string() };
    let mut read = |from: &mut dyn Read| from.take((MAX_MIB << 20) as u64 + 1).read_to_end(&mut text);
    let size = if is_stdin {
        read(&mut io::stdin())
    } else {
        File::open(here.join(file)).and_then(|mut opened| read(&mut opened))
    };
    let invalid = |why: String| Failure::message(ExitStatus::Findings, why);
    if size.map_err(|error| not_found(format!("cannot read {name}: {error}")))? > MAX_MIB << 20 {
        return Err(invalid(format!("{name} is larger than {MAX_MIB} MiB")).hint("render only the app of the agent"));
    }
    let objects = read_objects(&TreePath::new(&name), &text, namespace).map_err(|error| invalid(error.to_string()))?;
    if objects.is_empty() {
        return Err(invalid(format!("{name} has no Kubernetes objects"))
            .hint("pass the output of `helm template` or `kustomize build`"));
    }
    Ok(objects.into_iter().map(Arc::new).collect())
}
