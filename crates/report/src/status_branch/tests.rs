use insta::assert_snapshot;
use jiff::Timestamp;

use serin_base::ids::{CommitSha, Digest, Weight};
use serin_manifest::decision::RollbackReason;

use super::*;
use crate::{AgentCondition, FormatVersion, HistoryEvent, LastOutcome, RolloutOutcome, RolloutStatus, StepHistory};
use serin_engine::PhaseName;
use serin_engine::state::candidates::{CandidateVersion, RejectedCandidate};
use serin_engine::state::recorded::RolloutState;

fn at(time: &str) -> Timestamp {
    time.parse().unwrap()
}

fn agent() -> AgentKey {
    AgentKey::new("production", "support-agent")
}

fn idle(name: &str) -> AgentStatus {
    AgentStatus {
        version: FormatVersion,
        agent: AgentKey::new("production", name),
        labels: BTreeMap::new(),
        created_at: Some(at("2025-12-01T00:00:00Z")),
        config_commit: Some(CommitSha::new("1111111111111111111111111111111111111111")),
        rolls_out_edits: false,
        preset: None,
        phase: PhaseName::Idle,
        rollout: None,
        stable_version: Some("1.0.0".to_owned()),
        waits_for: None,
        details: Box::default(),
        message: String::new(),
        conditions: vec![AgentCondition {
            kind: "Ready".to_owned(),
            status: "True".to_owned(),
            reason: "RuntimeReady".to_owned(),
            message: String::new(),
            last_transition: None,
        }],
        last_outcome: None,
        state: None,
    }
}

fn in_flight() -> AgentStatus {
    AgentStatus {
        phase: PhaseName::Stepping,
        rollout: Some(RolloutStatus {
            id: RolloutId::new("r-20260101-120000"),
            step: Some(2),
            steps: Some(4),
            desired_weight: Weight::new(50).unwrap(),
            delivered_weight: Weight::new(25).unwrap(),
            candidate_version: "2.0.0".to_owned(),
            started_at: at("2026-01-01T12:00:00Z"),
            step_started_at: Some(at("2026-01-01T12:05:00Z")),
            is_paused: false,
            completed_at: vec![at("2026-01-01T12:05:00Z")],
            all_steps: ["setWeight 25", "setWeight 50", "pause 10m", "setWeight 100"].map(str::to_owned).to_vec(),
        }),
        message: "step 2: setWeight 50: waiting for 2 available pods of the candidate".to_owned(),
        conditions: vec![AgentCondition {
            kind: "RolloutActive".to_owned(),
            status: "True".to_owned(),
            reason: "RolloutInProgress".to_owned(),
            message: "step 2: setWeight 50".to_owned(),
            last_transition: Some(at("2026-01-01T12:00:00Z")),
        }],
        last_outcome: Some(LastOutcome {
            rollout: RolloutId::new("r-20251224-080000"),
            outcome: RolloutOutcome::RolledBack,
            reason: Some("pod unhealthy".to_owned()),
            candidate: "support-pack 1.1.0".to_owned(),
            at: at("2025-12-24T08:10:00Z"),
            decision_commit: Some(CommitSha::new("2222222222222222222222222222222222222222")),
        }),
        state: Some(Box::new(RolloutState {
            rejected: vec![RejectedCandidate {
                failed_step: None,
                explanation: None,
                rollout: RolloutId::new("r-20251224-080000"),
                candidate: CandidateVersion {
                    digest: Digest::new("sha256:ab12"),
                    title: "support-pack 1.1.0".to_owned(),
                    version: "1.10".to_owned(),
                    pinned_version: Some("1.10".to_owned()),
                    has_new_image: None,
                    commit: None,
                },
                reason: RollbackReason::PodUnhealthy,
                detail: String::new(),
                metrics: Vec::new(),
                at: at("2025-12-24T08:10:00Z"),
                commit: None,
                removed_by: None,
            }],
            ..RolloutState::default()
        })),
        ..idle("support-agent")
    }
}

fn history() -> RolloutHistory {
    RolloutHistory {
        version: FormatVersion,
        detail: None,
        name: None,
        cause: None,
        in_place: false,
        start: None,
        agent: agent(),
        rollout: RolloutId::new("r-20251224-080000"),
        candidate: "support-pack 1.1.0".to_owned(),
        config_commit: Some(CommitSha::new("3333333333333333333333333333333333333333")),
        stable_version: Some("1.0.0".to_owned()),
        candidate_version: Some("1.1.0".to_owned()),
        started_at: at("2025-12-24T08:00:00Z"),
        ended_at: Some(at("2025-12-24T08:10:00Z")),
        steps: vec![
            StepHistory {
                step: 1,
                of: 2,
                what: "setWeight 20".to_owned(),
                entered_at: at("2025-12-24T08:00:00Z"),
                completed_at: at("2025-12-24T08:01:30Z"),
                desired_weight: Weight::new(20).unwrap(),
                delivered_weight: Weight::new(20).unwrap(),
            },
            StepHistory {
                step: 2,
                of: 2,
                what: "pause 1h".to_owned(),
                entered_at: at("2025-12-24T08:01:30Z"),
                completed_at: at("2025-12-24T08:10:00Z"),
                desired_weight: Weight::new(20).unwrap(),
                delivered_weight: Weight::ZERO,
            },
        ],
        outcome: Some(RolloutOutcome::RolledBack),
        reason: Some("pod unhealthy".to_owned()),
        decision_commit: Some(CommitSha::new("2222222222222222222222222222222222222222")),
        revert: None,
        metrics: Vec::new(),
        events: vec![HistoryEvent {
            at: at("2025-12-24T08:10:00Z"),
            reason: "RolloutRolledBack".to_owned(),
            message: "auto-rollback: pod unhealthy\nback-off: \"restarting\" # 5".to_owned(),
        }],
    }
}

fn render(
    cluster: &ClusterName,
    statuses: &[AgentStatus],
    histories: &[RolloutHistory],
) -> BTreeMap<TreePath, Vec<u8>> {
    super::render_files(cluster, &Overview::of_agents(statuses), statuses, histories)
}

fn cluster() -> ClusterName {
    ClusterName::new("prod")
}

fn text(files: &BTreeMap<TreePath, Vec<u8>>, path: &str) -> String {
    String::from_utf8(files[&TreePath::new(path)].clone()).unwrap()
}

#[test]
fn a_status_file() {
    let files = render(&cluster(), &[in_flight(), idle("sales-agent")], &[]);
    assert_snapshot!(text(&files, "production/support-agent/status.yaml"), @r#"
    # Written by Serin. Changes to this file are overwritten: edit the config branch instead.
    version: 2
    agent:
      namespace: production
      name: support-agent
    createdAt: "2025-12-01T00:00:00Z"
    configCommit: "1111111111111111111111111111111111111111"
    phase: stepping
    rollout:
      id: r-20260101-120000
      step: 2
      steps: 4
      desiredWeight: 50
      deliveredWeight: 25
      candidateVersion: "2.0.0"
      startedAt: "2026-01-01T12:00:00Z"
      stepStartedAt: "2026-01-01T12:05:00Z"
      completedAt:
      - "2026-01-01T12:05:00Z"
      isPaused: false
      allSteps:
      - setWeight 25
      - setWeight 50
      - pause 10m
      - setWeight 100
    stableVersion: "1.0.0"
    message: "step 2: setWeight 50: waiting for 2 available pods of the candidate"
    conditions:
    - type: RolloutActive
      status: "True"
      reason: RolloutInProgress
      message: "step 2: setWeight 50"
      lastTransition: "2026-01-01T12:00:00Z"
    lastOutcome:
      rollout: r-20251224-080000
      outcome: rolled-back
      reason: pod unhealthy
      candidate: support-pack 1.1.0
      at: "2025-12-24T08:10:00Z"
      decisionCommit: "2222222222222222222222222222222222222222"
    state:
      startedRollouts: 0
      rejected:
      - rollout: r-20251224-080000
        candidate:
          digest: sha256:ab12
          title: support-pack 1.1.0
          version: "1.10"
          pinnedVersion: "1.10"
        reason: podUnhealthy
        at: "2025-12-24T08:10:00Z"
    "#);
    assert_snapshot!(text(&files, "production/sales-agent/status.yaml"), @r#"
    # Written by Serin. Changes to this file are overwritten: edit the config branch instead.
    version: 2
    agent:
      namespace: production
      name: sales-agent
    createdAt: "2025-12-01T00:00:00Z"
    configCommit: "1111111111111111111111111111111111111111"
    phase: idle
    stableVersion: "1.0.0"
    conditions:
    - type: Ready
      status: "True"
      reason: RuntimeReady
    "#);
}

#[test]
fn a_history_file() {
    let files = render(&cluster(), &[], &[history()]);
    assert_snapshot!(text(&files, "production/support-agent/history/r-20251224-080000.yaml"), @r#"
    # Written by Serin. Changes to this file are overwritten: edit the config branch instead.
    version: 2
    agent:
      namespace: production
      name: support-agent
    rollout: r-20251224-080000
    candidate: support-pack 1.1.0
    configCommit: "3333333333333333333333333333333333333333"
    stableVersion: "1.0.0"
    candidateVersion: "1.1.0"
    startedAt: "2025-12-24T08:00:00Z"
    endedAt: "2025-12-24T08:10:00Z"
    outcome: rolled-back
    reason: pod unhealthy
    decisionCommit: "2222222222222222222222222222222222222222"
    steps:
    - step: 1
      of: 2
      what: setWeight 20
      enteredAt: "2025-12-24T08:00:00Z"
      completedAt: "2025-12-24T08:01:30Z"
      desiredWeight: 20
      deliveredWeight: 20
    - step: 2
      of: 2
      what: pause 1h
      enteredAt: "2025-12-24T08:01:30Z"
      completedAt: "2025-12-24T08:10:00Z"
      desiredWeight: 20
      deliveredWeight: 0
    events:
    - at: "2025-12-24T08:10:00Z"
      reason: RolloutRolledBack
      message: |-
        auto-rollback: pod unhealthy
        back-off: "restarting" # 5
    "#);
}

#[test]
fn the_dashboard_shows_all_agents_in_order() {
    let mut odd = idle("a|b");
    odd.message = "<b>line</b>\n[link](x) `code`".to_owned();
    odd.last_outcome = Some(LastOutcome { decision_commit: None, reason: None, ..in_flight().last_outcome.unwrap() });
    let files = render(&cluster(), &[in_flight(), idle("sales-agent"), odd], &[]);
    assert_snapshot!(text(&files, "README.md"), @r"
    # Rollouts in prod

    3 agents, 1 with a rollout in progress.

    | agent | status | step | weight | stable | candidate | message | last outcome |
    |---|---|---|---|---|---|---|---|
    | [production/a\|b](production/a-b/status.yaml) | Healthy | – | – | 1.0.0 | – | &lt;b&gt;line&lt;/b&gt; \[link\](x) \`code\` | [rolled-back support-pack 1.1.0](production/a-b/history/r-20251224-080000.yaml), 2025-12-24 08:10 UTC, not pushed yet |
    | [production/sales-agent](production/sales-agent/status.yaml) | Healthy | – | – | 1.0.0 | – | – | – |
    | [production/support-agent](production/support-agent/status.yaml) | Progressing | 2 of 4 | 25% (50%) | 1.0.0 | 2.0.0 | step 2: setWeight 50: waiting for 2 available pods of the candidate | [rolled-back support-pack 1.1.0](production/support-agent/history/r-20251224-080000.yaml): pod unhealthy, 2025-12-24 08:10 UTC, `2222222222` |

    Weight is the candidate's share of traffic. If the desired weight differs, it follows in brackets.

    Written by Serin. Changes to this file are overwritten: edit the config branch instead.
    ");
    assert_snapshot!(text(&render(&cluster(), &[], &[]), "README.md"), @r#"
    # Rollouts in prod

    No agents.

    Weight is the candidate's share of traffic. If the desired weight differs, it follows in brackets.

    Written by Serin. Changes to this file are overwritten: edit the config branch instead.
    "#);
}

#[test]
fn the_dashboard_lists_invalid_manifests_of_agents_that_do_not_exist_yet() {
    let mut overview = Overview::of_agents(&[]);
    overview.invalid = vec![(AgentKey::new("production", "new"), "a.yaml:3:1: unknown field `rolout`".to_owned())];
    let page = text(&super::render_files(&cluster(), &overview, &[], &[]), "README.md");
    let expected = "1 manifest not applied yet:\n\n* production/new: a.yaml:3:1: unknown field \\`rolout\\`\n";
    assert!(page.contains(expected), "{page}");
}

#[test]
fn parse_reverses_render() {
    for status in [in_flight(), idle("sales-agent")] {
        let files = render(&cluster(), std::slice::from_ref(&status), &[]);
        assert_eq!(read_document::<AgentStatus>(&files[&status_path(&status.agent)]).unwrap(), status);
    }
    let mut open = history();
    open.ended_at = None;
    open.outcome = None;
    open.events.clear();
    for history in [history(), open] {
        let files = render(&cluster(), &[], std::slice::from_ref(&history));
        assert_eq!(
            read_document::<RolloutHistory>(&files[&history_path(&history.agent, &history.rollout)]).unwrap(),
            history
        );
    }
}

#[test]
fn a_file_with_a_later_version_or_an_invalid_value_is_an_error() {
    let error = |text: &str| read_document::<AgentStatus>(text.as_bytes()).unwrap_err().to_string();
    let later = error("version: 3\nanything: else\n");
    assert!(later.contains("format version 3 is newer"), "{later}");
    assert!(error("hello").contains("missing field `version`") && error("[").contains("line 1"));
    let files = render(&cluster(), &[in_flight()], &[]);
    let status = text(&files, "production/support-agent/status.yaml");
    let heavy = error(&status.replace("desiredWeight: 50", "desiredWeight: 101"));
    assert!(heavy.contains("invalid weight 101: must be between 0 and 100"), "{heavy}");
    assert_eq!(read_document(format!("{status}addedLater: true\n").as_bytes()), Ok(in_flight()));
}

#[test]
fn each_status_that_the_build_c76c927_could_write_is_read() {
    let read = |rest: &str| {
        let text = format!(
            "{}\nversion: 1\nagent: {{namespace: a, name: b}}\n{rest}",
            "# Written by Serin. It is overwritten;"
        );
        read_document::<AgentStatus>(text.as_bytes())
    };
    let ended = read("phase: invalid\nrollout: {startedAt: '2026-01-01T00:00:00Z'}\nwaitingFor: git").unwrap();
    assert_eq!((ended.phase, ended.rollout, ended.message.as_str()), (PhaseName::Idle, None, "git"));
    let rollout = "{id: 20260102t030405-ab-1, requestedWeight: 5, deliveredWeight: 0, candidateVersion: stable}";
    let started = read(&format!("phase: stepping\nrollout: {rollout}")).unwrap().rollout.unwrap();
    assert_eq!(started.started_at.to_string(), "2026-01-02T03:04:05Z");
    for invalid in ["", "phase: 5", "phase: idle\nrejectedCandidates: [5]", "phase: idle\nlastOutcome: [5]"] {
        assert!(read(invalid).is_err(), "{invalid}");
    }
}

fn digests(files: &BTreeMap<TreePath, Vec<u8>>) -> BTreeMap<TreePath, ContentDigest> {
    files.iter().map(|(path, contents)| (path.clone(), ContentDigest::of(contents))).collect()
}

#[test]
fn equal_statuses_cause_no_edit() {
    let files = render(&cluster(), &[in_flight(), idle("sales-agent")], &[history()]);
    let again = render(&cluster(), &[idle("sales-agent"), in_flight()], &[history()]);
    assert_eq!(changed_files(&digests(&files), &again), BTreeMap::new());
}

#[test]
fn the_status_of_a_deleted_agent_is_deleted_and_its_history_stays() {
    let old = render(&cluster(), &[in_flight(), idle("sales-agent")], &[history()]);
    let new = render(&cluster(), &[idle("sales-agent")], &[]);
    let changes = changed_files(&digests(&old), &new);
    let paths: Vec<(&str, bool)> = changes.iter().map(|(path, edit)| (path.as_str(), edit.is_some())).collect();
    assert_eq!(paths, [("README.md", true), ("production/support-agent/status.yaml", false)]);
}

#[test]
fn no_name_leads_out_of_its_directory() {
    let agent = AgentKey::new("..", "a/../../b");
    assert_eq!(status_path(&agent).as_str(), "-./a-..-..-b/status.yaml");
    assert_eq!(history_path(&agent, &RolloutId::new("../x")).as_str(), "-./a-..-..-b/history/-.-x.yaml");
}

#[test]
fn a_dashboard_of_too_many_agents_shows_rollouts_and_unhealthy_agents_first() {
    let mut statuses: Vec<AgentStatus> = (0..2_000).map(|i| idle(&format!("agent-{i:04}"))).collect();
    statuses[1_999] = AgentStatus { agent: statuses[1_999].agent.clone(), ..in_flight() };
    statuses[1_500].conditions[0].status = "False".to_owned();
    let page = text(&render(&cluster(), &statuses, &[]), "README.md");
    let rows = page.lines().filter(|line| line.starts_with("| [production/")).collect::<Vec<_>>();
    assert_eq!(rows.len(), 500);
    assert!(rows[0].contains("agent-0000") && rows[498].contains("agent-1500") && rows[499].contains("agent-1999"));
    assert!(page.contains("2000 agents, 1 with a rollout in progress."), "{page}");
    assert!(page.contains("This page shows 500 of them."), "{page}");
    assert!(page.len() < 100_000, "{}", page.len());
}

#[test]
fn an_edit_of_some_files_leaves_the_others() {
    let old = digests(&render(&cluster(), &[in_flight(), idle("sales-agent"), idle("gone")], &[history()]));
    let path = |name: &str| TreePath::new(format!("production/{name}/status.yaml"));
    let new = super::render_files(
        &cluster(),
        &Overview::of_agents(&[idle("sales-agent"), in_flight()]),
        &[idle("sales-agent")],
        &[],
    );
    let deleted = [path("gone"), path("sales-agent"), path("never-there")];
    let edits = changed_among(&old, &new, &deleted);
    assert_eq!(edits.keys().cloned().collect::<Vec<_>>(), [TreePath::new(DASHBOARD), path("gone")]);
    assert_eq!(edits[&path("gone")], None);
}

#[test]
fn an_earlier_release_without_a_verdict_is_pending() {
    let text =
        "{version: 1, agent: {namespace: shop, name: bot}, phase: idle, details: {release: {id: a, message: b}}}";
    let status: AgentStatus = read_document(text.as_bytes()).unwrap();
    assert_eq!(status.verdict().unwrap().state, serin_engine::status::verdict::VerdictState::Pending);
}

#[test]
fn a_text_that_looks_like_another_scalar_stays_a_text() {
    let digests =
        ["1234567890123456789012345678901234567890", "0123456789012345", "12e4567890123456", "0b10101010101010"];
    let others =
        ["089", "0B1", "0x1f", "0o17", "1_000", "1.10", "1e3", ".inf", "1:30", "yes", "N", "off", "~", "null", ""];
    for text in digests.into_iter().chain(others) {
        let mut status = AgentStatus::not_applied(AgentKey::new("shop", "bot"), text.to_owned());
        status.labels.insert(text.to_owned(), text.to_owned());
        assert_eq!(AgentStatus::read(to_yaml(&status).as_bytes()), Ok(status));
    }
}
