//! From flags and a settings file to settings, and back.

use jiff::SignedDuration;

use super::print::render_config;
use super::problem::SettingProblems;
use super::resolve::{LoadedSettings, load_with_file};
use super::*;
use serin_base::ids::{BranchName, CommitSha};
use serin_base::object::Kind;
use serin_engine::input::freeze::active_freeze;
use serin_git::{Access, Revision};
use serin_manifest::{KindRule, Namespaces, OnEdit};

fn environment() -> Environment {
    Environment { current_dir: "/here".into(), home: Some("/home/ann".into()), ..Environment::default() }
}

fn given(flags: &[&str], variables: &[(&str, &str)]) -> GivenSettings {
    let command = clap::Command::new("run").args(setting_flags("run")).args(setting_flags("serin"));
    let matches = command.try_get_matches_from([&["run"], flags].concat()).unwrap();
    GivenSettings::from_matches(&matches, |name| {
        variables.iter().find(|(variable, _)| *variable == name).map(|(_, text)| (*text).to_owned())
    })
}

fn load_from(flags: &[&str], file: Option<&str>) -> Result<LoadedSettings, SettingProblems> {
    let file = file.map(|text| ("etc/serin.yaml", text));
    load_with_file(file, given(flags, &[]), &environment(), SettingsUse::Daemon)
}

#[track_caller]
fn good(flags: &[&str], file: Option<&str>) -> LoadedSettings {
    load_from(flags, file).unwrap_or_else(|problems| panic!("{problems}"))
}

#[track_caller]
fn bad(flags: &[&str], file: Option<&str>) -> String {
    load_from(flags, file).expect_err("there are problems").to_string()
}

const TWO_SOURCES: &str = "\
clusterName: prod
defaults:
  pollInterval: 2m
sources:
- name: agents
  repo: https://ann:secret@git.example.com/team/agents.git
  path: ./clusters/prod/
  namespaces: [shop, default]
- name: packs
  repo: ../packs
  tag: v1.2
  pollInterval: 10m
  author: {name: Bot, email: bot@example.com}
";

#[test]
fn two_flags_are_enough() {
    let loaded = good(&["--repo", "https://git.example.com/a.git", "--cluster-name", "prod"], None);
    insta::assert_snapshot!(render_config(&loaded.values, &loaded.warnings), @r#"
    simulate: false # default
    clusterName: prod # --cluster-name
    sources:
    - name: default # default
      repo: https://git.example.com/a.git # --repo
      branch: main # default
      path: "" # default
      build: none # default
      defaultNamespace: default # default
      kinds: ["*.omnia.altairalabs.ai", ConfigMap] # default
      decisions: true # default
      onEdit: apply # default
      preset: none # default
      maxPrune: "50%" # default
      pollInterval: 60s # default
      author:
        name: Serin # default
        email: serin@prod.invalid # default
      annotateOutcomes: false # default
    lease:
      enabled: true # default
      name: serin # default
    mirrorDir: /home/ann/.cache/serin # default
    gitTimeout: 30s # default
    statusBranch:
      enabled: true # default
      name: serin/status/prod # default
      interval: 10s # default
    listen: 0.0.0.0:8080 # default
    log:
      format: auto # default
      level: info # default
    mesh: detect # default
    allowMetadataServices: false # default
    portForward: false # default
    quoteEvaluations: false # default
    quoteAnswers: false # default
    workers: 32 # default
    "#);
}

#[test]
fn a_freeze_needs_a_reason_and_an_end_after_its_start() {
    let with = |flags: &[&str]| bad(&[&["--repo=/r", "--cluster-name=a"], flags].concat(), None);
    let reason = with(&["--freeze-until=2026-01-01T00:00:00Z"]);
    assert!(reason.contains("--freeze-until: `freeze.reason` is required"), "{reason}");
    let window = with(&["--freeze=x", "--freeze-from=2026-01-02T00:00:00Z", "--freeze-until=2026-01-01T00:00:00Z"]);
    assert!(window.contains("`until` must be later than `from`"), "{window}");
    assert!(with(&["--freeze=x", "--freeze-until=tomorrow"]).contains("must be a time such as"));
}

#[test]
fn only_signed_commits_can_be_accepted_if_serin_signs_too() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str| {
        let path = directory.path().join(name);
        std::fs::write(&path, "x").unwrap();
        path.display().to_string()
    };
    let signers = format!("--allowed-signers-file={}", file("signers"));
    let key = format!("--signing-key-file={}", file("key"));
    let flags = ["--repo=/r", "--cluster-name=a", &signers];
    assert!(bad(&flags, None).contains("`allowedSignersFile` requires `signingKeyFile`"));
    let host = ["--repo=https://a:b@github.com/a/b", "--git-host=github", "--merge=squash", &key];
    let loaded = good(&[&flags[1..], &host].concat(), None);
    assert!(
        loaded.warnings[0].contains("GitHub signs no merge with an ssh key") && !loaded.warnings[0].contains("a:b")
    );
    assert_eq!(loaded.settings.sources[0].host.as_ref().unwrap().1.merge, None);
    for more in [&key, "--tag=v1", "--no-decisions"] {
        let access = &good(&[&flags[..], &[more]].concat(), None).settings.sources[0].access;
        assert!(access.allowed_signers.is_some(), "{more}");
    }
    assert!(
        bad(&["--repo=/r", "--cluster-name=a", "--signing-key-file=/no/key"], None).contains("cannot read /no/key")
    );
}

#[test]
fn every_flag_reaches_its_setting() {
    let sha = "0123456789012345678901234567890123456789";
    let flags = [
        "--repo=repo.git",
        "--commit=0123456789012345678901234567890123456789",
        "--path=/clusters//prod",
        "--cluster-name=blue",
        "--kubeconfig=k.yaml",
        "--context=blue-admin",
        "--max-prune=20%",
        "--poll-interval=1h30m",
        "--webhook-secret-file=hook",
        "--build=kustomize",
        "--no-decisions",
        "--on-edit=rollout",
        "--preset=safe",
        "--annotate-outcomes",
        "--history-limit=20",
        "--freeze=holidays",
        "--freeze-from=2026-12-24T00:00:00Z",
        "--freeze-until=2027-01-02T08:00:00+01:00",
        "--git-timeout=5s",
        "--mirror-dir=mirrors",
        "--author-name=Rollout Bot",
        "--author-email=bot@example.com",
        "--status-branch=observed",
        "--status-interval=1m",
        "--default-namespace=shop",
        "--allow-kind=*",
        "--allow-namespace=shop,tools",
        "--allow-namespace=extra",
        "--listen=none",
        "--webhook-listen=:8081",
        "--log-format=json",
        "--log-level=serin=debug",
        "--mesh=always",
        "--facade-image=reg/facade:1",
        "--framework-image=langchain=reg/lc:2",
        "--framework-image=custom=reg/c@sha256:00",
        "--port-forward",
        "--quote-evaluations",
        "--quote-answers=false",
        "--workers=3",
        "--watch-namespace=shop,tools",
        "--watch-namespace=extra",
        "--lease-name=blue",
        "--lease-namespace=tools",
    ];
    let loaded = good(&flags, None);
    let settings = &loaded.settings;
    let [source] = &settings.sources[..] else { panic!("one source") };
    let namespaces = Namespaces::Only(["shop", "tools", "extra"].map(str::to_owned).into());
    assert_eq!(source.repo.as_str(), "/here/repo.git");
    assert_eq!(source.revision, Revision::Commit(CommitSha::new(sha)));
    assert_eq!(source.options.root.as_str(), "clusters/prod");
    assert_eq!(
        (source.options.max_prune_percent, source.options.rules.decides, source.options.annotates_outcomes),
        (20, false, true)
    );
    assert_eq!(source.options.rules.on_edit, OnEdit::Rollout);
    assert_eq!(settings.status_branch.as_ref().unwrap().history_limit, Some(20));
    let freeze = active_freeze(&settings.freeze, "2026-12-24T00:00:00Z".parse().unwrap()).unwrap();
    assert_eq!(freeze.to_string(), "frozen until 2027-01-02T07:00:00Z: holidays");
    assert_eq!(source.options.poll_interval, SignedDuration::from_secs(5400));
    assert_eq!(source.webhook, Some(WebhookSecret::File("/here/hook".into())));
    assert_eq!(
        (&source.options.rules.kinds[..], &source.options.rules.namespaces),
        (&[KindRule::Any][..], &namespaces)
    );
    assert_eq!(
        (source.options.author.name.as_str(), source.options.author.email.as_str()),
        ("Rollout Bot", "bot@example.com")
    );
    assert_eq!(settings.mirror_dir, std::path::Path::new("/here/mirrors"));
    assert_eq!(settings.listen, None);
    assert_eq!(settings.images.frameworks["custom"], "reg/c@sha256:00");
    let (kubeconfig, context) = (Some("/here/k.yaml".into()), Some("blue-admin".into()));
    assert_eq!(settings.cluster, ClusterAccess::Kubernetes { kubeconfig, context, namespaces });
    // All others are set by a flag, so a flag that is ignored shows here.
    let config = render_config(&loaded.values, &loaded.warnings);
    let defaults: Vec<_> = config.lines().filter_map(|line| line.strip_suffix(" # default")).collect();
    assert_eq!(
        defaults,
        ["simulate: false", "- name: default", "  enabled: true", "  enabled: true", "allowMetadataServices: false"]
    );
}

#[test]
fn a_settings_file_has_several_sources_with_common_defaults() {
    let loaded = good(&[], Some(TWO_SOURCES));
    let [agents, packs] = &loaded.settings.sources[..] else { panic!("two sources") };
    assert_eq!(
        (agents.options.poll_interval, packs.options.poll_interval),
        (SignedDuration::from_secs(120), SignedDuration::from_secs(600))
    );
    assert_eq!(
        (agents.options.author.email.as_str(), packs.options.author.email.as_str()),
        ("serin@prod.invalid", "bot@example.com")
    );
    // Relative to the settings file.
    assert_eq!(packs.repo.as_str(), "/here/packs");
    assert!(render_config(&loaded.values, &loaded.warnings).contains("  tag: v1.2 # etc/serin.yaml:11:8\n"));
}

#[test]
fn the_printed_settings_are_a_file_that_means_the_same() {
    let file = TWO_SOURCES.replace("ann:secret@", "") + "  adoptFrom: [old]\n  webhook: {secretEnv: HOOK}\n";
    let flags = ["--status-branch=a-b", "--framework-image=yes=reg/x:1", "--listen=[::1]:9", "--context=a b"];
    let loaded = good(&flags, Some(&file));
    let printed = render_config(&loaded.values, &loaded.warnings);
    assert_eq!(good(&[], Some(&printed)).settings, loaded.settings, "{printed}");
}

#[test]
fn secrets_are_not_printed() {
    let loaded = good(&[], Some(TWO_SOURCES));
    let printed = render_config(&loaded.values, &loaded.warnings);
    assert!(printed.contains("repo: \"https://ann:***@git.example.com/team/agents.git\""), "{printed}");
    assert!(!format!("{printed}{loaded:?}").contains("secret@"));
    assert!(bad(&[], Some(&printed)).contains("write the real password"));
    for file in [
        "sources: [{name: a, repo: 'https://u:secret@'}]",
        "sources:\n- name: a\n  repo: https://u:secret@h/x\n  repo: https://u:secret@h/y",
        "sources:\n- name: a\n  repo: [https://u:secret@h/x]",
        "sources:\n- name: a\n  repo: \"https://u:secret@h/x",
        "sources:\n- name: a\n  repo: https://u:secret@h/x\n bad",
        "sources: {name: https://u:secret@h/x",
        "sources: [{name: a, repo: https://h/x, webhook: {secretEnv: the-secret}}]",
    ] {
        let problems = bad(&["--cluster-name=c"], Some(file));
        assert!(!problems.contains("u:secret") && !problems.contains("the-secret"), "{problems}");
    }
}

#[test]
fn each_source_has_its_own_preset() {
    let presets = |loaded: LoadedSettings| -> Vec<&str> {
        loaded.settings.sources.iter().map(|source| source.options.rules.preset.as_str()).collect()
    };
    assert_eq!(presets(good(&[], Some(TWO_SOURCES))), ["none", "none"]);
    let file = TWO_SOURCES.replace("defaults:\n", "defaults:\n  preset: safe\n") + "  preset: none\n";
    assert_eq!(presets(good(&[], Some(&file))), ["safe", "none"]);

    let alone = good(&["--repo=a.git", "--cluster-name=c", "--preset=safe"], None);
    assert_eq!(presets(alone), ["safe"]);
    let problem = bad(&["--repo=a.git", "--cluster-name=c", "--preset=save"], None);
    assert_eq!(problem, "--preset: invalid value \"save\": must be safe or none");
}

#[test]
fn all_problems_are_reported_at_once() {
    let file = "\
clusterNam: prod
workers: none
statusBranch: {intervall: 5s, interval: 5}
sources:
- name: Prod
  repo: git@github.com:team/config.git
  brnach: main
  path: ../up
- repo: https://h/x
  branch: main
  tag: v1
  kinds: []
  namespaces: shop
";
    insta::assert_snapshot!(bad(&["--poll-interval", "5 minutes", "--listen", "8080"], Some(file)), @r#"
    15 problems in the settings
    --poll-interval: invalid value "5 minutes": must be a duration such as 90s, 5m or 1h30m
      hint: did you mean `5m`?
    --listen: invalid value "8080": must be an IP address and a port
      hint: write for example 0.0.0.0:8080, [::]:8080 or :8080
    etc/serin.yaml:1:1: unknown field `clusterNam`
      hint: did you mean `clusterName`?
    etc/serin.yaml:2:10: invalid value "none": must be an integer from 1 to 256
    etc/serin.yaml:3:16: unknown field `intervall`
      hint: did you mean `interval`?
    etc/serin.yaml:3:41: invalid value "5": must be a duration such as 90s, 5m or 1h30m
    etc/serin.yaml:5:9: invalid value "Prod": must consist of a-z, 0-9 and -, start and end with a letter or digit, and have at most 63 characters
    etc/serin.yaml:6:9: ssh requires a private key
      hint: set --private-key-file or --credentials-dir, or the same in `credentials`
    etc/serin.yaml:7:3: unknown field `brnach`
      hint: did you mean `branch`?
    etc/serin.yaml:8:9: invalid value "../up": must be a path from the root of the repository, without `..`
    etc/serin.yaml:9:3: `name` is required
    etc/serin.yaml:11:8: `tag` cannot be used with `branch`
    etc/serin.yaml:12:10: `kinds` must not be empty; omit it to use the default
    etc/serin.yaml:13:15: `namespaces` must be a list
    `clusterName` is required
      hint: set --cluster-name; clusters that share a repository need different names
    "#);
}

#[test]
fn required_settings_are_named() {
    insta::assert_snapshot!(bad(&[], None), @r#"
    2 problems in the settings
    `clusterName` is required
      hint: set --cluster-name; clusters that share a repository need different names
    a repository is required
      hint: set --repo, or --config with a file that has `sources`
    "#);
}

#[test]
fn a_flag_overrides_a_variable_and_both_override_the_file() {
    let file = "clusterName: c\nlog: {level: warn}\nsources: [{name: a, repo: /r, commit: ignored, pollInterval: 1m}]";
    let variables = [("SERIN_BRANCH", "release"), ("SERIN_TAG", ""), ("SERIN_ALLOW_NAMESPACE", "shop, tools")];
    let load = |flags: &[&str], rust_log: Option<&str>| {
        let environment = Environment { rust_log: rust_log.map(str::to_owned), ..environment() };
        let given = given(flags, &variables);
        load_with_file(Some(("f.yaml", file)), given, &environment, SettingsUse::Daemon).unwrap().settings
    };
    assert_eq!(
        load(&[], None).sources[0].options.rules.namespaces,
        Namespaces::Only(vec!["shop".into(), "tools".into()])
    );
    assert_eq!(load(&[], None).sources[0].revision, Revision::Branch(BranchName::new("release")));
    assert_eq!(load(&["--branch=b"], None).sources[0].revision, Revision::Branch(BranchName::new("b")));
    let sha = "0123456789012345678901234567890123456789";
    let commit = Revision::Commit(CommitSha::new(sha));
    assert_eq!(load(&[&format!("--commit={sha}")], None).sources[0].revision, commit);
    assert_eq!(load(&[], None).log.level, LogLevel::Warn);
    assert_eq!(load(&[], Some("kube=trace")).log.level, LogLevel::Directives("kube=trace".into()));
    assert_eq!(load(&["--log-level=error"], Some("kube=trace")).log.level, LogLevel::Error);
}

#[test]
fn a_flag_cannot_be_about_one_of_several_sources() {
    let problems = bad(&["--branch=main"], Some(TWO_SOURCES));
    assert!(problems.starts_with("--branch cannot be used with the 2 sources of the settings file"), "{problems}");
    let loaded = good(&["--poll-interval=7s"], Some(TWO_SOURCES));
    assert!(loaded.settings.sources.iter().all(|source| source.options.poll_interval == SignedDuration::from_secs(7)));
}

#[test]
fn the_settings_name_accounts_and_kinds_to_take_over() {
    let settings =
        good(&["--repo=/r", "--cluster-name=c", "--allow-service-account=cloud", "--adopt-kind=ConfigMap"], None);
    let rules = &settings.settings.sources[0].options.rules;
    assert!(rules.grants_account("bot", "cloud") && !rules.grants_account("bot", "other"));
    assert!(rules.adopts(&Kind::CONFIG_MAP) && !rules.adopts(&Kind::SERVICE));
}

#[test]
fn a_tenant_is_an_account_in_the_namespace_of_each_object_or_in_one_namespace() {
    for (given, user) in [("deployer", "shop:deployer"), ("tenants/deployer", "tenants:deployer")] {
        let flag = format!("--service-account={given}");
        let settings = good(&["--repo=/r", "--cluster-name=c", &flag], None).settings;
        let tenant = settings.sources[0].options.tenant.clone().unwrap();
        assert_eq!(tenant.user("shop"), format!("system:serviceaccount:{user}"));
    }
}

#[test]
fn the_namespace_of_the_pod_is_closed_to_sources_that_do_not_name_it() {
    let environment = Environment { pod_namespace: Some("gitops".to_owned()), ..environment() };
    let may_apply = |flags: &[&str]| {
        let given = given(&[&["--repo=/r", "--cluster-name=c"], flags].concat(), &[]);
        let loaded = load_with_file(None, given, &environment, SettingsUse::Daemon).unwrap();
        loaded.settings.sources[0].options.rules.grants_namespace("gitops")
    };
    assert!(!may_apply(&[]) && may_apply(&["--allow-namespace=gitops"]));
}

#[test]
fn sources_that_collide_are_refused() {
    let file = |sources: &str| format!("clusterName: c\nsources: [{sources}]");
    for (sources, problem) in [
        ("{name: a, repo: /r}, {name: a, repo: /s}", "duplicate source name \"a\""),
        ("{name: a, repo: /r}, {name: b, repo: /r/, path: x}", "contain the same files"),
        ("{name: a, repo: /r, path: x/y}, {name: b, repo: /r.git, path: x}", "contain the same files"),
        ("{name: a, repo: /r, branch: serin/status/c}", "is also the branch of source \"a\""),
        ("{name: a, repo: /r, adoptFrom: [b]}, {name: b, repo: /s, adoptFrom: [a]}", "adopt from each other"),
        ("{name: a, repo: /r, branch: serin}", "git cannot store both branches"),
    ] {
        let problems = bad(&[], Some(&file(sources)));
        assert!(problems.contains(problem), "{problems}");
    }
    for sources in [
        "{name: a, repo: /r, path: x}, {name: b, repo: /r, path: xy}",
        "{name: a, repo: /r}, {name: b, repo: /r, branch: other}",
        "{name: a, repo: /r}, {name: b, repo: /s}",
        "{name: a, repo: /r, adoptFrom: [a]}",
    ] {
        good(&[], Some(&file(sources)));
    }
}

#[test]
fn the_secret_of_a_webhook_is_in_a_file_or_in_a_variable() {
    let file = |webhook: &str| format!("clusterName: c\nsources: [{{name: a, repo: /r, webhook: {webhook}}}]");
    let secret = |flags: &[&str], webhook: &str| good(flags, Some(&file(webhook))).settings.sources[0].webhook.clone();
    assert_eq!(secret(&[], "{secretFile: hook}"), Some(WebhookSecret::File("/here/etc/hook".into())));
    assert_eq!(secret(&[], "{secretEnv: HOOK}"), Some(WebhookSecret::Variable("HOOK".into())));
    assert_eq!(secret(&[], "{}"), None);
    let overridden = secret(&["--webhook-secret-env=OTHER"], "{secretFile: hook}");
    assert_eq!(overridden, Some(WebhookSecret::Variable("OTHER".into())));
    let both = bad(&[], Some(&file("{secretFile: hook, secretEnv: HOOK}")));
    assert_eq!(both, "etc/serin.yaml:2:70: `secretEnv` cannot be used with `secretFile`");
}

#[test]
fn the_simulated_cluster_needs_no_name_and_no_kubeconfig() {
    let settings = good(&["--simulate", "--repo=/r"], None).settings;
    assert_eq!((settings.cluster, settings.cluster_name.as_str()), (ClusterAccess::Simulated, "simulated"));
    let problem = bad(&["--simulate", "--repo=/r", "--context=x"], None);
    assert_eq!(problem, "--context cannot be used with --simulate");
    let file = "simulate: true\nclusterName: c\nkubernetes: {context: x}\nsources: [{name: a, repo: /r}]";
    assert_eq!(good(&[], Some(file)).settings.cluster, ClusterAccess::Simulated);
    let cluster = good(&["--simulate=false"], Some(file)).settings.cluster;
    assert!(matches!(cluster, ClusterAccess::Kubernetes { context: Some(_), .. }));
}

#[test]
fn a_simulated_cluster_pushes_to_another_machine_only_if_that_is_allowed() {
    let flags = ["--simulate", "--repo=https://h/x.git"];
    let problem = bad(&flags, None);
    assert!(
        problem.starts_with("--repo: a simulated rollout would push its promotions to https://h/x.git"),
        "{problem}"
    );
    good(&[&flags[..], &["--allow-push"]].concat(), None);
    good(&[&flags[..], &["--tag=v1"]].concat(), None);
}

#[test]
fn flags_that_exclude_each_other_are_named_as_flags() {
    let problem = bad(&["--repo=/r", "--cluster-name=c", "--branch=main", "--tag=v1"], None);
    assert_eq!(problem, "--tag cannot be used with --branch");
}

#[test]
fn a_syntax_error_is_the_only_problem_of_a_settings_file() {
    let problem = bad(&[], Some("clusterName: c\nsources: [{name: a, repo: /r}\n"));
    assert!(problem.starts_with("etc/serin.yaml:2:"), "{problem}");
    assert_eq!(problem.lines().count(), 1, "{problem}");
}

#[test]
fn each_repository_cluster_and_source_has_a_mirror_of_its_own() {
    let directory = |repo: &str, cluster: &str| {
        let settings = good(&[&format!("--repo={repo}"), "--cluster-name=c"], None).settings;
        settings.sources[0]
            .mirror(std::path::Path::new("/m"), cluster, settings.git_limits)
            .directory
            .display()
            .to_string()
    };
    assert!(directory("https://ann:s3cret@h/team/shop.git", "prod").starts_with("/m/shop-"));
    let directories =
        [("/a/shop", "prod"), ("/b/shop", "prod"), ("/a/shop", "test")].map(|(repo, user)| directory(repo, user));
    let distinct: std::collections::BTreeSet<_> = directories.iter().collect();
    assert_eq!(distinct.len(), 3, "{directories:?}");
}

#[test]
fn a_source_applies_to_watched_namespaces_only() {
    let flags = ["--repo=/r", "--cluster-name=c", "--watch-namespace=shop,tools"];
    let watched = Namespaces::Only(vec!["shop".into(), "tools".into()]);
    assert_eq!(good(&flags, None).settings.sources[0].options.rules.namespaces, watched);
    let problem = bad(&[&flags[..], &["--allow-namespace=shop,bank"]].concat(), None);
    assert_eq!(problem, "--repo: source \"default\" may apply to namespace \"bank\", which is not watched");
}

#[test]
fn the_default_lease_is_in_the_first_watched_namespace() {
    let lease = |flags: &[&str], file| {
        let all = [&["--repo=/r", "--cluster-name=c"][..], flags].concat();
        good(&all, file).settings.lease.map(|lease| (lease.name, lease.namespace))
    };
    let named = |name: &str, namespace: Option<&str>| Some((name.to_owned(), namespace.map(str::to_owned)));
    assert_eq!(lease(&[], None), named("serin", None));
    assert_eq!(lease(&["--watch-namespace=shop,till"], None), named("serin", Some("shop")));
    assert_eq!(lease(&["--watch-namespace=shop"], Some("lease: {name: a, namespace: b}")), named("a", Some("b")));
    assert_eq!(lease(&[], Some("lease: {enabled: false, name: a}")), None);
    assert_eq!(lease(&["--no-lease=false"], Some("lease: {enabled: false, name: a}")), named("a", None));
    assert_eq!(lease(&["--no-lease"], Some("lease: {name: a}")), None);
    let both = bad(&["--repo=/r", "--cluster-name=c", "--no-lease", "--lease-name=a"], None);
    assert_eq!(both, "--lease-name cannot be used with --no-lease");
}

#[test]
fn the_status_branch_can_be_disabled() {
    let file = "clusterName: c\nsources: [{name: a, repo: /r}]\nstatusBranch: {enabled: false, name: x}";
    assert_eq!(good(&[], Some(file)).settings.status_branch, None);
    assert!(good(&["--no-status-branch=false"], Some(file)).settings.status_branch.is_some());
}

#[test]
fn probable_mistakes_are_warnings() {
    let file = "\
clusterName: c
listen: none
sources:
- {name: b, repo: /r, commit: 1111111111111111111111111111111111111111, webhook: {secretEnv: HOOK}}
";
    insta::assert_snapshot!(good(&[], Some(file)).warnings.join("\n"), @r#"
    source "b" follows a commit, so Serin cannot commit: candidates are not promoted
    the webhook of source "b" has no effect with `listen: none`
    "#);
}

#[test]
fn unusual_files_are_read_or_refused() {
    let sources = "clusterName: c\nsources: [&a {name: a, repo: /r, path: null}]\n";
    good(&[], Some(&format!("# settings\n---\n{sources}...\n")));
    // Digits stay as they were written.
    let branch = good(&[], Some("clusterName: 010\nsources: [{name: 007, repo: /r, branch: 1.10}]"));
    assert_eq!(branch.settings.sources[0].revision, Revision::Branch(BranchName::new("1.10")));
    for (file, problem) in [
        (format!("{sources}---\nx: y\n"), "serin.yaml:3:1: "),
        ("- a\n".into(), "serin.yaml:1:1: `settings` must be an object"),
        ("clusterName: {x: y}".into(), "`clusterName` must be a string"),
        ("workers: 1\nworkers: 2".into(), "serin.yaml:2:1: "),
        ("a: b: c".into(), "serin.yaml:1:"),
    ] {
        let problems = bad(&[], Some(&file));
        assert!(problems.contains(problem), "{file}: {problems}");
    }
}

/// A directory with these files.
fn directory(files: &[&str]) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    files.iter().for_each(|name| std::fs::write(directory.path().join(name), "s3cret").unwrap());
    directory
}

#[test]
fn a_settings_file_can_have_a_byte_order_mark() {
    let directory = directory(&[]);
    let file = directory.path().join("serin.yaml");
    let text = "# settings\r\n---\r\nclusterName: prod\r\nsources: [{ name: a, repo: \"https://h/x\" }]\r\n";
    for bytes in serin_base::encoding::utf16_files(text).into_iter().chain([format!("\u{feff}{text}").into_bytes()]) {
        std::fs::write(&file, bytes).unwrap();
        let loaded =
            resolve::load(file.to_str(), GivenSettings::default(), &environment(), SettingsUse::Daemon).unwrap();
        assert_eq!(loaded.settings.cluster_name.as_str(), "prod");
    }
}

#[test]
fn credentials_are_printed_without_secrets() {
    let directory = directory(&["token", "ca"]);
    let dir = directory.path().display();
    let flags = [
        "--cluster-name=c",
        "--repo=https://h/x.git",
        &format!("--token-file={dir}/token"),
        &format!("--ca-file={dir}/ca"),
        "--proxy=http://u:s3cret@p:3128",
    ];
    let loaded = good(&flags, None);
    let printed = render_config(&loaded.values, &loaded.warnings);
    for line in [
        format!("    tokenFile: {dir}/token # --token-file\n"),
        "    tokenAs: basic # default\n".to_owned(),
        format!("    caFile: {dir}/ca # --ca-file\n"),
        "    proxy: \"http://u:***@p:3128\" # --proxy\n".to_owned(),
    ] {
        assert!(printed.contains(&line), "{line}\n{printed}");
    }
    assert!(!format!("{printed}{loaded:?}").contains("s3cret"), "{printed}");
}

#[test]
fn credentials_that_cannot_be_used_are_refused() {
    let directory = directory(&["f"]);
    let dir = directory.path().display();
    for (repo, flag, problem) in [
        ("https://h/x", format!("--private-key-file={dir}/f"), "--private-key-file cannot be used with https://h/x"),
        ("git@h:x.git", format!("--token-file={dir}/f"), "--token-file cannot be used with git@h:x.git"),
        ("/srv/x.git", format!("--ca-file={dir}/f"), "--ca-file cannot be used with a local repository"),
        ("ssh://git@h/x.git", "--branch=main".into(), "--repo: ssh requires a private key"),
        ("https://h/x", "--ca-file=nothing".into(), "cannot read /here/nothing: No such file"),
        (
            "https://h/x",
            format!("--credentials-dir={dir}"),
            "one of the files username, password, bearerToken, ca.crt; found f\n  hint: rename f to password",
        ),
        ("https://h/x", "--token-env=NOT_SET".into(), "must be the name of an environment variable that is set"),
        ("https://h/x", "--proxy=socks5://p:1".into(), "--proxy: invalid value: must be the http:// URL of a proxy"),
    ] {
        let problems = bad(&["--cluster-name=c", &format!("--repo={repo}"), &flag], None);
        assert!(problems.contains(problem), "{repo} {flag}: {problems}");
    }
}

#[test]
fn a_source_gets_only_those_defaults_that_it_can_use() {
    let directory = directory(&["token", "password", "identity", "known_hosts"]);
    let dir = directory.path().display();
    let file = format!(
        "clusterName: c\ndefaults:\n  credentials: {{tokenFile: {dir}/token, privateKeyFile: {dir}/identity}}\nsources:\n\
         - {{name: a, repo: https://h/a.git}}\n\
         - {{name: b, repo: https://h/b.git, credentials: {{passwordFile: {dir}/password}}}}\n\
         - {{name: c, repo: git@h:c.git, credentials: {{dir: {dir}}}}}\n\
         - {{name: d, repo: /srv/d.git}}\n"
    );
    let settings = good(&[], Some(&file)).settings;
    let [a, b, c, d] = &settings.sources[..] else { panic!("four sources") };
    assert!(a.access.token.is_some() && a.access.private_key.is_none());
    assert!(b.access.token.is_none() && b.access.password.is_some());
    assert!(c.access.private_key.is_none() && c.access.known_hosts.is_none());
    assert_eq!(d.access, Access::default());
}

#[test]
fn servers_do_not_share_the_default_password() {
    let directory = directory(&["token", "other"]);
    let dir = directory.path().display();
    let file = |second: &str| {
        format!(
            "clusterName: c\ndefaults: {{credentials: {{tokenFile: {dir}/token}}}}\nsources:\n\
             - {{name: a, repo: https://h/a.git}}\n- {{name: b, {second}}}\n"
        )
    };
    let problems = bad(&[], Some(&file("repo: https://evil/b.git")));
    let expected = "the credentials in `defaults` are also for https://h/a.git, which is on another server";
    assert!(problems.contains(expected), "{problems}");
    for second in [
        "repo: https://h/b.git".to_owned(),
        "repo: /srv/b.git".to_owned(),
        format!("repo: https://other/b.git, credentials: {{tokenFile: {dir}/other}}"),
    ] {
        good(&[], Some(&file(&second)));
    }
}

#[test]
fn the_login_for_one_server_is_not_sent_to_another() {
    let directory = directory(&["token", "key", "hosts", "ca", "identity", "password"]);
    let dir = directory.path().display();
    let access = |defaults: &str, repo: &str, own: &str| {
        let file = format!(
            "clusterName: c\ndefaults: {{credentials: {{{defaults}}}}}\nsources:\n\
             - {{name: a, repo: '{repo}', credentials: {{{own}}}}}\n"
        );
        good(&[], Some(&file)).settings.sources[0].access.clone()
    };
    let https = format!("username: ann, tokenFile: {dir}/token, caFile: {dir}/ca");
    for (repo, own) in [
        ("https://h/a", format!("dir: {dir}")),
        ("https://h/a", format!("passwordFile: {dir}/password")),
        ("https://bob:pw@h/a", String::new()),
    ] {
        let access = access(&https, repo, &own);
        assert_eq!((access.token, access.username, access.ca_file.is_some()), (None, None, true), "{repo} {own}");
    }
    let own_user = access(&https, "https://h/a", "username: bob");
    assert!(own_user.token.is_some());

    let ssh = format!("privateKeyFile: {dir}/key, passphraseFile: {dir}/token, knownHostsFile: {dir}/hosts");
    let own_key = access(&ssh, "git@h:a.git", &format!("privateKeyFile: {dir}/identity"));
    assert_eq!((own_key.private_key, own_key.passphrase), (Some(directory.path().join("identity")), None));
    assert_eq!(own_key.known_hosts, Some(directory.path().join("hosts")));
}

#[test]
fn a_flag_for_another_server_does_not_take_the_login_of_the_file_along() {
    let directory = directory(&["token", "other", "password"]);
    let dir = directory.path().display();
    let login = format!("credentials: {{username: ann, tokenFile: {dir}/token}}");
    for file in [
        format!("clusterName: c\nsources:\n- {{name: a, repo: https://h/a.git, {login}}}\n"),
        format!("clusterName: c\ndefaults: {{{login}}}\nsources:\n- {{name: a, repo: https://h/a.git}}\n"),
    ] {
        let source = |flags: &[&str]| good(flags, Some(&file)).settings.sources[0].access.clone();
        for repo in ["https://other/a.git", "https://h:8443/a.git", "http://h/a.git", "https://other/x@h/a.git"] {
            let access = source(&["--repo", repo]);
            assert!(access.token.is_none() && access.username.is_none(), "{repo}");
        }
        for repo in ["https://h/b.git", "https://H/a.git", "https://h:443/a.git", "https://h/x@y/b.git"] {
            assert!(source(&["--repo", repo]).token.is_some(), "{repo}");
        }
        assert!(source(&["--repo=https://other/a.git", &format!("--token-file={dir}/other")]).token.is_some());
        // On the same server, a flag replaces the token and keeps the user.
        let access = source(&[&format!("--credentials-dir={dir}")]);
        assert!(access.token.is_none() && access.directory.is_some());
    }
}

#[test]
fn credentials_travel_unencrypted_only_to_this_machine_or_if_the_source_allows_it() {
    let file = |source: &str| format!("clusterName: c\nsources: [{{name: a, {source}}}]");
    let problems = bad(&[], Some(&file("repo: 'http://u:secret@h/x'")));
    assert!(problems.contains("would travel unencrypted to http://h") && !problems.contains("secret"), "{problems}");
    for source in [
        "repo: 'http://u:p@h/x', allowPlainHttp: true",
        "repo: 'http://h/x'",
        "repo: 'http://u:p@127.0.0.1:3000/x'",
        "repo: 'https://u:p@h/x'",
    ] {
        assert_eq!(good(&[], Some(&file(source))).warnings, [""; 0], "{source}");
    }
}

#[test]
fn a_source_reaches_only_the_namespaces_that_it_names_and_serin_watches_no_others() {
    for (general, of_source, reached, watched) in [
        ("", "", "default", "default team"),
        ("", "defaultNamespace: shop", "shop", "shop team"),
        ("", "namespaces: [shop]", "shop", "shop team"),
        ("", "namespaces: [lab], defaultNamespace: shop", "lab shop", "lab shop team"),
        ("", "namespaces: ['*']", "*", "*"),
        ("kubernetes: {namespaces: ['*']}", "", "default", "*"),
        ("kubernetes: {namespaces: [shop, team]}", "", "shop team", "shop team"),
    ] {
        let file = format!(
            "clusterName: c\n{general}\nsources: [{{name: a, repo: /r, {of_source}}}, {{name: b, repo: /s, namespaces: [team]}}]"
        );
        let settings = good(&[], Some(&file)).settings;
        let ClusterAccess::Kubernetes { namespaces, .. } = &settings.cluster else { panic!("{file}") };
        let names = |namespaces: &serin_manifest::Namespaces| Vec::from_iter(namespaces.names()).join(" ");
        assert_eq!(
            [names(&settings.sources[0].options.rules.namespaces), names(namespaces)],
            [reached, watched],
            "{file}"
        );
    }
}
