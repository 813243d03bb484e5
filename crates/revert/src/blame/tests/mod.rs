mod histories;
#[path = "../../../../test-support/src/random.rs"]
#[expect(unreachable_pub, reason = "the crate of this file depends on more than these tests need")]
mod random;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};

use super::undo::undo;
use super::*;
use serin_api::version::Version;
use serin_api::version::content::{ContentItem, VersionContent};
use serin_api::workload::as_agent;
use serin_base::ids::{CommitSha, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_manifest::decision::edit::read_objects;
use serin_manifest::workload::followed::used_by_pods;

type Files = BTreeMap<String, String>;

fn text_in(files: &Files, file: &str) -> FileText {
    files.get(file).map(|text| text.as_bytes().into())
}

/// The commits c1, c2 and so on between these `states`. The tool has applied the last `deployed`.
fn history(states: &[Files], deployed: usize) -> PathHistory {
    let commits = states.windows(2).enumerate().rev().map(|(index, pair)| {
        let changed = pair.iter().flat_map(Files::keys).filter(|file| pair[0].get(*file) != pair[1].get(*file));
        let change = |file| FileChange { before: text_in(&pair[0], file), after: text_in(&pair[1], file) };
        let files = changed.map(|file| (TreePath::new(file), change(file))).collect();
        PathCommit::new(CommitSha::new(format!("c{}", index + 1)), Some(files))
    });
    PathHistory {
        commits: commits.collect(),
        possible: 0..states.len() - 1,
        deployed: 0..deployed,
        released: 0..deployed,
        ..PathHistory::default()
    }
}

/// The result for a `history` of files that are all read, if nothing else has changed.
fn blame(history: &PathHistory, app: &FailedApp) -> Result<GuiltyCommits, String> {
    let cause = cause_of(history, app)?;
    cause.doubt(&cause.guilty.commits).map_or(Ok(cause.guilty), Err)
}

fn cause_of(history: &PathHistory, app: &FailedApp) -> Result<BlamedCause, String> {
    let inputs = AppInputs::all();
    let finding = history.blame(&app.change, &inputs);
    let rules = RivalRules::new(app, &inputs, finding.as_ref().ok());
    rules.judge(finding, history, &OutsideChanges::default()).map_err(|suspects| suspects.message)
}

fn objects(manifests: &str) -> Vec<Object> {
    read_objects(&TreePath::new("a.yaml"), manifests.as_bytes(), "shop").unwrap()
}

/// The Deployment `name`, with the live objects of both versions.
fn app(name: &str, stable: &[Object], failed: &[Object]) -> FailedApp {
    let key = ObjectKey::new(Kind::DEPLOYMENT, "shop", name);
    let version = |live: &[Object]| {
        let deployment = live.iter().find(|object| object.is_named_by(&key)).unwrap();
        let used = used_by_pods(deployment);
        let read = live.iter().filter(|object| object.is_of(&Kind::CONFIG_MAP) && used.contains(&object.key()));
        Version::whole_of(as_agent(deployment).spec())
            .with_content(Some(VersionContent::new(read.map(ContentItem::of_live))))
    };
    let all = Vec::from_iter(stable.iter().chain(failed).cloned().map(Arc::new));
    FailedApp::new(
        &key,
        &version(stable),
        &version(failed),
        LiveChange::between(&version(stable), &version(failed), &all),
    )
}

/// `None`: there is a conflict.
fn applied(revert: &PlannedRevert, now: &Files) -> Option<Files> {
    let mut files = now.clone();
    let now = revert.files().map(|file| (file.clone(), text_in(now, file.as_str()))).collect();
    for (file, text) in revert.apply(&now).ok()? {
        match text {
            Some(text) => files.insert(file.to_string(), String::from_utf8(text.to_vec()).unwrap()),
            None => files.remove(file.as_str()),
        };
    }
    Some(files)
}

/// What Serin pushes for a `file` with these versions, oldest first, or why it pushes nothing.
fn pushed(file: &str, texts: &[&str], app: &FailedApp, deployed: usize) -> Result<String, String> {
    let states = Vec::from_iter(texts.iter().map(|text| Files::from([(file.to_owned(), (*text).to_owned())])));
    let history = history(&states, deployed);
    let cause = cause_of(&history, app)?;
    let guilty = &cause.guilty;
    if history.has_returned(guilty) {
        return Err("returned".to_owned());
    }
    let revert = guilty.plan_revert(app, Some(&BTreeSet::new()));
    let files = applied(&revert, states.last().unwrap()).ok_or("conflict")?;
    let doubts = Vec::from_iter(cause.doubt(&guilty.commits).into_iter().chain(revert.doubt));
    if doubts.is_empty() { Ok(files[file].clone()) } else { Err(doubts.join("; ")) }
}

/// [`pushed`] for two pod templates, given as image, prompt and chart label.
fn revert(file: &str, texts: &[&str], live: [[&str; 3]; 2], deployed: usize) -> Result<String, String> {
    let [old, new] = live.map(|[image, prompt, chart]| {
        let container = json!({"name": "bot", "image": image, "env": [{"name": "PROMPT", "value": prompt}]});
        let template: Value = json!({"metadata": {"labels": {"chart": chart}}, "spec": {"containers": [container]}});
        let spec = json!({"template": template});
        objects(
            &json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "bot"}, "spec": spec})
                .to_string(),
        )
    });
    pushed(file, texts, &app("bot", &old, &new), deployed)
}

const TAG: [[&str; 3]; 2] = [["bot:v1.2.0", "", ""], ["bot:v1.3.0", "", ""]];
const PROMPT: [[&str; 3]; 2] = [["bot:1", "You are kind.", ""], ["bot:1", "You are rude.", ""]];

#[test]
fn a_tag_is_reverted_in_each_kind_of_file_beside_a_later_edit_of_the_next_line() {
    for form in [
        "image:\n  tag: TAG # {\"$imagepolicy\": \"shop:bot:tag\"}\nhost: HOST\n",
        "kind: HelmRelease\nspec:\n  values:\n    image: {tag: \"TAG\"}\n    host: HOST\n",
        "kind: Application\nspec:\n  source:\n    helm:\n      parameters:\n        - {name: image.tag, value: TAG}\n        - {name: host, value: HOST}\n",
        "kind: Application\nspec:\n  source:\n    helm:\n      values: |\n        tag: TAG\n        host: HOST\n",
        "images:\r\n  - {name: bot, newTag: vTAG}\r\nnamePrefix: HOST\r\n",
    ] {
        let with = |tag, host| form.replace("TAG", tag).replace("HOST", host);
        assert_eq!(
            revert("a.yaml", &[&with("1.2.0", "a"), &with("1.3.0", "a"), &with("1.3.0", "b")], TAG, 0),
            Ok(with("1.2.0", "b"))
        );
    }
}

#[test]
fn a_value_that_the_pods_do_not_show_is_in_doubt() {
    for (before, after, place) in [
        ("web: 4.0.0", "web: 5.0.0", "`web`"),
        ("replicaCount: 2", "replicaCount: 0", "`replicaCount`"),
        ("database: {url: db}", "db: {url: db}", "`database.url`"),
        ("images: [{name: db, newTag: '7'}]", "images: [{name: db, newTag: '8'}]", "`images.db.newTag`"),
    ] {
        let texts = [&*format!("tag: 1.2.0\n{before}\n"), &format!("tag: 1.3.0\n{after}\n")];
        let doubt = revert("a.yaml", &texts, TAG, 1).unwrap_err();
        assert!(doubt.contains(&format!("the edit of {place} in a.yaml")), "{doubt}");
    }
    assert!(
        revert("a.env", &["TAG=1.2.0\nDB=7\n", "TAG=1.3.0\nDB=8\n"], TAG, 1).unwrap_err().contains("edit of a.env")
    );
}

#[test]
fn an_only_edit_that_changes_a_checksum_is_reverted_unless_it_may_concern_data_or_a_key() {
    let app = with_new_checksum();
    assert_eq!(pushed("a.yaml", &["terse: false", "terse: true"], &app, 1).unwrap(), "terse: false");
    for form in ["db: {version: N}", "postgresql: {tag: N}", "apiKey: N", "{kind: Secret, data: {a: N}}"] {
        let doubt = pushed("a.yaml", &[&form.replace('N', "15"), &form.replace('N', "16")], &app, 1).unwrap_err();
        assert!(doubt.contains("cannot tell"), "{doubt}");
    }
}

#[test]
fn an_only_edit_that_lacks_the_changed_value_is_in_doubt() {
    let doubt = revert("a.yaml", &["terse: false", "terse: true"], PROMPT, 1).unwrap_err();
    assert!(doubt.contains("`spec.containers[bot].env[PROMPT].value` in c1") && !doubt.contains("rude"), "{doubt}");
}

#[test]
fn a_config_map_keeps_its_entries_under_a_name_with_any_hash() {
    let live = |hash: &str, model: &str| {
        let text = MANIFESTS.replace("configMapRef: {name: bot}", &format!("configMapRef: {{name: bot-{hash}}}"));
        let data = format!("{{name: bot-{hash}}}, data: {{REGION: north, MODEL: {model}}}");
        objects(&text.replace("{name: bot}, data: {MODEL: small}", &data))
    };
    let app = app("bot", &live("aa11", "small"), &live("bb22", "large"));
    assert_eq!(pushed("a.yaml", &["model: small", "model: large"], &app, 1).unwrap(), "model: small");
}

fn with_new_checksum() -> FailedApp {
    app("bot", &objects(MANIFESTS), &objects(&MANIFESTS.replace("aa11", "bb22")))
}

#[test]
fn a_boolean_or_a_small_number_counts_only_with_its_name() {
    let live = [["bot:7", "false", ""], ["bot:8", "true", ""]];
    let values = |tag, switch, other: &str| format!("tag: {tag}\nprompt: {switch}\n{other}\n");
    assert_eq!(revert("a.yaml", &[&values(7, false, ""), &values(8, true, "")], live, 0), Ok(values(7, false, "")));
    for (before, after) in
        [("claim: {enabled: false}", "claim: {enabled: true}"), ("image: postgres:7", "image: postgres:8")]
    {
        let doubt = revert("a.yaml", &[&values(7, false, before), &values(8, true, after)], live, 0).unwrap_err();
        assert!(doubt.contains("cannot tell"), "{doubt}");
    }
}

#[test]
fn a_list_is_one_value_and_comments_go_with_it() {
    let live = [["bot:1", "red green blue black", ""], ["bot:1", "green blue black white", ""]];
    let list = |models: &str| format!("models:\n- {}\n", models.replace(' ', "\n- "));
    let good = list(live[0][1]);
    let failed = format!("# newer models\n{}", list(live[1][1]));
    assert_eq!(revert("a.yaml", &[&good, &failed], live, 0), Ok(good.clone()));
    assert_eq!(revert("a.yaml", &[&good, &failed, &failed.replace("blue", "pink")], live, 0).unwrap_err(), "conflict");
}

#[test]
fn a_value_that_has_moved_away_is_not_blamed_for_its_later_changes() {
    for failed in ["Be long and polite.", "Be polite."] {
        let live = [["bot:1", "Be brief and polite.", ""], ["bot:1", failed, ""]];
        let why = revert("a.yaml", &["a: 1\nprompt: Be brief and polite.\n", "a: 1\n"], live, 0).unwrap_err();
        assert!(why.contains("uncertain"), "{why}");
    }
}

const MANIFESTS: &str = "\
{apiVersion: apps/v1, kind: Deployment, metadata: {name: bot}, spec: {template: {metadata: {annotations: {checksum/config: aa11}},
  spec: {containers: [{name: a, image: 'bot:1.2.0', envFrom: [{configMapRef: {name: bot}}], env: [{name: K, valueFrom: {secretKeyRef: {name: bot, key: openai}}}]}]}}}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: bot}, data: {MODEL: small}}
---
{apiVersion: v1, kind: Secret, metadata: {name: bot}, stringData: {openai: first}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: llm}, spec: {template: {spec: {containers: [{name: a, image: 'llm:7', args: [--model=small]}]}}}}
";

#[test]
fn only_the_edit_of_an_independent_workload_stays() {
    let revert = |edits: &[(&str, &str)]| {
        let failed = edits.iter().fold(MANIFESTS.to_owned(), |text, (old, new)| text.replace(old, new));
        pushed("a.yaml", &[MANIFESTS, &failed], &app("bot", &objects(MANIFESTS), &objects(&failed)), 1)
    };
    assert_eq!(revert(&[("1.2.0", "1.3.0"), ("llm:7", "llm:8")]), Ok(MANIFESTS.replace("llm:7", "llm:8")));
    assert_eq!(revert(&[("small", "large"), ("aa11", "bb22")]), Ok(MANIFESTS.to_owned()));
    assert!(revert(&[("small", "large"), ("llm:7", "llm:8")]).unwrap_err().contains("of Deployment llm"));
    assert!(revert(&[("small", "large"), ("large]", "large, --fast]")]).unwrap_err().contains("of Deployment llm"));
    let doubt = revert(&[("openai", "azure"), ("first", "second")]).unwrap_err();
    assert!(doubt.contains("`stringData.azure` of Secret bot") && !doubt.contains("second"), "{doubt}");
}

#[test]
fn successive_tags_return_to_that_of_stable() {
    assert_eq!(
        revert("a.yaml", &["tag: 1.1.0\n", "tag: 1.2.0\n", "tag: 1.2.5\n", "tag: 1.3.0\n"], TAG, 0).unwrap(),
        "tag: 1.2.0\n"
    );
}

#[test]
fn a_prompt_is_found_in_a_file_of_its_own_and_as_an_override_of_a_default() {
    assert_eq!(revert("prompt.md", &["You are kind.", "You are rude."], PROMPT, 0).unwrap(), "You are kind.");
    assert_eq!(revert("a.yaml", &["a: 1\n", "a: 1\nprompt: You are rude.\n"], PROMPT, 0).unwrap(), "a: 1\n");
}

#[test]
fn two_commits_are_suspects_unless_the_tool_has_named_them() {
    let texts = ["tag: 1.2.0\nmood: kind\n", "tag: 1.3.0\nmood: kind\n", "tag: 1.3.0\nmood: rude\n"];
    let live = [["bot:1.2.0", "kind", ""], ["bot:1.3.0", "rude", ""]];
    assert!(revert("a.yaml", &texts, live, 0).unwrap_err().contains("suspects: c2, c1, or a change"));
    assert_eq!(revert("a.yaml", &texts, live, 2).unwrap(), texts[0]);
    let opaque = ["a: x\nb: x\n", "a: z\nb: x\n", "a: z\nb: z\n"];
    assert!(revert("a.yaml", &opaque, live, 2).unwrap_err().contains("suspects: c2, c1, or a change"));
}

#[test]
fn a_newer_value_that_is_not_deployed_yet_stays() {
    assert_eq!(revert("a.yaml", &["tag: 1.2.0\n", "tag: 1.3.0\n", "tag: 1.3.1\n"], TAG, 0).unwrap_err(), "conflict");
}

#[test]
fn a_sops_file_is_restored_whole_or_not_at_all() {
    let sops = |prompt: &str, key: &str| {
        format!("prompt: ENC[AES256_GCM,data:{prompt}]\n\n\n\nkey: ENC[AES256_GCM,data:{key}]\n")
    };
    let app = with_new_checksum();
    assert_eq!(pushed("a.yaml", &[&sops("a", "a"), &sops("b", "a")], &app, 1).unwrap(), sops("a", "a"));
    assert!(pushed("a.yaml", &[&sops("a", "a"), &sops("b", "b")], &app, 1).unwrap_err().contains("`key` in a.yaml"));
    let [now, good, failed] = [sops("b", "b"), sops("a", "a"), sops("b", "a")].map(|it| Some(Arc::from(it.as_bytes())));
    assert_eq!(undo(&TreePath::new("a.yaml"), &now, &FileChange { before: good, after: failed }), None);
    assert!(
        revert("a.yaml", &[&sops("a", "a"), &sops("b", "a"), &sops("b", "b")], PROMPT, 2)
            .unwrap_err()
            .contains("suspects")
    );
}

#[test]
fn the_third_push_of_the_same_edit_is_not_reverted() {
    assert_eq!(revert("a.yaml", &["tag: 1.2.0\n", "tag: 1.3.0\n"].repeat(3), TAG, 0).unwrap_err(), "returned");
}

#[test]
fn a_repository_that_is_too_large_to_compare_is_a_doubt_if_the_tool_holds_the_release() {
    let [old, new] = ["bot:1", "bot:2"].map(|image| {
        let spec = json!({"template": {"spec": {"containers": [{"name": "bot", "image": image}]}}});
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "bot"}, "spec": spec}).to_string()
    });
    let mut app = app("bot", &objects(&old), &objects(&new));
    let history = history(&[old, new].map(|text| Files::from([("bot.yaml".to_owned(), text)])), 1);
    let guilty = blame(&history, &app).unwrap();
    assert_eq!(guilty.plan_revert(&app, None).doubt, None);
    app.held = Some(BTreeSet::new());
    assert!(guilty.plan_revert(&app, None).doubt.unwrap().contains("too large to compare"));
}

/// The doubt about the edits of one commit, given as the files before and after. The pods
/// read `config`.
fn doubt(files: &[(&str, &str, &str)], config: [&str; 2]) -> Option<String> {
    let [old, new] =
        config.map(|text| objects(&MANIFESTS.replace("MODEL: small", &format!("config: {}", json!(text)))));
    let before = files.iter().map(|(file, text, _)| ((*file).to_owned(), (*text).to_owned())).collect();
    let after = files.iter().map(|(file, _, text)| ((*file).to_owned(), (*text).to_owned())).collect();
    let app = app("bot", &old, &new);
    cause_of(&history(&[before, after], 1), &app).unwrap().guilty.plan_revert(&app, Some(&BTreeSet::new())).doubt
}

#[test]
fn a_renamed_key_or_item_shows_in_the_pods_through_a_file_or_through_values() {
    for config in [
        ["{max_tokens: 500}", "{max_completion_tokens: 500}"],
        ["{endpoints: [{name: first, url: 'http://llm'}]}", "{endpoints: [{name: second, url: 'http://llm'}]}"],
    ] {
        assert_eq!(doubt(&[("config.yaml", config[0], config[1])], config), None);
        let [old, new] = config.map(|text| format!("proxy: {text}"));
        assert_eq!(doubt(&[("values.yaml", &old, &new)], config), None);
    }
}

#[test]
fn a_lock_file_and_an_archive_follow_the_edit_of_their_dependency() {
    for (name, is_doubted) in [("bot", false), ("postgresql", true)] {
        let [old, new] =
            ["2.7.0", "2.8.0"].map(|version| format!("dependencies: [{{name: {name}, version: {version}}}]"));
        let files = [("a/Chart.yaml", &*old, &*new), ("a/Chart.lock", "x\ny", "v\nw"), ("a/charts/bot.tgz", "x", "y")];
        assert_eq!(doubt(&files, ["kind", "rude"]).is_some(), is_doubted);
    }
    let without_dependency = [("a/values.yaml", "mood: kind", "mood: rude"), ("a/Chart.lock", "x\ny", "v\nw")];
    assert!(doubt(&without_dependency, ["kind", "rude"]).unwrap().contains("Chart.lock"));
}

#[test]
fn a_document_with_the_new_value_is_no_rival() {
    let app = app("bot", &objects(MANIFESTS), &objects(&MANIFESTS.replace("MODEL: small", "MODEL: short")));
    let commit =
        |file: &str, texts: [&str; 2]| history(&texts.map(|text| [(file.to_owned(), text.to_owned())].into()), 1);
    let guilty = cause_of(&commit("values.yaml", ["terse: false", "terse: true"]), &app).unwrap().guilty;
    let inputs = AppInputs::default();
    let rules = RivalRules::new(&app, &inputs, Some(&guilty));
    for (file, is_rival) in [("manual/env.md", false), (".env.example", false), ("shared/env.tpl", true)] {
        assert_eq!(rules.is_rival(&commit(file, ["", "It can be short."]).commits[0].edits()[0]), is_rival, "{file}");
    }
}

#[test]
fn a_template_that_adds_only_keys_of_the_changed_values_is_reverted() {
    let app = app("bot", &objects(MANIFESTS), &objects(&MANIFESTS.replace("MODEL: small", "MODEL: large")));
    for (line, is_doubted) in [("MODEL: {{ .Values.model }}", false), ("storage: {{ .Values.size }}", true)] {
        let files = |model: &str, line: &str| {
            [
                ("values.yaml".to_owned(), format!("model: {model}")),
                ("templates/a.yaml".to_owned(), format!("{{{{ . }}}}\n{line}")),
            ]
            .into()
        };
        let guilty = blame(&history(&[files("small", ""), files("large", line)], 1), &app).unwrap();
        assert_eq!(guilty.plan_revert(&app, Some(&BTreeSet::new())).doubt.is_some(), is_doubted, "{line}");
    }
}

#[test]
fn a_name_blocks_a_revert_only_if_the_commit_has_removed_its_definition() {
    let model = "model: NAME";
    let prompt = "prompt: |\n  Be brief,\n  NAME\n";
    for (own, file, other, is_gone) in [
        (model, "staging/values.yaml", model, false),
        (model, "web/values.yaml", "env: [{name: MODEL, value: NAME}]", false),
        (model, "web/values.yaml", "ui: {model_name: NAME}", false),
        (model, "shared/values.yaml", "servedModelName: NAME", true),
        (model, "brain/values.yaml", model, true),
        (model, "model-server/values.yaml", model, true),
        (model, "vllm/values.yaml", model, true),
        (model, "shared/values.yaml", "model_list: [{model_name: NAME}]", true),
        (model, "shared/values.yaml", "models: [NAME, other]", true),
        ("url: http://NAME.shop:80", "a.yaml", "{kind: Service, metadata: {name: NAME}}", true),
        ("config: |\n  model: NAME\n  a: 1\n", "a.yaml", "config: |\n  aliases: {NAME: x}\n  b: 2\n", true),
        ("args: [serve --model NAME]", "a.yaml", "aliases: {NAME: x}", true),
        ("image: {repository: NAME}", "a.yaml", "images: [NAME]", false),
        ("greeting: Be NAME to all", "a.yaml", "styles: {NAME: x}", false),
        (prompt, "a.yaml", "styles: {NAME: x}", false),
    ] {
        let commit = |file: &str, text: &str| {
            let states = ["small", "large"].map(|name| [(file.to_owned(), text.replace("NAME", name))].into());
            history(&states, 1).commits
        };
        let files = commit("app/values.yaml", own).remove(0).files.unwrap();
        let doubt = super::names::restores_removed_name(&files, &commit(file, other), &["brain".to_owned()].into());
        assert_eq!(doubt.is_some(), is_gone, "{own} and {other} in {file}");
    }
}

#[test]
fn a_regenerated_file_is_one_edit_wherever_git_has_it() {
    let catalog = |version: usize, indent: &str| {
        let extra = format!("{indent}only-in-{version}: x\n");
        String::from_iter((0..2000).map(|number| format!("{indent}article-{number}: v{version}n{number}\n"))) + &extra
    };
    let live = |version| {
        let container = json!({"name": "bot", "image": "bot:1", "envFrom": [{"configMapRef": {"name": "bot"}}]});
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "bot"},
            "spec": {"template": {"spec": {"containers": [container]}}},
        });
        let data = json!({"catalog.yaml": catalog(version, "")});
        let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "bot"}, "data": data});
        objects(&format!("{deployment}\n---\n{config_map}"))
    };
    let app = app("bot", &live(1), &live(2));
    for (start, indent) in [("", ""), ("tag: 1\ncatalog:\n", "  ")] {
        let states =
            [1, 2].map(|version| Files::from([("values.yaml".into(), start.to_owned() + &catalog(version, indent))]));
        let history = history(&states, 1);
        assert_eq!(history.commits[0].edits().len(), 1);
        let revert = blame(&history, &app).unwrap().plan_revert(&app, Some(&BTreeSet::new()));
        assert_eq!(revert.doubt, None);
        let file = TreePath::new("values.yaml");
        let reverted = revert.apply(&[(file.clone(), text_in(&states[1], "values.yaml"))].into()).unwrap();
        assert_eq!(reverted[&file], text_in(&states[0], "values.yaml"));
    }
}
