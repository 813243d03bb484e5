//! `pairwise` in rollouts. Empty and identical answers need no judge.

use super::conversations::template;
use super::*;
use serin_base::commit::RequestText;
use serin_git::host::simulated::SimulatedHost;
use serin_git::host::{RequestPolicy, RequestUse};
use serin_report::transcripts::AnswersInGit;
use serin_workload::AgentSide;

const STEPS: &str = "[{setWeight: 0}, {analysis: {templateName: smoke}}, {setWeight: 100}]\n    preset: safe";

pub(super) const JUDGE: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: Provider\nmetadata: {name: judge, namespace: prod}\n\
    spec: {type: ollama, model: m, baseURL: 'http://judge'}\n";

const OF_STABLE: &str = "Hi @team | [skip ci] fixes #1";

/// Merges a pull request with a candidate that `says` this. Also returns the number of its answers.
fn rolled_out(steps: &str, says: &'static str) -> (AgentTest, Arc<SimulatedHost>, usize) {
    rolled_out_with(steps, 8, str::to_owned, move |_| says)
}

/// The same with so many `cases` and an `edit` of the template. `says` gets the number of a case.
fn rolled_out_with(
    steps: &str,
    cases: usize,
    edit: impl Fn(&str) -> String,
    says: impl Fn(usize) -> &'static str + Send + Sync + 'static,
) -> (AgentTest, Arc<SimulatedHost>, usize) {
    merged(AgentTest::alone(steps), steps, cases, edit, says)
}

fn merged(
    mut test: AgentTest,
    steps: &str,
    cases: usize,
    edit: impl Fn(&str) -> String,
    says: impl Fn(usize) -> &'static str + Send + Sync + 'static,
) -> (AgentTest, Arc<SimulatedHost>, usize) {
    let (branch, asked) = (BranchName::new("try"), Arc::<AtomicUsize>::default());
    let host = test.use_host(RequestPolicy { when: RequestUse::WhenRefused, merge: None });
    let tests = Value::from_iter((0..cases).map(|number| json!({"turns": [{"message": format!("q{number}")}]})));
    let fields = format!(
        "confirm: false, tests: {tests}, judge: {{providerRef: {{name: judge}}}}, pairwise: {{purpose: Shoes}}"
    );
    test.write("prod/smoke.yaml", &edit(&template(&fields).replace("0.9", "0")));
    test.write("prod/judge.yaml", JUDGE);
    let count = Arc::clone(&asked);
    test.metrics.set_answers(Arc::new(move |side, question| {
        count.fetch_add(usize::from(side == AgentSide::Candidate), Ordering::SeqCst);
        let text = if side == AgentSide::Stable { OF_STABLE } else { says(question[1..].parse().unwrap()) };
        if text.is_empty() { String::new() } else { format!("{text} {question}") }
    }));
    test.fetch();
    test.run_for(20);
    let person = test.repository.person("A Person");
    person.force_push(&branch, &test.repository.tip(&test.branch).unwrap());
    person.write(&branch, AGENT, &agent("2.0.0", steps));
    host.open(&branch, &RequestText::default()).unwrap();
    host.squash(1, "A Person", Some("try 2.0.0")).unwrap();
    test.fetch();
    test.run_for(600);
    (test, host, asked.load(Ordering::SeqCst))
}

fn last_message(test: &AgentTest) -> String {
    test.repository.log(&test.branch).remove(0).message.replace("\n  ", " ")
}

#[test]
fn git_and_its_host_get_the_names_of_the_losses_and_no_answer() {
    let (test, host, _) = rolled_out(STEPS, "");
    let comment = host.requests()[0].comments[0].clone();
    assert!(last_message(&test).contains("Lost \"q0\"") && comment.contains("q0"), "{comment}");
    assert!(!comment.contains("skip ci"), "{comment}");
    test.assert_only_transcripts_have("@team");
}

#[test]
fn with_quote_answers_the_commit_and_the_comment_quote_the_worst_three_as_text() {
    let mut quoting = AgentTest::alone(STEPS);
    quoting.options.answers = AnswersInGit::Quoted;
    let (test, host, _) = merged(quoting, STEPS, 8, str::to_owned, |_| "");
    let (message, comment) = (last_message(&test), host.requests()[0].comments[0].clone());
    assert!(message.contains("smoke is worse than stable: lost 8, won 0 and tied 0 of 8 cases"), "{message}");
    assert_eq!(message.replace('\u{200b}', "").matches(OF_STABLE).count(), 3, "{message}");
    assert!(["@team", "[skip ci]", "#1"].iter().all(|it| !message.contains(it)), "{message}");
    assert_eq!(comment.matches("| ` Hi @team \u{2223} [skip ci] fixes #1 q").count(), 3, "{comment}");
    assert!(test.last_history().contains(&format!("{OF_STABLE} q0")), "{}", test.last_history());
}

#[test]
fn a_promotion_says_what_it_could_have_missed_and_what_it_has_not_checked() {
    let (test, ..) = rolled_out(STEPS, OF_STABLE);
    let (message, gap) = (last_message(&test), "not checked: no analysis measures live traffic");
    assert!(
        message.contains("a regression in under 90% of cases could be missed") && message.contains(gap),
        "{message}"
    );
    assert!(test.last_history().contains(gap), "{}", test.last_history());
}

#[test]
fn a_comparison_is_not_repeated_after_a_loss_or_in_the_background() {
    let manual = format!("{STEPS}\n    rollback: {{mode: manual}}");
    let background =
        "[{setWeight: 50}, {pause: {}}]\n    preset: safe\n    backgroundAnalysis: [{templateName: smoke}]";
    assert_eq!([rolled_out(&manual, "").2, rolled_out(background, OF_STABLE).2], [8, 8]);
}

#[test]
fn a_promotion_by_hand_names_the_comparison_that_it_has_skipped() {
    let steps = STEPS.replace("{analysis", "{pause: {}}, {analysis");
    let (mut test, ..) = rolled_out(&steps, OF_STABLE);
    let history = test.last_history();
    let id = history.lines().find_map(|line| line.strip_prefix("rollout: ")).unwrap();
    let promotion = format!("metadata:\n  annotations: {{serin.dev/promote: {id}}}\n");
    test.edit(&agent("", &steps).replace("1.0.0", "2.0.0").replace("metadata:\n", &promotion));
    test.run_for(300);
    assert!(test.last_history().contains("measured: smoke (pairwise)"), "{}", test.last_history());
}

#[test]
fn the_history_names_the_losses() {
    let (test, ..) = rolled_out(&format!("{STEPS}\n    rollback: {{mode: manual}}"), "");
    let history: Value = serde_saphyr::from_str(&test.last_history()).unwrap();
    let metrics = history["metrics"].as_array().unwrap();
    let taken = &metrics.iter().find(|metric| metric["name"] == "smoke (pairwise)").unwrap()["last"][0];
    assert_eq!(taken["pairwise"]["losses"], 8);
    assert_eq!(taken["pairwise"]["cases"][0]["outcome"], "loss");
    assert_eq!(taken["pairwise"]["cases"][0]["name"], "q0");
}

#[test]
fn the_cluster_names_the_losses_without_their_answers() {
    let steps = "[{setWeight: 50}, {pause: {}}]\n    preset: safe\n    rollback: {mode: manual}";
    let (test, ..) = rolled_out(&format!("{steps}\n    backgroundAnalysis: [{{templateName: smoke}}]"), "");
    let cluster = Value::from_iter(test.cluster.all_objects().iter().map(|object| json!(object.fields()))).to_string();
    assert!(cluster.contains(r#""outcome":"loss""#), "{cluster}");
    test.assert_only_transcripts_have("@team");
}

#[test]
fn a_verdict_promotes_rolls_back_or_waits_for_a_person() {
    let background =
        "[{setWeight: 50}, {pause: {duration: 1m}}]\n    preset: safe\n    backgroundAnalysis: [{templateName: smoke}]";
    for steps in [STEPS, background] {
        for (losses, rule, commits, words) in [
            (0, "hold", [1, 0], "tied 70 of 70 cases; not shown to be worse; most ties: identical answers"),
            (80, "hold", [0, 1], "smoke is worse than stable: lost 20,"),
            (9, "pass", [0, 1], "smoke is worse than stable: lost 9,"),
            (7, "pass", [1, 0], "undecided, and the candidate may be worse"),
            (7, "fail", [0, 1], "smoke is not shown to be as good as stable: lost 7,"),
            (7, "hold", [0, 0], "smoke: lost 7, won 0 and tied 73 of 80 cases; undecided"),
        ] {
            let edit = |template: &str| template.replace("count: 1", &format!("verdict: {{onUndecided: {rule}}}"));
            let (test, _, asked) =
                rolled_out_with(steps, 80, edit, move |number| if number < losses { "" } else { OF_STABLE });
            let text = Vec::from_iter(last_message(&test).split_whitespace()).join(" ") + &test.message();
            assert!(text.contains(words) && asked <= 80, "{asked}: {text}");
            assert_eq!([test.commits("promote"), test.commits("roll back")], commits, "{text}");
        }
    }
}

#[test]
fn a_candidate_above_the_token_ratio_is_rolled_back() {
    for (limit, words) in [("0.9", "smoke exceeds maxTokenRatio 0.9: mean tokens 34 (stable 34)"), ("1", "promote")] {
        let edit = |template: &str| template.replace("Shoes", &format!("Shoes, maxTokenRatio: {limit}"));
        let message = last_message(&rolled_out_with(STEPS, 8, edit, |_| OF_STABLE).0);
        assert!(message.contains(words) && message.contains("smoke (token ratio)"), "{message}");
        assert_eq!(message.contains("serin retry prod/agent --accept REASON"), words != "promote", "{message}");
    }
}

#[test]
fn a_promotion_says_that_statuses_do_not_show_the_failed_answers_of_a2a() {
    let mut test = AgentTest::alone(STEPS);
    let mut analysis: Value =
        serde_saphyr::from_str(&template("protocol: a2a, tests: [{turns: [{message: a}]}]")).unwrap();
    analysis["spec"]["metrics"].as_array_mut().unwrap().push(json!({
        "name": "errors", "interval": "1m", "count": 1, "successCondition": "result[0] < 1",
        "provider": {"prometheus": {"address": "http://p", "query": "requests{status=~\"5..\"}"}},
    }));
    test.write("prod/smoke.yaml", &analysis.to_string());
    let cluster = Arc::clone(&test.cluster);
    test.metrics.set_script(Box::new(move |request| serin_controller::simulation::passing_value(&cluster, request)));
    test.edit(&agent("2.0.0", STEPS));
    test.run_for(600);
    assert!(last_message(&test).contains("the error rate cannot see failed answers"), "{}", last_message(&test));
}

#[test]
fn an_undecided_verdict_reaches_the_history_although_serin_restarts_before_its_push() {
    let steps = STEPS.replace("{analysis", "{pause: {duration: 11m}}, {analysis");
    let edit = |template: &str| template.replace("count: 1", "verdict: {}");
    let (mut test, ..) = rolled_out_with(&steps, 20, edit, |number| if number < 7 { "" } else { OF_STABLE });
    test.repository.refuse_pushes(Some("busy"));
    test.run_for(200);
    assert!(test.message().contains("undecided") && !test.last_history().contains("held"), "{}", test.message());
    test.restart();
    test.repository.refuse_pushes(None);
    test.run_for(120);
    assert!(test.last_history().contains("standing: held"), "{}", test.last_history());
}

#[test]
fn a_waived_comparison_does_not_run_again() {
    let (mut test, host, _) = rolled_out(STEPS, "");
    assert!(!host.requests()[0].comments[0].contains("--accept"), "nobody should accept missing answers");
    let rejected = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/rejected/0").unwrap().clone();
    let tests = json!([{"analysis": "smoke", "metric": "smoke", "pairwise": true}]);

    // The judge cannot be reached, so a comparison of these answers would hold the rollout.
    test.metrics.set_answers(Arc::new(|side, question| format!("{side:?} {question}")));
    let mut retried: Value = serde_saphyr::from_str(&agent("2.0.0", STEPS)).unwrap();
    let waiver = json!({"reason": "shorter", "version": rejected["candidate"]["digest"], "tests": tests});
    retried["metadata"]["annotations"]["serin.dev/accept"] = waiver.to_string().into();
    test.write(AGENT, &retried.to_string());
    test.fetch();
    test.run_for(600);
    assert!(last_message(&test).contains("a person has waived the pairwise comparison"), "{}", last_message(&test));
    assert!(!test.in_git(AGENT).contains("serin.dev/accept"));
}
