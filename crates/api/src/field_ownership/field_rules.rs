//! What the API server knows about the fields of the kinds that Serin writes: how it merges them,
//! and the defaults in CRDs.
//!
//! Only exceptions are listed. By default maps are merged field by field, and lists are replaced as
//! a whole.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::{Map, Value};

use crate::crds;
use serin_base::object::Kind;

/// How two values of one field are merged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Merge {
    /// A map is merged field by field, a list is replaced as a whole.
    #[default]
    Default,
    /// A map is replaced as a whole: `x-kubernetes-map-type: atomic`.
    Atomic,
    /// A list of maps is merged by these keys: `x-kubernetes-list-type: map`.
    ByKeys(Vec<String>),
    /// A list of scalars is merged as a set: `x-kubernetes-list-type: set`.
    Set,
}

/// The rule of a field, and the rules of the fields or items below it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FieldRule {
    pub merge: Merge,
    pub default: Option<Value>,
    pub fields: BTreeMap<String, Self>,
    items: Option<Box<Self>>,
}

static NO_RULE: FieldRule = FieldRule { merge: Merge::Default, default: None, fields: BTreeMap::new(), items: None };

impl FieldRule {
    /// The rules of the objects of a kind.
    pub fn of(kind: &Kind) -> &'static Self {
        static KINDS: LazyLock<BTreeMap<Kind, FieldRule>> = LazyLock::new(|| {
            let schemas = crds::all().map(|(_, crd)| crds::schemas::<Value>(crd).expect("the embedded CRDs are valid"));
            let custom = schemas.into_iter().flatten().map(|(kind, schema)| (kind, FieldRule::of_schema(&schema)));
            custom.chain(built_in_kinds()).map(|(kind, rule)| (kind, with_metadata(rule))).collect()
        });
        static OTHER_KIND: LazyLock<FieldRule> =
            LazyLock::new(|| with_metadata(map([("status", map([("conditions", list(["type"], []))]))])));
        KINDS.get(kind).unwrap_or(&OTHER_KIND)
    }

    fn of_schema(schema: &Value) -> Self {
        let merge = match (schema["x-kubernetes-map-type"].as_str(), schema["x-kubernetes-list-type"].as_str()) {
            (Some("atomic"), _) => Merge::Atomic,
            (_, Some("set")) => Merge::Set,
            (_, Some("map")) => {
                let keys = schema["x-kubernetes-list-map-keys"].as_array().into_iter().flatten();
                Merge::ByKeys(keys.filter_map(Value::as_str).map(str::to_owned).collect())
            }
            _ => Merge::Default,
        };
        let fields = schema["properties"].as_object().into_iter().flatten();
        let fields = fields.map(|(name, schema)| (name.clone(), Self::of_schema(schema)));
        Self {
            merge,
            default: schema.get("default").cloned(),
            fields: fields.filter(|(_, rule)| *rule != NO_RULE).collect(),
            items: schema.get("items").map(|items| Box::new(Self::of_schema(items))).filter(|rule| **rule != NO_RULE),
        }
    }

    /// The rule of a field below this one.
    pub fn field(&self, name: &str) -> &Self {
        self.fields.get(name).unwrap_or(&NO_RULE)
    }

    /// The rule of an item of this list.
    pub fn item(&self) -> &Self {
        self.items.as_deref().unwrap_or(&NO_RULE)
    }
}

/// The keys of a list item as JSON. `None` if the item lacks one.
pub fn item_key(item: &Value, keys: &[String]) -> Option<String> {
    let value_of = |key: &str| match item.get(key) {
        None if key == "protocol" => Some("TCP".into()),
        value => value.cloned(),
    };
    let keys: Option<Map<String, Value>> = keys.iter().map(|key| Some((key.clone(), value_of(key)?))).collect();
    serde_json::to_string(&keys?).ok()
}

fn map<const N: usize>(fields: [(&str, FieldRule); N]) -> FieldRule {
    FieldRule { fields: fields.map(|(name, rule)| (name.to_owned(), rule)).into(), ..FieldRule::default() }
}

fn list<const K: usize, const N: usize>(keys: [&str; K], fields: [(&str, FieldRule); N]) -> FieldRule {
    let merge = Merge::ByKeys(keys.map(str::to_owned).into());
    FieldRule { merge, items: Some(Box::new(map(fields))), ..FieldRule::default() }
}

fn atomic() -> FieldRule {
    FieldRule { merge: Merge::Atomic, ..FieldRule::default() }
}

fn with_metadata(mut rule: FieldRule) -> FieldRule {
    let finalizers = FieldRule { merge: Merge::Set, ..FieldRule::default() };
    let metadata = map([("finalizers", finalizers), ("ownerReferences", list(["uid"], []))]);
    rule.fields.insert("metadata".to_owned(), metadata);
    rule
}

fn built_in_kinds() -> [(Kind, FieldRule); 4] {
    let status = || map([("conditions", list(["type"], []))]);
    let template = with_metadata(map([("spec", pod())]));
    let deployment = map([("selector", atomic()), ("template", template)]);
    let service = map([("ports", list(["port", "protocol"], [])), ("selector", atomic())]);
    [
        (Kind::DEPLOYMENT, map([("spec", deployment), ("status", status())])),
        (Kind::SERVICE, map([("spec", service), ("status", status())])),
        (Kind::SERVICE_ACCOUNT, map([("secrets", list(["name"], []))])),
        (Kind::ROLE_BINDING, map([("roleRef", atomic())])),
    ]
}

fn pod() -> FieldRule {
    let resources = || map([("claims", list(["name"], []))]);
    let sources = ["configMapKeyRef", "fieldRef", "resourceFieldRef", "secretKeyRef"].map(|source| (source, atomic()));
    let containers = list(
        ["name"],
        [
            ("env", list(["name"], [("valueFrom", map(sources))])),
            ("ports", list(["containerPort", "protocol"], [])),
            ("resources", resources()),
            ("volumeDevices", list(["devicePath"], [])),
            ("volumeMounts", list(["mountPath"], [])),
        ],
    );
    map([
        ("containers", containers.clone()),
        ("hostAliases", list(["ip"], [])),
        ("imagePullSecrets", list(["name"], [])),
        ("initContainers", containers),
        ("nodeSelector", atomic()),
        ("resources", resources()),
        ("resourceClaims", list(["name"], [])),
        ("schedulingGates", list(["name"], [])),
        ("topologySpreadConstraints", list(["topologyKey", "whenUnsatisfiable"], [("labelSelector", atomic())])),
        ("volumes", list(["name"], [])),
    ])
}
