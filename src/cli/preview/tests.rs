use jiff::{SignedDuration, Timestamp};

use super::metric::PreviewedMetric;
use super::simulate::PodSpeed;
use super::*;
use serin_base::ids::TreePath;
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::Simulation;
use serin_engine::stored::read_document;
use serin_report::status::AgentStatus;
use serin_report::status_branch::status_path;

const AGENT: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: support, namespace: shop}
spec:
  facades: [{type: websocket}]
  promptPackRef: {name: pack, version: 1.0.0}
  runtime: {replicas: 4}
  rollout:
    trafficRouting: {mode: replicaWeighted}
    steps: STEPS
";

const ANALYSIS: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: scores, namespace: shop}
spec:
  metrics:
    - name: score
      interval: 3h
      count: 3
      successCondition: \"result[0] > 0.8\"
      provider: {web: {url: \"http://scores/\", jsonPath: \"{.score}\"}}
";

const ALL_STEPS: &str = "[{setWeight: 25}, {pause: {duration: 24h}}, {analysis: {templateName: scores}}, {pause: {}}]";

/// The files of an agent with these steps. Without a version, it has no candidate.
fn files(steps: &str, candidate: &str) -> FileTexts {
    let candidate = match candidate {
        "" => String::new(),
        version => format!("    candidate: {{promptPackRef: {{name: pack, version: {version}}}}}\n"),
    };
    let agent = AGENT.replace("STEPS", steps) + &candidate;
    let pack = |version: &str| {
        format!(
            "---\napiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata: {{name: pack-{version}, namespace: shop}}\n\
             spec: {{packName: pack, version: {version}, source: {{type: configmap, configMapRef: {{name: pack}}}}}}\n"
        )
    };
    let packs = ["1.0.0", "1.1.0", "1.2.0"].map(pack).concat();
    let files = [("agent.yaml", agent), ("packs.yaml", packs), ("scores.yaml", ANALYSIS.to_owned())];
    files.into_iter().map(|(path, text)| (TreePath::new(path), text.into_bytes().into())).collect()
}

fn replaced(files: FileTexts, old: &str, new: &str) -> FileTexts {
    let replace = |text: &[u8]| String::from_utf8_lossy(text).replace(old, new).into_bytes().into();
    files.into_iter().map(|(path, text)| (path, replace(&text))).collect()
}

fn rolls_out_edits(files: FileTexts) -> FileTexts {
    replaced(files, "name: support,", "annotations: {serin.dev/on-edit: rollout}, name: support,")
}

/// Like [`files`], but the version is an edit of the spec.
fn as_edit(steps: &str, version: &str) -> FileTexts {
    let reference = |version| format!("{{name: pack, version: {version}}}");
    let version = if version.is_empty() { "1.0.0" } else { version };
    replaced(rolls_out_edits(files(steps, "")), &reference("1.0.0"), &reference(version))
}

fn simulate(before: &FileTexts, after: &FileTexts, pause_left: Option<SignedDuration>) -> Vec<String> {
    simulate_from(None, before, after, pause_left)
}

fn simulate_from(
    status: Option<&AgentStatus>,
    before: &FileTexts,
    after: &FileTexts,
    pause_left: Option<SignedDuration>,
) -> Vec<String> {
    let (agent, options) = (AgentKey::new("shop", "support"), SourceOptions::unrestricted("main", ""));
    let at = Timestamp::UNIX_EPOCH;
    let push = PlannedPush {
        rendered: &Default::default(),
        agent: &agent,
        options: &options,
        before,
        after,
        status,
        proven_content: &[],
        pause_left,
        at,
    };
    let (fast, with_slow_pods) = push.simulate();
    let times = |outcome: SimulatedOutcome| Vec::from_iter(outcome.moments.iter().map(|moment| moment.seconds));
    let from_empty_cluster = push.start(PodSpeed::Slow).push_and_run();
    assert_eq!(times(with_slow_pods()), times(from_empty_cluster), "a shared install must not change the times");
    let lines = fast.moments.into_iter().map(|moment| match moment.event {
        PreviewEvent::Rollout(row) => format!("{}s {}", moment.seconds, row.render(Paint::Plain, 0)),
        PreviewEvent::Commit { subject, .. } => format!("{}s {subject}", moment.seconds),
        PreviewEvent::Measurements(PreviewedMetric { metric, count, interval, condition, .. }) => {
            format!("{}s {metric}: {count} x {condition}, every {interval}s", moment.seconds)
        }
        PreviewEvent::Background(metric) => format!("{}s {}", moment.seconds, metric.in_background()),
        PreviewEvent::Resume { step } => format!("{}s resume {step}", moment.seconds),
        PreviewEvent::Edit { title } => format!("{}s {title}", moment.seconds),
    });
    lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

#[test]
fn a_new_candidate_is_simulated_up_to_its_promotion() {
    let lines = simulate(&files(ALL_STEPS, ""), &files(ALL_STEPS, "1.1.0"), None);
    let expected = [
        "0s 1/4 setWeight 25 25% 0% 1.0.0 ●●●● 1.1.0 ○",
        "1s 2/4 pause 24h 25% 25% 1.0.0 ●●● 1.1.0 ●",
        "86401s 3/4 analysis scores 25% 25% 1.0.0 ●●● 1.1.0 ●",
        "86401s score: 3 x result[0] > 0.8, every 10800s",
        "108001s 4/4 pause until resumed 25% 25% 1.0.0 ●●● 1.1.0 ●",
        "108001s resume 4",
        "108001s promote shop/support to pack 1.1.0 (was 1.0.0)",
        "108001s promoting 100% 25% 1.0.0 ●●● 1.1.0 ●○○○",
        "108002s promoting 100% 100% 1.1.0 ○○○○ 1.1.0 ●●●●",
        "108003s - - - 1.1.0 ●●●●",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn a_changed_candidate_starts_again_at_the_first_step() {
    let steps = "[{setWeight: 50}, {pause: {duration: 5m}}, {setWeight: 100}]";
    let lines = simulate(&files(steps, "1.1.0"), &files(steps, "1.2.0"), None);
    let expected = [
        "0s 1/3 setWeight 50 50% 0% 1.0.0 ●●●● 1.2.0 ○○",
        "1s 2/3 pause 5m 50% 50% 1.0.0 ●● 1.2.0 ●●",
        "301s 3/3 setWeight 100 100% 50% 1.0.0 ●● 1.2.0 ●●○○",
        "302s promote shop/support to pack 1.2.0 (was 1.0.0)",
        "302s promoting 100% 100% 1.2.0 ○○○○ 1.2.0 ●●●●",
        "303s - - - 1.2.0 ●●●●",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn a_push_without_an_effect_has_one_moment() {
    let lines = simulate(&files(ALL_STEPS, ""), &files(ALL_STEPS, ""), None);
    assert_eq!(lines, ["0s - - - 1.0.0 ●●●●"]);
}

#[test]
fn a_pause_of_many_years_ends_the_preview() {
    let steps = "[{setWeight: 50}, {pause: {duration: 2000000h}}]";
    let lines = simulate(&files(steps, ""), &files(steps, "1.2.0"), None);
    assert_eq!(lines.last().unwrap(), "1s 2/2 pause 2000000h 50% 50% 1.0.0 ●● 1.2.0 ●●");
}

#[test]
fn a_pause_in_progress_only_takes_the_time_that_is_left() {
    let files = files("[{pause: {duration: 5m}}, {setWeight: 100}]", "1.1.0");
    let lines = simulate(&files, &files, Some(SignedDuration::from_secs(100)));
    let expected =
        ["0s 1/2 pause 5m 0% 50% 1.0.0 ●●●● 1.1.0 ●●●●", "100s promote shop/support to pack 1.1.0 (was 1.0.0)"];
    assert_eq!(lines[..2], expected);
}

/// What Serin has written to the status branch one minute after a push of `files` to a new cluster,
/// and another one of `edited`.
fn status_after(files: &FileTexts, edited: &FileTexts) -> AgentStatus {
    let options = SourceOptions::unrestricted("main", "");
    let (branch, _) = options.status.clone().unwrap();
    let mut simulation = Simulation::new(Timestamp::UNIX_EPOCH, vec![options]);
    for (files, minutes) in [(files, 5), (edited, 6)] {
        let files = files.iter().map(|(path, text)| (path.clone(), Some(text.to_vec())));
        simulation.push("files", files.collect());
        simulation.run_until(Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minutes));
    }
    let tip = simulation.repository.tip(&branch).unwrap();
    let path = status_path(&AgentKey::new("shop", "support"));
    read_document(&simulation.repository.files(&tip)[&path]).unwrap()
}

#[test]
#[ignore = "slow"]
fn a_candidate_in_progress_stays_if_edits_are_rolled_out_too() {
    let steps = "[{setWeight: 50}, {pause: {duration: 5m}}]";
    let [before, after] = ["", "1.1.0"].map(|candidate| rolls_out_edits(files(steps, candidate)));
    let status = status_after(&before, &after);
    assert!(!status.state.as_ref().unwrap().proven.is_empty());
    let lines = simulate_from(Some(&status), &after, &after, None);
    let expected = ["0s 2/2 pause 5m 50% 50% 1.0.0 ●● 1.1.0 ●●", "300s promote shop/support to pack 1.1.0 (was 1.0.0)"];
    assert_eq!(lines[..2], expected);
    // An edit on trial is in progress too.
    let edited = as_edit(steps, "1.1.0");
    let lines = simulate_from(Some(&status_after(&before, &edited)), &edited, &edited, None);
    assert_eq!(lines[0], expected[0]);
}

#[test]
#[ignore = "slow"]
fn a_version_that_waits_for_an_earlier_stage_starts_with_the_push() {
    let steps = "[{setWeight: 50}, {pause: {duration: 5m}}]";
    let waiting = format!("{steps}\n    after: {{name: staging}}");
    for files in [files, as_edit] {
        let (stable, held) = (files(&waiting, ""), files(&waiting, "1.1.0"));
        let status = status_after(&stable, &held);
        assert!(status.message.contains("not started"), "{}", status.message);
        // The push ends the wait, changes nothing, replaces the version, or takes it back.
        for after in [files(steps, "1.1.0"), held.clone(), files(&waiting, "1.2.0"), stable.clone()] {
            assert_eq!(simulate_from(Some(&status), &held, &after, None), simulate(&stable, &after, None));
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_version_that_a_freeze_holds_starts_with_the_push() {
    let steps = "[{setWeight: 50}, {pause: {duration: 5m}}]";
    let with_trigger = files(&format!("{steps}\n    trigger: {{promptPackChannel: stable}}"), "");
    for (stable, held) in [
        (files(steps, ""), files(steps, "1.2.0")),
        (as_edit(steps, ""), as_edit(steps, "1.2.0")),
        (files(steps, ""), with_trigger),
    ] {
        let mut frozen = held.clone();
        frozen.insert(TreePath::new(".serin/freeze"), b"reason: holidays\n".to_vec().into());
        let lines = simulate_from(Some(&status_after(&stable, &frozen)), &held, &held, None);
        assert!(lines.iter().any(|line| line.starts_with("1s 2/2 pause 5m")), "{lines:#?}");
        assert_eq!(lines, simulate(&stable, &held, None));
    }
}

#[test]
fn a_candidate_of_a_trigger_that_waits_for_an_earlier_stage_starts_with_the_push() {
    let steps = "[{setWeight: 50}, {pause: {duration: 5m}}]";
    let waiting = format!("{steps}\n    after: {{name: staging}}\n    trigger: {{promptPackChannel: stable}}");
    let (stable, held) = (files(steps, ""), files(&waiting, "1.2.0"));
    let lines = simulate_from(Some(&status_after(&stable, &held)), &held, &held, None);
    assert_eq!(lines, simulate(&stable, &files(steps, "1.2.0"), None));
}

#[test]
fn a_trigger_sets_its_candidate_with_the_push_unless_it_was_used_before() {
    let steps = "[{setWeight: 50}, {pause: {duration: 5m}}]";
    let triggered = format!("{steps}\n    trigger: {{promptPackChannel: stable}}");
    let (stable, due) = (files(steps, ""), files(&triggered, ""));
    // As in a cooldown, the status has no rollout yet.
    assert_eq!(simulate_from(Some(&status_after(&stable, &stable)), &due, &due, None), simulate(&stable, &due, None));
    let withdrawn = status_after(&files(&triggered, "1.2.0"), &due);
    assert_eq!(simulate_from(Some(&withdrawn), &due, &due, None), ["0s - - - 1.0.0 ●●●●"]);
}

#[test]
#[ignore = "slow"]
fn a_mesh_and_a_gateway_deliver_any_weight() {
    for routing in ["mode: mesh", "gateway: {parentRefs: [{name: edge}]}"] {
        let routed = |files| replaced(files, "mode: replicaWeighted", routing);
        let [before, after] =
            ["", "1.1.0"].map(|candidate| routed(files("[{setWeight: 10}, {pause: {duration: 5m}}]", candidate)));
        let lines = simulate_from(None, &before, &after, None);
        assert!(lines.iter().any(|line| line.contains("pause 5m 10% 10%")), "{lines:#?}");
    }
}
