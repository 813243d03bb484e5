//! Requests and WebSockets through a sidecar or a gateway.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serin_io::clock::{Clock as _, SystemClock};

/// The number of connections over which many requests are sent.
const CONNECTIONS: usize = 8;

/// A request without an answer after this time has failed.
const LONGEST_ANSWER: Duration = Duration::from_secs(60);

/// An application that sends requests to one host.
#[derive(Clone)]
pub struct MeshClient {
    port: u16,
    host: String,
}

/// The answer to a request.
#[derive(Clone, Debug)]
pub struct Answer {
    pub status: u16,
    headers: String,
    /// The name of the pod, and the headers that it got.
    body: String,
}

impl Answer {
    /// The pod that answered.
    pub fn pod(&self) -> &str {
        self.body.lines().next().unwrap_or_default()
    }

    /// The value of a header that the pod got. Several values are separated by commas.
    pub fn received(&self, header: &str) -> Option<String> {
        find(&self.body, header)
    }

    /// The value of a header of the answer.
    pub fn returned(&self, header: &str) -> Option<String> {
        find(&self.headers, header)
    }
}

fn find(headers: &str, header: &str) -> Option<String> {
    let headers = headers.lines().filter_map(|line| line.split_once(": "));
    let values: Vec<_> =
        headers.filter(|(name, _)| name.eq_ignore_ascii_case(header)).map(|(_, value)| value).collect();
    (!values.is_empty()).then(|| values.join(","))
}

impl MeshClient {
    /// A client of the sidecar at `port`.
    pub fn new(port: u16, host: String) -> Self {
        Self { port, host }
    }

    /// Sends `count` GET requests over a few connections.
    pub async fn send(&self, path: &str, headers: &BTreeMap<String, String>, count: usize) -> Vec<Answer> {
        let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        self.send_all(&vec![self.request(path, &headers); count]).await
    }

    /// Sends one request for each value of a header. The answers are in the same order.
    pub async fn send_each(&self, header: &str, values: &[String]) -> Vec<Answer> {
        let request = |value| self.request("/", &format!("{header}: {value}\r\n"));
        self.send_all(&values.iter().map(request).collect::<Vec<_>>()).await
    }

    async fn send_all(&self, requests: &[String]) -> Vec<Answer> {
        let threads = requests.chunks(requests.len().div_ceil(CONNECTIONS).max(1)).map(|requests| {
            let (mut connection, requests) = (self.connect(), requests.to_vec());
            tokio::task::spawn_blocking(move || {
                requests.iter().map(|it| connection.send(it).expect("the proxy answers")).collect::<Vec<_>>()
            })
        });
        futures::future::join_all(threads).await.into_iter().flat_map(|answers| answers.expect("no panic")).collect()
    }

    /// Sends requests until the result is dropped.
    pub fn keep_sending(&self) -> SteadyRequests {
        self.keep_sending_every(Duration::from_millis(2))
    }

    /// Sends requests until the result is dropped. The pause leaves the processor to other tests.
    pub fn keep_sending_every(&self, pause: Duration) -> SteadyRequests {
        let failures = Arc::new(Mutex::new(Vec::new()));
        let (client, log) = (self.clone(), Arc::downgrade(&failures));
        std::thread::spawn(move || {
            let request = client.request("/", "");
            let mut open = None;
            while let Some(log) = log.upgrade() {
                let connection = open.take().map_or_else(|| client.try_connect(), Ok);
                let problem = match connection.and_then(|it| open.insert(it).send(&request)) {
                    Ok(answer) if answer.status == 200 => None,
                    Ok(answer) => Some(format!("{} {}", answer.status, answer.body)),
                    Err(error) => {
                        open = None;
                        Some(error.to_string())
                    }
                };
                let failure = problem.map(|problem| format!("{}: {problem}", SystemClock.now()));
                log.lock().expect("never poisoned").extend(failure);
                drop(log);
                std::thread::sleep(pause);
            }
        });
        SteadyRequests(failures)
    }

    /// Opens a WebSocket.
    pub fn open_websocket(&self) -> WebSocket {
        let mut connection = self.connect();
        let answer = connection.send(&self.request("/", "connection: upgrade\r\nupgrade: websocket\r\n"));
        assert_eq!(answer.expect("the sidecar answers").status, 101);
        WebSocket(connection)
    }

    fn request(&self, path: &str, headers: &str) -> String {
        format!("GET {path} HTTP/1.1\r\nhost: {}\r\n{headers}\r\n", self.host)
    }

    fn connect(&self) -> Connection {
        self.try_connect().expect("the proxy listens")
    }

    fn try_connect(&self) -> std::io::Result<Connection> {
        let socket = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(LONGEST_ANSWER))?;
        Ok(Connection(BufReader::new(socket)))
    }
}

struct Connection(BufReader<TcpStream>);

impl Connection {
    fn send(&mut self, request: &str) -> std::io::Result<Answer> {
        self.0.get_mut().write_all(request.as_bytes())?;
        let mut headers = String::new();
        // The last line is empty.
        while self.0.read_line(&mut headers)? > 2 {}
        let status = headers.get(9..12).and_then(|status| status.parse().ok());
        let status = status.ok_or(std::io::ErrorKind::UnexpectedEof)?;
        let length = find(&headers, "content-length").map_or(0, |length| length.parse().expect("a number"));
        let mut body = vec![0; length];
        self.0.read_exact(&mut body)?;
        Ok(Answer { status, headers, body: String::from_utf8(body).expect("UTF-8") })
    }
}

/// The percentage of answers with each value of `property`.
pub fn shares<'a>(answers: &'a [Answer], property: impl Fn(&'a Answer) -> &'a str) -> BTreeMap<&'a str, f64> {
    let mut shares = BTreeMap::new();
    for answer in answers {
        *shares.entry(property(answer)).or_default() += 100.0 / answers.len() as f64;
    }
    shares
}

/// Requests that are sent without a break.
pub struct SteadyRequests(Arc<Mutex<Vec<String>>>);

impl SteadyRequests {
    /// The failures so far.
    pub fn failures(&self) -> Vec<String> {
        self.0.lock().expect("never poisoned").clone()
    }
}

/// An open connection to a pod, which returns all bytes.
pub struct WebSocket(Connection);

impl WebSocket {
    /// Whether the pod still answers.
    pub fn is_open(&mut self) -> bool {
        let mut answer = *b"....";
        let socket = &mut self.0.0;
        socket.get_mut().write_all(b"ping").is_ok() && socket.read_exact(&mut answer).is_ok() && answer == *b"ping"
    }
}
