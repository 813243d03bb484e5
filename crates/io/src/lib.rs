//! DESCRIPTION

pub mod clock;
pub mod tls;
pub mod http;
pub mod forwarding;
