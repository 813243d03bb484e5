//! Which files a kustomization names.
//!
//! No flag keeps `kustomize` from requesting a URL, or from reading a directory outside of the
//! repository. So Serin accepts only fields that it knows, and checks each path in them.

use serde_json::Value;

use crate::render::inputs::{directory_of, is_below, resolve};
use serin_base::ids::TreePath;
use serin_base::spelling::did_you_mean;
use serin_manifest::decision::edit::read_documents;
use serin_manifest::{Diagnostic, Position};

/// The names that a kustomization can have.
pub const FILE_NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/// The fields that name no file.
const WITHOUT_PATHS: [&str; 16] = [
    "apiVersion",
    "kind",
    "metadata",
    "namePrefix",
    "nameSuffix",
    "namespace",
    "commonLabels",
    "labels",
    "commonAnnotations",
    "images",
    "imageTags",
    "replicas",
    "vars",
    "sortOptions",
    "generatorOptions",
    "buildMetadata",
];

/// The lists of files and of directories with a kustomization.
pub(in crate::render) const RESOURCES: [&str; 3] = ["resources", "bases", "components"];

const FILE_LISTS: [&str; 3] = ["crds", "configurations", "patchesStrategicMerge"];

const PATCH: &[&str] = &["path", "patch", "target", "options"];
const GENERATOR: &[&str] = &["name", "namespace", "behavior", "type", "options", "literals", "files", "envs", "env"];

/// The fields with objects that can name files, and all keys of these objects. `kustomize` would
/// also read `Path` as `path`.
const OBJECTS: [(&str, &[&str]); 6] = [
    ("patches", PATCH),
    ("patchesJson6902", PATCH),
    ("replacements", &["path", "source", "sourceValue", "targets"]),
    ("openapi", &["path", "version"]),
    ("configMapGenerator", GENERATOR),
    ("secretGenerator", GENERATOR),
];

/// A path in a kustomization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::render) struct NamedPath {
    /// From the root of the repository.
    pub(in crate::render) path: TreePath,
    pub(in crate::render) may_be_directory: bool,
    /// The error if it does not exist.
    pub(in crate::render) missing: Diagnostic,
}

impl NamedPath {
    /// The error if it is a file that `kustomize` does not read.
    pub(in crate::render) fn check_file(&self) -> Result<(), Box<Diagnostic>> {
        if is_below(&self.path, &directory_of(&self.missing.file)) {
            return Ok(());
        }
        let message = format!("{} is not in or below the directory of this kustomization", self.path);
        let error = Diagnostic { message, ..self.missing.clone() };
        Err(error.hint("give its directory a kustomization, and name that directory").into())
    }
}

/// The paths in the kustomization `file`.
pub(in crate::render) fn named_paths(file: &TreePath, contents: &[u8]) -> Result<Vec<NamedPath>, Box<Diagnostic>> {
    let documents = read_documents(file, contents)?;
    let [root] = &documents[..] else {
        return Err(Diagnostic::of_file(file, Position::START, "a kustomization must be one document").into());
    };
    let error = |field: &str, message: String| Diagnostic {
        field: field.to_owned(),
        ..Diagnostic::of_file(file, root.locate(field), message)
    };
    let refusal = |field: &str, message: &str, hint: &str| Box::new(error(field, message.to_owned()).hint(hint));
    let unknown = |field: &str, key: &str, known: &[&str]| {
        let hint = did_you_mean(key, known.iter().copied());
        Box::new(Diagnostic { hint, ..error(field, "unknown field".to_owned()) })
    };
    let Value::Object(fields) = root.clone().into_value() else {
        return Err(error("", "a kustomization must be an object".to_owned()).into());
    };
    let mut written: Vec<(String, &Value, bool)> = Vec::new();
    for (key, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
        let key = key.as_str();
        if RESOURCES.contains(&key) || FILE_LISTS.contains(&key) {
            let paths = items(key, value).filter(|(_, item)| key != FILE_LISTS[2] || !is_inline(item));
            written.extend(paths.map(|(field, item)| (field, item, RESOURCES.contains(&key))));
        } else if let Some((_, known)) = OBJECTS.iter().find(|(name, _)| *name == key) {
            for (field, item) in items(key, value) {
                for (name, inner) in item.as_object().into_iter().flatten().filter(|(_, inner)| !inner.is_null()) {
                    let field = format!("{field}.{name}");
                    if !known.contains(&name.as_str()) {
                        return Err(unknown(&field, name, known));
                    }
                    if ["path", "files", "envs", "env"].contains(&name.as_str()) {
                        written.extend(items(&field, inner).map(|(field, path)| (field, path, false)));
                    }
                }
            }
        } else if key.starts_with("helm") {
            let hint = "commit the output of `helm template` as a base, and keep this overlay on top of it";
            return Err(refusal(key, "Helm charts are not supported", hint));
        } else if ["generators", "transformers", "validators"].contains(&key) {
            if items(key, value).next().is_some() {
                let hint = "use the fields of the kustomization, such as `labels` or `patches`";
                return Err(refusal(key, "plugins are not supported", hint));
            }
        } else if !WITHOUT_PATHS.contains(&key) {
            let known = [&WITHOUT_PATHS[..], &RESOURCES, &FILE_LISTS, &OBJECTS.map(|(name, _)| name)].concat();
            return Err(unknown(key, key, &known));
        }
    }
    let directory = directory_of(file);
    let named = written.into_iter().map(|(field, value, may_be_directory)| {
        let text = value.as_str().ok_or_else(|| error(&field, "must be a path".to_owned()))?;
        let text = if field.contains(".files") { key_and_path(text).1 } else { text };
        if is_remote(text) {
            return Err(refusal(&field, "URLs are not supported", "commit the files to this repository"));
        }
        let outside =
            || refusal(&field, "the path is outside of the repository", "commit the files to this repository");
        let path = resolve(&directory, text).ok_or_else(outside)?;
        let missing = error(&field, format!("{path} not found")).hint("commit it; symbolic links are not followed");
        Ok(NamedPath { path, may_be_directory, missing })
    });
    named.collect()
}

/// The items of a list, or a single value, each with its field.
fn items<'v>(field: &str, value: &'v Value) -> impl Iterator<Item = (String, &'v Value)> + use<'v> {
    let found: Vec<(String, &Value)> = match value {
        Value::Array(items) => items.iter().enumerate().map(|(i, item)| (format!("{field}[{i}]"), item)).collect(),
        single => vec![(field.to_owned(), single)],
    };
    found.into_iter()
}

/// Whether an entry of `patchesStrategicMerge` is the patch itself, and not the name of a file.
pub(in crate::render) fn is_inline(entry: &Value) -> bool {
    entry.as_str().is_some_and(|text| text.contains('\n') || text.starts_with('{'))
}

/// The key and the path of an entry in `files` of a generator: `key=path`, or only the path.
pub(in crate::render) fn key_and_path(entry: &str) -> (&str, &str) {
    entry.split_once('=').unwrap_or_else(|| (entry.rsplit('/').next().unwrap_or(entry), entry))
}

/// Whether `kustomize` may take a path for an address, even if the repository has such a file.
fn is_remote(path: &str) -> bool {
    let first = path.split('/').next().unwrap_or_default();
    first.contains([':', '@']) || first.eq_ignore_ascii_case("github.com")
}
