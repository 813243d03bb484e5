//! Generates `docs/reference/resource-fields.md` from the CustomResourceDefinitions.

use std::collections::BTreeSet;

use regex::Regex;
use serde_json::Value;

use super::{Resource, check_or_update, resources, resources_after};
use serin_test_support::foreign_crds::published;

const INTRODUCTION: &str = "\
<!-- Generated from deploy/helm/serin/files/crds. To update it: UPDATE_SCHEMA=1 cargo test --test it docs -->

# Resource fields

This page lists the fields of Serin's CRDs. The same descriptions are available in `kubectl explain` and in
[your editor](checks.md#editor-setup). A field is required only if its parent object is set.
";

const ABOUT_ADDED_FIELDS: &str = "\
AgentRollout is Serin's own resource. The other kinds come from Omnia, and Serin adds the following fields to their
`spec`. The tables mark these fields as **Serin only**.
[Limitations](installation.md#fields-that-omnias-crds-lack) apply in a cluster that uses Omnia's CRDs.
";

/// An object with more fields below it has a table of its own, so that paths stay short.
const MOST_NESTED_ROWS: usize = 10;

/// A field of a resource. Its path is relative to another field, such as `steps[].setWeight`.
struct Field<'a> {
    path: String,
    schema: &'a Value,
    is_required: bool,
}

impl<'a> Field<'a> {
    /// The fields directly below this one, or below each of its items.
    fn children(&self) -> Vec<Self> {
        let (object, separator) = self.schema.get("items").map_or((self.schema, "."), |items| (items, "[]."));
        let required = object["required"].as_array().map_or(&[][..], Vec::as_slice);
        let child = |(name, schema): (&String, &'a Value)| Self {
            path: format!("{}{separator}{name}", self.path),
            schema,
            is_required: required.iter().any(|it| it == name),
        };
        let mut children: Vec<Self> = object["properties"].as_object().into_iter().flatten().map(child).collect();
        children.sort_by(|a, b| a.path.cmp(&b.path));
        children
    }

    fn descendants(&self) -> Vec<Self> {
        let with_descendants = |child: Self| {
            let descendants = child.descendants();
            [child].into_iter().chain(descendants)
        };
        self.children().into_iter().flat_map(with_descendants).collect()
    }
}

/// `spec` and `status`.
fn parts(resource: &Resource) -> Vec<Field<'_>> {
    let part = |name: &str| {
        let schema = resource.schema["properties"].get(name)?;
        Some(Field { path: name.to_owned(), schema, is_required: false })
    };
    ["spec", "status"].into_iter().filter_map(part).collect()
}

/// The outermost fields that the CRD of this kind marks as missing from Omnia's.
fn added_fields(resource: &Resource) -> BTreeSet<String> {
    // The mark is a comment. It reaches the parser as a `!` at the end of the name.
    let marked = Regex::new(r"(?m)^( +\w+)(:.*)# not in Omnia$").unwrap();
    let all = resources_after(|text| marked.replace_all(text, "$1!$2").into_owned());
    let resource = all.iter().find(|other| other.kind == resource.kind).unwrap();
    let paths = parts(resource).into_iter().flat_map(|part| part.descendants()).map(|field| field.path);
    let added: BTreeSet<String> = paths.filter(|path| path.ends_with('!')).map(|path| path.replace('!', "")).collect();
    let is_nested = |path: &String| added.iter().any(|parent| is_below(path, parent));
    added.iter().filter(|path| !is_nested(path)).cloned().collect()
}

fn is_below(path: &str, parent: &str) -> bool {
    path.strip_prefix(parent).is_some_and(|rest| rest.starts_with(['.', '[']))
}

/// Plain text as Markdown that fits into the cell of a table.
fn escaped(text: &str) -> String {
    let special = Regex::new(r"[\\<*|\[]").unwrap();
    special.replace_all(&Vec::from_iter(text.split_whitespace()).join(" "), r"\$0").into_owned()
}

fn code(value: &Value) -> String {
    let text = value.as_str().filter(|text| !text.is_empty()).map_or_else(|| value.to_string(), str::to_owned);
    format!("`{}`", text.replace('|', r"\|"))
}

fn type_of(schema: &Value) -> String {
    match (schema["type"].as_str(), schema.get("additionalProperties")) {
        (Some("array"), _) => format!("list of {}s", type_of(&schema["items"])),
        (Some("object"), Some(values)) => format!("map of {}s", type_of(values)),
        (name, _) => name.unwrap_or("value").to_owned(),
    }
}

/// The description of a field, and what the API server enforces, as sentences.
fn sentences(schema: &Value) -> Vec<String> {
    let mut sentences = Vec::from_iter(schema["description"].as_str().map(escaped));
    if let Some(choices) = schema["enum"].as_array() {
        sentences.push(format!("Values: {}.", Vec::from_iter(choices.iter().map(code)).join(", ")));
    }
    let keywords = [
        ("default", "Default"),
        ("minimum", "Minimum"),
        ("maximum", "Maximum"),
        ("minItems", "Minimum items"),
        ("maxItems", "Maximum items"),
        ("maxLength", "Maximum length"),
    ];
    sentences.extend(keywords.iter().filter_map(|(key, name)| Some(format!("{name}: {}.", code(schema.get(key)?)))));
    sentences.extend(schema.get("items").map(self::sentences).unwrap_or_default());
    sentences
}

/// The messages of the validation rules of a field and of its items.
fn rules(schema: &Value) -> Vec<String> {
    let rules = [schema, &schema["items"]].map(|schema| schema["x-kubernetes-validations"].as_array());
    rules.into_iter().flatten().flatten().filter_map(|rule| rule["message"].as_str()).map(escaped).collect()
}

struct Tables<'a> {
    resource: &'a Resource,
    added: BTreeSet<String>,
}

impl Tables<'_> {
    fn title(&self, field: &Field) -> String {
        format!("{} `{}`", self.resource.kind, field.path)
    }

    fn mark(&self, field: &Field) -> Option<String> {
        let is_added = self.added.iter().any(|added| field.path == *added || is_below(&field.path, added));
        is_added.then(|| "**Serin only.**".to_owned())
    }

    fn row(&self, field: &Field, table: &Field, has_own_table: bool) -> String {
        let path = field.path[table.path.len()..].trim_start_matches(['[', ']', '.']);
        let mut text = Vec::from_iter(self.mark(field));
        text.extend(field.is_required.then(|| "Required.".to_owned()));
        text.extend(sentences(field.schema));
        let name = if has_own_table {
            format!("[`{path}`](#{})", super::links::anchor(&self.title(field)))
        } else {
            text.extend(rules(field.schema).iter().map(|rule| format!("Rule: {rule}.")));
            format!("`{path}`")
        };
        format!("| {name} | {} | {} |\n", type_of(field.schema), text.join(" "))
    }

    /// The table of an object, followed by those of the large objects in it.
    fn section(&self, object: &Field) -> String {
        let (mut rows, mut later) = (String::new(), String::new());
        for child in object.children() {
            let nested = child.descendants();
            let has_own_table = nested.len() > MOST_NESTED_ROWS;
            rows += &self.row(&child, object, has_own_table);
            if has_own_table {
                later += &self.section(&child);
            } else {
                rows.extend(nested.iter().map(|field| self.row(field, object, false)));
            }
        }
        let mut rules: String = rules(object.schema).iter().map(|rule| format!("* {rule}\n")).collect();
        if !rules.is_empty() {
            rules.insert_str(0, "\nThe API server also enforces these rules:\n\n");
        }
        format!("\n### {}\n\n| Field | Type | Description |\n|---|---|---|\n{rows}{rules}{later}", self.title(object))
    }

    fn chapter(&self) -> String {
        let Resource { kind, api_version, schema } = self.resource;
        let sections: String = parts(self.resource).iter().map(|part| self.section(part)).collect();
        format!("\n## {kind}\n\n{} Its `apiVersion` is `{api_version}`.\n{sections}", sentences(schema).join(" "))
    }

    fn row_of_added_fields(&self) -> Option<String> {
        let (kind, paths) = (&self.resource.kind, Vec::from_iter(self.added.iter().map(|path| format!("`{path}`"))));
        (!paths.is_empty()).then(|| format!("| {kind} | {} |\n", paths.join(", ")))
    }
}

#[test]
fn the_reference_has_the_fields_of_the_crds() {
    let mut resources = resources();
    // People write the other kinds, so they come first.
    resources.sort_by_key(|resource| (resource.kind == "AgentRollout", resource.kind.clone()));
    let tables = Vec::from_iter(resources.iter().map(|resource| Tables { resource, added: added_fields(resource) }));
    let added: String = tables.iter().filter_map(Tables::row_of_added_fields).collect();
    assert!(added.contains("`spec.framework.standalone`") && added.contains("`spec.metrics[].verdict`"), "{added}");
    let links = resources.iter().map(|Resource { kind, .. }| format!("[{kind}](#{})", kind.to_lowercase()));
    let (links, chapters) = (Vec::from_iter(links).join(", "), String::from_iter(tables.iter().map(Tables::chapter)));
    let added = format!("## Fields that Serin adds\n\n{ABOUT_ADDED_FIELDS}\n| Kind | Fields |\n|---|---|\n{added}");
    check_or_update("reference/resource-fields.md", &format!("{INTRODUCTION}\nKinds: {links}.\n\n{added}{chapters}"));
}

#[test]
fn each_field_has_a_description() {
    for resource in resources() {
        let fields = parts(&resource).into_iter().flat_map(|part| part.descendants());
        let is_described = |schema: &Value| [schema, &schema["items"]].iter().any(|it| it["description"].is_string());
        let missing = Vec::from_iter(fields.filter(|field| !is_described(field.schema)).map(|field| field.path));
        assert!(missing.is_empty(), "{} has no description of {missing:?}", resource.kind);
    }
}

#[test]
#[ignore = "needs SERIN_TEST_CRDS"]
fn the_unmarked_fields_of_an_agent_are_those_of_the_published_crd() {
    let ours = resources().into_iter().find(|resource| resource.kind == "AgentRuntime").unwrap();
    let theirs = published("omnia.altairalabs.ai_agentruntimes.yaml").expect("SERIN_TEST_CRDS is set");
    let theirs: Value = serde_saphyr::from_str(&theirs).unwrap();
    let schema = &theirs["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    let theirs = Field { path: "spec".to_owned(), schema, is_required: true }.descendants();
    let tables = Tables { resource: &ours, added: added_fields(&ours) };
    for field in parts(&ours)[0].descendants() {
        assert_eq!(tables.mark(&field).is_none(), theirs.iter().any(|it| it.path == field.path), "{}", field.path);
    }
}
