//! The objects that an agent runs as: Deployments, Service, RBAC, ConfigMaps, autoscaler. Pure.
//!
//! Names, labels, ports, environment variables and mounts are a contract with the facade and
//! runtime images of Omnia. The same inputs must render the same objects: a Deployment with another
//! pod template replaces its pods. So each change of the template needs an entry in
//! `earlier_templates`. An agent that is one container of the user has its own contract, in
//! `standalone`. One with a `workloadRef` gets its objects from git, in `of_deployment`.
//!
//! Intended differences from the Omnia operator:
//! * The pods of the candidate get the tools of the candidate, from a ConfigMap of their own. All
//!   overrides of the candidate are in its config hash, so that a changed override replaces the
//!   pods.
//! * Both containers have a preStop hook. It is `sleep`, which the kubelet runs itself: the images
//!   have no shell.
//! * The facade has a startup probe on the runtime. An A2A facade is probed on its health port.
//! * Stable pods get their provider references as a file too.
//! * Each field that pods read only when they start is in a hash of the template.
//! * Credentials of tools are mounted from the Secrets in the ToolRegistry, and not copied.
//! * The candidate is rendered in the same way if its values equal those of the spec. A promotion
//!   makes them equal, and must not restart the pods.
//!
//! Both containers name their metrics port `metrics`, although the API server warns about it:
//! scrapers find the ports by this name.

mod access;
mod autoscaler;
mod candidate_config;
mod clients;
mod config_hash;
mod container;
mod credential;
mod deployment;
mod disruption_budget;
mod earlier_templates;
mod environment;
mod error;
mod eval_worker;
mod facades;
mod inputs;
mod json;
pub mod of_deployment;
mod pod;
mod proxy_drain;
mod render;
mod service;
mod standalone;
mod startup_hash;
mod tools;
mod volumes;

pub use access::bind_accounts;
pub use access::{readable_secrets, render_access, render_signing_keys};
pub use autoscaler::{pod_selector, render_autoscaler};
pub use autoscaler::{render_followed_autoscaler, scale_target};
pub use clients::{A2aAddress, A2aClient, a2a_clients, peer_url, peers};
pub use container::{DEFAULT_FACADE_IMAGE, DEFAULT_FRAMEWORK, DEFAULT_RUNTIME_IMAGE};
pub use credential::{credential_digest, credential_secret, provider_secrets};
pub use credential::{secret_in_use, secret_key};
pub use disruption_budget::render_disruption_budget;
pub use earlier_templates::earlier_deployments;
pub use error::RenderError;
pub use eval_worker::{needs_eval_worker, render_eval_worker, service_group};
pub use facades::{Facades, ManagementPorts};
pub(crate) use inputs::SessionApiToken;
pub use inputs::{AgentSide, Inputs, MeshUse, ResolvedProvider, SESSION_API_AUDIENCE, WorkloadSettings};
pub use render::version_keys;
pub use render::{owned_by, render};
pub use service::{render_track_service, service_port};

use candidate_config::render_candidate_config;
use config_hash::config_hash;
use deployment::render_deployment;
use service::render_service;

#[cfg(test)]
mod tests;
