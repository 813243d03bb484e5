//! A metric family with series for each agent, which can be removed with the agent.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::metrics::family::Family;

use super::metrics::Labels;
use serin_base::ids::AgentKey;

/// The family. A clone shares its values with the original.
#[derive(Clone)]
pub(super) struct AgentFamily<const N: usize, Metric> {
    family: Family<Labels<N>, Metric>,
    /// The labels of all series, which the library does not list.
    series: Arc<Mutex<BTreeSet<Labels<N>>>>,
}

impl<const N: usize, Metric: Default> Default for AgentFamily<N, Metric> {
    fn default() -> Self {
        Self { family: Family::default(), series: Arc::default() }
    }
}

impl<const N: usize, Metric: Clone + Default> AgentFamily<N, Metric> {
    /// The family, for the registry.
    pub(super) fn family(&self) -> Family<Labels<N>, Metric> {
        self.family.clone()
    }

    /// The series of an agent with these further labels. There are `N - 2` of them.
    pub(super) fn of<const M: usize>(&self, agent: &AgentKey, further: [(&'static str, &str); M]) -> Metric {
        const { assert!(M + 2 == N, "namespace and agentruntime are the first two labels") };
        let labels = labels_of(agent, &further);
        self.series.lock().insert(labels.clone());
        self.family.get_or_create_owned(&labels)
    }

    /// Removes all series of an agent.
    pub(super) fn forget(&self, agent: &AgentKey) {
        for labels in self.series.lock().extract_if(series_of(agent), |_| true) {
            self.family.remove(&labels);
        }
    }
}

/// Missing `further` labels are empty.
fn labels_of<const N: usize>(agent: &AgentKey, further: &[(&'static str, &str)]) -> Labels<N> {
    std::array::from_fn(|index| match index {
        0 => ("namespace", agent.namespace.clone()),
        1 => ("agentruntime", agent.name.clone()),
        _ => further.get(index - 2).map(|(name, value)| (*name, (*value).to_owned())).unwrap_or_default(),
    })
}

/// The part of the sorted series that belongs to an agent.
fn series_of<const N: usize>(agent: &AgentKey) -> Range<Labels<N>> {
    let next_name = AgentKey::new(&agent.namespace, format!("{}\0", agent.name));
    labels_of(agent, &[])..labels_of(&next_name, &[])
}

#[cfg(test)]
mod tests {
    use prometheus_client::metrics::gauge::Gauge;

    use super::*;

    #[test]
    fn the_removal_of_an_agent_visits_only_its_own_series() {
        let family = AgentFamily::<3, Gauge>::default();
        let agent = |number: usize| AgentKey::new("shop", format!("agent-{number}"));
        for number in 0..100 {
            for track in ["stable", "canary"] {
                family.of(&agent(number), [("track", track)]).set(1);
            }
        }
        assert_eq!(family.series.lock().range(series_of(&agent(1))).count(), 2);
        family.forget(&agent(1));
        let has_series = |number| family.family.get(&labels_of(&agent(number), &[("track", "canary")])).is_some();
        assert_eq!([0, 1, 10].map(has_series), [true, false, true]);
    }
}
