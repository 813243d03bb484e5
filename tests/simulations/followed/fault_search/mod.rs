//! A search in which a tool deploys good and bad releases late, while everything fails at random.

#[path = "../../../it/fault_search/faults.rs"]
mod faults;
#[path = "../../../it/fault_search/trial.rs"]
mod trial;

mod histories;
mod liveness;
mod outages;
mod outside;
mod reverts;
mod verdicts;

use serin_test_support::random::{self, SeededRandom};
use trial::{Search, Trial, pick, seeds};

use super::*;

#[test]
#[ignore = "slow"]
fn no_fault_lets_a_bad_version_serve_or_leaves_the_agent_dependent_on_serin() {
    let mut reverts = 0;
    for seed in seeds(6) {
        let mut random = SeededRandom::new(seed);
        let mut run = Run::new(&mut random);
        if let Err(error) = run.with_faults(&mut random).and_then(|()| run.recover()) {
            let status = run.with(|test| {
                json!(test.live(Kind::AGENT_ROLLOUT, "agent").map(|it| it.at("/status/followed").cloned())).to_string()
                    + &test.message()
            });
            panic!("{}\n{error}\n{status}\nrun it again with SEED={seed}", run.trial.trace.join("\n"));
        }
        reverts += run.with(|test| test.commits("roll back"));
    }
    println!("{} seeds: {reverts} reverts", seeds(6).count());
    assert!(seeds(6).count() == 1 || reverts > seeds(6).count() / 2);
}

struct Run {
    trial: Trial,
    /// Gets the simulation of the trial for a moment, for the helpers of the other tests.
    helper: AgentTest,
    replicas: u64,
    host: u64,
    /// How many commits people have made.
    edits: usize,
    /// The number of commits that the tool has deployed, by the pods that these render.
    deployed: BTreeMap<String, usize>,
    /// So many commits are part of a version that has passed its test.
    passed: usize,
    /// So many commits were checked for a wrong revert.
    checked: usize,
}

impl Run {
    fn new(random: &mut SeededRandom) -> Self {
        let replicas = 1 + random.below(4);
        let routing = ["{}", "{}", "{mode: mesh}", "{gateway: {parentRefs: [{name: edge}]}}"][pick(random, 4)];
        let mut test = installed();
        test.set_mesh("prod", routing.contains("mesh"));
        let agent = following(
            &format!("replicas: {replicas}"),
            &format!("{}, trafficRouting: {routing}", STEPS.replace("2m", "20s")),
        );
        test.push_files(&[(AGENT, agent.replace("20s}}\nspec", "3m, serin.dev/drain-timeout: 1s}}\nspec"))]);
        let mut run = Self::of(test, replicas);
        run.trial.log(&format!("{replicas} replicas, routing {routing}"));
        run
    }

    fn of(test: AgentTest, replicas: u64) -> Self {
        Self {
            trial: Trial::without_faults(test.0),
            helper: empty(|_| {}),
            replicas,
            host: 0,
            edits: 0,
            deployed: BTreeMap::new(),
            passed: 0,
            checked: 0,
        }
    }

    fn with<T>(&mut self, act: impl FnOnce(&mut AgentTest) -> T) -> T {
        std::mem::swap(&mut self.trial.simulation, &mut self.helper.0);
        let result = act(&mut self.helper);
        self.helper.follow();
        std::mem::swap(&mut self.trial.simulation, &mut self.helper.0);
        result
    }

    fn set(&mut self, key: &str, value: &str) {
        let line = format!("{key}: {value}");
        let commit =
            self.with(|test| test.set(test.in_git(VALUES).lines().find(|it| it.starts_with(key)).unwrap(), &line));
        self.edits += 1;
        self.trial.log(&format!("person: {line} in {}", commit.short()));
    }

    fn deploy(&mut self) {
        self.trial.log("the tool deploys");
        self.with(|test| {
            test.deploy();
            let patch = json!({"metadata": {"annotations": {REVISION_ANNOTATION: test.repository.tip(&test.branch)}}});
            test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), |it| it.merge(&patch)).unwrap();
        });
        let version = self.with(|test| without_count(&test.pods_of("agent")));
        let commits = self.with(|test| test.repository.log(&test.branch).len());
        self.deployed.entry(version).or_insert(commits);
    }

    /// Bad versions fail no later than their test, so no commit that has passed it may be reverted.
    fn check_reverts(&mut self) -> Result<(), String> {
        let log = self.with(|test| test.repository.log(&test.branch));
        for revert in log.iter().rev().skip(self.checked) {
            let Some((_, undone)) = revert.message.split_once("This undoes changes of") else { continue };
            if let Some(passed) = log.iter().rev().take(self.passed).find(|commit| undone.contains(commit.sha.short()))
            {
                return Err(format!(
                    "{} has passed its test, and was reverted: {}",
                    passed.sha.short(),
                    revert.message
                ));
            }
        }
        self.checked = log.len();
        let serving = self.with(|test| (test.serving()[1] > 0).then(|| without_count(&test.pods_of("agent-canary"))));
        self.passed = self.passed.max(serving.and_then(|version| self.deployed.get(&version).copied()).unwrap_or(0));
        Ok(())
    }

    fn with_faults(&mut self, random: &mut SeededRandom) -> Result<(), String> {
        self.trial.begin_faults(random);
        let mut caught_up_at = self.trial.simulation.clock.now();
        for turn in 1..100 + random.below(50) {
            // The lag counts writes, so it never ends in a quiet cluster. A real watch that is
            // silent for 150 s counts as down, and a turn takes up to 30 s.
            let now = self.trial.simulation.clock.now();
            if now.duration_since(caught_up_at) >= SignedDuration::from_mins(2) {
                self.trial.simulation.cluster.catch_up();
                caught_up_at = now;
            }
            let action = random.below(100);
            match action {
                0..5 => self.set("tag", &format!("{}{turn}", ["good", "good", "bad"][pick(random, 3)])),
                5..10 => self.set("prompt", &format!("{}{turn}", ["kind", "rude"][pick(random, 2)])),
                10..13 => {
                    self.host = turn;
                    self.set("host", &format!("shop{turn}"));
                }
                13..30 => self.deploy(),
                30..33 => self.trial.restart(),
                33 => {
                    let kind = [Kind::AGENT_RUNTIME, Kind::AGENT_ROLLOUT][pick(random, 2)].clone();
                    self.trial.log(&format!("person: kubectl delete {kind}"));
                    self.with(|test| test.cluster.delete_by_hand("kubectl", &key(kind, "agent")));
                }
                _ => self.run_for(SignedDuration::from_secs([1, 15, 30][pick(random, 3)]))?,
            }
            // Serin reverts by itself only a commit that has had a test of its own.
            if action < 10 && turn % 2 == 0 {
                self.deploy();
                self.run_for(SignedDuration::from_secs(30))?;
            }
        }
        Ok(())
    }

    /// A person chooses among untested commits, and beyond the 20 commits that Serin searches.
    fn revert_by_hand(&mut self) -> Result<(), String> {
        let (message, [stable, _]) = self.with(|test| (test.message(), test.versions()));
        let is_too_old = self.edits > 20 && message.contains("revert the right one of these suspects");
        let (tag, prompt) = stable.split_once(':').unwrap().1.split_once(' ').unwrap();
        let unreleased = self.with(|test| commits_after(test, &pod_values(&format!("tag: {tag}\nprompt: {prompt}"))));
        if unreleased.is_empty() || !is_too_old && !needs_choice(&message, &unreleased)? {
            return Ok(());
        }
        self.set("tag", tag);
        self.set("prompt", prompt);
        self.deploy();
        self.run_for(SignedDuration::from_mins(12))
    }

    /// Without faults, git and the cluster agree on a good version, and the app can leave.
    fn recover(&mut self) -> Result<(), String> {
        self.trial.end_faults();
        for _ in 0..3 {
            self.deploy();
            self.run_for(SignedDuration::from_mins(12))?;
        }
        self.revert_by_hand()?;
        let (values, original, versions) =
            self.with(|test| (test.in_git(VALUES), test.pods_of("agent"), test.versions()));
        let has_host = self.host == 0 || values.contains(&format!("shop{}\n", self.host));
        if !has_host || versions != [original.replacen('0', &self.replicas.to_string(), 1), "none".to_owned()] {
            return Err(format!("{versions:?} at rest, and git has {values}"));
        }
        self.check_resync_writes_nothing()?;
        self.with(|test| test.remove(&[AGENT]));
        self.set("replicas", "2");
        self.run_for(SignedDuration::from_mins(1))?;
        self.deploy();
        self.run_for(SignedDuration::from_mins(10))?;
        let cluster = &self.trial.simulation.cluster;
        let of_tool = [key(Kind::DEPLOYMENT, "agent"), key(Kind::SERVICE, "agent"), key(Kind::CONFIG_MAP, "prompt")];
        let written =
            cluster.write_log().into_iter().find(|it| it.manager.starts_with("serin") && of_tool.contains(&it.key));
        let left = cluster
            .all_objects()
            .into_iter()
            .map(|it| it.key())
            .find(|key| key.namespace == "prod" && key.name != "smoke" && !of_tool.contains(key));
        written.map(|it| it.key).or(left).map_or(Ok(()), |key| Err(format!("{key} was written or is left")))
    }
}

/// A commit that changes the pods.
#[derive(Debug)]
struct PodChange {
    commit: CommitSha,
    /// Whether it sets a bad value.
    is_bad: bool,
    /// Whether git has a bad value after it.
    leaves_bad: bool,
}

fn is_bad(text: &str) -> bool {
    ["bad", "rude", "lost"].iter().any(|word| text.contains(word))
}

/// The lines of the values that reach the pods.
fn pod_values(values: &str) -> BTreeSet<String> {
    values.lines().filter(|line| line.starts_with("tag") || line.starts_with("prompt")).map(str::to_owned).collect()
}

/// The changes of the pods since git last had the values of `stable`, newest first.
fn commits_after(test: &AgentTest, stable: &BTreeSet<String>) -> Vec<PodChange> {
    let values = |commit| pod_values(str::from_utf8(&test.repository.files(commit)[&TreePath::new(VALUES)]).unwrap());
    let log = test.repository.log(&test.branch);
    let mut changes = Vec::new();
    for commit in log.iter().take_while(|commit| values(&commit.sha) != *stable) {
        let after = values(&commit.sha);
        let added = &after - &values(commit.parent.as_ref().unwrap());
        if !added.is_empty() {
            changes.push(PodChange {
                commit: commit.sha.clone(),
                is_bad: added.iter().any(|line| is_bad(line)),
                leaves_bad: after.iter().any(|line| is_bad(line)),
            });
        }
    }
    changes
}

/// Whether the `message` leaves the revert to a person. Fails if git contradicts its reason.
fn needs_choice(message: &str, unreleased: &[PodChange]) -> Result<bool, String> {
    let named = Vec::from_iter(unreleased.iter().filter(|change| message.contains(change.commit.short())));
    let earlier = &unreleased[1..];
    let is_true = if message.contains("any of the commits") {
        named.len() > 1
    } else if let Some((failed, _)) = message.split_once(" has already failed by itself") {
        let failed = failed.rsplit("the release of ").next().unwrap();
        named.len() > 1 && earlier.iter().any(|change| change.leaves_bad && failed.contains(change.commit.short()))
    } else if message.contains("which was rejected too") {
        earlier.iter().any(|change| change.is_bad)
    } else if message.contains("no longer has its pod template") {
        earlier.iter().any(|change| !change.leaves_bad)
    } else {
        return Ok(false);
    };
    if is_true && unreleased[0].leaves_bad {
        Ok(true)
    } else {
        Err(format!("git contradicts the status: {unreleased:?}"))
    }
}

fn without_count(pods: &str) -> String {
    pods.trim_start_matches(char::is_numeric).to_owned()
}

impl Search for Run {
    fn trial(&mut self) -> &mut Trial {
        &mut self.trial
    }

    fn check(&mut self) -> Result<(), String> {
        self.check_reverts()?;
        self.with(|test| {
            let ([stable, candidate], serving) = (test.versions(), test.serving());
            let deployment = |name| test.live(Kind::DEPLOYMENT, name);
            let has_left = deployment("agent").unwrap().integer("/status/readyReplicas") > Some(0);
            let is_gated =
                deployment("agent-canary").is_some_and(|it| it.at("/spec/template/spec/readinessGates").is_some());
            let weights = [
                (Kind::HTTP_ROUTE, "/spec/rules/0/backendRefs/1/weight"),
                (Kind::VIRTUAL_SERVICE, "/spec/http/0/route/1/weight"),
            ];
            let is_routed = weights
                .into_iter()
                .any(|(kind, weight)| test.live(kind, "agent-rollout").and_then(|it| it.integer(weight)) > Some(0));
            let error = if is_bad(&stable) || is_bad(&candidate) && serving[1] > 0 {
                "a bad version serves"
            } else if serving[0] == 0 && !has_left || is_routed && (is_gated || serving[1] == 0) {
                "requests depend on a pod that only Serin can replace"
            } else {
                return Ok(());
            };
            Err(format!("{error}: {stable} and {candidate}, of which {serving:?} are ready"))
        })
    }
}
