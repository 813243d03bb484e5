//! Faults outside of a release, for the tests of holds and for the fault search.

use jiff::Timestamp;

use super::floating_tags::set_fault;
use super::*;
use serin_api::names::AGENT_LABEL;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutsideFault {
    Registry,
    /// An admission webhook for all pods does not answer.
    Webhook,
    /// A policy denies all pods.
    Policy,
    FullNodes,
    /// Each new container crashes at its start, because its database is down.
    Database,
    /// Each pod that is created meanwhile gives no answers.
    MistypedSecret,
    /// Both versions give no answers.
    Vendor,
    DeadWatches,
    ClockJump,
}

impl OutsideFault {
    /// The name of its PodFault. Only a pod that has its image can miss the database.
    fn name(self) -> &'static str {
        if matches!(self, Self::Database) { "unreachable" } else { "outside" }
    }

    pub(super) const ALL: [Self; 9] = [
        Self::Registry,
        Self::Webhook,
        Self::Policy,
        Self::FullNodes,
        Self::Database,
        Self::MistypedSecret,
        Self::Vendor,
        Self::DeadWatches,
        Self::ClockJump,
    ];
}

/// The cluster around an app that has a Secret.
#[derive(Default)]
pub(super) struct Surroundings {
    /// When the Secret was mistyped, and when it was corrected.
    mistyped: Vec<(Timestamp, Timestamp)>,
    is_vendor_down: Arc<AtomicBool>,
}

impl Surroundings {
    pub(super) fn with_app(runtime: &str, rollout: &str) -> (Self, AgentTest) {
        let mut test = installed();
        test.install("{apiVersion: v1, kind: Secret, metadata: {name: keys}, data: {key: eA==}}", &json!({}));
        test.release("host: shop", "host: shop\nsecret: true", 5);
        let surroundings = Self::default();
        let (cluster, is_vendor_down) = (Arc::clone(&test.cluster), Arc::clone(&surroundings.is_vendor_down));
        test.metrics.set_answers(Arc::new(move |side, _| {
            let canary = cluster.live(&key(Kind::DEPLOYMENT, "agent-canary"));
            let is_rude = canary.is_some_and(|canary| canary.spec()["template"].to_string().contains("bot:rude"));
            match side {
                _ if is_vendor_down.load(Ordering::Relaxed) => "",
                AgentSide::Candidate if is_rude => "go away",
                AgentSide::Candidate | AgentSide::Stable => "hello",
            }
            .to_owned()
        }));
        // Faults apply in the order of their names.
        set_fault(&test, "tag-crash", &json!({"templateContains": "bot:crash", "failure": "crash"}));
        set_fault(&test, "tag-missing", &json!({"templateContains": "bot:missing", "waits": "ErrImagePull"}));
        test.set_node_room(100);
        let test = joined(test, runtime, rollout);
        (surroundings, test)
    }

    pub(super) fn begin(&mut self, test: &mut AgentTest, fault: OutsideFault) {
        let of_pods = match fault {
            OutsideFault::Registry => json!({"waits": "ErrImagePull", "message": "dial tcp: i/o timeout"}),
            OutsideFault::Webhook => json!({"quota": 0, "message": "failed calling webhook \"pods.test\": EOF"}),
            OutsideFault::Policy => {
                json!({"quota": 0, "message": "admission webhook \"pods.test\" denied the request"})
            }
            OutsideFault::Database => json!({"failure": "crash"}),
            OutsideFault::FullNodes => return test.set_node_room(test.cluster.pods().len() as u32),
            OutsideFault::MistypedSecret => {
                self.mistyped.push((test.clock.now(), Timestamp::MAX));
                return write_key(test);
            }
            OutsideFault::Vendor => return self.is_vendor_down.store(true, Ordering::Relaxed),
            OutsideFault::DeadWatches => return test.cluster.silence_watches((AGENT_LABEL, "agent")),
            OutsideFault::ClockJump => return test.clock.jump(SignedDuration::from_mins(15)),
        };
        set_fault(test, fault.name(), &of_pods);
    }

    pub(super) fn end(&mut self, test: &mut AgentTest, fault: OutsideFault) {
        let of_pods = key(Kind::from_api_version("simulation.serin.dev/v1alpha1", "PodFault"), fault.name());
        match fault {
            OutsideFault::Registry | OutsideFault::Webhook | OutsideFault::Policy | OutsideFault::Database => {
                test.cluster.end_pod_fault(&of_pods);
            }
            OutsideFault::FullNodes => {
                test.set_node_room(100);
                // The scheduler tries again.
                set_fault(test, fault.name(), &json!({}));
                test.cluster.end_pod_fault(&of_pods);
            }
            OutsideFault::MistypedSecret => {
                self.mistyped.last_mut().unwrap().1 = test.clock.now();
                write_key(test);
            }
            OutsideFault::Vendor => self.is_vendor_down.store(false, Ordering::Relaxed),
            OutsideFault::DeadWatches => {
                test.cluster.clear_faults();
                test.resync();
            }
            OutsideFault::ClockJump => {}
        }
        test.follow();
    }

    /// Whether a pod of this Deployment has read the mistyped Secret.
    pub(super) fn has_wrong_key(&self, test: &Simulation, deployment: &str) -> bool {
        let mut pods = test.cluster.pods().into_iter().filter(|pod| pod.deployment.name == deployment);
        pods.any(|pod| self.mistyped.iter().any(|(from, until)| (from..until).contains(&&pod.created)))
    }

    /// Call this after each reconcile.
    pub(super) fn update_answers(&self, test: &Simulation) {
        test.cluster.advance();
        *test.metrics.answer_of_new_pods.lock() = self.has_wrong_key(test, "agent-canary").then(String::new);
    }

    pub(super) fn run_for(&self, test: &mut AgentTest, seconds: i64) {
        test.run_looking(seconds, |test| self.update_answers(test));
    }
}

pub(super) fn write_key(test: &AgentTest) {
    let value = test.clock.now().as_second().to_string();
    // The simulated cluster records the time of a write only for a new manager.
    let manager = format!("editor-{value}");
    test.cluster.edit(&manager, &key(Kind::SECRET, "keys"), |live| live.set(&["data", "key"], value)).unwrap();
}
