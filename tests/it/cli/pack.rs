//! `serin pack publish` and the check of published versions with real git, without a cluster.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use serde_json::json;

use crate::cli::program::{Output, in_clone, run, serin_in};
use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::manifests::without_preset;
use serin_test_support::process;

const PACK: &str = "prod/support-pack-1.0.0.yaml";
const AGENT: &str = "prod/agent.yaml";

/// A repository with the example of the quickstart, and a clone of it.
struct Team {
    server: PathBuf,
    clone: Clone,
}

fn example(name: &str) -> String {
    let path = format!("{}/examples/quickstart/{name}", env!("CARGO_MANIFEST_DIR"));
    // Most tests are about candidates.
    without_preset(&fs::read_to_string(path).unwrap()).replace("on-edit: rollout-all", "on-edit: rollout")
}

/// The example with another prompt.
fn edited() -> String {
    let pack = example("support-pack-1.0.0.yaml");
    assert!(pack.contains("You answer"));
    pack.replace("You answer", "You kindly answer")
}

/// The edited example as version 1.1.0. Its prompt has a version of its own, which stays.
fn edited_as_next_version() -> String {
    edited().replacen("1.0.0", "1.1.0", 1).replace("version: 1.0.0", "version: 1.1.0").replace("1-0-0", "1-1-0")
}

/// A valid `pack.json`.
fn pack_json(version: &str, prompt: &str) -> String {
    format!(
        r#"{{"id": "support-pack", "version": "{version}", "name": "Support",
 "template_engine": {{"version": "v1", "syntax": "{{{{variable}}}}"}},
 "prompts": {{"default": {{"id": "default", "name": "Default", "version": "1.0.0", "system_template": "{prompt}"}}}}}}
"#
    )
}

/// The manifests of version 1.0.0 with other files.
fn with_files(data: &str) -> String {
    let pack = example("support-pack-1.0.0.yaml");
    format!("{}{data}{}", &pack[..pack.find("  pack.json").unwrap()], &pack[pack.find("---").unwrap()..])
}

impl Team {
    /// The agent has another framework, and its pack is `prompt.md` and `old.txt`.
    fn with_own_files() -> Self {
        let framework = "\nspec:\n  framework: { type: custom, image: own }\n";
        let pack = with_files("  old.txt: old\n  prompt.md: |\n    You answer.\n");
        Self::with(&pack, &example("agent.yaml").replace("\nspec:\n", framework))
    }

    /// The files of a version in the clone.
    fn files(&self, version: &str) -> serde_json::Value {
        let text = self.clone.read(&format!("prod/support-pack-{version}.yaml"));
        serde_saphyr::from_multiple::<serde_json::Value>(&text).unwrap()[0]["data"].clone()
    }

    fn new() -> Self {
        Self::with(&example("support-pack-1.0.0.yaml"), &example("agent.yaml"))
    }

    fn with(pack: &str, agent: &str) -> Self {
        let server = process::scratch("server");
        let created = hermetic_git().args(["init", "--quiet", "--bare", "--initial-branch=main"]).arg(&server).status();
        assert!(created.unwrap().success());
        let clone = Clone::of(&server.display().to_string());
        clone.write(PACK, pack);
        clone.push_file(AGENT, agent, "add the agent");
        Self { server, clone }
    }

    fn serin(&self, args: &[&str]) -> Output {
        serin_in(self.clone.directory(), args)
    }

    #[track_caller]
    fn publish(&self, args: &[&str]) -> Output {
        let output = self.serin(&[&["pack", "publish"], args, &["--yes"]].concat());
        assert_eq!(output.code, 0, "{}", output.stderr);
        output
    }

    /// The command fails, and changes nothing.
    #[track_caller]
    fn fails(&self, args: &[&str], code: i32, message: &str) {
        let before = self.state();
        let output = self.serin(&[&["pack", "publish"], args].concat());
        assert_eq!(output.code, code, "{}", output.stderr);
        assert!(output.stderr.contains(message), "{}", output.stderr);
        assert_eq!(self.state(), before);
    }

    /// What the user has checked out and changed, and what is on the server.
    fn state(&self) -> [String; 3] {
        [self.clone.git(&["rev-parse", "HEAD"]), self.clone.git(&["diff", "HEAD"]), self.pushed("log", "%H")]
    }

    /// The files of the last commit on the server.
    fn pushed(&self, command: &str, format: &str) -> String {
        let arguments = [command, "-1", &format!("--format={format}"), "--name-status", "main"];
        let output = hermetic_git().arg("-C").arg(&self.server).args(arguments).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }
}

#[test]
fn an_edit_in_place_becomes_the_next_version_and_the_candidate() {
    let team = Team::new();
    team.clone.write(PACK, &edited());
    let check = team.serin(&["check", "prod"]);
    assert_eq!(check.code, 1, "{}", check.stdout);
    let finding = "prod/support-pack-1.0.0.yaml:6:1: data: support-pack 1.0.0 is in use and cannot change";
    assert!(check.stdout.contains(finding), "{}", check.stdout);
    assert!(check.stdout.contains("run `serin pack publish prod`"), "{}", check.stdout);

    let output = team.publish(&["prod", "-m", "Friendlier"]);
    assert!(
        output.stderr.contains("quickstart/support-agent starts to roll out support-pack 1.1.0"),
        "{}",
        output.stderr
    );
    assert!(!output.stdout.contains("support-pack-1.0.0.yaml"), "{}", output.stdout);
    assert_eq!(
        team.pushed("log", "%B"),
        "publish support-pack 1.1.0\n\nFriendlier\n\nRollout-Agent: quickstart/support-agent\n\
         Rollout-Outcome: published\nRollout-Candidate: support-pack 1.1.0\n\n\n\
         M\tprod/agent.yaml\nA\tprod/support-pack-1.1.0.yaml"
    );
    assert_eq!(team.clone.git(&["status", "--porcelain"]), "");
    assert_eq!(team.clone.read("prod/support-pack-1.1.0.yaml"), edited_as_next_version());
    let check = team.serin(&["check", "prod"]);
    assert_eq!(check.code, 0, "{}", check.stdout);
}

#[test]
fn an_edit_that_was_pushed_is_mended() {
    let team = Team::new();
    team.clone.push_file(PACK, &edited().replace("kindly", "rudely"), "edit the prompt");
    team.clone.push_file(PACK, &edited(), "edit it again");
    // To undo the edits is no change of the version.
    team.clone.write(PACK, &example("support-pack-1.0.0.yaml"));
    assert_eq!(team.serin(&["check", "prod"]).code, 0);
    team.clone.git(&["restore", "."]);

    team.publish(&["prod", "--version", "2.0.0"]);
    assert_eq!(team.clone.read(PACK), example("support-pack-1.0.0.yaml"));
    assert!(team.clone.read("prod/support-pack-2.0.0.yaml").contains("You kindly answer"));
    assert!(team.clone.read(AGENT).contains("        version: 2.0.0\n"), "{}", team.clone.read(AGENT));
    team.fails(&["prod", "--yes"], 3, "no PromptPack in it that agents use has changed");
}

#[test]
fn the_check_compares_with_the_pushed_branch_and_accepts_drafts() {
    let team = Team::new();
    let draft = example("support-pack-1.1.0.yaml");
    team.clone.push_file("prod/support-pack-1.1.0.yaml", &draft, "a draft");
    team.clone.write("prod/support-pack-1.1.0.yaml", &draft.replace("Be brief", "Be kind"));
    assert_eq!(team.serin(&["check", "prod"]).code, 0);
    team.clone.write(PACK, &edited());
    team.clone.commit("not pushed yet");
    let check = team.serin(&["check", "prod"]);
    assert!(check.stdout.contains("support-pack 1.0.0 is in use and cannot change"), "{}", check.stdout);
    team.clone.push();
    assert_eq!(team.serin(&["check", "prod"]).code, 0);
}

#[test]
fn a_directory_with_a_pack_is_published() {
    let team = Team::new();
    team.clone.write("prompts/pack.json", &pack_json("1.5.0", "Hi"));
    team.clone.write("prompts/README.md", "Not a part of the ConfigMap.\n");
    team.publish(&["prompts", "--path", "prod"]);
    let published = team.clone.read("prod/support-pack-1.5.0.yaml");
    assert!(published.contains("  pack.json: |\n    {\"id\": \"support-pack\", \"version\": \"1.5.0\""), "{published}");
    assert!(!published.contains("README"), "{published}");
    team.fails(&["prompts", "--path", "prod", "--yes"], 3, "support-pack 1.5.0 has the same content");
    team.clone.write("prompts/pack.json", "{\"id\": \"other\"}");
    team.fails(&["prompts", "--path", "prod", "--yes"], 3, "PromptPack \"other\" not found");
    team.clone.write("prompts/pack.json", "{");
    team.fails(&["prompts", "--path", "prod", "--yes"], 1, "pack.json is invalid: EOF");
}

#[test]
fn a_pack_in_git_gets_the_new_version() {
    let team = Team::new();
    team.clone.push_file("prompts/pack.json", &pack_json("1.0.0", "Hi"), "prompts in a file of their own");
    team.clone.write("prompts/pack.json", &pack_json("1.0.0", "Hello"));
    team.publish(&["prompts", "--path", "prod"]);
    assert_eq!(team.clone.read("prompts/pack.json"), pack_json("1.1.0", "Hello"));
    assert_eq!(team.clone.git(&["status", "--porcelain"]), "");
}

#[test]
fn an_invalid_pack_is_refused_unless_the_agent_accepts_it() {
    let team = Team::new();
    team.clone.write("prompts/pack.json", &pack_json("1.0.0", "Hi").replace("system_template", "system_templte"));
    let finding = "prompts/pack.json:3:82: warning: prompts.default.system_templte: unknown field";
    team.fails(&["prompts", "--path", "prod", "--yes"], 1, finding);
    team.clone.write("support-pack/prompt.md", "Hi");
    team.fails(&["support-pack", "--path", "prod", "--yes"], 1, "pack.json not found");
    team.clone.write(PACK, &edited());
    team.fails(&["prod", "--yes", "--version", "next"], 1, "pack.json: version: invalid value \"next\"");
    team.clone.write(PACK, &edited().replace("\"Support\",", "\"Support\""));
    team.fails(&["prod", "--yes"], 1, "prod/support-pack-1.0.0.yaml:11:7: warning: data[pack.json]: invalid JSON");

    team.clone.git(&["restore", PACK]);
    let mut agent: serde_json::Value = serde_saphyr::from_str(&example("agent.yaml")).unwrap();
    agent["metadata"]["annotations"]["serin.dev/ignore-warnings"] = "invalid-pack".into();
    team.clone.write(AGENT, &serde_saphyr::to_string(&agent).unwrap());
    team.clone.commit("a newer runtime");
    team.clone.push();
    team.publish(&["prompts", "--path", "prod"]);
}

#[test]
fn the_hint_for_an_invalid_version_in_use_leads_to_a_clean_check() {
    let invalid = example("support-pack-1.0.0.yaml").replace("\"syntax\"", "\"sintax\"");
    let team = Team::with(&invalid, &example("agent.yaml"));
    let check = team.serin(&["check", "prod"]);
    assert!(check.code == 1 && check.stdout.contains("correct it, and run `serin pack publish`"), "{}", check.stdout);
    team.clone.write(PACK, &example("support-pack-1.0.0.yaml"));
    team.publish(&["prod"]);
    assert_eq!(team.clone.read(PACK), invalid);
    assert!(team.serin(&["check", "prod"]).stdout.contains("annotate its PromptPack"));
    let annotation = "  annotations: { serin.dev/ignore-warnings: invalid-pack }\n  labels:";
    team.clone.write(PACK, &invalid.replace("  labels:", annotation));
    let check = team.serin(&["check", "prod"]);
    assert_eq!(check.code, 0, "{}", check.stdout);
}

#[test]
fn a_directory_with_any_files_is_the_pack_of_another_framework() {
    let team = Team::with_own_files();
    team.clone.write(".gitignore", "*.env\n");
    team.clone.push_file("support-pack/prompt.md", "You answer.\n", "the prompt in a file of its own");
    let files = json!({"prompt.md": "  Be kind.\r\n\tä: #1", "model.yaml": "temperature: 1\n", "empty": ""});
    for (name, text) in files.as_object().unwrap() {
        team.clone.write(&format!("support-pack/{name}"), text.as_str().unwrap());
    }
    for name in [".hidden", "keys.env", "drafts/a.md"] {
        team.clone.write(&format!("support-pack/{name}"), "private");
    }
    let output = team.publish(&["support-pack", "--path", "prod"]);
    for note in ["drafts/ is left out", "model.yaml is new in the pack", "old.txt is removed from the pack"] {
        assert!(output.stderr.contains(note), "{}", output.stderr);
    }
    assert_eq!(team.files("1.1.0"), files);
    assert_eq!(team.clone.git(&["status", "--porcelain"]), "?? support-pack/.hidden\n?? support-pack/drafts/");
    team.fails(&["support-pack", "--yes"], 3, "support-pack 1.1.0 has the same content");

    team.clone.write("other/prompt.md", "Be brief.\n");
    team.fails(&["other", "--yes"], 3, "PromptPack \"other\" not found");
    team.publish(&["other", "--pack", "support-pack"]);
    assert_eq!(team.files("1.2.0"), json!({"prompt.md": "Be brief.\n"}));
    assert_eq!(team.clone.git(&["ls-files", "other"]), "");
}

#[test]
fn the_pack_of_a_standalone_agent_has_all_files_beside_its_pack_json() {
    let agent = "apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: { name: own, namespace: quickstart }
spec:
  framework: { type: custom, image: own, standalone: { healthPath: /healthz } }
  facades: [{ type: custom }]
  promptPackRef: { name: support-pack, version: 1.0.0 }
  rollout: { steps: [{ setWeight: 100 }] }
";
    let team = Team::with(&with_files("  pack.json: '{}'\n"), agent);
    team.clone.write("support-pack/pack.json", "{}");
    team.clone.write("support-pack/tone.md", "Be kind.\n");
    team.publish(&["support-pack", "--path", "prod"]);
    assert_eq!(team.files("1.1.0"), json!({"pack.json": "{}", "tone.md": "Be kind.\n"}));
}

#[test]
fn an_edited_config_map_with_any_files_is_published() {
    let team = Team::with_own_files();
    team.clone.write(PACK, &with_files("  new.txt: new\n  prompt.md: |\n    You kindly answer.\n"));
    team.publish(&["prod"]);
    assert_eq!(team.files("1.1.0"), json!({"new.txt": "new", "prompt.md": "You kindly answer.\n"}));
    assert_eq!(team.files("1.0.0"), json!({"old.txt": "old", "prompt.md": "You answer.\n"}));
    assert_eq!(team.clone.git(&["status", "--porcelain"]), "");
}

#[test]
fn files_that_do_not_fit_into_a_config_map_are_refused() {
    let team = Team::with_own_files();
    team.clone.write("support-pack/prompt.md", &"a".repeat(600_000));
    let args = ["support-pack", "--path", "prod", "--yes"];
    for (name, bytes, message) in [
        ("my notes.md", b"a".to_vec(), "invalid file name \"my notes.md\""),
        ("logo.png", b"\x89PNG".to_vec(), "logo.png is not UTF-8 text"),
        ("utf16.md", b"a\0b\0".to_vec(), "utf16.md is not UTF-8 text"),
        ("large.md", vec![b'a'; (1 << 20) + 1], "large.md has 1048577 bytes"),
        ("second.md", vec![b'a'; 600_000], "support-pack 1.1.0 has 1200000 bytes"),
    ] {
        let path = team.clone.path(&format!("support-pack/{name}"));
        fs::write(&path, bytes).unwrap();
        team.fails(&args, 1, message);
        fs::remove_file(path).unwrap();
    }
    symlink(team.clone.path(AGENT), team.clone.path("support-pack/link.md")).unwrap();
    team.fails(&args, 1, "link.md is a symbolic link");
}

#[test]
fn a_refused_push_restores_what_was_edited_and_staged() {
    let team = Team::new();
    team.clone.write(PACK, &edited().replace("kindly", "rudely"));
    team.clone.git(&["add", PACK]);
    team.clone.write(PACK, &edited());
    process::install_hook(&team.server, "pre-receive", "exit 1");
    let staged = team.clone.git(&["diff", "--cached"]);
    team.fails(&["prod", "--yes"], 4, "the commit to main was undone");
    assert!(staged.contains("rudely"), "{staged}");
    assert_eq!(team.clone.git(&["diff", "--cached"]), staged);
    assert_eq!(team.clone.git(&["status", "--porcelain"]), format!("MM {PACK}"));
}

#[test]
#[ignore = "needs util-linux"]
fn an_edit_during_the_question_is_not_lost() {
    let team = Team::new();
    team.clone.write(PACK, &edited());
    let log = process::scratch("log").join("typescript").display().to_string();
    let answer = format!("until grep -q 'y/N' {log}; do sleep 0.1; done; echo '# corrected' >> {PACK}; echo y");
    let command = format!("{} pack publish prod", env!("CARGO_BIN_EXE_serin"));
    let script = format!("touch {log}; ({answer}) | script --quiet --return --flush --command '{command}' {log}");
    let output = run(in_clone(Command::new("sh").args(["-c", &script]), team.clone.directory()));
    let expected = format!("{PACK} has changed, so nothing was committed");
    assert!(output.code == 1 && output.stdout.contains(&expected), "{}", output.stdout);
    assert_eq!(team.clone.read(PACK), edited() + "# corrected\n");
}

#[test]
fn nothing_is_written_through_a_symbolic_link() {
    let team = Team::new();
    let outside = process::scratch("outside").join("private.txt");
    symlink(&outside, team.clone.path("prod/support-pack-1.1.0.yaml")).unwrap();
    team.clone.write(PACK, &edited());
    team.fails(&["prod", "--yes"], 1, "support-pack-1.1.0.yaml is a symbolic link\n  hint: replace it with the file");
    assert!(!outside.exists());
}

#[test]
fn only_agents_on_the_edited_version_get_the_new_one() {
    let team = Team::new();
    let agent = |name: &str| example("agent.yaml").replace("support-agent", name);
    team.clone.write("prod/support-pack-1.1.0.yaml", &example("support-pack-1.1.0.yaml"));
    team.clone.write("prod/newer.yaml", &agent("newer").replace("version: 1.0.0\n", "version: 1.1.0\n"));
    let candidate = "    candidate:\n      promptPackRef: {name: support-pack, version: 1.1.0}\n";
    team.clone.push_file("prod/busy.yaml", &(agent("busy") + candidate), "more agents");
    team.clone.write(PACK, &edited());
    let output = team.publish(&["prod"]);
    for line in [
        "quickstart/busy, quickstart/support-agent start to roll out support-pack 1.2.0",
        "note: newer gets no candidate: it uses another version of support-pack",
        "note: busy has the candidate support-pack 1.1.0, whose rollout ends",
    ] {
        assert!(output.stderr.contains(line), "{}", output.stderr);
    }
}

#[test]
fn everything_can_be_in_one_file() {
    let team = Team::new();
    let all = |pack: &str| format!("{pack}---\n{}", example("agent.yaml"));
    team.clone.push_file("one/all.yaml", &all(&example("support-pack-1.0.0.yaml")), "one file");
    team.clone.write("one/all.yaml", &all(&edited()).replace("replicas: 4", "replicas: 5"));
    let message = "one/all.yaml has other uncommitted changes, in AgentRuntime quickstart/support-agent";
    team.fails(&["one", "--yes"], 1, message);
    team.clone.write("one/all.yaml", &all(&edited().replace("kind: ConfigMap\n", "kind: ConfigMap\n\n")));
    assert_eq!(team.serin(&["pack", "publish", "one", "--dry-run"]).code, 0);
    team.clone.write("one/all.yaml", &all(&edited()));
    team.publish(&["one"]);
    let published = team.clone.read("one/all.yaml");
    assert!(published.starts_with(&all(&example("support-pack-1.0.0.yaml"))), "{published}");
    assert!(published.ends_with(&edited_as_next_version()), "{published}");
}

#[test]
fn a_candidate_that_a_policy_denies_is_not_pushed() {
    let team = Team::new();
    let policy = "apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: { name: candidates }
spec:
  matchConstraints:
    resourceRules:
      - { apiGroups: [omnia.altairalabs.ai], apiVersions: ['*'], operations: ['*'], resources: [agentruntimes] }
  validations: [{ expression: '!has(object.spec.rollout.candidate)', message: no candidates today }]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: { name: candidates }
spec: { policyName: candidates, validationActions: [Deny] }
";
    team.clone.push_file(".serin/policies.yaml", policy, "a policy");
    team.clone.write(PACK, &edited());
    team.fails(&["prod", "--yes"], 1, "no candidates today");
}

#[test]
fn only_agents_with_steps_get_the_candidate() {
    let team = Team::new();
    let agent = |name: &str| example("agent.yaml").replace("support-agent", name);
    let (agents, _) =
        agent("plain").split_once("  rollout:").map(|(spec, rest)| (spec.to_owned(), rest.to_owned())).unwrap();
    team.clone.write("prod/plain.yaml", &agents);
    team.clone.write("prod/channel.yaml", &agent("channel").replace("    version: 1.0.0\n", ""));
    team.clone.push_file("prod/second.yaml", &agent("second"), "more agents");
    team.clone.write(PACK, &edited());
    team.fails(&["prod", "--yes", "--agent", "third"], 3, "no agent \"third\" with support-pack found");
    team.fails(&["prod", "--yes", "--agent", "plain"], 2, "plain cannot roll out support-pack 1.1.0: it has no");
    team.fails(&["prod", "--yes", "--version", "v1.0.0"], 2, "support-pack v1.0.0 already exists");
    let output = team.serin(&["pack", "publish", "prod", "--dry-run"]);
    for line in [
        "note: channel gets no candidate: it follows a release channel, which selects its version",
        "note: plain gets no candidate: it has no `rollout.steps`",
        "quickstart/second, quickstart/support-agent start to roll out support-pack 1.1.0",
    ] {
        assert!(output.stderr.contains(line), "{}", output.stderr);
    }
    assert!(output.stdout.contains("+++ b/prod/support-pack-1.1.0.yaml"), "{}", output.stdout);
    team.publish(&["prod", "--agent", "second"]);
    assert!(!team.clone.read(AGENT).contains("    candidate:\n      promptPackRef:\n"), "{}", team.clone.read(AGENT));
}

#[test]
fn a_clone_that_is_not_ready_stays_as_it_is() {
    let team = Team::new();
    team.fails(&["nowhere"], 3, "directory nowhere not found");
    team.fails(&["prod", "--yes"], 3, "nothing to publish: ");
    team.clone.write(PACK, &edited());
    team.fails(&["prod"], 2, "--yes is required without a terminal");
    team.clone.write(AGENT, &example("agent.yaml").replace("replicas: 4", "replicas: 5"));
    team.fails(&["prod", "--yes"], 1, "prod/agent.yaml has uncommitted changes");
    team.clone.git(&["restore", AGENT]);
    let colleague = Clone::of(&team.server.display().to_string());
    colleague.push_file("other.txt", "new\n", "of a colleague");
    team.fails(&["prod", "--yes"], 1, "the clone is not up to date\n  hint: run git pull first");
    let output = team.serin(&["pack", "publish", "prod", "--yes", "--no-push"]);
    assert!(output.stderr.contains("to apply it, push it to the branch that Serin follows"), "{}", output.stderr);
    assert_eq!((output.code, team.clone.git(&["status", "--porcelain"])), (0, String::new()));
}

#[test]
fn a_pushed_edit_can_be_published_without_a_clone() {
    let team = Team::new();
    team.clone.push_file(PACK, &edited(), "edit the prompt");
    let server = team.server.display().to_string();
    team.publish(&["prod", "--repo", &server]);
    assert_eq!(
        team.pushed("log", "%s"),
        "publish support-pack 1.1.0\n\nM\tprod/agent.yaml\nM\tprod/support-pack-1.0.0.yaml\nA\tprod/support-pack-1.1.0.yaml"
    );
}

#[test]
fn a_candidate_with_an_invalid_pack_is_not_promoted_by_hand() {
    let candidate = "  rollout:\n    candidate: { promptPackRef: { name: support-pack, version: 1.1.0 } }\n";
    let agent = example("agent.yaml").replace("on-edit: rollout", "on-edit: apply").replace("  rollout:\n", candidate);
    for (field, is_refused) in [("system_templte", true), ("system_template", false)] {
        let next = edited_as_next_version().replace("system_template", field);
        let team = Team::with(&format!("{}---\n{next}", example("support-pack-1.0.0.yaml")), &agent);
        let Output { code, stderr, .. } = team.serin(&["promote", "support-agent", "--dry-run"]);
        assert_eq!((code != 0, stderr.contains("has an invalid pack")), (is_refused, is_refused), "{stderr}");
    }
}

#[test]
fn files_in_utf16_are_edited_as_utf8_and_restored_exactly() {
    let crlf = |text: &str| text.replace('\n', "\r\n");
    let saved = |text: &str| -> Vec<u8> {
        format!("\u{feff}{}", crlf(text)).encode_utf16().flat_map(u16::to_le_bytes).collect()
    };
    let team = Team::new();
    let read = |path: &str| fs::read(team.clone.path(path)).unwrap();
    let write = |path: &str, text: &str| fs::write(team.clone.path(path), saved(text)).unwrap();
    write(PACK, &example("support-pack-1.0.0.yaml"));
    write(AGENT, &example("agent.yaml"));
    team.clone.write("support-pack/pack.json", "");
    write("support-pack/pack.json", &pack_json("1.0.0", "You answer."));
    team.clone.commit("save with PowerShell");
    team.clone.push();

    write(PACK, &edited());
    let output = team.publish(&["prod"]);
    assert!(output.stdout.contains("You kindly answer"), "{}", output.stdout);
    assert_eq!(read(PACK), saved(&example("support-pack-1.0.0.yaml")));
    assert_eq!(read("prod/support-pack-1.1.0.yaml"), crlf(&edited_as_next_version()).as_bytes());
    assert!(String::from_utf8(read(AGENT)).unwrap().contains("1.1.0"));

    team.publish(&["support-pack", "--path", "prod"]);
    let next = pack_json("1.0.0", "You answer.").replacen("1.0.0", "1.2.0", 1);
    assert_eq!(read("support-pack/pack.json"), crlf(&next).as_bytes());
}

#[test]
fn an_agent_whose_edits_are_rolled_out_can_get_the_version_in_its_spec() {
    for (on_edit, flags, is_edited, note) in [
        ("serin.dev/on-edit: rollout-all", &[][..], true, ""),
        ("serin.dev/on-edit: rollout", &["--as-edit"], true, ""),
        ("team: support", &["--on-edit", "rollout-all"], true, ""),
        ("team: support", &["--preset", "safe"], true, ""),
        ("serin.dev/on-edit: rollout", &[], false, ""),
        ("serin.dev/on-edit: apply", &["--as-edit"], false, "gets a candidate: an edit would skip its steps"),
    ] {
        let agent = example("agent.yaml").replace("serin.dev/on-edit: rollout", on_edit);
        let team = Team::with(&example("support-pack-1.0.0.yaml"), &agent);
        team.clone.write(PACK, &edited());
        let output = serin_in(team.clone.directory(), &[&["pack", "publish", "prod", "--yes"], flags].concat());
        assert!(output.code == 0 && output.stderr.contains(note), "{}", output.stderr);
        let now = team.clone.read(AGENT);
        assert_eq!(now == agent.replace("version: 1.0.0", "version: 1.1.0"), is_edited, "{on_edit}: {now}");
        assert_eq!(now.contains("candidate:"), !is_edited, "{on_edit}: {now}");
    }
}
