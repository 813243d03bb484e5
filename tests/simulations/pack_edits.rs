//! Changes of PromptPack versions that agents use.

use super::*;

/// The file with the content of version 1.0.0, which the agent uses.
const IN_USE: &str = "prod/content-1.0.0.yaml";

fn content(version: &str, text: &str) -> String {
    let name = version.replace('.', "-");
    format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: content-{name}, namespace: prod}}\ndata: {{pack.json: {text}}}\n"
    )
}

impl AgentTest {
    fn with_content() -> Self {
        let mut test = Self::new(STEPS);
        test.write(IN_USE, &content("1.0.0", "first"));
        test.write("prod/content-2.0.0.yaml", &content("2.0.0", "first"));
        test.fetch();
        test.run_for(20);
        test
    }

    fn push_content(&mut self, path: &str, text: &str) {
        self.write(path, text);
        self.fetch();
        self.run_for(20);
    }

    fn live_content(&self, version: &str) -> String {
        let name = format!("content-{}", version.replace('.', "-"));
        self.live(Kind::CONFIG_MAP, &name).unwrap().at("/data/pack.json").unwrap().as_str().unwrap().to_owned()
    }

    fn not_applied(&self) -> usize {
        self.main_source().status().not_applied.len()
    }
}

#[test]
fn content_in_use_stays_until_the_edit_is_reverted() {
    let mut test = AgentTest::with_content();
    test.push_content(IN_USE, &content("1.0.0", "edited"));
    assert_eq!(test.live_content("1.0.0"), "first");
    assert_eq!(test.not_applied(), 1);
    let condition = test.condition("Synced").unwrap();
    assert_eq!(condition["reason"], "PromptPackEdited");
    assert!(condition["message"].as_str().unwrap().contains("run `serin pack publish prod`"), "{condition}");
    assert!(test.message().contains("pack 1.0.0 is in use"), "{}", test.message());

    test.push_content(IN_USE, &content("1.0.0", "first"));
    assert_eq!((test.not_applied(), test.condition("Synced")), (0, None));
}

#[test]
fn content_that_only_a_candidate_uses_stays_too() {
    let mut test = AgentTest::with_content();
    test.push_candidate("2.0.0", "[{setWeight: 50}, {pause: {}}]");
    test.run_for(20);
    test.push_content("prod/content-2.0.0.yaml", &content("2.0.0", "edited"));
    assert_eq!((test.live_content("2.0.0").as_str(), test.not_applied()), ("first", 1));
}

#[test]
fn a_draft_can_change() {
    let mut test = AgentTest::with_content();
    test.push_content("prod/content-2.0.0.yaml", &content("2.0.0", "edited"));
    assert_eq!((test.live_content("2.0.0").as_str(), test.not_applied()), ("edited", 0));
}

#[test]
fn content_in_use_that_was_changed_in_the_cluster_is_as_in_git_again() {
    let mut test = AgentTest::with_content();
    let change = |map: &mut Object| map.set(&["data", "pack.json"], "by hand");
    test.cluster.edit("kubectl", &ObjectKey::new(Kind::CONFIG_MAP, "prod", "content-1-0-0"), change).unwrap();
    test.run_for(20);
    assert_eq!(test.live_content("1.0.0"), "first");
}

#[test]
fn content_can_change_once_no_agent_uses_it() {
    let mut test = AgentTest::with_content();
    test.push_content(IN_USE, &content("1.0.0", "edited"));
    test.push_candidate("2.0.0", STEPS);
    test.run_for(300);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
    assert_eq!((test.live_content("1.0.0").as_str(), test.condition("Synced")), ("edited", None));
}
