//! Tries the drafted tests on stable, and removes those that it does not pass.
//!
//! Drafts are written first. The user may edit the files while the question is open, so each step
//! reads them again.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::QualityGateSearch;
use super::drafts::{NewDrafts, judge_client};
use super::protocol::StableAgent;
use crate::cli::commit::is_confirmed;
use crate::cli::exit::{Failure, usage};
use crate::cli::init::plan::update;
use crate::cli::output::print_note;
use crate::setup::files::{edit_object, file_with, plain_objects, yaml_files};
use crate::setup::quality_gate::manifests::{QUESTIONS_KEY, questions_key, reads_tests_from, rules_key};
use crate::setup::quality_gate::passages::quoted;
use crate::setup::quality_gate::rehearsal::{MissedCase, Rehearsal};
use crate::setup::quality_gate::rule_file::RuleFile;
use serin_api::analysis::conversation::TestCase;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey, items};
use serin_base::text::counted;
use serin_measure::HttpMetricSource;

const NOT_TRIED: &str = "note: the drafts were not tried on the agent; try them with `serin eval`";

pub(in crate::cli::init) struct PendingTrial {
    trial: DraftTrial,
    asks: bool,
    /// The connection to the cluster belongs to it.
    runtime: Runtime,
}

struct DraftTrial {
    agent: AgentKey,
    source: HttpMetricSource,
    stable: StableAgent,
    drafts: NewDrafts,
}

/// The directory with the written files.
#[derive(Clone, Copy)]
struct WrittenFiles<'a> {
    root: &'a Path,
    directory: &'a str,
}

impl WrittenFiles<'_> {
    fn read(self, key: &ObjectKey) -> Result<Object, Failure> {
        let yaml = yaml_files(self.root, self.directory)?;
        let found = file_with(&yaml, key)?.map(|(_, found)| found.object().clone());
        found.ok_or_else(|| usage(format!("{key} is no longer in a valid file")).hint("run `serin check`"))
    }

    fn merge(self, key: &ObjectKey, patch: &Value) -> Result<(), Failure> {
        let yaml = yaml_files(self.root, self.directory)?;
        update(self.root, &edit_object(&yaml, key, |object| object.merge(patch))?)
    }

    fn questions(self, agent: &AgentKey) -> Result<String, Failure> {
        let config_map = self.read(&questions_key(agent))?;
        Ok(config_map.at("/data").and_then(|data| data[QUESTIONS_KEY].as_str()).unwrap_or_default().to_owned())
    }

    fn rules(self, agent: &AgentKey) -> Result<RuleFile, Failure> {
        Ok(RuleFile::read(Some(&self.read(&rules_key(agent))?)))
    }
}

impl PendingTrial {
    /// `None`: the agent was not reached.
    pub(super) fn new(
        runtime: Runtime,
        search: QualityGateSearch<'_>,
        stable: Option<StableAgent>,
        drafts: NewDrafts,
    ) -> Option<Self> {
        let Some(stable) = stable else {
            print_note(NOT_TRIED);
            drafts.print_estimate(None);
            return None;
        };
        let trial = DraftTrial { agent: search.agent.clone(), source: search.source, stable, drafts };
        Some(Self { trial, asks: search.args.asks(), runtime })
    }

    pub(in crate::cli::init) fn run(mut self, root: &Path, directory: &str) -> Result<(), Failure> {
        let NewDrafts { questions, rules, .. } = &self.trial.drafts;
        let drafts = counted(questions.len() + rules.len(), "drafted conversation");
        let place = &self.trial.stable.place;
        let question = format!("Review those files. Then send the {drafts} to {place}, which may call real tools?");
        if self.asks && !is_confirmed(&question)? {
            print_note(NOT_TRIED);
            self.trial.drafts.print_estimate(None);
            return Ok(());
        }
        self.runtime.block_on(self.trial.run(WrittenFiles { root, directory }))
    }
}

impl DraftTrial {
    async fn run(&mut self, files: WrittenFiles<'_>) -> Result<(), Failure> {
        let mut rehearsal = Rehearsal::new(print_note);
        if !self.drafts.questions.is_empty() {
            self.try_questions(files, &mut rehearsal).await?;
            // The judge of the rule tests reads the calls.
            self.select_calls(files, &rehearsal)?;
        }
        if !self.drafts.rules.is_empty() {
            self.try_rules(files, &mut rehearsal).await?;
            self.select_calls(files, &rehearsal)?;
        }
        if let Some(report) = rehearsal.tool_report(self.stable.detected.fields["http"]["toolCallsPath"].is_string()) {
            print_note(&report);
        }
        self.drafts.print_estimate(rehearsal.answer_time());
        if let Some(pod) = &mut self.stable.pod {
            pod.report_restart(rehearsal.has_errors).await;
        }
        Ok(())
    }

    async fn try_questions(&self, files: WrittenFiles<'_>, rehearsal: &mut Rehearsal) -> Result<(), Failure> {
        let csv = files.questions(&self.agent)?;
        let is_in_file = |rows: &str| csv.contains(&format!("\n{rows}"));
        let unedited = Vec::from_iter(self.drafts.questions.iter().filter(|question| is_in_file(&question.rows)));
        print_note(&format!("trying {} on the agent", counted(unedited.len(), "question")));
        match rehearsal.refused_questions(&self.stable.detected.endpoint().map_err(usage)?, &unedited).await {
            Ok(refused) if refused.is_empty() => Ok(()),
            Ok(refused) => {
                let mut csv = files.questions(&self.agent)?;
                for question in refused {
                    csv = csv.replacen(&format!("\n{}", question.rows), "\n", 1);
                }
                files.merge(&questions_key(&self.agent), &json!({"data": {QUESTIONS_KEY: csv}}))
            }
            Err(why) => {
                print_note(&format!("warning: {why}; while that lasts, rollouts wait at the comparison"));
                Ok(())
            }
        }
    }

    async fn try_rules(&self, files: WrittenFiles<'_>, rehearsal: &mut Rehearsal) -> Result<(), Failure> {
        let mut cases = files.rules(&self.agent)?.cases().map_err(usage)?;
        // A goal acts, so it runs only where a person starts it.
        cases.retain(|case| case.simulated_turns.is_none() && self.drafts.rules.iter().any(|new| new.is_named(case)));
        print_note(&format!("trying {} on the agent", counted(cases.len(), "rule test")));
        let judge = judge_client(&self.source, &self.drafts.judge)?;
        let endpoint = self.stable.detected.endpoint().map_err(usage)?;
        let missed = match rehearsal.missed_cases(&endpoint, &judge, &cases).await {
            Ok(missed) if missed.is_empty() => return Ok(()),
            Ok(missed) => missed,
            Err(why) => {
                print_note(&format!("warning: kept all rule tests, because {why}"));
                return Ok(());
            }
        };
        name_broken_rules(&cases, &missed);
        let failed = self.drafts.rules.iter().filter(|new| missed.iter().any(|miss| new.is_named(&cases[miss.index])));
        let mut file = files.rules(&self.agent)?;
        let before = file.tests().map_err(usage)?.len();
        if let Err(why) = file.remove(&Vec::from_iter(failed.map(|new| new.value()))) {
            print_note(&format!("warning: kept the failed rule tests, because {why}"));
            return Ok(());
        }
        let removed = before - file.tests().map_err(usage)?.len();
        print_note(&format!("left out {} that stable fails", counted(removed, "unedited rule test")));
        files.merge(&rules_key(&self.agent), &json!({"data": file.data()}))
    }

    /// Adds the `toolCallsPath` that the answers have shown to the metrics with drafted tests.
    fn select_calls(&mut self, files: WrittenFiles<'_>, rehearsal: &Rehearsal) -> Result<(), Failure> {
        let Some(path) = rehearsal.path_of_calls.as_ref().filter(|path| self.stable.select_calls_at(path)) else {
            return Ok(());
        };
        let config_maps = [questions_key(&self.agent), rules_key(&self.agent)];
        let lacks_path = |metric: &Value| {
            let http = &metric["provider"]["conversation"]["http"];
            http.is_object()
                && http["toolCallsPath"].is_null()
                && config_maps.iter().any(|key| reads_tests_from(metric, key))
        };
        for template in plain_objects(&yaml_files(files.root, files.directory)?, &self.agent.namespace) {
            let mut metrics = Vec::from_iter(items(&template.spec()["metrics"]).cloned());
            if template.is_of(&Kind::ROLLOUT_ANALYSIS) && metrics.iter().any(lacks_path) {
                for metric in metrics.iter_mut().filter(|metric| lacks_path(metric)) {
                    metric["provider"]["conversation"]["http"]["toolCallsPath"] = path.as_str().into();
                }
                files.merge(&template.key(), &json!({"spec": {"metrics": metrics}}))?;
            }
        }
        Ok(())
    }
}

fn name_broken_rules(cases: &[TestCase], missed: &[MissedCase]) {
    let mut by_rule: BTreeMap<Option<&str>, Vec<&MissedCase>> = BTreeMap::new();
    for miss in missed {
        by_rule.entry(cases[miss.index].rule.as_deref()).or_default().push(miss);
    }
    for (rule, misses) in by_rule {
        let all = cases.iter().filter(|case| case.rule.as_deref() == rule).count();
        print_note(&format!(
            "stable does not follow the rule {} in {} of {}: {}",
            quoted(rule.unwrap_or_default()),
            misses.len(),
            counted(all, "case"),
            misses[0].why
        ));
    }
}
