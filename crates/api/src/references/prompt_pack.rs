//! PromptPacks: finds the version that a `promptPackRef` selects.
//!
//! Versions are SemVer 2.0 with an optional `v`. Build metadata does not count, so `1.2.0` and
//! `v1.2.0` are equal. A cluster may have both. The choice must not depend on the order of a list,
//! or pods would be replaced again and again.

use std::cmp::Ordering;
use std::sync::Arc;

use semver::{BuildMetadata, Version};
use serde_json::Value;

use super::of_version::{PackTrack, PromptPackRef};
use crate::conditions::Reason;
use serin_base::object::{Kind, Object, ObjectKey};

/// The field of a PromptPack with the name that all versions of the pack share.
pub const PACK_NAME: &str = "/spec/packName";

/// The field of a PromptPack with the name of its ConfigMap.
pub const PACK_CONTENT: &str = "/spec/source/configMapRef/name";

/// The fields of an agent that name a pack by its [`PACK_NAME`].
pub const PACKS_OF_AGENT: [&str; 2] = ["/spec/promptPackRef/name", "/spec/rollout/candidate/promptPackRef/name"];

/// The file with the prompts.
pub const PACK_FILE: &str = "pack.json";

/// A read-only view of a PromptPack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PromptPack {
    /// `spec.version`, with its `v` if it has one.
    pub version: String,
    /// The name of the ConfigMap with the content, if the source is one.
    pub config_map: Option<String>,
    /// Why the controller of PromptPacks rejected the pack.
    pub rejected: Option<String>,
}

impl PromptPack {
    /// Reads the view from an object.
    pub fn read(object: &Object) -> Self {
        let is_config_map = object.text("/spec/source/type") == Some("configmap");
        let config_map = object.text(PACK_CONTENT).filter(|name| is_config_map && !name.is_empty());
        Self {
            version: object.text("/spec/version").unwrap_or_default().to_owned(),
            config_map: config_map.map(str::to_owned),
            rejected: rejected(object),
        }
    }

    /// The ConfigMap with the content of a pack, if its source is one.
    pub fn content_of(pack: &Object) -> Option<ObjectKey> {
        Some(ObjectKey::new(Kind::CONFIG_MAP, pack.namespace(), Self::read(pack).config_map?))
    }
}

/// Why a reference does not select a PromptPack.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PackError {
    /// The reference has a version and a track.
    #[error("promptPackRef {pack:?}: version and track are mutually exclusive")]
    VersionAndTrack {
        /// The name of the pack.
        pack: String,
    },
    /// No published version matches.
    #[error("PromptPack {pack:?} has no version {wanted} in namespace {namespace:?}{published}")]
    NoMatch {
        /// The name of the pack.
        pack: String,
        /// Such as `2.0.0` or `on the track stable`.
        wanted: String,
        /// The namespace of the agent.
        namespace: String,
        /// The versions of the pack.
        published: Published,
    },
}

impl PackError {
    /// The reason for the condition `PromptPackReady`.
    pub fn condition_reason(&self) -> Reason {
        match self {
            Self::VersionAndTrack { .. } => Reason::PromptPackRefInvalid,
            Self::NoMatch { .. } => Reason::PromptPackNotFound,
        }
    }
}

/// The published versions of a pack, for the end of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Published(Vec<String>);

impl std::fmt::Display for Published {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0.as_slice() {
            [] => f.write_str("; no versions found"),
            versions => write!(f, "; found {}", versions.join(", ")),
        }
    }
}

/// An invalid version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid version {text:?}: {why}")]
pub struct VersionError {
    text: String,
    why: String,
}

/// Parses a SemVer 2.0 version with an optional `v`.
///
/// # Errors
/// For all other texts, such as `1.2` and `v1`.
pub fn parse_version(text: &str) -> Result<Version, VersionError> {
    Version::parse(text.strip_prefix('v').unwrap_or(text))
        .map_err(|error| VersionError { text: text.to_owned(), why: error.to_string() })
}

/// A semantic version without a leading `v` and without build metadata. Other texts stay as they
/// are.
pub fn canonical_version(text: &str) -> String {
    parse_version(text)
        .map_or_else(|_| text.to_owned(), |version| Version { build: BuildMetadata::EMPTY, ..version }.to_string())
}

/// Whether two versions are the same text or have equal precedence.
pub fn is_same_version(a: &str, b: &str) -> bool {
    a == b || matches!((parse_version(a), parse_version(b)), (Ok(a), Ok(b)) if a.cmp_precedence(&b).is_eq())
}

/// Whether version `a` is newer than `b`. Texts that are no versions are neither newer nor older.
pub fn is_newer_version(a: &str, b: &str) -> bool {
    matches!((parse_version(a), parse_version(b)), (Ok(a), Ok(b)) if a.cmp_precedence(&b).is_gt())
}

/// The newest pack on a release channel. Of several with equal precedence, the first by object
/// name.
fn newest<'a>(packs: &[&'a Arc<Object>], track: PackTrack) -> Option<&'a Arc<Object>> {
    packs
        .iter()
        .filter_map(|pack| Some((parse_version(pack.text("/spec/version")?).ok()?, *pack)))
        .filter(|(version, _)| track == PackTrack::Prerelease || version.pre.is_empty())
        .max_by(|(a, left), (b, right)| a.cmp_precedence(b).then_with(|| right.name().cmp(left.name())))
        .map(|(_, pack)| pack)
}

/// The pack with a version. The same text goes before equal precedence, then the oldest object: a
/// copy must not replace the prompt of all agents. Then the first object name.
fn with_version<'a>(packs: &[&'a Arc<Object>], version: &str) -> Option<&'a Arc<Object>> {
    let text = |pack: &Object| pack.text("/spec/version").unwrap_or_default().to_owned();
    let same = packs.iter().copied().filter(|pack| is_same_version(&text(pack), version));
    // In UTC and without fractions, so times sort as strings.
    let created = |pack: &Object| pack.text("/metadata/creationTimestamp").map(str::to_owned);
    same.min_by_key(|pack| (text(pack) != version, created(pack), pack.name().to_owned()))
}

/// The pack in `namespace` that a reference selects: by version, or the newest on a track. The
/// default track is `stable`.
///
/// Packs are found by `spec.packName`, not by label.
///
/// # Errors
/// If no pack matches, or the reference has a version and a track.
pub fn resolve_pack<'a>(
    packs: impl IntoIterator<Item = &'a Arc<Object>>,
    namespace: &str,
    reference: &PromptPackRef,
) -> Result<&'a Arc<Object>, PackError> {
    let version = reference.version.as_deref().filter(|version| !version.is_empty());
    if version.is_some() && reference.track.is_some() {
        return Err(PackError::VersionAndTrack { pack: reference.name.clone() });
    }
    let is_named = |pack: &&Arc<Object>| {
        pack.namespace() == namespace && pack.text("/spec/packName") == Some(reference.name.as_str())
    };
    let packs: Vec<&Arc<Object>> = packs.into_iter().filter(is_named).collect();
    let track = reference.track.unwrap_or(PackTrack::Stable);
    let found = match version {
        Some(version) => with_version(&packs, version),
        None => newest(&packs, track),
    };
    found.ok_or_else(|| PackError::NoMatch {
        pack: reference.name.clone(),
        wanted: version.map_or_else(|| format!("on the track {}", track.as_str()), str::to_owned),
        namespace: namespace.to_owned(),
        published: Published(versions(&packs)),
    })
}

/// The versions of the packs, oldest first.
fn versions(packs: &[&Arc<Object>]) -> Vec<String> {
    let mut versions: Vec<&str> = packs.iter().filter_map(|pack| pack.text("/spec/version")).collect();
    versions.sort_by(|a, b| match (parse_version(a), parse_version(b)) {
        (Ok(left), Ok(right)) => left.cmp_precedence(&right).then_with(|| a.cmp(b)),
        (Ok(_), Err(_)) => Ordering::Less,
        (Err(_), Ok(_)) => Ordering::Greater,
        (Err(_), Err(_)) => a.cmp(b),
    });
    versions.dedup();
    versions.into_iter().map(str::to_owned).collect()
}

fn rejected(object: &Object) -> Option<String> {
    let conditions = object.at("/status/conditions").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    let invalid = conditions.iter().find(|condition| {
        condition.get("type").and_then(Value::as_str) == Some("SchemaValid")
            && condition.get("status").and_then(Value::as_str) == Some("False")
    });
    if let Some(condition) = invalid {
        let message = condition.get("message").and_then(Value::as_str).filter(|message| !message.is_empty());
        return Some(message.unwrap_or("the content is invalid").to_owned());
    }
    (object.text("/status/phase") == Some("Failed")).then(|| "status.phase is Failed".to_owned())
}

/// The advice for an edit of a version that is in use. `command` makes a new version.
pub fn how_to_publish(command: Option<&str>) -> String {
    let how =
        command.map_or("add a PromptPack with its own ConfigMap".to_owned(), |command| format!("run `{command}`"));
    format!("to roll out the change as a new version, {how}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pack(object: &str, version: &str) -> Arc<Object> {
        let object = Object::from_value(json!({
            "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "PromptPack",
            "metadata": {"name": object, "namespace": "shop"},
            "spec": {"packName": "support", "version": version, "source": {"type": "configmap"}},
        }));
        Arc::new(object.unwrap())
    }

    fn packs(versions: &[&str]) -> Vec<Arc<Object>> {
        versions.iter().enumerate().map(|(i, version)| pack(&format!("pp-{i}"), version)).collect()
    }

    fn reference(version: Option<&str>, track: Option<PackTrack>) -> PromptPackRef {
        PromptPackRef { name: "support".into(), version: version.map(str::to_owned), track }
    }

    fn resolved(versions: &[&str], version: Option<&str>, track: Option<PackTrack>) -> Result<String, PackError> {
        let packs = packs(versions);
        resolve_pack(&packs, "shop", &reference(version, track)).map(|pack| PromptPack::read(pack).version)
    }

    #[test]
    fn versions_are_semver_with_an_optional_v() {
        for text in ["1.2.3", "v1.2.3", "1.2.3-beta.1", "1.2.3+build.7", "1.0.0-a-b"] {
            assert!(parse_version(text).is_ok(), "{text}");
        }
        for text in ["v1", "1", "1.2", "not-a-version", "vv1.2.3", "V1.2.3", "01.2.3", "1.2.3-01", " 1.2.3", ""] {
            assert!(parse_version(text).is_err(), "{text}");
        }
        assert_eq!(
            parse_version("1.2").unwrap_err().to_string(),
            r#"invalid version "1.2": unexpected end of input while parsing minor version number"#
        );
    }

    #[test]
    fn versions_are_the_same_by_text_or_by_precedence() {
        for (a, b, same) in [
            ("1.2.3", "1.2.3", true),
            ("v1.5.0", "1.5.0", true),
            ("v2.0.0", "2.0.0", true),
            ("1.2.3+a", "1.2.3+b", true),
            ("1.2.3", "1.2.4", false),
            ("1.0.0-rc.1", "1.0.0", false),
            ("draft", "draft", true),
            ("draft", "final", false),
            ("1.0.0", "latest", false),
            ("v1", "1.0.0", false),
        ] {
            assert_eq!(is_same_version(a, b), same, "{a} {b}");
            assert_eq!(is_same_version(b, a), same, "{b} {a}");
        }
    }

    #[test]
    fn only_versions_can_be_newer() {
        for (a, b, newer) in [
            ("1.1.0", "1.0.0", true),
            ("1.0.0", "1.1.0", false),
            ("1.0.0", "1.0.0", false),
            ("v1.1.0", "1.0.0", true),
            ("1.0.0+b", "1.0.0+a", false),
            ("1.0.0", "1.0.0-rc.1", true),
            ("1.0.0-rc.10", "1.0.0-rc.2", true),
            ("latest", "1.0.0", false),
            ("1.0.0", "latest", false),
        ] {
            assert_eq!(is_newer_version(a, b), newer, "{a} {b}");
        }
    }

    #[test]
    fn a_version_matches_with_and_without_v() {
        assert_eq!(resolved(&["v1.5.0"], Some("1.5.0"), None).unwrap(), "v1.5.0");
        let published = ["1.2.0", "1.2.5", "1.3.0"];
        assert_eq!(resolved(&published, Some("1.2.5"), None).unwrap(), "1.2.5");
        assert_eq!(resolved(&published, Some("1.3.0"), None).unwrap(), "1.3.0");
        let missing = resolved(&published, Some("9.9.9"), None).unwrap_err();
        assert_eq!(missing.condition_reason(), Reason::PromptPackNotFound);
        assert_eq!(
            missing.to_string(),
            r#"PromptPack "support" has no version 9.9.9 in namespace "shop"; found 1.2.0, 1.2.5, 1.3.0"#
        );
    }

    #[test]
    fn a_track_selects_its_newest_version() {
        let published = ["1.0.0", "1.1.0", "2.0.0-beta.1", "not-a-version"];
        assert_eq!(resolved(&published, None, Some(PackTrack::Stable)).unwrap(), "1.1.0");
        assert_eq!(resolved(&published, None, Some(PackTrack::Prerelease)).unwrap(), "2.0.0-beta.1");
        assert_eq!(resolved(&["1.2.5", "1.3.0"], None, Some(PackTrack::Prerelease)).unwrap(), "1.3.0");
        let candidates = ["1.0.0-rc.1", "1.0.0-rc.2"];
        assert_eq!(resolved(&candidates, None, Some(PackTrack::Prerelease)).unwrap(), "1.0.0-rc.2");
        assert!(matches!(resolved(&candidates, None, Some(PackTrack::Stable)), Err(PackError::NoMatch { .. })));
        assert!(matches!(resolved(&[], None, None), Err(PackError::NoMatch { .. })));
    }

    #[test]
    fn the_default_track_is_stable() {
        let published = ["1.2.0", "1.3.0", "1.4.0-rc.1"];
        assert_eq!(resolved(&published, None, None).unwrap(), "1.3.0");
        assert_eq!(resolved(&published, Some(""), None).unwrap(), "1.3.0");
        assert_eq!(
            resolved(&["1.4.0-rc.1"], None, None).unwrap_err().to_string(),
            r#"PromptPack "support" has no version on the track stable in namespace "shop"; found 1.4.0-rc.1"#
        );
    }

    #[test]
    fn version_and_track_are_mutually_exclusive() {
        let error = resolved(&["1.0.0"], Some("1.0.0"), Some(PackTrack::Stable)).unwrap_err();
        assert_eq!(error.condition_reason(), Reason::PromptPackRefInvalid);
        assert!(error.to_string().contains("mutually exclusive"));
    }

    #[test]
    fn the_order_of_packs_does_not_matter() {
        let mut packs = vec![pack("b", "v1.2.0"), pack("a", "1.2.0+x"), pack("c", "1.2.0")];
        for _ in 0..packs.len() {
            packs.rotate_left(1);
            let resolve = |version| resolve_pack(&packs, "shop", &reference(version, None)).unwrap().name();
            assert_eq!(resolve(None), "a");
            assert_eq!(resolve(Some("1.2.0")), "c", "the same text comes first");
            assert_eq!(resolve(Some("1.2.0+y")), "a");
        }
    }

    #[test]
    fn packs_are_found_by_name_and_namespace_not_by_label() {
        let mut foreign = Object::clone(&pack("foreign", "9.0.0"));
        foreign.set(&["spec", "packName"], "other");
        foreign.set(&["metadata", "labels", crate::names::PROMPT_PACK_LABEL], "support");
        let mut elsewhere = Object::clone(&pack("elsewhere", "8.0.0"));
        elsewhere.set(&["metadata", "namespace"], "another");
        let packs = vec![Arc::new(foreign), Arc::new(elsewhere), pack("ours", "1.0.0")];
        assert_eq!(resolve_pack(&packs, "shop", &reference(None, None)).unwrap().name(), "ours");
    }

    #[test]
    fn a_rejected_pack_has_a_reason() {
        let mut object = Object::clone(&pack("p", "1.0.0"));
        assert_eq!(PromptPack::read(&object).rejected, None);
        object.set(&["status", "phase"], "Active");
        assert_eq!(PromptPack::read(&object).rejected, None);
        object.set(&["status", "phase"], "Failed");
        assert_eq!(PromptPack::read(&object).rejected.as_deref(), Some("status.phase is Failed"));
        let condition = json!([{"type": "SchemaValid", "status": "False", "message": "prompts: required"}]);
        object.set(&["status", "conditions"], condition);
        assert_eq!(PromptPack::read(&object).rejected.as_deref(), Some("prompts: required"));
    }
}
