//! Sorts the documents of a rendered chart into applied, skipped and refused ones.

use std::collections::BTreeMap;

use serde_json::Value;

use super::Chart;
use crate::render::inputs::BuildInputs;
use serin_api::other_tools::HookTime;
use serin_base::ids::TreePath;
use serin_base::object::ObjectKey;
use serin_base::object::fields::{Lists, changes, put};
use serin_base::text::some_of;
use serin_manifest::decision::edit::read_documents;
use serin_manifest::load::skipped::{describe, skipped_digest};
use serin_manifest::{Diagnostic, Position, SkipRule, SkippedObjects};

struct RenderedDocument {
    text: String,
    value: Value,
    /// `None`: it is no object, which the loader reports.
    key: Option<ObjectKey>,
    hook: Option<HookTime>,
}

impl Chart {
    /// The documents that Serin applies. A second rendering reveals random values.
    pub(super) fn applied_documents(
        &self,
        inputs: &BuildInputs,
        outputs: &[String; 2],
        skipped: &mut SkippedObjects,
    ) -> Result<Vec<String>, Box<Diagnostic>> {
        let [first, second] = outputs.each_ref().map(|output| self.documents(output));
        let mut again = BTreeMap::<_, Vec<Value>>::new();
        second.into_iter().for_each(|it| again.entry(it.key).or_default().push(it.value));
        let (mut applied, mut refused) = (Vec::new(), Vec::new());
        for document in first {
            let again = again.get(&document.key).map(Vec::as_slice).unwrap_or_default();
            match document.key {
                Some(key) if self.rules.leaves_out(&key.kind, &key.name, document.hook) => {
                    skipped
                        .0
                        .extend(again.first().map(|again| (key, skipped_digest(common_fields(document.value, again)))));
                }
                _ if document.hook.is_some() || !again.contains(&document.value) => refused.push(document),
                _ => applied.push(document.text),
            }
        }
        self.refusal(inputs, &refused, |key| again.contains_key(&Some(key.clone())))
            .map_or(Ok(applied), |error| Err(error.into()))
    }

    fn documents(&self, output: &str) -> Vec<RenderedDocument> {
        let (path, output) = (TreePath::new("output.yaml"), format!("\n{output}"));
        let has_content =
            |text: &&str| text.lines().any(|line| !line.trim().is_empty() && !line.trim_start().starts_with('#'));
        let read = |text: &str| {
            let root = read_documents(&path, format!("{text}\n").as_bytes()).unwrap_or_default().pop();
            let (key, hook) = root.as_ref().and_then(|root| describe(root, &self.rules)).unzip();
            let value = root.map_or_else(|| text.into(), |root| root.into_value());
            RenderedDocument { text: text.to_owned(), value, key, hook: hook.flatten() }
        };
        // Helm trims each document, and puts more than one line break after some of them.
        output.split("\n---\n").filter(has_content).map(str::trim_end).map(read).collect()
    }

    /// One error for all `refused` documents, so that one flag can skip them.
    fn refusal(
        &self,
        inputs: &BuildInputs,
        refused: &[RenderedDocument],
        has_fixed_name: impl Fn(&ObjectKey) -> bool,
    ) -> Option<Diagnostic> {
        let (first, others) = refused.split_first()?;
        let name = |it: &RenderedDocument| {
            it.key.as_ref().map_or("a document".to_owned(), |key| format!("{} {:?}", key.kind.kind, key.name))
        };
        let (why, remedy) = match first.hook {
            Some(_) => {
                ("is a hook, and Serin runs none", "turn it off in the values, or run it from your pipeline and")
            }
            None => ("renders differently each time", "set its random or current values in the values, or"),
        };
        let more =
            others.first().map(|_| format!("; also refused: {}", some_of(others.iter().map(name)))).unwrap_or_default();
        let rule = |key: &ObjectKey| {
            if has_fixed_name(key) { SkipRule::of_object(&key.kind, &key.name) } else { SkipRule::of_kind(&key.kind) }
        };
        let skip = self.rules.how_to_skip(refused.iter().flat_map(|it| &it.key).map(rule));
        let template = self.template_of(&first.text, |path| inputs.files.contains_key(path));
        Some(
            Diagnostic::of_file(&template, Position::START, format!("{} {why}{more}", name(first)))
                .hint(format!("{remedy} {skip}")),
        )
    }
}

/// An object without its random values.
fn common_fields(mut one: Value, other: &Value) -> Value {
    changes("", &one, other, Lists::ByItem).keys().for_each(|field| put(&mut one, field, &"random".into()));
    one
}
