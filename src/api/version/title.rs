//! Versions in words. Of the pods, only images are shown: other values can be secret.

use serde_json::Value;

use super::fields::FieldKind;
use super::{PACK, Version, VersionField};
use crate::text::{one_line, shorten};

/// How many digits of the digest of an image are shown, as by `docker images`.
const DIGEST_DIGITS: usize = 12;

/// The longest name of an image in a title.
const MAX_IMAGE: usize = 100;

impl Version {
    /// What this version changes in `stable`, such as `support 2.0.0`, `image bot:1.4 (was 1.3)` or
    /// `support 1.0.0 with other providers and variables`.
    pub(crate) fn title(&self, stable: &Self, namespace: &str) -> String {
        let changes = self.changes(stable, namespace);
        let has_other_pack = changes.contains(&PACK);
        let mut parts: Vec<String> = images(&changes).map(|field| self.image_change(stable, field)).collect();
        let head = if has_other_pack || parts.is_empty() { self.pack_ref().to_string() } else { parts.remove(0) };
        let is_named = |field: &&&VersionField| match field.kind {
            FieldKind::Reference { .. } => !has_other_pack,
            FieldKind::Image => false,
            FieldKind::Template => true,
        };
        let mut nouns: Vec<&str> = changes.iter().filter(is_named).map(|field| field.noun).collect();
        nouns.dedup();
        parts.extend((!nouns.is_empty()).then(|| format!("other {}", list(&nouns))));
        if parts.is_empty() { head } else { format!("{head} with {}", list(&parts)) }
    }

    /// This version as stable beside `candidate`, such as `support 1.0.0` or `image bot:1.3`.
    pub(crate) fn title_beside(&self, candidate: &Self, namespace: &str) -> String {
        match self.other_image(candidate) {
            None => self.pack_ref().to_string(),
            Some(image) if self.agrees_with(candidate, &[PACK], namespace) => format!("image {image}"),
            Some(image) => format!("{} with image {image}", self.pack_ref()),
        }
    }

    /// How the pods differ from those of `before`, such as `image bot:1.4 (was 1.3) and
    /// spec.runtime.extraEnv`. `None`: they do not.
    pub(crate) fn changes_of_pods(&self, before: &Self) -> Option<String> {
        let describe = |field: &VersionField| match field.kind {
            FieldKind::Reference { .. } => None,
            FieldKind::Image => Some(self.image_change(before, field)),
            FieldKind::Template => Some(format!("spec.{}", field.path)),
        };
        let changes: Vec<String> = self.changes(before, "").into_iter().filter_map(describe).collect();
        (!changes.is_empty()).then(|| list(&changes))
    }

    /// The first image that `other` does not have, such as `bot:1.4`.
    pub(crate) fn other_image(&self, other: &Self) -> Option<String> {
        images(&self.changes(other, "")).find_map(|field| self.get(field)).map(|image| Image::of(image).short())
    }

    fn image_change(&self, before: &Self, field: &VersionField) -> String {
        let noun = field.noun;
        match [self, before].map(|version| version.get(field).map(Image::of)) {
            [Some(new), Some(old)] if new.repository != old.repository => {
                format!("{noun} {} (was {})", new.full(), old.full())
            }
            [Some(new), Some(old)] => format!("{noun} {} (was {})", new.short(), old.version()),
            [Some(new), None] => format!("{noun} {} (was the default)", new.short()),
            [None, old] => format!("the default {noun} (was {})", old.map(|old| old.short()).unwrap_or_default()),
        }
    }
}

fn images<'a>(fields: &'a [&'static VersionField]) -> impl Iterator<Item = &'static VersionField> + 'a {
    fields.iter().copied().filter(|field| field.kind == FieldKind::Image)
}

/// `a`, `a and b`, `a, b and c`.
fn list(items: &[impl AsRef<str>]) -> String {
    match &items.iter().map(AsRef::as_ref).collect::<Vec<_>>()[..] {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        items => items.concat(),
    }
}

/// The name of an image.
struct Image {
    repository: String,
    /// The tag with its `:` and the start of the digest with its `@`, as far as they are set.
    ending: String,
}

impl Image {
    fn of(value: &Value) -> Self {
        let text = one_line(value.as_str().unwrap_or_default());
        let (name, digest) = text.split_once('@').unwrap_or((&text, ""));
        // A registry can have a port.
        let tag = name.rfind(':').filter(|at| !name[*at..].contains('/')).unwrap_or(name.len());
        let digits: String = digest.rsplit(':').take(1).flat_map(str::chars).take(DIGEST_DIGITS).collect();
        let at = if digits.is_empty() { "" } else { "@" };
        Self { repository: name[..tag].to_owned(), ending: format!("{}{at}{digits}", &name[tag..]) }
    }

    fn full(&self) -> String {
        shorten(&format!("{}{}", self.repository, self.ending), MAX_IMAGE)
    }

    /// Without registry and path.
    fn short(&self) -> String {
        shorten(&format!("{}{}", self.repository.rsplit('/').next().unwrap_or_default(), self.ending), MAX_IMAGE)
    }

    fn version(&self) -> String {
        shorten(if self.ending.is_empty() { "latest" } else { self.ending.trim_start_matches(':') }, MAX_IMAGE)
    }
}
