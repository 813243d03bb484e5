//! Runs `helm template`, and refuses what only works in a release of Helm.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use super::Chart;
use crate::ids::TreePath;
use crate::manifest::{Diagnostic, Position, kind_name};
use crate::object::Object;
use crate::render::inputs::{BuildInputs, join};
use crate::render::output::{objects, values};
use crate::render::program;
use crate::render::program::{COPY, Program, ProgramFailure};

const HOOK_ANNOTATION: &str = "helm.sh/hook";

/// An action that reads the clock. Two renderings within a second would not show it.
static READS_CLOCK: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"\{\{-?\s*(?:[^"}/]*[\s(])?now[\s|)}]"#).expect("a valid pattern"));

/// A template in an error of Helm, with its line: `chart/templates/a.yaml:3`.
static PLACE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"[^\s/(]+/((?:charts/[^\s:]+/)?templates/[^\s:)]+)(?::([0-9]+))?").expect("a valid pattern")
});

impl Chart {
    /// The documents that Serin applies, or why there are none. The outer error says why Helm
    /// cannot run now.
    pub(in crate::render) fn render(&self, inputs: &BuildInputs) -> Result<Result<Vec<String>, Diagnostic>, String> {
        let program = self.program(inputs);
        let [first, second] =
            match program::run(&program, inputs).and_then(|it| Ok([it, program::run(&program, inputs)?])) {
                Ok(outputs) => outputs.map(|output| self.documents(&output)),
                Err(ProgramFailure::Inputs(why)) => return Ok(Err(self.failure(inputs, &why))),
                Err(ProgramFailure::Machine(why)) => return Err(why),
            };
        // An empty output would prune all objects.
        if first.is_empty() {
            return Ok(Err(self.failure(inputs, "its output has no object that Serin applies")));
        }
        let again = BTreeSet::from_iter(second.iter().map(|(text, _)| text));
        let refusal =
            first.iter().find_map(|(text, object)| self.refusal(inputs, text, object.as_ref(), again.contains(text)));
        Ok(refusal.map_or_else(|| Ok(first.into_iter().map(|(text, _)| text).collect()), Err))
    }

    fn program(&self, inputs: &BuildInputs) -> Program {
        let chart =
            inputs.files.get(&self.file()).and_then(|text| values(&self.file(), text).pop()).unwrap_or_default();
        let release = self.settings.release_name.as_deref().or(chart["name"].as_str()).unwrap_or_default();
        // A schema of values can name others by their URLs, and Helm would download them.
        let mut arguments = Vec::from(["template", "--skip-tests", "--skip-schema-validation"].map(str::to_owned));
        arguments.extend([
            format!("--namespace={}", self.namespace),
            format!("--kube-version={}", self.settings.kube_version),
        ]);
        arguments.extend(self.settings.api_versions.iter().map(|api| format!("--api-versions={api}")));
        arguments.extend(self.values[1..].iter().map(|file| format!("--values={COPY}/{file}")));
        arguments.extend(["--".to_owned(), release.to_owned(), format!("./{COPY}/{}", self.directory)]);
        Program { name: "helm", version: "3.16", arguments }
    }

    /// The documents of the output that are not left to another tool. The loader reports those
    /// without an object.
    fn documents(&self, output: &str) -> Vec<(String, Option<Object>)> {
        let (path, output) = (TreePath::new("output.yaml"), format!("\n{output}"));
        let has_content =
            |text: &&str| text.lines().any(|line| !line.trim().is_empty() && !line.trim_start().starts_with('#'));
        let read = |text: &str| {
            let object = objects(&path, format!("{text}\n").as_bytes()).pop();
            let is_skipped =
                object.as_ref().is_some_and(|it| self.settings.skip_kinds.contains(&kind_name(&it.kind())));
            (!is_skipped).then(|| (text.to_owned(), object))
        };
        // Helm trims each document, and puts more than one line break after some of them.
        output.split("\n---\n").filter(has_content).map(str::trim_end).filter_map(read).collect()
    }

    /// Why Serin cannot apply a document. `is_repeatable`: a second rendering has it too.
    fn refusal(
        &self,
        inputs: &BuildInputs,
        text: &str,
        object: Option<&Object>,
        is_repeatable: bool,
    ) -> Option<Diagnostic> {
        let template = self.template_of(text, |path| inputs.files.contains_key(path));
        let reads_clock =
            || inputs.files.get(&template).is_some_and(|it| READS_CLOCK.is_match(&String::from_utf8_lossy(it)));
        let (why, remedy) = match object.and_then(|object| object.annotation(HOOK_ANNOTATION)) {
            Some(_) => ("is a hook, and Serin runs none", "turn it off in the values"),
            None if !is_repeatable || reads_clock() => {
                ("renders differently each time", "set its random or current values in the values")
            }
            None => return None,
        };
        let name = object.map_or_else(|| "a document".to_owned(), |it| format!("{} {:?}", it.kind().kind, it.name()));
        let skip = object.map(|it| {
            format!(
                ", or leave it to another tool with --helm-skip-kind {}, or `helm.skipKinds`",
                kind_name(&it.kind())
            )
        });
        let error = Diagnostic::of_file(&template, Position::START, format!("{name} {why}"));
        Some(error.hint(format!("{remedy}{}", skip.unwrap_or_default())))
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
