//! The schemas of the kinds that Serin validates, read from its CustomResourceDefinitions.
//!
//! The API server enforces the same schemas. Serin validates manifests first because the API server
//! gives no line numbers and drops misspelt fields without an error.

pub(crate) mod validate;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use serin_api::crds;
use serin_base::object::{Kind, SERVER_METADATA};

/// The keywords of structural OpenAPI v3 schemas that Serin's CRDs use. CEL rules are not
/// evaluated; `agent` and its sibling modules check the same in Rust.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Schema {
    #[serde(rename = "type")]
    pub(crate) kind: Option<Type>,
    #[serde(rename = "x-kubernetes-int-or-string")]
    pub(crate) is_int_or_string: bool,
    pub(crate) properties: BTreeMap<String, Self>,
    pub(crate) required: Vec<String>,
    pub(crate) additional_properties: Option<Box<Self>>,
    #[serde(rename = "x-kubernetes-preserve-unknown-fields")]
    pub(crate) preserves_unknown: bool,
    pub(crate) nullable: bool,
    pub(crate) items: Option<Box<Self>>,
    pub(crate) min_items: Option<usize>,
    pub(crate) max_items: Option<usize>,
    #[serde(rename = "x-kubernetes-list-type")]
    pub(crate) list_type: ListType,
    #[serde(rename = "x-kubernetes-list-map-keys")]
    pub(crate) list_map_keys: Vec<String>,
    #[serde(rename = "enum")]
    pub(crate) choices: Vec<Value>,
    pub(crate) minimum: Option<f64>,
    pub(crate) maximum: Option<f64>,
    pub(crate) min_length: Option<usize>,
    pub(crate) max_length: Option<usize>,
    #[serde(deserialize_with = "pattern")]
    pub(crate) pattern: Option<Regex>,
    pub(crate) format: Option<String>,
    // Only the schemas of packs use the fields from here on. `pack/fields.yaml` explains them.
    #[serde(rename = "is")]
    pub(crate) forms: Vec<String>,
    #[serde(rename = "open")]
    pub(crate) allows_other_fields: bool,
    pub(crate) required_any: Vec<String>,
    pub(crate) min_properties: Option<usize>,
    #[serde(rename = "must")]
    pub(crate) pattern_in_words: Option<String>,
}

/// `type` of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Type {
    Object,
    Array,
    String,
    Integer,
    Number,
    Boolean,
}

/// How the items of a list are identified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ListType {
    #[default]
    Atomic,
    Set,
    Map,
}

fn pattern<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Regex>, D::Error> {
    let pattern = String::deserialize(deserializer)?;
    // In Go, `\d` is an ASCII digit.
    Regex::new(&pattern.replace(r"\d", "[0-9]")).map(Some).map_err(serde::de::Error::custom)
}

/// The schemas of all kinds that Serin validates. Of other kinds, only the metadata is validated.
#[derive(Clone, Debug)]
pub(crate) struct Schemas {
    kinds: Vec<(Kind, Schema)>,
    pub(crate) metadata: Schema,
}

impl Schemas {
    /// The schemas of Serin's CRDs and of ConfigMaps.
    pub(crate) fn embedded() -> Self {
        // Parsing the CRDs takes longer than most commands and tests.
        static PARSED: LazyLock<Schemas> = LazyLock::new(|| {
            let files = crds::all().into_iter().chain(crds::optional());
            Schemas::from_crds(files.map(|(_, crd)| crd)).expect("the embedded CRDs are valid")
        });
        PARSED.clone()
    }

    pub(crate) fn from_crds<'a>(crds: impl IntoIterator<Item = &'a str>) -> Result<Self, serde_saphyr::Error> {
        let mut kinds: Vec<(Kind, Schema)> = vec![(Kind::CONFIG_MAP, serde_saphyr::from_str(CONFIG_MAP)?)];
        for crd in crds {
            kinds.extend(crds::schemas(crd)?);
        }
        kinds.iter_mut().for_each(|(_, schema)| add_common_fields(schema));
        let mut metadata: Schema = serde_saphyr::from_str(METADATA)?;
        SERVER_METADATA.iter().for_each(|field| metadata.add_open_field(field, None));
        Ok(Self { kinds, metadata })
    }

    /// The schema of a kind, and the version that it is for. `kind` may have another version.
    pub(crate) fn find(&self, kind: &Kind) -> Option<&(Kind, Schema)> {
        self.kinds.iter().find(|(known, _)| known.group == kind.group && known.kind == kind.kind)
    }

    /// All kinds.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = &Kind> {
        self.kinds.iter().map(|(kind, _)| kind)
    }

    /// The names of the known kinds in an API group.
    pub(crate) fn kinds_of<'a>(&'a self, group: &'a str) -> impl Iterator<Item = &'a str> {
        self.kinds.iter().filter(move |(kind, _)| kind.group == group).map(|(kind, _)| kind.kind.as_ref())
    }
}

/// The fields of `metadata` that users set. CRDs leave them to the API server.
const METADATA: &str = "
type: object
properties:
  name: { type: string }
  generateName: { type: string }
  namespace: { type: string }
  labels: { type: object, additionalProperties: { type: string } }
  annotations: { type: object, additionalProperties: { type: string } }
  finalizers: { type: array, items: { type: string } }
  ownerReferences: { type: array, items: { type: object, x-kubernetes-preserve-unknown-fields: true } }
";

const CONFIG_MAP: &str = "
type: object
properties:
  data: { type: object, additionalProperties: { type: string } }
  binaryData: { type: object, additionalProperties: { type: string } }
  immutable: { type: boolean }
";

/// Adds the fields that every object has. `metadata` is validated with its own schema, and `status`
/// is not applied.
fn add_common_fields(schema: &mut Schema) {
    let fields = [
        ("apiVersion", Some(Type::String)),
        ("kind", Some(Type::String)),
        ("metadata", Some(Type::Object)),
        ("status", None),
    ];
    fields.into_iter().for_each(|(name, kind)| schema.add_open_field(name, kind));
}

impl Schema {
    /// Adds a field whose content is not validated.
    fn add_open_field(&mut self, name: &str, kind: Option<Type>) {
        let field = Self { kind, preserves_unknown: true, ..Self::default() };
        self.properties.insert(name.to_owned(), field);
    }
}
