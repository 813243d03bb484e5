//! `serin init` for an agent that has drafted tests: makes the rule tests follow its prompt.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _};
use std::sync::Arc;

use serde_json::{Value, json};

use super::InitArgs;
use super::existing::listed_in_kustomization;
use super::plan::{InitPlan, PlannedCheck};
use super::quality_gate::TestSubject;
use crate::cli::commit::is_confirmed;
use crate::cli::exit::{Failure, not_found, usage};
use crate::cli::output::print_note;
use crate::setup::files::{edit_object, file_with, in_directory, plain_objects};
use crate::setup::layout::{YamlFiles, directory_of, files_in};
use crate::setup::quality_gate::manifests::{new_rule_file, questions_key, reads_tests_from, rules_key, rules_metric};
use crate::setup::quality_gate::passages::quoted;
use crate::setup::quality_gate::rule_file::RuleFile;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey, items};

/// Whether this run drafts rule tests for an agent that has questions in one of these files.
pub(super) fn is_rerun(args: &InitArgs, yaml: &YamlFiles, agent: &AgentKey) -> Result<bool, Failure> {
    Ok(args.quality_gate.drafts_rules() && file_with(yaml, &questions_key(agent))?.is_some())
}

pub(super) fn plan(subject: &TestSubject<'_>, args: &InitArgs, yaml: &YamlFiles) -> Result<InitPlan, Failure> {
    // 1. Find the earlier tests.
    let agent = subject.agent;
    let questions = questions_key(agent);
    let rules = rules_key(agent);
    let place = file_with(yaml, &questions)?.map_or("", |(path, _)| path.as_str());
    let directory = directory_of(place);
    let yaml = files_in(yaml, directory);
    let objects = plain_objects(&yaml, &agent.namespace);
    let of_rules = metric_with(&objects, &rules);
    let (template, metric) = of_rules.or_else(|| metric_with(&objects, &questions)).ok_or_else(|| {
        not_found(format!("no RolloutAnalysis beside {place} uses {questions}"))
            .hint("to start again, remove that file")
    })?;
    let conversation = &metric["provider"]["conversation"];
    let config_map = objects.iter().find(|object| object.key() == rules);
    let old = RuleFile::read(config_map.map(AsRef::as_ref));
    if config_map.is_some() {
        old.cases().map_err(|why| usage(format!("{rules}: {why}")))?;
    }

    // 2. Add and remove tests.
    let mut file = old.clone();
    let update = args.quality_gate.update_rules(subject, conversation, &mut file)?;
    remove_outdated(&mut file, &update.passages)?;

    let mut new_files = Vec::new();
    let mut edited_files = Vec::new();
    let has_tests = !file.tests().map_err(usage)?.is_empty();
    if config_map.is_none() && has_tests {
        new_files.push(new_rule_file(agent, &file));
        edited_files.extend(listed_in_kustomization(&yaml, directory, &new_files)?);
    } else if config_map.is_some() && file != old {
        let data = json!({"data": file.data()});
        edited_files.push(edit_object(&yaml, &rules, |object| object.merge(&data))?);
    }
    if has_tests && of_rules.is_none() {
        let mut metrics = Vec::from_iter(items(&template.spec()["metrics"]).cloned());
        metrics.push(rules_metric(agent, conversation));
        edited_files.push(edit_object(&yaml, &template.key(), |object| object.set(&["spec", "metrics"], metrics))?);
    }
    let is_changed = !new_files.is_empty() || !edited_files.is_empty();
    let next_steps = if is_changed {
        "Next, review the changes, run `serin check`, and push.\n"
    } else {
        "No file has changed. To try drafts that were never sent, run `serin eval`.\n"
    };
    let ignored = args.quality_gate.has_prometheus().then(|| {
        format!(
            "only the rule tests are updated; to add an error rate, run `serin init --agent {agent} --prometheus URL`"
        )
    });
    Ok(InitPlan {
        agent: agent.clone(),
        directory: directory.to_owned(),
        new_files: in_directory(directory, new_files),
        edited_files,
        notes: Vec::from_iter(ignored),
        check: PlannedCheck::ByUser,
        next_steps: next_steps.to_owned(),
        trial: update.trial,
    })
}

/// The first template that takes tests from a ConfigMap, and that metric.
fn metric_with<'a>(objects: &'a [Arc<Object>], config_map: &ObjectKey) -> Option<(&'a Object, &'a Value)> {
    let mut templates =
        objects.iter().filter(|it| it.is_of(&Kind::ROLLOUT_ANALYSIS) && it.namespace() == config_map.namespace);
    templates.find_map(|template| {
        let metric = items(&template.spec()["metrics"]).find(|metric| reads_tests_from(metric, config_map))?;
        Some((template.as_ref(), metric))
    })
}

/// Offers to remove the tests of the rules that the prompt no longer has.
fn remove_outdated(file: &mut RuleFile, passages: &[String]) -> Result<(), Failure> {
    let outdated = file.outdated_tests(passages).map_err(usage)?;
    if outdated.is_empty() {
        return Ok(());
    }
    for rule in BTreeSet::from_iter(outdated.iter().filter_map(|test| test["rule"].as_str())) {
        print_note(&format!("the prompt no longer has the rule {}", quoted(rule)));
    }
    if !io::stdin().is_terminal() {
        print_note("note: kept their tests; if the change is intended, remove them, or run this command on a terminal");
    } else if is_confirmed("Remove their tests, with any edits? Keep them if a rule was deleted by accident.")?
        && let Err(why) = file.remove(&outdated)
    {
        print_note(&format!("warning: kept them, because {why}"));
    }
    Ok(())
}
