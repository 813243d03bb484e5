//! Versions in words. Only images, models and names are shown: other values can be secret.

use std::collections::BTreeSet;

use serde_json::Value;

use super::content::{ContentChange, checksum_at, without_hash};
use super::fields::FieldKind;
use super::{PACK, Version, VersionField, WORKLOAD_IMAGE, WORKLOAD_TEMPLATE};
use crate::workload::ReleaseStamp;
use serin_base::object::fields::changed_leaves;
use serin_base::object::{ImageRef, ObjectKey};
use serin_base::text::{counted, one_line, shorten};

/// How many digits of the digest of an image are shown, as by `docker images`.
const DIGEST_DIGITS: usize = 12;

/// The longest name of an image, a model or an object in a title.
const MAX_NAME: usize = 100;

/// How many edited objects or files a title names.
const MAX_OBJECTS: usize = 3;

impl Version {
    /// Its pack, such as `support 1.0.0`. Without one, its image, such as `image bot:1.3`.
    pub fn name(&self) -> String {
        match (self.get(PACK), self.workload_image()) {
            (Some(_), _) => self.pack_ref().to_string(),
            (None, Some(image)) => format!("image {image}"),
            (None, None) => "the Deployment".to_owned(),
        }
    }

    /// The image of the Deployment of a `workloadRef`, such as `bot:1.3`.
    pub fn workload_image(&self) -> Option<String> {
        self.get(WORKLOAD_IMAGE).map(|image| Image::of(image).short())
    }

    /// What this version changes in `stable`, such as `support 2.0.0`, `image bot:1.4 (was 1.3)`,
    /// `prompt.md edited` or `support 1.0.0 with other providers and variables`.
    pub fn title(&self, stable: &Self, namespace: &str) -> String {
        let stable = &stable.with_tags_of(&self.pod_template());
        let content = self.content_changes(stable, namespace);
        let mut renamed = stable.with_names_after(&content);
        let stamp = ReleaseStamp::of(&self.pod_template());
        if !stamp.is_empty() && !content.is_empty() {
            renamed = renamed.with_pod_template(|template| stamp.write_to(template));
        }
        let mut changes = self.changes(&renamed, namespace);
        let mut checksums = self.only_checksums(&renamed).unwrap_or_default();
        if !checksums.is_empty() {
            changes.retain(|field| *field != WORKLOAD_TEMPLATE);
        }
        // An edited ConfigMap explains its checksum. Nothing else shows that a Secret has changed.
        checksums.retain(|name| content.is_empty() || name.contains("secret"));
        let has_other_pack = changes.contains(&PACK);
        let mut parts: Vec<String> = images(&changes).map(|field| self.image_change(stable, field)).collect();
        let more = content.len().saturating_sub(MAX_OBJECTS);
        parts.extend(content.iter().take(MAX_OBJECTS).map(ContentChange::describe));
        parts.extend((more > 0).then(|| counted(more, "other edit")));
        let head = if has_other_pack || parts.is_empty() { self.name() } else { parts.remove(0) };
        parts.extend(checksums.iter().take(MAX_OBJECTS).map(|name| format!("a new {name}")));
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

    /// The checksum annotations that differ from `other`. `None`: more of the pod template differs.
    fn only_checksums(&self, other: &Self) -> Option<Vec<String>> {
        let leaves = changed_leaves(other.get(WORKLOAD_TEMPLATE)?, self.get(WORKLOAD_TEMPLATE)?);
        leaves.keys().map(|path| checksum_at(path).map(|name| shorten(name, MAX_NAME))).collect()
    }

    /// What a Deployment gets back when it returns from `failed` to this version, such as
    /// `image bot:1.3`. It has to fit into the subject of a commit.
    pub fn restored_from(&self, failed: &Self, namespace: &str) -> String {
        let content = failed.content_changes(self, namespace);
        let names = Vec::from_iter(content.iter().map(|change| without_hash(&change.before.name)));
        match (self.with_tags_of(&failed.pod_template()).other_image(failed), &names[..]) {
            (None, []) => "the previous pod settings".to_owned(),
            (None, [name]) => format!("the previous ConfigMap {name}"),
            (None, names) => format!("the previous {}", list(names)),
            (Some(image), []) => format!("image {image}"),
            (Some(image), names) => format!("{image} and the previous {}", list(names)),
        }
    }

    /// This version as stable beside `candidate`, such as `support 1.0.0` or `image bot:1.3`.
    pub fn title_beside(&self, candidate: &Self, namespace: &str) -> String {
        match self.other_image(candidate) {
            None => {
                let changes = candidate.content_changes(self, namespace);
                let model = changes.iter().find_map(ContentChange::models).map(|[old, _]| format!("model {old}"));
                model.unwrap_or_else(|| self.name())
            }
            Some(image) if self.agrees_with(candidate, &[PACK], namespace) => format!("image {image}"),
            Some(image) => format!("{} with image {image}", self.pack_ref()),
        }
    }

    /// How the pods differ from those of `before`, such as `image bot:1.4 (was 1.3) and
    /// spec.runtime.extraEnv`. `None`: they do not.
    pub fn changes_of_pods(&self, before: &Self) -> Option<String> {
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

    /// The first image or content that differs from `stable`, such as `bot:1.4` or `small-2`.
    pub fn first_difference(&self, stable: &Self, namespace: &str) -> Option<String> {
        self.other_image(&stable.with_tags_of(&self.pod_template())).or_else(|| {
            let change = self.content_changes(stable, namespace).into_iter().next()?;
            Some(change.models().map_or_else(|| change.describe(), |[_, new]| new))
        })
    }

    /// This version with the new names of generated ConfigMaps. They follow from the content, and
    /// are no change of their own.
    fn with_names_after(&self, changes: &[ContentChange<'_>]) -> Self {
        let mut text = self.to_value().to_string();
        for (before, after) in changes.iter().filter_map(|change| Some((change.before, change.after?))) {
            text = text.replace(&format!("{:?}", before.name), &format!("{:?}", after.name));
        }
        serde_json::from_str(&text).map_or_else(|_| self.clone(), |renamed| Self::read(&renamed))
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

impl ContentChange<'_> {
    /// Such as `model small-2 (was small-1)` or `prompt.md edited`.
    pub(crate) fn describe(&self) -> String {
        let ObjectKey { kind, name, .. } = self.before.key();
        let object = format!("{} {}", kind.kind, shorten(without_hash(&name), MAX_NAME));
        let Some(after) = self.after else {
            return format!("{object} {}", if self.before.is_from_git() { "removed from git" } else { "deleted" });
        };
        if let Some([old, new]) = self.models() {
            return format!("model {new} (was {old})");
        }
        let Some((old, new)) = self.before.pack.as_ref().zip(after.pack.as_ref()) else {
            return format!("{object} edited");
        };
        if old.version != new.version {
            return format!("{} {}", new.name, new.version);
        }
        let names: BTreeSet<&String> = old.files.keys().chain(new.files.keys()).collect();
        let files: Vec<_> = names.into_iter().filter(|name| old.files.get(*name) != new.files.get(*name)).collect();
        if old.files.is_empty() || new.files.is_empty() || !(1..=MAX_OBJECTS).contains(&files.len()) {
            return format!("files of {} {} edited", new.name, new.version);
        }
        format!("{} edited", list(&files))
    }

    /// The models before and after, if they differ.
    fn models(&self) -> Option<[String; 2]> {
        let (old, new) = self.before.model.as_ref().zip(self.after?.model.as_ref())?;
        (old != new).then(|| [old, new].map(|model| shorten(&one_line(model), MAX_NAME)))
    }
}

fn images<'a>(fields: &'a [&'static VersionField]) -> impl Iterator<Item = &'static VersionField> + 'a {
    fields.iter().copied().filter(|field| field.kind == FieldKind::Image)
}

/// Whether different edits can have this title or label, because it does not say what is new.
pub fn is_vague(title: &str) -> bool {
    let names_same_image = title.starts_with("image ") && title.contains(" with ") && !title.contains(" (was ");
    title.contains(" edited") || names_same_image
}

/// `a`, `a and b`, `a, b and c`.
fn list(items: &[impl AsRef<str>]) -> String {
    match &items.iter().map(AsRef::as_ref).collect::<Vec<_>>()[..] {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        items => items.concat(),
    }
}

/// An image, as titles show it.
struct Image {
    repository: String,
    name: String,
    /// The tag with its `:` and the start of the digest with its `@`, as far as they are set.
    ending: String,
}

impl Image {
    fn of(value: &Value) -> Self {
        let text = one_line(value.as_str().unwrap_or_default());
        let ImageRef { repository, name, tag, digest, .. } = ImageRef::parse(&text);
        let digits: String = digest.rsplit(':').take(1).flat_map(str::chars).take(DIGEST_DIGITS).collect();
        let ending = [[":", tag], ["@", &digits]].into_iter().filter(|[_, part]| !part.is_empty()).flatten().collect();
        Self { repository: repository.to_owned(), name: name.to_owned(), ending }
    }

    fn full(&self) -> String {
        shorten(&format!("{}{}", self.repository, self.ending), MAX_NAME)
    }

    /// Without registry and path.
    fn short(&self) -> String {
        shorten(&format!("{}{}", self.name, self.ending), MAX_NAME)
    }

    fn version(&self) -> String {
        shorten(if self.ending.is_empty() { "latest" } else { self.ending.trim_start_matches(':') }, MAX_NAME)
    }
}
