//! Finds the judge and the prompt, and lets the judge draft the tests.

use std::time::Duration;

use serde_json::json;

use super::{QualityGateArgs, QualityGateSearch, check_address};
use crate::cli::common::conversations::{JUDGE_KEY, invalid, judge_model, read_prompt, secret};
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::cli::output::print_note;
use crate::setup::quality_gate::drafting::TestDrafter;
use crate::setup::quality_gate::estimate::{CaseCount, GateEstimate};
use crate::setup::quality_gate::manifests::{QuestionSet, own_object};
use crate::setup::quality_gate::passages::passages_of;
use crate::setup::quality_gate::questions::{self, DraftedQuestion};
use crate::setup::quality_gate::rule_file::{RuleCase, RuleFile};
use crate::setup::quality_gate::rules;
use serin_api::analysis::conversation::{JudgeApi, JudgeModel};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_manifest::workload::prompt::prompts_of;
use serin_measure::HttpMetricSource;
use serin_measure::conversation::{Judge, JudgeSecret, MAX_PROMPT_BYTES};

const PROMPT_HINT: &str = "describe the agent with --purpose, or name a file with --prompt";

/// What this run has drafted, and the judge that grades it.
pub(super) struct NewDrafts {
    pub(super) judge: JudgeModel,
    pub(super) questions: Vec<DraftedQuestion>,
    pub(super) rules: Vec<RuleCase>,
}

impl NewDrafts {
    /// A later run drafts only some rules, which say little about the whole gate.
    pub(super) fn print_estimate(&self, answer_time: Option<Duration>) {
        if self.questions.is_empty() {
            return;
        }
        let of_questions = self.questions.iter().map(|question| question.messages.len()).sum();
        let of_rules = self.rules.iter().map(|rule| rule.messages.len()).sum();
        let estimate = GateEstimate {
            questions: CaseCount { cases: self.questions.len(), messages: of_questions },
            rules: CaseCount { cases: self.rules.len(), messages: of_rules },
            answer_time,
        };
        print_note(&estimate.to_string());
    }
}

/// What the judge drafts from.
struct AgentDescription {
    /// The purpose and the prompts.
    text: String,
    passages: Vec<String>,
    /// Where Serin has found the prompts.
    places: Vec<String>,
}

impl AgentDescription {
    fn announce(&self) {
        for place in &self.places {
            print_note(&format!("sending {place} to the judge"));
        }
    }
}

impl QualityGateSearch<'_> {
    /// The questions, and the tests for the rules of the prompt.
    pub(super) async fn first_drafts(&self) -> Result<(QuestionSet, NewDrafts), Failure> {
        let existing = self.existing_provider()?;
        let provider = if existing.is_some() { None } else { Some(self.new_provider()?) };
        let used = existing.or(provider.as_ref());
        let model = judge_model(used, self.args.judge_url.as_deref(), None)?;
        let description = self.description()?;
        let judge = judge_client(&self.source, &model)?.for_drafts();
        description.announce();
        let drafter = self.drafter(&judge, &description);
        let drafted = questions::draft(&drafter).await.map_err(unavailable)?;

        let mut file = RuleFile::read(None);
        let mut cases = Vec::new();
        if self.args.drafts_rules() {
            match rules::draft(&drafter, &description.passages, &mut file).await {
                Ok(drafted) => cases = drafted,
                // The questions have cost money, and a second run adds the rest.
                Err(why) => print_note(&format!("warning: no rule has a test, so run this command again: {why}")),
            }
        } else {
            print_note("note: to also test each rule of the prompt, run this command again with --prompt FILE");
        }
        print_note("note: to let the judge check answers against stable's prompt, set `pairwise.includePrompt: true`");
        let set = QuestionSet {
            judge: used.map(|it| it.name().to_owned()).unwrap_or_default(),
            provider,
            csv: drafted.to_csv(),
            purpose: self.args.purpose.clone().unwrap_or(drafted.purpose),
            rules: (!cases.is_empty()).then_some(file),
        };
        Ok((set, NewDrafts { judge: model, questions: drafted.questions, rules: cases }))
    }

    /// Adds tests for new rules to a `file`. Also returns all passages of the prompt.
    pub(super) async fn further_drafts(&self, file: &mut RuleFile) -> Result<(Vec<String>, NewDrafts), Failure> {
        let QualityGateArgs { judge_url, judge_model: name, .. } = self.args;
        let model = judge_model(self.existing_provider()?, judge_url.as_deref(), name.as_deref())?;
        let description = self.description()?;
        let judge = judge_client(&self.source, &model)?.for_drafts();
        if !file.new_passages(&description.passages).map_err(usage)?.is_empty() {
            description.announce();
        }
        let rules = rules::draft(&self.drafter(&judge, &description), &description.passages, file).await;
        Ok((
            description.passages,
            NewDrafts { judge: model, questions: Vec::new(), rules: rules.map_err(unavailable)? },
        ))
    }

    fn drafter<'d>(&'d self, judge: &'d Judge<'d>, description: &'d AgentDescription) -> TestDrafter<'d> {
        TestDrafter { judge, agent: &description.text, facts: self.args.facts.as_deref(), note: print_note }
    }

    /// The Provider that `--judge` names.
    fn existing_provider(&self) -> Result<Option<&Object>, Failure> {
        let Some(name) = &self.args.judge else { return Ok(None) };
        let wanted = ObjectKey::new(Kind::PROVIDER, &self.agent.namespace, name);
        let found = self.subject.objects.iter().find(|it| it.key() == wanted);
        Ok(Some(found.ok_or_else(|| not_found(format!("{wanted} not found in the manifests")))?))
    }

    fn new_provider(&self) -> Result<Object, Failure> {
        let (Some(url), Some(model)) = (&self.args.judge_url, &self.args.judge_model) else {
            return Err(usage("--judge-url needs --judge-model"));
        };
        check_address("--judge-url", url)?;
        let mut spec = json!({"type": "vllm", "model": model, "baseURL": url});
        if judge_key().is_some() {
            spec["type"] = "openai".into();
            spec["credential"]["secretRef"] =
                self.secret("judge", &format!("--from-literal=OPENAI_API_KEY=\"${JUDGE_KEY}\""));
        } else if JudgeApi::SelfHosted.url(url) != JudgeApi::OpenAi.url(url) {
            // This type would insert `/v1` after the path of a gateway, and the flag does not.
            spec["baseURL"] = JudgeApi::OpenAi.url(url).map_err(usage)?.as_str().into();
        }
        Ok(own_object(self.agent, Kind::PROVIDER, "judge", "spec", spec))
    }

    fn description(&self) -> Result<AgentDescription, Failure> {
        if self.args.facts.as_ref().is_some_and(|facts| facts.len() > MAX_PROMPT_BYTES) {
            return Err(invalid("--facts", &format!("the text is larger than {} KiB", MAX_PROMPT_BYTES / 1024)));
        }
        let mut prompts = Vec::from_iter(self.args.prompt.as_deref().map(read_prompt).transpose()?);
        let mut places = Vec::new();
        if self.args.searches_prompt() {
            let found = prompts_of(self.subject.owner, self.subject.objects);
            for warning in found.warnings {
                print_note(&format!("warning: {warning}"));
            }
            for (place, text) in found.texts {
                places.push(place);
                prompts.push(text);
            }
        }
        let text = Vec::from_iter(self.args.purpose.iter().chain(&prompts).map(String::as_str)).join("\n\n");
        match text.trim().len() {
            0 => Err(not_found(format!("no prompt of {} found", self.agent)).hint(PROMPT_HINT)),
            1..=MAX_PROMPT_BYTES => Ok(AgentDescription { text, passages: passages_of(&prompts), places }),
            _ => Err(usage(format!("the prompt is larger than {} KiB", MAX_PROMPT_BYTES / 1024)).hint(PROMPT_HINT)),
        }
    }
}

pub(super) fn judge_client<'a>(source: &'a HttpMetricSource, model: &JudgeModel) -> Result<Judge<'a>, Failure> {
    Judge::new(source, model.clone(), &JudgeSecret::of_key(judge_key())).map_err(usage)
}

fn judge_key() -> Option<String> {
    secret(std::env::var(JUDGE_KEY).ok())
}

fn unavailable(why: String) -> Failure {
    Failure::message(ExitStatus::Unavailable, why)
}
