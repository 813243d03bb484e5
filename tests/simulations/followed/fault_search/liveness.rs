//! A search for states without a way out. After any faults, a good release has to go live without a
//! person. The pods of earlier releases stay broken, and the quotas stay.

use super::*;
use crate::followed::app::{CHECK, in_place};
use crate::workload_ref::{DEPLOYMENT, OTHERS};

/// The limit that the manual states, beyond the time of the steps and of the pods' starts.
const TIME_TO_GO_LIVE: SignedDuration = SignedDuration::from_mins(15);

const SEEDS: u64 = 36;

/// A seed needs a few hundred lines.
const MAX_TRACE: usize = 4000;

const LIVE_STEPS: &str = "steps: [{setWeight: 0}, {analysis: {templateName: smoke}}, {setWeight: 50}, \
    {pause: {duration: 20s}}, {setWeight: 100}]";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Setup {
    Followed,
    InPlace,
    Adopted,
    Generated,
}

#[test]
#[ignore = "slow"]
fn a_good_release_goes_live_after_any_faults() {
    let setups = [Setup::Followed, Setup::Adopted, Setup::Followed, Setup::Generated, Setup::Followed, Setup::InPlace];
    let mut failures = Vec::new();
    let mut longest = SignedDuration::ZERO;
    for seed in seeds(SEEDS) {
        let mut random = SeededRandom::new(seed);
        let mut search = LivenessSearch::new(setups[usize::try_from(seed).unwrap() % setups.len()], &mut random);
        match search.with_faults(&mut random).and_then(|()| search.recover()) {
            Ok(took) => longest = longest.max(took),
            Err(error) => {
                let pods = search.pods();
                failures.push(format!("SEED={seed}: {}: {error}: {pods}", search.run.trial.trace[0]));
                if seeds(SEEDS).count() == 1 {
                    println!("{}", search.run.trial.trace.join("\n"));
                }
            }
        }
    }
    println!("{} seeds: the slowest good release took {longest:#}", seeds(SEEDS).count());
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

struct LivenessSearch {
    run: Run,
    setup: Setup,
    /// `spec.rollout`, without the preset.
    rollout: String,
    /// The tags of the releases so far.
    tags: Vec<String>,
    has_git: bool,
    has_metrics: Arc<AtomicBool>,
    /// Whether ready pods can crash, or may have to make room in a quota.
    may_lose_pods: bool,
    /// Whether a pod has served since the faults have ended.
    must_serve: Option<bool>,
    last_seen: String,
}

impl LivenessSearch {
    fn new(setup: Setup, random: &mut SeededRandom) -> Self {
        let replicas = 1 + random.below(4);
        let routings = ["{}", "{}", "{}", "{mode: mesh}", "{gateway: {parentRefs: [{name: edge}]}}"];
        let routing = if setup == Setup::InPlace { "{}" } else { routings[pick(random, routings.len())] };
        // A plain Deployment needs room for one more pod. With routes, both versions need all pods.
        let quota = if routing == "{}" { replicas + 1 } else { 2 * replicas + 1 };
        let has_quota = random.below(3) == 0;
        let test = match setup {
            Setup::Generated => AgentTest::alone("[{setWeight: 100}]"),
            _ => empty(|source| source.rules.revert_paths = vec![TreePath::new("app")]),
        };
        test.set_mesh("prod", routing.contains("mesh"));
        if has_quota {
            test.set_quota(quota.try_into().unwrap());
        }
        let mut run = Run::of(test, replicas);
        run.trial.log(&format!("{setup:?}, {replicas} replicas, routing {routing}, quota {has_quota}"));
        let rollout = format!("{LIVE_STEPS}, trafficRouting: {routing}");
        let has_metrics = Arc::new(AtomicBool::new(true));
        let mut search = Self {
            run,
            setup,
            rollout,
            tags: Vec::new(),
            has_git: true,
            has_metrics,
            may_lose_pods: has_quota,
            must_serve: None,
            last_seen: String::new(),
        };
        search.script_answers();
        search.release("first");
        // A stale fetch must not return to the time before the agent.
        search.run.with(|test| test.write("README.md", "The app."));
        search.run.with(|test| test.run_for(300));
        assert!(search.is_live("first"), "{}", search.pods());
        search
    }

    fn stable_name(&self) -> &'static str {
        if self.setup == Setup::Followed { "agent-stable" } else { "agent" }
    }

    fn script_answers(&mut self) {
        let stable = self.stable_name();
        let has_metrics = Arc::clone(&self.has_metrics);
        self.run.with(|test| {
            let case = "{description: polite, turns: [{message: hi, assert: [{type: contains, value: hello}]}]}";
            test.write("prod/smoke.yaml", &template(&format!("protocol: openai, confirm: true, tests: [{case}]")));
            let cluster = Arc::clone(&test.cluster);
            test.metrics.set_answers(Arc::new(move |side, _| {
                let name = if side == AgentSide::Stable { stable } else { "agent-canary" };
                let live = cluster.live(&key(Kind::DEPLOYMENT, name));
                let answers = live.filter(|live| name != stable || live.integer("/status/readyReplicas") > Some(0));
                match answers.filter(|_| has_metrics.load(Ordering::Relaxed)) {
                    Some(live) if live.spec().to_string().contains("rude") => "go away",
                    Some(_) => "hello",
                    None => "",
                }
                .to_owned()
            }));
        });
    }

    /// A person pushes a tag, and the tool deploys it if there is one.
    fn release(&mut self, tag: &str) {
        self.run.trial.log(&format!("person: releases {tag}"));
        self.tags.push(tag.to_owned());
        let (setup, replicas, rollout) = (self.setup, self.run.replicas, self.rollout.clone());
        let image = format!("bot:{tag}");
        self.run.with(|test| {
            let agent = match setup {
                Setup::Followed => following(&format!("replicas: {replicas}"), &rollout),
                Setup::InPlace => in_place("Deployment", CHECK),
                Setup::Adopted => referring(&rollout),
                Setup::Generated => {
                    referring(&rollout).replacen("name: agent", "name: agent, namespace: prod", 1).replace(
                        "workloadRef: {kind: Deployment, name: agent}",
                        &format!(
                            "facades: [{{type: websocket}}], promptPackRef: {{name: pack, version: 1.0.0}}, \
                         runtime: {{replicas: {replicas}}}, framework: {{type: custom, image: '{image}'}}"
                        ),
                    )
                }
            };
            let agent = agent.replace("20s}}\nspec", "3m, serin.dev/drain-timeout: 1s}}\nspec");
            let mut files = vec![(AGENT, agent)];
            match setup {
                Setup::Followed => files.push((VALUES, FIRST.replace("1.0.0", tag))),
                Setup::InPlace => {
                    let values = FIRST.replace("replicas: 0", &format!("replicas: {replicas}"));
                    files.push((VALUES, values.replace("1.0.0", tag)));
                }
                Setup::Adopted => {
                    let manifest = deployment(&image).replace("replicas: 4", &format!("replicas: {replicas}"));
                    files.extend([(DEPLOYMENT, manifest), (OTHERS, format!("{SERVICE}{}", prompt("brief")))]);
                }
                Setup::Generated => {}
            }
            test.commit(files.into_iter().map(|(path, text)| (TreePath::new(path), Some(text.into_bytes()))).collect());
            test.fetch();
            if matches!(setup, Setup::Followed | Setup::InPlace) {
                test.deploy();
            }
        });
    }

    fn add_fault(&mut self, tag: &str, fault: Value) {
        self.run.trial.log(&format!("new pods of {tag} get the fault {fault}"));
        self.may_lose_pods |= fault.get("failure").is_some();
        self.run.with(|test| test.add_pod_fault(&format!("bot:{tag}\""), fault));
    }

    fn with_faults(&mut self, random: &mut SeededRandom) -> Result<(), String> {
        self.run.trial.begin_faults(random);
        // A watch that stays behind would keep most rollouts from their later states.
        self.run.trial.simulation.cluster.set_lag(0);
        let faults = [
            json!({"quota": 1}),
            json!({"quota": 2}),
            json!({"waits": "CreateContainerConfigError"}),
            json!({"startsIn": 1_000_000}),
            json!({"failure": "crash", "failsAfter": 70}),
        ];
        for turn in 0..4 + random.below(16) {
            let recent = self.tags[self.tags.len().saturating_sub(1 + pick(random, 2))].clone();
            match random.below(100) {
                0..25 => {
                    let tag = format!("{}{turn}", ["good", "good", "good", "rude"][pick(random, 4)]);
                    if let Some(fault) = faults.get(pick(random, 8)) {
                        self.add_fault(&tag, fault.clone());
                    }
                    self.release(&tag);
                    // Otherwise, few faults would begin in a promotion.
                    if random.below(2) == 0 {
                        self.run_until_promotion()?;
                        self.add_fault(&tag, faults[pick(random, faults.len())].clone());
                    }
                }
                25..37 => self.add_fault(&recent, faults[pick(random, faults.len())].clone()),
                37..45 => {
                    let name = [self.stable_name(), "agent-canary"][pick(random, 2)];
                    let count = [PodCount::All, PodCount::AtMost(1)][pick(random, 2)];
                    self.run.trial.log(&format!("{count:?} pods of {name} fail"));
                    self.run.with(|test| test.cluster.fail_pods(&key(Kind::DEPLOYMENT, name), count));
                }
                45..49 => self.run.trial.restart(),
                49..54 => self.set_git(random.below(2) == 0),
                54..58 => self.has_metrics.store(random.below(2) == 0, Ordering::Relaxed),
                58..62 => self.abort()?,
                _ => {}
            }
            self.run.trial.simulation.follow();
            self.run_for(SignedDuration::from_secs([1, 20, 60, 100][pick(random, 4)]))?;
        }
        Ok(())
    }

    fn run_until_promotion(&mut self) -> Result<(), String> {
        for _ in 0..60 {
            self.run_for(SignedDuration::from_secs(2))?;
            if self.last_seen.contains("setWeight 100") || self.last_seen.contains("promoting") {
                break;
            }
        }
        Ok(())
    }

    fn set_git(&mut self, is_reachable: bool) {
        self.run.trial.log(&format!("git is reachable: {is_reachable}"));
        self.run.trial.simulation.repository.set_reachable(is_reachable);
        self.has_git = is_reachable;
    }

    fn on_trial(&mut self) -> Option<String> {
        let state = self.run.with(|test| test.live(Kind::AGENT_ROLLOUT, "agent"))?;
        let is_stepping = state.text("/status/active/phase") == Some("Stepping");
        state.text("/status/active/id").filter(|_| is_stepping).map(str::to_owned)
    }

    /// The emergency abort works in any state of git.
    fn abort(&mut self) -> Result<(), String> {
        let Some(rollout) = self.on_trial() else { return Ok(()) };
        self.run.trial.log("person: serin abort --in-cluster");
        self.run.with(|test| test.request_abort());
        self.run.trial.simulation.follow();
        self.run_for(SignedDuration::from_mins(2))?;
        if self.on_trial() == Some(rollout) { Err("the abort has no effect".to_owned()) } else { Ok(()) }
    }

    /// While git stays down, nothing has to go live. The status must be true, and an abort work.
    fn check_without_git(&mut self) -> Result<(), String> {
        self.run_for(SignedDuration::from_mins(12))?;
        let (health, is_at_rest, has_ready_pod) = self.run.with(|test| {
            let view = wording::view(test);
            (view.health, view.status.rollout.is_none(), test.cluster.pods().iter().any(|pod| pod.is_available))
        });
        if health == AgentHealth::Healthy && !(is_at_rest && has_ready_pod) {
            return Err("the agent is not healthy".to_owned());
        }
        self.abort()
    }

    /// Returns how long the good release takes.
    fn recover(&mut self) -> Result<SignedDuration, String> {
        self.run.trial.end_faults();
        if !self.has_git {
            self.check_without_git()?;
        }
        self.set_git(true);
        self.has_metrics.store(true, Ordering::Relaxed);
        self.must_serve = (!self.may_lose_pods).then_some(false);
        self.release("last");
        let mut took = SignedDuration::ZERO;
        while !self.is_live("last") {
            if took >= TIME_TO_GO_LIVE {
                return Err("the good release is not live".to_owned());
            }
            self.run_for(SignedDuration::from_secs(30))?;
            took += SignedDuration::from_secs(30);
        }
        Ok(took)
    }

    fn is_live(&mut self, tag: &str) -> bool {
        let (name, replicas) = (self.stable_name(), i64::try_from(self.run.replicas).ok());
        self.run.with(|test| {
            let Some(stable) = test.live(Kind::DEPLOYMENT, name) else { return false };
            let counts = ["replicas", "updatedReplicas", "availableReplicas"];
            stable.spec().to_string().contains(&format!("bot:{tag}\""))
                && counts.iter().all(|count| stable.integer(&format!("/status/{count}")) == replicas)
                && test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status/active").is_none()
                && test.health().0 == AgentHealth::Healthy
        })
    }

    /// Whether the requests of users reach an available pod.
    fn is_served(&self) -> bool {
        let cluster = &self.run.trial.simulation.cluster;
        let weight = |kind, pointer| cluster.live(&key(kind, "agent-rollout"))?.integer(pointer);
        let routed = weight(Kind::VIRTUAL_SERVICE, "/spec/http/0/route/1/weight")
            .or(weight(Kind::HTTP_ROUTE, "/spec/rules/0/backendRefs/1/weight"));
        let selector = cluster.live(&key(Kind::SERVICE, "agent")).unwrap().spec()["selector"].to_string();
        let reaches_canary = routed.map_or(!selector.contains("stable"), |weight| weight > 0);
        cluster.pods().iter().any(|pod| pod.is_available && (reaches_canary || pod.deployment.name != "agent-canary"))
    }

    fn pods(&mut self) -> String {
        let names = [self.stable_name(), "agent-canary"];
        self.run.with(|test| {
            let describe = |name| {
                let live = test.live(Kind::DEPLOYMENT, name)?;
                let counts = ["/spec/replicas", "/status/replicas", "/status/updatedReplicas", "/status/readyReplicas"];
                let template = live.spec().to_string();
                let tag = template.split_once("bot:")?.1.split('"').next()?;
                Some(format!("{tag} {:?}", counts.map(|count| live.integer(count).unwrap_or(0))))
            };
            format!("{} {}", names.map(|name| describe(name).unwrap_or_default()).join(" + "), test.message())
        })
    }
}

impl Search for LivenessSearch {
    fn trial(&mut self) -> &mut Trial {
        &mut self.run.trial
    }

    fn check(&mut self) -> Result<(), String> {
        let seen = self.pods();
        if seen != self.last_seen {
            self.run.trial.log(&format!("= {seen}"));
            self.last_seen = seen;
        }
        if let Some(has_served) = self.must_serve {
            let serves = self.is_served();
            if has_served && !serves {
                return Err("the last ready pod was removed".to_owned());
            }
            self.must_serve = Some(serves);
        }
        if self.run.trial.trace.len() > MAX_TRACE {
            return Err("Serin does not come to rest".to_owned());
        }
        Ok(())
    }
}
