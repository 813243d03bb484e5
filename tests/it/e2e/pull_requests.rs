//! A real Gitea with a protected branch and a required check.

use reqwest::Method;
use serde_json::{Value, json};

use super::wait::wait;
use crate::cli::program::serin_in;
use serin_test_support::control_plane::User;
use serin_test_support::gitea::Gitea;
use serin_test_support::kubelet::Behaviour;
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::{AGENT, AGENT_FILE, CANDIDATE, Site};

/// The public address of the web page.
const PAGE: &str = "https://example.com/serin/";

struct Team {
    site: Site,
    gitea: Gitea,
    manifest: Manifest,
}

impl Team {
    async fn start() -> Self {
        let (mut site, gitea) = (Site::empty().await, Gitea::start().await);
        site.clone = gitea.clone_of_ann();
        for version in ["1.0.0", "2.0.0", "3.0.0", "4.0.0", "5.0.0"] {
            site.clone.write(&format!("packs/{version}.yaml"), &pack(&site.namespace, version));
        }
        let manifest = Manifest { replicas: 2, progress_deadline: "20s", ..Manifest::new(&["50"]) };
        site.push(&manifest, "an agent");
        gitea.protect().await;
        std::fs::write(site.directory.join("token"), &gitea.token).unwrap();
        let team = Self { site, gitea, manifest };
        team.start_serin("never").await;
        team.site.until_stable("1.0.0", 2).await;
        team
    }

    async fn start_serin(&self, merge: &str) {
        let (namespace, directory) = (&self.site.namespace, &self.site.directory);
        let source = json!({
            "name": "default", "repo": self.gitea.repo(), "defaultNamespace": namespace, "commitPrefix": "chore(serin):",
            "credentials": {"username": "bot", "passwordFile": directory.join("token")},
            "host": {"type": "gitea", "merge": merge},
        });
        self.site
            .start_with_settings(
                &json!({"kubernetes": {"namespaces": [namespace]}, "sources": [source], "ui": {"url": PAGE}})
                    .to_string(),
            )
            .await;
    }

    /// Ann merges a pull request with a manifest. Returns its number and its commit.
    async fn propose(&self, manifest: &Manifest) -> (u64, String) {
        let clone = &self.site.clone;
        let update = || {
            clone.git(&["fetch", "--quiet", "origin", "main"]);
            clone.git(&["reset", "--hard", "FETCH_HEAD"]);
        };
        update();
        clone.write(AGENT_FILE, &manifest.render(&self.site.namespace));
        let branch = format!("try-{}", clone.commit("try a version"));
        clone.git(&["push", "origin", &format!("HEAD:refs/heads/{branch}")]);
        let new = json!({"head": branch, "base": "main", "title": "try a version"});
        let request = self.gitea.api(Method::POST, "pulls", new).await.unwrap();
        let commit = self.gitea.merge(&request, "squash").await;
        self.site.announce();
        update();
        (request["number"].as_u64().unwrap(), commit)
    }

    /// Waits until a pull request is in this state, and checks its title.
    async fn until_request(&self, number: u64, state: &str, title: &str) -> Value {
        let probe = || async {
            let request = self.gitea.get(&format!("pulls/{number}")).await;
            (request["state"] == state).then_some(request)
        };
        let request = self.site.eventually(&format!("the request {number} is {state}"), probe).await;
        assert!(request["title"].as_str().unwrap().starts_with(&format!("chore(serin): {title}")), "{request}");
        request
    }

    /// Waits until the commit and the one comment of its pull request show a result.
    async fn until_shown(&self, (number, commit): &(u64, String), state: &str, words: &str) {
        let is_shown = || async {
            let combined = self.gitea.get(&format!("commits/{commit}/status")).await;
            let comments = self.gitea.get(&format!("issues/{number}/comments")).await;
            let status = &combined["statuses"][0];
            assert!(comments[1].is_null(), "{comments}");
            status["context"] == format!("serin/{}", self.site.namespace)
                && status["status"] == state
                && status["target_url"]
                    .to_string()
                    .contains(&format!("{PAGE}agents/{}/assistant/rollouts/20", self.site.namespace))
                && [&status["description"], &comments[0]["body"]].iter().all(|text| text.to_string().contains(words))
        };
        self.site.until(&format!("the status {state}"), is_shown).await;
    }

    async fn until_candidate_has_no_pods(&self) {
        let has_none = || async { self.site.replicas(CANDIDATE).await.is_none_or(|(wanted, _)| wanted == 0) };
        self.site.until("the candidate has no pods", has_none).await;
    }

    async fn merge(&self, request: &Value, method: &str) {
        self.gitea.merge(request, method).await;
        self.site.announce();
    }
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_promotion_is_merged_by_a_person_squashed_or_merged_by_serin() {
    let team = Team::start().await;
    let Team { site, gitea, manifest } = &team;
    let kubeconfig = format!("--kubeconfig={}", site.plane.kubeconfig(User::Serin).display());
    let doctor = serin_in(
        &site.directory,
        &["doctor", "--config=serin.yaml", "--cluster-name=prod", "--mirror-dir=doctor", &kubeconfig],
    );
    assert!(
        doctor.stdout.contains("main is protected, so it gets pull requests"),
        "{}{}",
        doctor.stdout,
        doctor.stderr
    );
    site.expect_denials();
    for (stable, candidate, method) in
        [("1.0.0", "2.0.0", "merge"), ("2.0.0", "3.0.0", "squash"), ("3.0.0", "4.0.0", "")]
    {
        let change = team.propose(&manifest.version(stable).candidate(candidate)).await;
        let request = team.until_request(change.0 + 1, "open", "promote").await;
        let url = request["html_url"].as_str().unwrap();
        site.until_rollout("a link", |rollout| rollout["message"].to_string().contains(url)).await;
        if method.is_empty() {
            site.kill();
            team.start_serin("squash").await;
            site.until_rollout("the obstacle", |rollout| rollout["message"].to_string().contains("status checks"))
                .await;
            gitea.pass_check(request["head"]["sha"].as_str().unwrap()).await;
            site.announce();
        } else {
            team.merge(&request, method).await;
        }
        site.until_stable(candidate, 2).await;
        team.until_shown(&change, "success", "promoted").await;
        assert_eq!(wait(site, &change.1, &[]).await.code, 0);
        assert!(gitea.get(&format!("pulls/{}", change.0 + 2)).await.is_null(), "a second request");
    }
    let subjects = site.clone.git(&["log", "--format=%s", &format!("origin/serin/status/{}", site.namespace)]);
    assert!(subjects.lines().all(|subject| subject.starts_with("chore(serin): ")), "{subjects}");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn no_rollback_waits_for_a_review_or_for_the_host() {
    let mut team = Team::start().await;

    // A person declines the promotion.
    let change = team.propose(&team.manifest.candidate("2.0.0")).await;
    team.until_request(2, "open", "promote").await;
    team.gitea.api(Method::PATCH, "pulls/2", json!({"state": "closed"})).await.unwrap();
    team.site.announce();
    team.until_candidate_has_no_pods().await;
    team.until_shown(&change, "failure", "rolled back").await;
    team.merge(&team.until_request(3, "open", "roll back").await, "squash").await;

    // The candidate fails during the review.
    let change = team.propose(&team.manifest.candidate("3.0.0")).await;
    team.until_request(5, "open", "promote").await;
    team.site.pods_are(CANDIDATE, Behaviour::Crash).await;
    assert_eq!(team.until_request(5, "closed", "promote").await["merged"], false);
    team.until_candidate_has_no_pods().await;
    assert_eq!(wait(&team.site, &change.1, &[]).await.code, 1);
    team.merge(&team.until_request(6, "open", "roll back").await, "merge").await;
    team.site.pods_are(CANDIDATE, Behaviour::Ready).await;

    // A person aborts.
    let paused = Manifest { steps: Manifest::new(&["50", "forever"]).steps, ..team.manifest.clone() };
    let change = team.propose(&paused.candidate("4.0.0")).await;
    team.until_shown(&change, "pending", "step 2 of 2").await;
    let has_pause = || async { wait(&team.site, &change.1, &["--timeout", "1s"]).await.stdout.contains("pause until") };
    team.site.until("the status branch has the pause", has_pause).await;
    let token = format!("--git-host-token-file={}", team.site.directory.join("token").display());
    let output = serin_in(team.site.clone.directory(), &["abort", AGENT, "--pull-request", &token, "--yes"]);
    assert_eq!(output.code, 0, "{}", output.stderr);
    team.site.announce();
    team.until_candidate_has_no_pods().await;
    team.merge(&team.until_request(8, "open", "").await, "squash").await;

    // The host is down.
    let change = team.propose(&paused.candidate("5.0.0")).await;
    assert_eq!(change.0, 9, "a second request for the abort");
    team.until_shown(&change, "pending", "step 2 of 2").await;
    team.gitea.stop();
    team.site.pods_are(CANDIDATE, Behaviour::Crash).await;
    team.until_candidate_has_no_pods().await;
    team.site.kill();
    team.gitea.resume();
    team.start_serin("never").await;
    team.until_request(10, "open", "roll back").await;
    team.until_shown(&change, "failure", "rolled back").await;
}
