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

pub use health::Health;
pub(crate) use health::HealthCheck;
pub(crate) use hooks::{HookTarget, HookedSource, Hooks};
pub use secret::check_hook_secret;
pub use server::Server;
pub(crate) use server::{BindError, monitoring_routes, webhook_routes};
