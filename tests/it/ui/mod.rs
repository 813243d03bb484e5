//! The web page: over HTTP, in a browser, and on a control plane.

mod adopted;
mod browser;
mod cluster;
mod http;
mod releases;
mod report;
mod shop;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;

use serde_json::Value;

use serin_test_support::eventually;
use serin_test_support::process::{Running, scratch};

#[derive(Clone, Copy)]
pub(crate) struct PageAddress {
    port: u16,
    /// What each path begins with.
    root: &'static str,
}

impl From<u16> for PageAddress {
    fn from(port: u16) -> Self {
        Self { port, root: "" }
    }
}

/// A running `serin ui`.
struct Ui {
    page: PageAddress,
    _process: Running,
}

impl Ui {
    async fn start(flags: &[&str]) -> Self {
        let arguments: Vec<String> = ["ui", "--port=0"].iter().chain(flags).map(|flag| (*flag).to_owned()).collect();
        let mut process = Running::start(Path::new(env!("CARGO_BIN_EXE_serin")), &arguments, scratch("ui").join("log"));
        let page = eventually("serin ui prints its address", || {
            let printed = process.last_words();
            assert!(!process.has_ended(), "{printed}");
            async move {
                let (port, rest) = printed.split_once("http://127.0.0.1:")?.1.split_once('/')?;
                Some(PageAddress { port: port.parse().ok()?, root: format!("/{}", rest.split_once('/')?.0).leak() })
            }
        });
        Self { page: page.await, _process: process }
    }
}

struct Answer {
    status: u16,
    head: String,
    body: String,
}

fn request(page: impl Into<PageAddress>, method: &str, host: &str, path: &str) -> Answer {
    let PageAddress { port, root } = page.into();
    let mut socket = TcpStream::connect(("127.0.0.1", port)).unwrap();
    socket.write_all(format!("{method} {root}{path} HTTP/1.1\r\nHost: {host}\r\n\r\n").as_bytes()).unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    Answer { status: head[9..12].parse().unwrap(), head: head.to_owned(), body: body.to_owned() }
}

fn get(page: impl Into<PageAddress>, path: &str) -> Answer {
    request(page, "GET", "localhost", path)
}

pub(crate) fn get_json(page: impl Into<PageAddress>, path: &str) -> Value {
    serde_json::from_str(&get(page, path).body).unwrap()
}

/// Waits until a page has `text`, and returns the page.
pub(crate) async fn until_page(page: impl Into<PageAddress> + Copy, path: &str, text: &str) -> String {
    let found =
        serin_test_support::poll(|| async { Some(get(page, path).body).filter(|page| page.contains(text)) }).await;
    found.unwrap_or_else(|| panic!("{path} does not have {text:?}:\n{}", get(page, path).body))
}
