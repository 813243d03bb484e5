//! A protected branch: the faults of the git host, and what people do with pull requests.

use std::sync::Arc;
use std::time::Duration;

use serin_controller::simulation::Simulation;
use serin_git::host::simulated::SimulatedHost;
use serin_git::host::{HostFault, MergeMethod, RequestPolicy, RequestState, RequestUse};

use super::faults::SharedFaults;
use super::trial::pick;
use serin_test_support::random::SeededRandom;

pub(super) struct Reviews(Arc<SimulatedHost>);

impl Reviews {
    pub(super) fn begin(simulation: &mut Simulation, faults: &SharedFaults) -> Self {
        let host =
            simulation.use_host(RequestPolicy { when: RequestUse::WhenRefused, merge: Some(MergeMethod::Squash) });
        simulation.repository.protect(Some(&simulation.branch));
        host.require_tip();
        let faults = Arc::clone(faults);
        host.inject_faults(Some(Box::new(move || {
            let faults = &mut *faults.lock().unwrap();
            if !faults.random.is_in_percent(2 * faults.percent) {
                return None;
            }
            let fate = [
                (HostFault::NotSent, false),
                (HostFault::NoAnswer, false),
                (HostFault::NoAnswer, true),
                (HostFault::Refused(401), false),
                (HostFault::Limited(Duration::from_secs(60)), false),
            ][pick(&mut faults.random, 5)];
            faults.crash |= faults.random.is_in_percent(20);
            faults.log.push(format!("  git host: {fate:?}"));
            Some(fate)
        })));
        Self(host)
    }

    /// People approve the open requests, or decline a promotion. Returns what they have done.
    pub(super) fn review(&self, random: &mut SeededRandom, decline_percent: u64) -> Vec<String> {
        let open = self.0.requests().into_iter().filter(|it| it.request.state == RequestState::Open && !it.is_approved);
        let review = open.map(|it| {
            if it.text.title.starts_with("promote ") && random.is_in_percent(decline_percent) {
                self.0.close(it.request.number);
                return format!("declines {}", it.request.branch);
            }
            self.0.approve(it.request.number);
            format!("approves {}", it.request.branch)
        });
        review.collect()
    }

    /// At rest, every request is merged or closed, and no branch has had two.
    pub(super) fn check_at_rest(&self) -> Result<u64, String> {
        let all = self.0.requests();
        for (index, it) in all.iter().map(|it| &it.request).enumerate() {
            if it.state == RequestState::Open || all[..index].iter().any(|other| other.request.branch == it.branch) {
                return Err(format!("{it:?} is left open, or was opened twice"));
            }
        }
        Ok(all.len() as u64)
    }
}
