//! A search in which stable is broken. Once its fix has passed the tests, one pod of it must serve.

use std::sync::Arc;

use jiff::SignedDuration;
use serin_base::ids::TreePath;
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::simulated::{PodBehaviour, PodCount, PodView};
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::Simulation;
use serin_manifest::Rules;

use super::at_rest::stable_deployment;
use super::people::startup;
use super::trial::{Search, Trial, pick, seeds};
use super::workload_ref::{ROUTINGS, SERVICE, TRACK, VERSIONED, destinations};
use serin_test_support::random::SeededRandom;

const AGENT: &str = "\
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: AgentRuntime
metadata: {name: bot, namespace: prod}
spec:
  workloadRef: {kind: Deployment, name: bot}
  rollout:
    preset: safe
    trafficRouting: ROUTING
    steps: [{setWeight: 0}, {analysis: {templateName: smoke}}, {setWeight: WEIGHT}, {pause: {duration: 1m}}, {setWeight: 100}]
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: smoke, namespace: prod}
spec:
  metrics:
    - name: smoke
      interval: 1m
      count: 1
      successCondition: result[0] >= 1
      provider: {conversation: {protocol: openai, tests: [{turns: [{message: hi}]}]}}
";

struct Hotfix {
    trial: Trial,
    /// With `VALUE` in the place of the image.
    manifests: String,
    replicas: usize,
    is_stable_broken: bool,
    had_pod: bool,
    has_served: bool,
}

#[test]
#[ignore = "slow"]
fn no_fault_removes_the_last_working_pod() {
    for seed in seeds(6) {
        let random = &mut SeededRandom::new(seed);
        let (replicas, routing) = ([1, 4][seed as usize % 2], ROUTINGS[seed as usize % 3]);
        let mut run = Hotfix::new(replicas, routing, ["10", "25"][pick(random, 2)]);
        if let Err(error) = run.with_faults(random) {
            panic!("{}\n{error}\nrun it again with SEED={seed}", run.trial.trace.join("\n"));
        }
    }
}

#[test]
fn a_fix_replaces_the_rollback_of_a_reverted_promotion_whose_old_version_cannot_start() {
    for next in ["fixed", "fixed-again"] {
        let mut run = Hotfix::new(4, "{}", "25");
        assert_eq!(run.revert_the_promotion_and_release(next), Ok(()), "{next}");
    }
}

#[test]
fn a_release_that_cannot_start_costs_no_more_inherited_pods_than_the_strategy_allows() {
    let mut run = Hotfix::new(4, "{}", "100");
    let strategy = "  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}\n  template:";
    run.manifests = run.manifests.replace("  template:", strategy);
    run.break_stable(SignedDuration::from_secs(10)).unwrap();
    run.release("fixed");
    run.run_until(|pods| available(pods) == 4).unwrap();
    for (image, minutes, pods) in [("retired", 1, 4), ("retired-too", 20, 3), ("retired", 20, 3)] {
        run.release(image);
        assert_eq!(run.run_for(SignedDuration::from_mins(minutes)), Ok(()), "{image}");
        assert_eq!(available(&run.trial.simulation.cluster.pods()), pods, "{image}");
    }
    run.release("fixed-again");
    assert_eq!(run.check_fix_is_promoted(), Ok(()));
}

fn available(pods: &[PodView]) -> usize {
    pods.iter().filter(|pod| pod.is_available).count()
}

impl Hotfix {
    fn new(replicas: usize, routing: &str, weight: &str) -> Self {
        let mut source = SourceOptions::unrestricted("main", "prod");
        source.rules = Rules::default();
        let simulation = Simulation::new("2026-01-01T00:00:00Z".parse().unwrap(), vec![source]);
        simulation.set_mesh("prod", routing.contains("mesh"));
        simulation.metrics.set_answers(Arc::new(|_, _| "hello".to_owned()));
        let agent = AGENT.replace("ROUTING", routing).replace("WEIGHT", weight);
        let manifests = [VERSIONED[0].1, VERSIONED[1].1, SERVICE, &agent].join("\n---\n");
        Self {
            trial: Trial::without_faults(simulation),
            manifests: manifests.replace("REPLICAS", &replicas.to_string()),
            replicas,
            is_stable_broken: false,
            had_pod: false,
            has_served: false,
        }
    }

    fn release(&mut self, image: &str) {
        let file = (TreePath::new("prod/all.yaml"), Some(self.manifests.replace("VALUE", image).into_bytes()));
        self.trial.simulation.push(image, [file].into());
    }

    /// Deploys a version whose pods then fail for good. Those of other versions need `startup`.
    fn break_stable(&mut self, startup: SignedDuration) -> Result<(), String> {
        self.release("retired");
        self.run_for(SignedDuration::from_mins(2))?;
        let cluster = &self.trial.simulation.cluster;
        cluster.set_pod_script(Box::new(move |_, template| match template.to_string().contains("retired") {
            true => PodBehaviour::NeverReady,
            false => PodBehaviour::ReadyAfter(startup),
        }));
        self.is_stable_broken = cluster.fail_pods(&stable_deployment("bot"), PodCount::All) == self.replicas;
        Ok(())
    }

    fn with_faults(&mut self, random: &mut SeededRandom) -> Result<(), String> {
        self.break_stable(startup(random))?;
        self.release("fixed");
        self.trial.begin_faults(random);
        for _ in 0..5 {
            self.run_for(SignedDuration::from_secs([5, 30, 90][pick(random, 3)]))?;
            self.trial.restart();
        }
        self.trial.end_faults();
        self.check_fix_is_promoted()
    }

    fn revert_the_promotion_and_release(&mut self, next: &str) -> Result<(), String> {
        self.break_stable(SignedDuration::from_secs(10))?;
        self.release("fixed");
        self.run_until(|pods| pods.iter().any(|pod| pod.deployment.name == "bot" && pod.template_revision == 2))?;
        self.release("retired");
        self.run_for(SignedDuration::from_secs(30))?;
        self.release(next);
        self.check_fix_is_promoted()
    }

    fn run_until(&mut self, holds: fn(&[PodView]) -> bool) -> Result<(), String> {
        for _ in 0..600 {
            if holds(&self.trial.simulation.cluster.pods()) {
                return Ok(());
            }
            self.run_for(SignedDuration::from_secs(1))?;
        }
        Err(format!("the pods are still {:?}", self.trial.simulation.cluster.pods()))
    }

    fn check_fix_is_promoted(&mut self) -> Result<(), String> {
        self.run_for(SignedDuration::from_mins(20))?;
        let pods = self.trial.simulation.cluster.pods();
        let is_promoted =
            pods.len() == self.replicas && pods.iter().all(|it| it.is_available && it.deployment.name == "bot");
        (is_promoted && self.has_served).then_some(()).ok_or_else(|| format!("the fix is not promoted: {pods:?}"))
    }
}

impl Search for Hotfix {
    fn trial(&mut self) -> &mut Trial {
        &mut self.trial
    }

    fn check(&mut self) -> Result<(), String> {
        let cluster = &self.trial.simulation.cluster;
        let pods = Vec::from_iter(cluster.pods().into_iter().filter(|pod| self.is_stable_broken && pod.is_available));
        let serves = |pod: &PodView| {
            destinations(cluster).iter().any(|(service, subset)| {
                let live = cluster.live(&ObjectKey::new(Kind::SERVICE, "prod", service.as_str().unwrap())).unwrap();
                [&live.at("/spec/selector").unwrap()[TRACK], subset]
                    .iter()
                    .all(|it| it.is_null() || it.as_str() == pod.track.as_deref())
            })
        };
        // An old answer of the git server looks like a force push. That withdraws the fix, whose
        // pod may then go if it has never served.
        let rollout = cluster.live(&ObjectKey::new(Kind::AGENT_ROLLOUT, "prod", "bot"));
        let is_withdrawn = rollout.is_some_and(|rollout| rollout.text("/status/active/reason") == Some("withdrawn"));
        if is_withdrawn && !self.has_served {
            self.had_pod = false;
        }
        let now = (!pods.is_empty(), pods.iter().any(serves));
        if now < (self.had_pod, self.has_served) {
            return Err(format!("the last working pod is gone, or has lost its traffic: {pods:?}"));
        }
        (self.had_pod, self.has_served) = now;
        Ok(())
    }
}
