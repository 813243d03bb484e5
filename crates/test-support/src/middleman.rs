//! A faulty proxy in front of an HTTP server, and a forward proxy. Both record the requests.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

/// What the proxy does with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// Forward the request and the answer.
    Forward,
    /// Forward the request, but not the answer.
    LoseAnswer,
    /// Answer with this status, without forwarding the request.
    Answer(&'static str),
    /// Never answer.
    Silence,
    /// Send an answer byte by byte that never ends.
    Trickle,
}

/// A proxy that runs until the test process ends.
pub struct Middleman {
    port: u16,
    seen: Arc<Mutex<Vec<String>>>,
}

impl Middleman {
    /// A proxy in front of `server` (host and port). `act` gets the head of each request.
    ///
    /// The servers of these tests close the connection after each answer, so each connection has
    /// one request.
    pub fn before(server: &str, act: impl Fn(&str) -> Act + Send + Sync + 'static) -> Self {
        let server = server.to_owned();
        Self::start(move |client, head| pass_on(client, head, &server, act(head)))
    }

    /// A server that accepts connections and never answers.
    pub fn silent() -> Self {
        Self::before("", |_| Act::Silence)
    }

    /// A forward proxy: `CONNECT` for https, absolute URLs for http. With `authorization`, it
    /// requires this value of `Proxy-Authorization`.
    pub fn forward_proxy(authorization: Option<&'static str>) -> Self {
        Self::start(move |client, head| tunnel(client, head, authorization))
    }

    fn start(serve: impl Fn(TcpStream, &str) -> std::io::Result<()> + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a loopback interface");
        let port = listener.local_addr().expect("a bound socket").port();
        let seen: Arc<Mutex<Vec<String>>> = Arc::default();
        let (log, serve) = (Arc::clone(&seen), Arc::new(serve));
        thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                let (log, serve) = (Arc::clone(&log), Arc::clone(&serve));
                thread::spawn(move || {
                    let Ok(Some(head)) = read_head(&mut client) else { return };
                    let line = head.lines().next().unwrap_or_default().trim_end_matches(" HTTP/1.1").to_owned();
                    log.lock().expect("never poisoned").push(line);
                    // The test sees a broken connection on its own side.
                    let _ = serve(client, &head);
                });
            }
        });
        Self { port, seen }
    }

    /// The port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Host and port.
    pub fn authority(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The method and target of each request since the last call.
    pub fn take_seen(&self) -> Vec<String> {
        std::mem::take(&mut *self.seen.lock().expect("never poisoned"))
    }
}

/// The request line and the headers. `None`: the client has closed the connection.
fn read_head(client: &mut TcpStream) -> std::io::Result<Option<String>> {
    let mut head = Vec::new();
    let mut byte = [0];
    while !head.ends_with(b"\r\n\r\n") {
        if client.read(&mut byte)? == 0 {
            return Ok(None);
        }
        head.push(byte[0]);
    }
    Ok(Some(String::from_utf8_lossy(&head).into_owned()))
}

fn pass_on(mut client: TcpStream, head: &str, server: &str, act: Act) -> std::io::Result<()> {
    match act {
        Act::Silence => loop {
            thread::park();
        },
        Act::Trickle => {
            client.write_all(
                b"HTTP/1.1 200 OK\r\nContent-Type: application/x-git-upload-pack-advertisement\r\n\r\nfff0",
            )?;
            loop {
                client.write_all(b"#")?;
                thread::sleep(Duration::from_millis(50));
            }
        }
        Act::Answer(status) => {
            let challenge = "WWW-Authenticate: Basic realm=\"shop\"";
            write!(client, "HTTP/1.1 {status}\r\n{challenge}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
        }
        Act::Forward | Act::LoseAnswer => {
            let mut upstream = TcpStream::connect(server)?;
            upstream.write_all(head.as_bytes())?;
            let (mut from_client, mut to_server) = (client.try_clone()?, upstream.try_clone()?);
            thread::spawn(move || std::io::copy(&mut from_client, &mut to_server));
            let mut answer = Vec::new();
            upstream.read_to_end(&mut answer)?;
            if act == Act::Forward {
                client.write_all(&answer)?;
            }
            client.shutdown(Shutdown::Both)
        }
    }
}

fn tunnel(mut client: TcpStream, head: &str, authorization: Option<&str>) -> std::io::Result<()> {
    let is_allowed = authorization.is_none_or(|wanted| {
        head.lines()
            .any(|line| line.to_ascii_lowercase().starts_with("proxy-authorization: ") && line.ends_with(wanted))
    });
    if !is_allowed {
        let answer = "HTTP/1.1 407 Proxy Authentication Required\r\nProxy-Authenticate: Basic realm=\"p\"\r\n\
                      Content-Length: 0\r\nConnection: close\r\n\r\n";
        return client.write_all(answer.as_bytes());
    }
    let target = head.split(' ').nth(1).unwrap_or_default();
    let authority = target.trim_start_matches("http://").split('/').next().unwrap_or_default();
    let mut server = TcpStream::connect(authority)?;
    if head.starts_with("CONNECT ") {
        client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")?;
    } else {
        server.write_all(head.replacen(&format!("http://{authority}"), "", 1).as_bytes())?;
    }
    let (mut from_client, mut to_server) = (client.try_clone()?, server.try_clone()?);
    thread::spawn(move || {
        let copied = std::io::copy(&mut from_client, &mut to_server);
        to_server.shutdown(Shutdown::Write).and(copied)
    });
    std::io::copy(&mut server, &mut client)?;
    client.shutdown(Shutdown::Both)
}
