//! A running `serin run`.

use std::io::{Read as _, Write as _};
use std::path::PathBuf;

use super::process::Running;

/// A daemon. Dropping it kills it.
pub struct Daemon {
    pub process: Running,
    /// The port of its HTTP server.
    pub port: u16,
    pub log: PathBuf,
}

impl Daemon {
    /// Whether it holds the Lease.
    pub fn leads(&self) -> bool {
        self.http("/metrics").is_some_and(|metrics| metrics.lines().any(|line| line == "serin_leader 1"))
    }

    /// Whether `/readyz` has the status 200.
    pub fn is_ready(&self) -> bool {
        self.http("/readyz").is_some_and(|answer| answer.starts_with("HTTP/1.1 200"))
    }

    /// Its log. A restarted daemon appends to the log of the previous one.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Sends a GET request, and returns the whole answer.
    pub(crate) fn http(&self, path: &str) -> Option<String> {
        let mut socket = std::net::TcpStream::connect(("127.0.0.1", self.port)).ok()?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        socket.write_all(request.as_bytes()).ok()?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer).ok()?;
        Some(answer)
    }
}
