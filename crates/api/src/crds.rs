//! The CustomResourceDefinitions in `deploy/helm/serin/files/crds`, as part of the program.

use serde::Deserialize;
use serde::de::DeserializeOwned;

use serin_base::object::Kind;

/// The files that Serin needs, by name, in the order in which they are applied.
pub fn all() -> [(&'static str, &'static str); 4] {
    [
        ("agentrollouts.yaml", include_str!("../crds/agentrollouts.yaml")),
        ("agentruntimes.yaml", include_str!("../crds/agentruntimes.yaml")),
        ("promptpacks.yaml", include_str!("../crds/promptpacks.yaml")),
        ("rolloutanalyses.yaml", include_str!("../crds/rolloutanalyses.yaml")),
    ]
}

/// The files of Provider and ToolRegistry. Many clusters have these two CRDs from Omnia, also if
/// the others are from Serin. An upgrade must not replace them, so they are not in [`all`].
pub fn optional() -> [(&'static str, &'static str); 2] {
    [
        ("providers.yaml", include_str!("../crds/providers.yaml")),
        ("toolregistries.yaml", include_str!("../crds/toolregistries.yaml")),
    ]
}

/// Reads the schema of each version of a CustomResourceDefinition.
///
/// # Errors
/// If `crd` is not a CustomResourceDefinition, or the schema does not fit into `Schema`.
pub fn schemas<Schema: DeserializeOwned>(crd: &str) -> Result<Vec<(Kind, Schema)>, serde_saphyr::Error> {
    #[derive(Deserialize)]
    struct Crd<Schema> {
        spec: Spec<Schema>,
    }
    #[derive(Deserialize)]
    struct Spec<Schema> {
        group: String,
        names: Names,
        versions: Vec<ServedVersion<Schema>>,
    }
    #[derive(Deserialize)]
    struct Names {
        kind: String,
    }
    #[derive(Deserialize)]
    struct ServedVersion<Schema> {
        name: String,
        schema: Validation<Schema>,
    }
    #[derive(Deserialize)]
    struct Validation<Schema> {
        #[serde(rename = "openAPIV3Schema")]
        schema: Schema,
    }
    let Crd { spec: Spec { group, names, versions } } = serde_saphyr::from_str(crd)?;
    let kind = |version: &str| Kind::from_api_version(&format!("{group}/{version}"), &names.kind);
    Ok(versions.into_iter().map(|version| (kind(&version.name), version.schema.schema)).collect())
}
