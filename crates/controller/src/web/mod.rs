//! The HTTP server of the daemon: metrics (`/metrics`), health (`/healthz`, `/readyz`) and webhooks
//! (`/hooks/<source>`). Webhooks can have an address of their own.

mod health;
mod hooks;
#[cfg(test)]
mod hooks_tests;
mod secret;
mod server;
#[cfg(test)]
mod tests;

pub use health::{Health, HealthCheck};
pub use hooks::{HookTarget, HookedSource, Hooks};
pub use secret::check_hook_secret;
pub use server::{BindError, Server, monitoring_routes, webhook_routes};
