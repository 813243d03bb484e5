//! What the crates that talk to other programs share: the clock, files, TLS, HTTP clients, and
//! connections to pods. No pure crate depends on it.

pub mod clock;
pub mod files;
pub mod tls;
pub mod http;
pub mod forwarding;
