//! Loads one file: splits it into documents, and validates the objects in them.

pub(crate) mod file_words;
pub(crate) mod foreign;
pub(crate) mod limits;
pub(crate) mod list;
pub(crate) mod object_rules;
pub mod skipped;
pub(crate) mod unbuilt;

use std::sync::{Arc, LazyLock};

use super::workload::rules::check_follow;
use serin_api::names::IGNORE_ANNOTATION;
use serin_api::workload::{WORKLOAD_KINDS, deployment_of};
use serin_base::encoding::{InvalidEncoding, decode};
use serin_base::ids::TreePath;
use serin_base::object::{Kind, Object, ObjectKey};

use super::file::{LoadedFile, Manifest, NamedObject, WorkloadRole};
use super::kinds::{agent, analysis_template, annotations, prompt_pack, provider_and_tools};
use super::rules::Rules;
use super::schema::Schemas;
use super::schema::validate::validate;
use super::syntax::documents::{Document, documents, has_json_name};
use super::syntax::look_alikes::OddWords;
use super::syntax::secrecy::{contains_secret, may_contain_secret};
use super::syntax::{
    CheckRule, Content, Diagnostic, Lines, Node, ParseBudget, Position, QUOTE_IT, Snippet, check_keys, end_of,
    parse_document,
};
use super::workload::rules::check_part;
use list::{is_list, items_of};
use object_rules::{Identity, identify, to_object};
use unbuilt::{has_marking_name, marker};

/// The default limit of etcd, in bytes. The API server refuses larger objects.
const MAX_OBJECT_BYTES: usize = 1_572_864;

/// Further diagnostics about a file are only counted.
const MAX_FILE_DIAGNOSTICS: usize = 1_000;

/// The number of documents in a file.
const MAX_DOCUMENTS: usize = 20_000;

/// Loads one file.
pub fn load_file(path: &TreePath, bytes: &[u8], rules: &Rules) -> LoadedFile {
    static SCHEMAS: LazyLock<Schemas> = LazyLock::new(Schemas::embedded);
    load_against(path, bytes, rules, &SCHEMAS)
}

pub(super) fn load_against(path: &TreePath, bytes: &[u8], rules: &Rules, schemas: &Schemas) -> LoadedFile {
    if bytes.len() > rules.max_file_bytes {
        return LoadedFile::too_large(path, rules.max_file_bytes);
    }
    let text = match decode(bytes) {
        Ok(text) => text,
        Err(error) => return invalid_encoding(path, &error, rules, schemas),
    };
    let text = &*text;
    let mut loader = Loader::new(path, text, rules, schemas);
    match documents(path, text) {
        _ if text.starts_with(object_rules::LFS_POINTER) => {
            let error = Diagnostic::of_file(path, Position::START, "Git LFS is not supported");
            loader.unreadable(error.hint("commit the file without LFS"));
        }
        Ok(documents) if documents.len() > MAX_DOCUMENTS => {
            let message = format!("must have at most {MAX_DOCUMENTS} documents, got {}", documents.len());
            loader.unreadable(Diagnostic::of_file(path, Position::START, message).hint("split the file"));
        }
        Ok(documents) => loader.documents(documents),
        Err(error) => loader.unreadable(error),
    }
    loader.finish()
}

/// Whether the same contents have the same meaning at both paths.
pub(super) fn is_read_alike(a: &TreePath, b: &TreePath) -> bool {
    has_json_name(a) == has_json_name(b) && has_marking_name(a) == has_marking_name(b)
}

fn invalid_encoding(path: &TreePath, error: &InvalidEncoding, rules: &Rules, schemas: &Schemas) -> LoadedFile {
    let before = error.before();
    let mut loader = Loader::new(path, before, rules, schemas);
    loader.hides_source |= may_contain_secret(&error.lossy);
    loader.unreadable(Diagnostic::of_file(path, end_of(before), error.to_string()).hint("save the file as UTF-8"));
    loader.finish()
}

struct Loader<'a> {
    file: LoadedFile,
    text: &'a str,
    /// The lines of `text`, once a diagnostic needs them.
    lines: Option<Lines<'a>>,
    rules: &'a Rules,
    schemas: &'a Schemas,
    budget: ParseBudget,
    /// The file may contain a Secret.
    has_secret: bool,
    /// The current document may be part of a Secret, so diagnostics do not show its lines.
    hides_source: bool,
    /// A document names the API group of agents, so the file is not one of another tool.
    names_our_group: bool,
    /// The number of diagnostics above [`MAX_FILE_DIAGNOSTICS`].
    omitted: usize,
}

impl<'a> Loader<'a> {
    fn new(path: &TreePath, text: &'a str, rules: &'a Rules, schemas: &'a Schemas) -> Self {
        let has_secret = may_contain_secret(text);
        Self {
            file: LoadedFile { bytes: text.len(), ..LoadedFile::empty(path) },
            text,
            lines: None,
            rules,
            schemas,
            budget: ParseBudget::of_file(text),
            has_secret,
            hides_source: has_secret,
            names_our_group: false,
            omitted: 0,
        }
    }

    fn finish(mut self) -> LoadedFile {
        self.file.cost = ParseBudget::of_file(self.text).cost_until(self.budget);
        let LoadedFile { path, objects, diagnostics, .. } = &mut self.file;
        if self.names_our_group || !objects.is_empty() {
            diagnostics.iter_mut().for_each(Diagnostic::claim);
        }
        if self.omitted > 0 {
            let end = Position { column: 1, ..end_of(self.text) };
            diagnostics.push(Diagnostic::of_file(path, end, format!("{} more problems are not shown", self.omitted)));
        }
        diagnostics.sort();
        diagnostics.dedup();
        diagnostics.shrink_to_fit();
        objects.shrink_to_fit();
        objects.sort_by(|a, b| a.key.cmp(&b.key));
        self.file
    }

    fn snippet(&mut self, at: Position) -> Option<Snippet> {
        if self.hides_source {
            return None;
        }
        let text = self.text;
        Snippet::of(self.lines.get_or_insert_with(|| Lines::new(text)), at)
    }

    fn report(&mut self, diagnostic: Diagnostic) {
        if self.file.diagnostics.len() >= MAX_FILE_DIAGNOSTICS {
            self.omitted += 1;
            return;
        }
        let snippet = self.snippet(diagnostic.position);
        let hint = match (diagnostic.hint, &snippet) {
            (Some(hint), Some(snippet)) if hint == QUOTE_IT => Some(format!("{hint}: \"{}\"", snippet.marked())),
            (hint, _) => hint,
        };
        self.file.diagnostics.push(Diagnostic { file: self.file.path.clone(), hint, snippet, ..diagnostic });
    }

    /// Reports an error that may hide objects.
    fn unreadable(&mut self, error: Diagnostic) {
        self.file.may_hide_objects = true;
        self.report(error);
    }

    fn documents(&mut self, documents: Vec<Document<'_>>) {
        let mut is_empty = true;
        for document in documents {
            // A document that cannot be parsed may be the rest of a Secret.
            self.hides_source = self.has_secret;
            let parsed = parse_document(document, &mut self.budget);
            is_empty &= parsed.as_ref().is_ok_and(|root| root.content == Content::Null);
            match parsed {
                Ok(root) => self.document(document, &root),
                Err(error) => self.unreadable(error),
            }
        }
        if is_empty && !self.file.may_hide_objects {
            // A command such as `helm template > file` leaves this if it fails.
            let message = "the file is empty, so any objects that it had are deleted";
            let warning = Diagnostic::new(Position::START, CheckRule::Suspicious, "", message);
            self.report(warning.hint("restore its content, delete it, or add it to .serinignore"));
        }
    }

    fn document(&mut self, document: Document<'_>, root: &Node) {
        let is_secret = contains_secret(root);
        self.has_secret |= is_secret;
        self.hides_source = is_secret || self.has_secret && may_contain_secret(document.text);
        let key = skipped::describe(root, self.rules).map(|(key, _)| key);
        if let Some(warning) = foreign::encrypted(root, key.as_ref(), self.rules) {
            self.report(warning);
        }
        if let Some(error) = marker(&self.file.path, root) {
            self.file.marks_unbuilt = true;
            self.unreadable(error);
        } else if is_list(root) {
            self.list(root);
        } else if root.content != Content::Null && !is_scenario(root) {
            self.object(root, None);
        }
    }

    fn list(&mut self, root: &Node) {
        let (items, mut errors) = items_of(root);
        if !errors.is_empty() {
            OddWords::of(root).explain(&mut errors);
        }
        errors.into_iter().for_each(|error| self.unreadable(error));
        for (i, item) in items.iter().enumerate() {
            if is_list(item) {
                let message = "a List in a List is not supported";
                let error =
                    Diagnostic::new(item.locate("kind"), CheckRule::NotAnObject, format!("items[{i}]"), message);
                self.unreadable(error.hint("move its items to the outer List"));
            } else if item.content != Content::Null {
                self.object(item, Some(i));
            }
        }
    }

    /// Loads one object, which may be an item of a List.
    fn object(&mut self, root: &Node, item: Option<usize>) {
        match skipped::describe(root, self.rules) {
            Some((key, hook)) if self.rules.leaves_out(&key.kind, &key.name, hook) => {
                self.file.skipped.push((key, skipped::skipped_digest(root.clone().into_value())));
            }
            Some((key, Some(_))) => {
                self.report(Diagnostic { object: Some(key.clone()), ..skipped::hook_error(root, &key, self.rules) });
                let (name_at, role) = (root.locate("metadata.name"), WorkloadRole::None);
                self.file.objects.push(NamedObject { key, name_at, name_snippet: None, manifest: None, role });
            }
            _ => self.validate(root, item),
        }
    }

    fn validate(&mut self, root: &Node, item: Option<usize>) {
        let mut found = check_keys(root);
        let Identity { kind, key, errors } = identify(root, self.rules, self.schemas);
        found.extend(errors);
        let object = kind.and_then(|kind| {
            // Without a valid name, the other fields are validated all the same.
            let namespace = key.as_ref().map_or(&self.rules.default_namespace, |key| &key.namespace);
            let name = key.as_ref().map_or("", |key| &key.name);
            validate_object(root, &ObjectKey::new(kind, namespace, name), self.rules, self.schemas, &mut found)
        });
        if key.is_none() {
            // A stray `---` in a Secret leaves a part without a kind.
            self.hides_source |= self.has_secret;
            self.names_our_group |= foreign::names_our_group(root);
        }
        let is_valid = !found.iter().any(Diagnostic::is_error);
        // An agent can refer to such an object whatever `kinds` allows.
        let may_be_part = key.as_ref().is_some_and(|key| WORKLOAD_KINDS.contains(&key.kind))
            && found.iter().all(|found| !found.is_error() || found.is_kind_refused());
        self.file.may_hide_objects |= key.is_none() || !may_be_part && found.iter().any(may_hide_object);
        let odd_words = OddWords::of(root);
        odd_words.explain(&mut found);
        if self.names_our_group || !found.iter().any(Diagnostic::is_foreign) {
            odd_words.report(&mut found);
        }
        let annotations = root.get("metadata").and_then(|metadata| metadata.get("annotations"));
        let ignored = annotations.and_then(|annotations| annotations.text(IGNORE_ANNOTATION));
        for diagnostic in found.into_iter().filter(|found| !annotations::ignores(ignored, found.rule)) {
            let field = match item {
                Some(i) if diagnostic.field.is_empty() => format!("items[{i}]"),
                Some(i) => format!("items[{i}].{}", diagnostic.field),
                None => diagnostic.field,
            };
            self.report(Diagnostic { field, object: key.clone(), ..diagnostic });
        }
        if let Some(key) = key {
            let name_at = root.locate("metadata.name");
            let object = object.filter(|_| is_valid || may_be_part).map(|it| self.rules.translate(it));
            let is_agent = key.kind == Kind::AGENT_RUNTIME && object.as_ref().and_then(deployment_of).is_some();
            let errors = object.as_ref().filter(|_| may_be_part).map(|it| check_part(it, root, self.rules));
            let manifest = object.map(|object| Arc::new(Manifest::new(object, self.file.path.clone(), root.at.line)));
            let role = match manifest.clone().zip(errors) {
                Some((manifest, mut errors)) => {
                    errors.iter_mut().for_each(|error| error.snippet = self.snippet(error.position));
                    WorkloadRole::Part(Box::new((manifest, errors)))
                }
                None if is_agent => WorkloadRole::Agent,
                None => WorkloadRole::None,
            };
            let manifest = manifest.filter(|_| is_valid);
            let name_snippet = self.snippet(name_at);
            self.file.objects.push(NamedObject { key, name_at, name_snippet, manifest, role });
        }
    }
}

/// Whether a document is a scenario of `serin test`, which can be in a file beside the manifests.
fn is_scenario(root: &Node) -> bool {
    (root.text("apiVersion"), root.text("kind")) == (Some("serin.dev/v1alpha1"), Some("Scenario"))
}

/// Validates everything but the identity of an object, and returns what is applied if there are no
/// errors.
fn validate_object(
    root: &Node,
    key: &ObjectKey,
    rules: &Rules,
    schemas: &Schemas,
    found: &mut Vec<Diagnostic>,
) -> Option<Object> {
    let (values, text_bytes) = root.size();
    // JSON has at least two characters around each value.
    let bytes = text_bytes + 2 * values;
    if bytes > MAX_OBJECT_BYTES {
        let message = format!("the object must have at most {MAX_OBJECT_BYTES} bytes, got {bytes}");
        found.push(root.diagnostic(CheckRule::InvalidField, "", message).hint("split it"));
        return None;
    }
    if let Some(metadata) = root.entry("metadata") {
        add_new(found, validate(&metadata.value, &schemas.metadata, &["metadata"], metadata.key_at));
    }
    found.extend(object_rules::check_metadata(root));
    found.extend(annotations::check(&key.kind, root));
    if let Some((_, schema)) = schemas.find(&key.kind) {
        let problems = validate(root, schema, &[], root.at);
        let is_advice = provider_and_tools::KINDS.contains(&key.kind);
        add_new(found, if is_advice { provider_and_tools::check(&key.kind, root, problems) } else { problems });
    }
    let (object, warnings) = to_object(root, key, schemas);
    found.extend(warnings);
    let mut object = object?;
    rules.preset.set_default(&mut object);
    let more = if key.kind == Kind::AGENT_RUNTIME {
        [agent::check(&object, root), check_follow(&object, root, rules)].concat()
    } else if key.kind == Kind::ROLLOUT_ANALYSIS {
        analysis_template::check(&object, root)
    } else if key.kind == Kind::PROMPT_PACK {
        prompt_pack::check(&object, root)
    } else if key.kind == Kind::CONFIG_MAP {
        object_rules::check_config_map(root)
    } else {
        Vec::new()
    };
    add_new(found, more);
    Some(object)
}

/// Whether the document may be about another object than it seems, for example because of a typo in
/// `namespace`.
fn may_hide_object(error: &Diagnostic) -> bool {
    let field = error.field.as_str();
    let is_identity = ["apiVersion", "kind", "metadata", "metadata.name", "metadata.namespace"].contains(&field);
    let is_beside_identity = field.starts_with("metadata.") || !field.contains(['.', '[']);
    // A cluster-scoped kind is not a typo.
    let is_identity = is_identity && error.rule != CheckRule::Unsupported;
    error.is_error() && (is_identity || error.rule == CheckRule::UnknownField && is_beside_identity)
}

/// Adds `more`, except for fields in which an earlier check has found an error.
fn add_new(found: &mut Vec<Diagnostic>, more: Vec<Diagnostic>) {
    let contains =
        |a: &str, b: &str| b.strip_prefix(a).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
    let invalid: Vec<String> = found.iter().filter(|found| found.is_error()).map(|found| found.field.clone()).collect();
    found.extend(more.into_iter().filter(|new| {
        new.rule == CheckRule::Unsupported
            || !invalid.iter().any(|field| contains(field, &new.field) || contains(&new.field, field))
    }));
}
