//! The web page: over HTTP, in a browser, and on a control plane.

mod adopted;
mod browser;
mod cluster;
mod http;
mod report;
mod shop;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;

use serde_json::Value;

use serin_test_support::eventually;
use serin_test_support::process::{Running, scratch};

/// A running `serin ui`.
struct Ui {
    port: u16,
    _process: Running,
}

impl Ui {
    async fn start(flags: &[&str]) -> Self {
        let arguments: Vec<String> = ["ui", "--port=0"].iter().chain(flags).map(|flag| (*flag).to_owned()).collect();
        let mut process = Running::start(Path::new(env!("CARGO_BIN_EXE_serin")), &arguments, scratch("ui").join("log"));
        let port = eventually("serin ui prints its address", || {
            let printed = process.last_words();
            assert!(!process.has_ended(), "{printed}");
            async move { printed.split_once("http://127.0.0.1:")?.1.split_once('/')?.0.parse().ok() }
        });
        Self { port: port.await, _process: process }
    }
}

struct Answer {
    status: u16,
    head: String,
    body: String,
}

fn request(port: u16, method: &str, host: &str, path: &str) -> Answer {
    let mut socket = TcpStream::connect(("127.0.0.1", port)).unwrap();
    socket.write_all(format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\n\r\n").as_bytes()).unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    Answer { status: head[9..12].parse().unwrap(), head: head.to_owned(), body: body.to_owned() }
}

fn get(port: u16, path: &str) -> Answer {
    request(port, "GET", "localhost", path)
}

pub(crate) fn get_json(port: u16, path: &str) -> Value {
    serde_json::from_str(&get(port, path).body).unwrap()
}

/// Waits until a page has `text`, and returns the page.
pub(crate) async fn until_page(port: u16, path: &str, text: &str) -> String {
    let found =
        serin_test_support::poll(|| async { Some(get(port, path).body).filter(|page| page.contains(text)) }).await;
    found.unwrap_or_else(|| panic!("{path} does not have {text:?}:\n{}", get(port, path).body))
}
