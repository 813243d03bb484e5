//! Tests on real containers: a kubelet runs the image of Serin, which Helm has installed, and a pod
//! sends requests through the Service of the agent. `tests/containers` runs them.

mod follow;
mod history;
mod in_place;
mod incidents;
pub(crate) mod support;

mod chart;
mod gate;
mod gateway;
mod get_started;
mod leader;
mod live_scores;
mod own_agent;
mod own_api;
mod pods;
mod port_forward;
mod promotion;
mod rendered;
mod rollback;
mod simulated_pods;
mod twin;
