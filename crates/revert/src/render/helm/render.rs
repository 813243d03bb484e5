//! Runs `helm template`.

use std::sync::{Arc, LazyLock};

use regex::Regex;
use serde_json::Value;

use super::Chart;
use crate::render::inputs::{BuildInputs, is_below, join};
use crate::render::output::{BuildRemarks, values};
use crate::render::program;
use crate::render::program::{COPY, Program, ProgramFailure};
use serin_base::ids::TreePath;
use serin_manifest::{Diagnostic, Position};

const SCHEMA_FILE: &str = "values.schema.json";

/// The drafts of JSON Schema, which Helm has built in.
static DRAFT: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^https?://json-schema\.org/(draft-0[467]/|draft/2019-09/|draft/2020-12/)?schema#?$")
        .expect("a valid pattern")
});

/// An action that reads the clock, with the text before and after `now`.
static READS_CLOCK: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"(\{\{-?\s*(?:[^"`}/]*[\s(])?)now([\s|)}])"#).expect("a valid pattern"));

/// A template in an error of Helm, with its line: `chart/templates/a.yaml:3`.
static PLACE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"[^\s/(]+/((?:charts/[^\s:]+/)?templates/[^\s:)]+)(?::([0-9]+))?").expect("a valid pattern")
});

impl Chart {
    /// The documents that Serin applies, or why there are none. The outer error says why Helm
    /// cannot run now.
    pub(in crate::render) fn render(
        &self,
        inputs: &BuildInputs,
        remarks: &mut BuildRemarks,
    ) -> Result<Result<Vec<String>, Diagnostic>, String> {
        let inputs = &match self.with_linked_files(inputs) {
            Ok(inputs) => inputs,
            Err(refusal) => return Ok(Err(*refusal)),
        };
        let outputs = match self.render_twice(inputs, remarks) {
            Ok(outputs) => outputs,
            Err(ProgramFailure::Inputs(why)) => return Ok(Err(self.failure(inputs, &why))),
            Err(ProgramFailure::Machine(why)) => return Err(why),
        };
        Ok(match self.applied_documents(inputs, &outputs, &mut remarks.skipped) {
            // An empty output would prune all objects.
            Ok(documents) if documents.is_empty() => {
                Err(self.failure(inputs, "its output has no object that Serin applies"))
            }
            result => result.map_err(|refusal| *refusal),
        })
    }

    /// The first rendering also validates the values.
    fn render_twice(&self, inputs: &BuildInputs, remarks: &mut BuildRemarks) -> Result<[String; 2], ProgramFailure> {
        let unvalidated =
            |inputs: &BuildInputs| program::run(&self.program(inputs, &["--skip-schema-validation"]), inputs);
        let first = match self.file_that_may_download(inputs) {
            Some(file) => {
                let has_schema = inputs.files.contains_key(&join(&self.directory, SCHEMA_FILE));
                remarks.schema = has_schema
                    .then(|| format!("the values are not validated, because {file} may refer to a remote schema"));
                unvalidated(inputs)
            }
            None => match program::run(&self.program(inputs, &[]), inputs) {
                Err(ProgramFailure::Inputs(why)) if !self.settings.enforce_schema && why.contains("schema(s)") => {
                    remarks.schema = Some(format!("{why}; to refuse such a commit, set `helm.enforceSchema`"));
                    unvalidated(inputs)
                }
                result => result,
            },
        };
        Ok([first?, unvalidated(&at_later_time(inputs))?])
    }

    /// Helm follows the references of a schema to any URL or file. An archive can contain a schema.
    fn file_that_may_download<'i>(&self, inputs: &'i BuildInputs) -> Option<&'i TreePath> {
        let may_download = |(path, text): &(&TreePath, &Arc<[u8]>)| {
            let is_self_contained = || serde_json::from_slice(text).is_ok_and(|schema| is_self_contained(&schema));
            path.as_str().ends_with(".tgz") || path.as_str().ends_with(SCHEMA_FILE) && !is_self_contained()
        };
        inputs.files.iter().filter(|(path, _)| is_below(path, &self.directory)).find(may_download).map(|(path, _)| path)
    }

    pub(in crate::render) fn release_name(&self, inputs: &BuildInputs) -> String {
        let chart =
            inputs.files.get(&self.file()).and_then(|text| values(&self.file(), text).pop()).unwrap_or_default();
        self.settings.release_name.as_deref().or(chart["name"].as_str()).unwrap_or_default().to_owned()
    }

    fn program(&self, inputs: &BuildInputs, flags: &[&str]) -> Program {
        let mut arguments = Vec::from_iter(["template", "--skip-tests"].iter().chain(flags).map(|it| (*it).to_owned()));
        arguments.extend([
            format!("--namespace={}", self.rules.default_namespace),
            format!("--kube-version={}", self.settings.kube_version),
        ]);
        arguments.extend(
            built_in_kinds().chain(self.settings.api_versions.clone()).map(|api| format!("--api-versions={api}")),
        );
        arguments.extend(self.values[1..].iter().map(|file| format!("--values={COPY}/{file}")));
        arguments.extend(self.settings.set.iter().map(|assignment| format!("--set={assignment}")));
        arguments.extend(["--".to_owned(), self.release_name(inputs), format!("./{COPY}/{}", self.directory)]);
        Program { name: "helm", version: "3.16", arguments }
    }

    /// The diagnostic for what Helm has said, at the template that it names.
    fn failure(&self, inputs: &BuildInputs, why: &str) -> Diagnostic {
        let named = PLACE.captures(why).and_then(|found| {
            let line = found.get(2).and_then(|line| line.as_str().parse().ok()).unwrap_or(1);
            Some((inputs.files.get_key_value(&join(&self.directory, &found[1]))?.0.clone(), line))
        });
        let values =
            self.values.iter().find(|file| why.contains(&format!("{COPY}/{file}"))).map(|file| (file.clone(), 1));
        let (file, line) = named.or(values).unwrap_or_else(|| (self.file(), 1));
        let why = why.replace(&format!("{COPY}/"), "").replace("Use --debug flag to render out invalid YAML", "");
        let hint = match why.contains("missing in charts/") {
            true => "Serin downloads nothing; run `helm dependency build`, and commit the directory charts".to_owned(),
            false => format!("try it with `helm template --debug ./{}`", self.directory),
        };
        Diagnostic::of_file(
            &file,
            Position { line, column: 1 },
            format!("the chart cannot be rendered: {}", why.trim()),
        )
        .hint(hint)
    }
}

/// The chart with a clock that is ahead. Two renderings within a second would not reveal `now`.
fn at_later_time(inputs: &BuildInputs) -> BuildInputs {
    let mut later = inputs.clone();
    for (path, text) in inputs.files.iter().filter(|(path, _)| path.as_str().split('/').any(|it| it == "templates")) {
        // A helper may print the year or the day, which rarely changes an object.
        let shift = if path.as_str().contains("/_") { "1s" } else { "10001h1m1s" };
        let Ok(text) = str::from_utf8(text) else { continue };
        let shifted = READS_CLOCK.replace_all(text, format!("${{1}}(dateModify `{shift}` now)${{2}}"));
        later.files.insert(path.clone(), shifted.as_bytes().into());
    }
    later
}

/// An install sees each kind as `GROUP/VERSION/KIND`, while `helm template` knows only the groups.
fn built_in_kinds() -> impl Iterator<Item = String> {
    let apis = include_str!("built_in_kinds.txt").lines().filter_map(|line| line.split_once(' '));
    apis.flat_map(|(api, kinds)| kinds.split(' ').map(move |kind| format!("{api}/{kind}")))
}

fn is_self_contained(schema: &Value) -> bool {
    match schema {
        Value::Object(fields) => fields.iter().all(|(name, value)| match (name.as_str(), value.as_str()) {
            ("$ref" | "$dynamicRef" | "$recursiveRef", Some(target)) => target.starts_with('#'),
            ("$schema", Some(draft)) => DRAFT.is_match(draft),
            _ => is_self_contained(value),
        }),
        Value::Array(items) => items.iter().all(is_self_contained),
        _ => true,
    }
}
