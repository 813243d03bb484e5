//! The version of a new PromptPack.

use semver::{BuildMetadata, Prerelease, Version};

use crate::Desired;
use serin_api::prompt_pack::{PromptPack, is_same_version, parse_version};
use serin_base::object::{Kind, Object, ObjectKey};

/// The version to publish, as a copy of `pack`, which had `old_version` before somebody edited it.
/// `in_prompts` is the version in the new `pack.json`. `Err`: the `requested` one exists.
pub fn new_version(
    desired: &Desired,
    pack: &Object,
    old_version: &str,
    requested: Option<&str>,
    in_prompts: Option<&str>,
) -> Result<String, String> {
    let name = pack.text("/spec/packName").unwrap_or_default();
    let is_other_pack =
        |key: &ObjectKey| key.kind == Kind::PROMPT_PACK && key.namespace == pack.namespace() && key.name != pack.name();
    let others = desired.objects.iter().filter(|(key, _)| is_other_pack(key)).map(|(_, other)| other.object());
    let siblings = others.filter(|other| other.text("/spec/packName") == Some(name));
    let siblings: Vec<String> = siblings.map(|pack| PromptPack::read(&pack).version).collect();
    let existing: Vec<&str> = siblings.iter().map(String::as_str).chain([old_version]).collect();
    match requested {
        Some(version) if exists(&existing, version) => Err(format!("{name} {version} already exists")),
        Some(version) => Ok(version.to_owned()),
        None => Ok(next_version(&existing, pack.text("/spec/version").into_iter().chain(in_prompts))),
    }
}

/// The first of `wanted` that is newer than all releases among `existing`, or else the next minor
/// version.
fn next_version<'a>(existing: &[&str], wanted: impl IntoIterator<Item = &'a str>) -> String {
    let versions = existing.iter().filter_map(|version| parse_version(version).ok());
    let newest = versions.max_by(|a, b| a.pre.is_empty().cmp(&b.pre.is_empty()).then(a.cmp_precedence(b)));
    let newest = newest.unwrap_or(Version::new(0, 0, 0));
    let is_newer = |version: &&str| parse_version(version).is_ok_and(|version| version.cmp_precedence(&newest).is_gt());
    if let Some(wanted) = wanted.into_iter().find(is_newer) {
        return wanted.to_owned();
    }
    let minor = if newest.pre.is_empty() { newest.minor + 1 } else { newest.minor };
    let next = Version { minor, patch: 0, pre: Prerelease::EMPTY, build: BuildMetadata::EMPTY, ..newest };
    let has_prefix = existing.iter().all(|version| version.starts_with('v'));
    format!("{}{next}", if has_prefix { "v" } else { "" })
}

/// Whether a pack with this version exists.
fn exists(existing: &[&str], version: &str) -> bool {
    existing.iter().any(|other| is_same_version(other, version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_the_next_minor_version() {
        for (existing, next) in [
            (&["1.0.0", "1.10.3", "1.9.0"][..], "1.11.0"),
            (&["v2.0.0"], "v2.1.0"),
            (&["v2.0.0", "2.1.0+x"], "2.2.0"),
            (&["2.0.0-rc.1", "1.4.0"], "1.5.0"),
            (&["2.0.0-rc.1"], "2.0.0"),
            (&["draft"], "0.1.0"),
        ] {
            assert_eq!(next_version(existing, []), next);
        }
    }

    #[test]
    fn a_version_that_somebody_has_written_counts_if_it_is_new() {
        assert_eq!(next_version(&["1.0.0"], ["1.0.0", "1.0.1", "2.0.0"]), "1.0.1");
        assert_eq!(next_version(&["1.0.0"], ["1.0.0", "next"]), "1.1.0");
        assert!(exists(&["v1.0.0"], "1.0.0") && !exists(&["v1.0.0"], "1.0.1"));
    }
}
