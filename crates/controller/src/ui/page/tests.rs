use serde_json::{Value, json};

use super::diff::{DiffPiece, diff_pieces};
use super::links::{TextPiece, message_pieces};
use super::plot::MetricPlot;
use super::*;
use serin_base::ids::{AgentKey, BranchName, CommitSha, RolloutId};
use serin_report::change::{ChangedText, VersionPart, WordRun};
use serin_report::history::MetricHistory;
use serin_report::view::AgentView;

fn metric(condition: &str, values: &[f64]) -> MetricHistory {
    let taken =
        |(minute, value)| json!({"at": format!("2026-01-08T10:{minute:02}:00Z"), "value": value, "passed": true});
    let last: Vec<Value> = values.iter().enumerate().map(taken).collect();
    let metric =
        json!({"step": 1, "name": "m", "query": "q", "condition": condition, "passed": 0, "failed": 0, "last": last});
    serde_json::from_value(metric).unwrap()
}

#[test]
fn a_plot_spans_its_values_and_its_threshold_and_shades_the_side_that_fails() {
    let (errors, scores) = (metric("result[0] <= 0.5", &[0.0, 0.25, 1.0]), metric("result[0] > 0.8", &[0.9]));
    let (errors, scores) = (MetricPlot::new(&errors, None), MetricPlot::new(&scores, None));
    assert_eq!(errors.line, "64,136 224,108 384,24");
    let threshold = errors.threshold.unwrap();
    assert_eq!((threshold.y, threshold.failing, &*threshold.label), (80.0, Some((10.0, 70.0)), "must be <= 0.5"));
    assert_eq!((&*scores.line, scores.threshold.unwrap().failing), ("224,24", Some((136.0, 14.0))));
}

#[test]
fn no_values_equal_values_and_huge_ones_stay_in_the_picture() {
    for (condition, values, line) in [
        ("invalid", &[][..], ""),
        ("result[0] == 1", &[1.0, 1.0], "64,80 384,80"),
        ("result[0] < 0", &[f64::MIN, f64::MAX], "64,136 384,24"),
    ] {
        let metric = metric(condition, values);
        let plot = MetricPlot::new(&metric, None);
        assert_eq!(plot.line, line);
        assert!(plot.levels.iter().all(|(y, label)| y.is_finite() && label.len() <= 8), "{:?}", plot.levels);
    }
}

#[test]
fn long_unchanged_parts_are_folded_without_a_loss() {
    let words = "wörd  ".repeat(100);
    let text = ChangedText { part: VersionPart::Prompt, name: String::new(), diff: vec![WordRun::Same(words.clone())] };
    let [DiffPiece::Same(head), DiffPiece::Folded(middle, 40), DiffPiece::Same(tail)] = diff_pieces(&text)[..] else {
        panic!("40 words are folded");
    };
    assert_eq!([head, middle, tail].concat(), words);
}

#[test]
fn links_lead_only_to_the_repository_and_have_no_credentials() {
    for address in ["https://ann:hush@git.example.com/team/config.git", "git@git.example.com:team/config.git"] {
        let links = RepositoryLinks::of_address(address).unwrap();
        assert_eq!(links.commit(&CommitSha::new("a/b")), "https://git.example.com/team/config/commit/a%2Fb");
        let own = "https://git.example.com/team/config/pulls/7";
        let others =
            "https://git.example.com/team/config/../x/pulls/7 https://git.example.com.test/team/config/pull/7 #8";
        let pieces = message_pieces(&format!("{others} {own}; run `serin abort`"), Some(&links));
        let marked: Vec<_> = pieces.into_iter().filter(|piece| !matches!(piece, TextPiece::Plain(_))).collect();
        assert_eq!(
            marked,
            [TextPiece::Link(own.to_owned(), own.to_owned()), TextPiece::Code("serin abort".to_owned())]
        );
    }
    assert_eq!(RepositoryLinks::of_address("/srv/config.git"), None);
}

#[test]
fn a_promotion_in_review_needs_a_person_and_a_name_that_a_shell_would_run_gets_no_command() {
    let request = "https://git.example.com/team/config/pull/7";
    let render = |name: &str| {
        let agent = AgentKey::new("shop", name);
        let message =
            format!("all steps completed: the promotion is not in git yet: waiting for the merge of {request}");
        let waits_for = json!({"reason": "Review", "what": "a person to review a pull request", "needsPerson": true});
        let status = json!({"version": 2, "agent": agent, "phase": "awaiting promotion", "message": message, "waitsFor": waits_for});
        let view = Some(AgentView::of_branch(&serde_json::from_value(status).unwrap()));
        let links = RepositoryLinks::of_address("https://git.example.com/team/config");
        let (root, place, now) = (String::new(), String::new(), Timestamp::UNIX_EPOCH);
        let frame = PageFrame { root, place, now, overview: None, outdated: None };
        AgentPage::new(&frame, &agent, None, &AgentDetails { view, links, ..Default::default() }).render().unwrap()
    };
    let page = render("bot");
    for text in ["a person to review a pull request", &format!("<a href=\"{request}\">"), "serin abort shop/bot"] {
        assert!(page.contains(text), "{text}: {page}");
    }
    assert!(!render("bot; true").contains("serin abort"));
}

#[test]
fn the_commands_name_the_config_branch_and_the_commit_that_undoes_a_promotion() {
    let render = |is_edit: bool, revert: Value| {
        let agent = AgentKey::new("shop", "bot");
        let status = json!({"version": 2, "agent": agent, "phase": "idle", "message": "promoted"});
        let rollout = json!({
            "version": 2, "agent": agent, "rollout": "r", "candidate": "2", "outcome": "promoted", "revert": revert,
            "startedAt": "2026-01-08T10:00:00Z", "endedAt": "2026-01-08T10:01:00Z",
            "configCommit": "a".repeat(40), "decisionCommit": if is_edit { "a" } else { "b" }.repeat(40),
            "start": {"stable": {}, "candidate": {}, "isEdit": is_edit},
        });
        let id = revert.is_object().then(|| RolloutId::new("r"));
        let details = AgentDetails {
            view: Some(AgentView::of_branch(&serde_json::from_value(status).unwrap())),
            rollout: Some(serde_json::from_value(rollout).unwrap()),
            branch: Some(BranchName::new("release")),
            ..Default::default()
        };
        let (root, place, now) = (String::new(), String::new(), Timestamp::UNIX_EPOCH);
        let frame = PageFrame { root, place, now, overview: None, outdated: None };
        AgentPage::new(&frame, &agent, id.as_ref(), &details).render().unwrap()
    };
    let (edit, candidate) = (render(true, Value::Null), render(false, Value::Null));
    assert!(!edit.contains("git revert"), "{edit}");
    assert!(
        candidate.contains("git revert bbbbbbbbbb") && candidate.contains("DIRECTORY --branch=release"),
        "{candidate}"
    );
    let reverted = render(true, json!({"at": "2026-01-08T11:30:00Z"}));
    assert!(reverted.split_once("<b>reverted</b>").unwrap().1.split("</p>").next().unwrap().contains("11:30:00"));
}

#[test]
fn a_comparison_shows_both_answers_as_text() {
    let answers = json!({"message": "Hi", "stable": "Welcome", "candidate": "<b>Go away", "judge": "It is rude"});
    let case = |outcome| json!({"name": outcome, "outcome": outcome, "answers": answers});
    let result = json!({"losses": 1, "wins": 1, "ties": 2, "cases": [case("loss"), case("win")]});
    let (agent, mut compared) = (AgentKey::new("shop", "bot"), metric("not worse than stable", &[0.5]));
    compared.record.last[0].pairwise = serde_json::from_value(result).unwrap();
    let (id, now) = (RolloutId::new("r"), Timestamp::UNIX_EPOCH);
    let rollout = RolloutHistory { metrics: vec![compared], ..RolloutHistory::new(&agent, &id, "2", None, now) };
    let details = AgentDetails { rollout: Some(rollout), ..Default::default() };
    let frame = PageFrame { root: String::new(), place: String::new(), now, overview: None, outdated: None };
    let page = AgentPage::new(&frame, &agent, Some(&id), &details).render().unwrap();
    let texts =
        ["lost 1, won 1 and tied 2", "data-group=\"Lost", "It is rude", "Welcome", "Go away", "data-group=\"Won"];
    assert!(texts.map(|text| page.find(text).unwrap()).is_sorted(), "{page}");
    assert!(!page.contains("<b>Go") && !page.contains("data-group=\"Failed"));
}

#[test]
fn an_agent_without_a_prompt_pack_is_not_told_to_publish_one() {
    let agent = AgentKey::new("shop", "bot");
    let conditions = json!([{"type": "FrameworkReady", "status": "True", "reason": "FrameworkImageResolved"}]);
    let status = json!({"version": 2, "agent": agent, "phase": "idle", "conditions": conditions});
    let view = Some(AgentView::of_branch(&serde_json::from_value(status).unwrap()));
    let now = Timestamp::UNIX_EPOCH;
    let frame = PageFrame { root: String::new(), place: String::new(), now, overview: None, outdated: None };
    let page = AgentPage::new(&frame, &agent, None, &AgentDetails { view, ..Default::default() }).render().unwrap();
    assert!(!page.contains("pack publish"), "{page}");
}

#[test]
fn the_list_warns_of_stable_pods_that_may_run_another_version() {
    let agent = AgentKey::new("shop", "bot");
    let status = json!({"version": 2, "agent": agent, "phase": "idle", "details": {"oldStablePods": 2}});
    let view = AgentView::of_branch(&serde_json::from_value(status).unwrap());
    let overview = AgentOverview::default().with_agents([(agent, Arc::new(ListedAgent::new(view, None)))].into());
    let now = Timestamp::UNIX_EPOCH;
    let frame = PageFrame { root: String::new(), place: String::new(), now, overview: None, outdated: None };
    let query = ListQuery::default();
    let (agents, paging) = query.select(&overview);
    let page = ListPage::new(&frame, &overview, &query, &agents, paging).render().unwrap();
    assert!(page.contains("stable still has 2 pods from before its last update"), "{page}");
}
