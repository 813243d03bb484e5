//! The contract on the simulated cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use async_trait::async_trait;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use serin_api::duration::parse_duration;
use serin_base::object::{Kind, ObjectKey};
use serin_cluster::Cluster;
use serin_cluster::simulated::{PodBehaviour, SimulatedCluster};
use serin_io::clock::{Clock, SimulatedClock};

use super::{CASES, Fixture, PODS_ANNOTATION};

struct Simulated {
    clock: Arc<SimulatedClock>,
    cluster: SimulatedCluster,
    waits: AtomicU32,
}

impl Simulated {
    fn new() -> Self {
        let clock = Arc::new(SimulatedClock::starting_at(Timestamp::UNIX_EPOCH));
        let cluster = SimulatedCluster::new(Arc::clone(&clock) as Arc<dyn Clock>);
        cluster.stop_serving(&Kind::PROVIDER);
        cluster.set_pod_script(Box::new(|_, template| {
            let annotations = template.pointer("/metadata/annotations");
            match annotations.and_then(|annotations| annotations.get(PODS_ANNOTATION)?.as_str()) {
                Some("never-ready") => PodBehaviour::NeverReady,
                Some(text) => {
                    let delay = text.strip_prefix("ready-after:").map(|delay| parse_duration(delay.trim()).unwrap());
                    PodBehaviour::ReadyAfter(delay.unwrap_or(SignedDuration::ZERO))
                }
                None => PodBehaviour::ReadyAfter(SignedDuration::ZERO),
            }
        }));
        Self { clock, cluster, waits: AtomicU32::new(0) }
    }
}

#[async_trait]
impl Fixture for Simulated {
    fn cluster(&self) -> &dyn Cluster {
        &self.cluster
    }

    fn namespace(&self) -> &str {
        "contract"
    }

    fn unserved(&self) -> Kind {
        Kind::PROVIDER
    }

    async fn edit(&self, manager: &str, key: &ObjectKey, patch: Value) {
        self.cluster.edit(manager, key, |object| object.merge(&patch)).unwrap();
    }

    async fn wait(&self) -> bool {
        self.cluster.advance();
        self.clock.advance(SignedDuration::from_millis(100));
        self.waits.fetch_add(1, Ordering::Relaxed) < 1000
    }
}

#[test]
fn the_simulated_cluster_keeps_the_contract() {
    for (name, case) in CASES {
        println!("{name}");
        futures::executor::block_on(case(&Simulated::new()));
    }
}
