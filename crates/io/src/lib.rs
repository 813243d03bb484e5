//! What the crates that talk to other programs share: the clock, TLS, HTTP clients, and connections
//! to pods. No pure crate depends on it.

pub mod clock;
pub mod tls;
pub mod http;
pub mod forwarding;
