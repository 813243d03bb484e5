//! The HTTP server of a simulated pod. It answers with the name of the pod and the headers of the
//! request, and returns everything that comes through a WebSocket. Like a facade, it tells its open
//! connections in `/metrics`.
//!
//! Tests send requests by the ten thousand, so the servers and the client use threads and `std`:
//! it is optimised in debug builds too.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{IpAddr, Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use crate::process::listen;

/// The metrics port of a facade.
const PORT: u16 = 8081;

/// A running server. Dropping it refuses new connections, finishes the current requests and cuts
/// all WebSockets.
pub struct PodServer {
    pub address: SocketAddr,
    connections: Arc<Mutex<Option<Vec<TcpStream>>>>,
}

impl PodServer {
    /// Starts the server of a pod with this name and IP address.
    pub fn start(pod: String, address: IpAddr) -> Self {
        let listener = listen((address, PORT));
        let address = listener.local_addr().expect("a bound socket");
        let connections = Arc::new(Mutex::new(Some(Vec::new())));
        let server = Self { address, connections: Arc::clone(&connections) };
        let open = Arc::new(AtomicUsize::new(0));
        std::thread::spawn(move || {
            for connection in listener.incoming() {
                let connection = connection.expect("a connection");
                // `None`: the server was dropped.
                let Some(connections) = &mut *connections.lock().expect("never poisoned") else { return };
                connections.push(connection.try_clone().expect("a socket"));
                let (pod, open) = (pod.clone(), Arc::clone(&open));
                // An error means that the client is gone.
                std::thread::spawn(move || serve(&pod, connection, &open).ok());
            }
        });
        server
    }
}

impl Drop for PodServer {
    fn drop(&mut self) {
        let connections = self.connections.lock().expect("never poisoned").take();
        for connection in connections.into_iter().flatten() {
            // Fails if the client has closed it.
            let _closed = connection.shutdown(Shutdown::Read);
        }
        // Wakes the thread up, so that it closes the port.
        let _connection = TcpStream::connect(self.address);
    }
}

/// Serves a connection until it ends.
fn serve(pod: &str, mut connection: TcpStream, open: &AtomicUsize) -> std::io::Result<()> {
    connection.set_nodelay(true)?;
    let mut input = BufReader::new(connection.try_clone()?);
    loop {
        let mut headers = String::new();
        // The last line is empty.
        while input.read_line(&mut headers)? > 2 {}
        let Some((request, headers)) = headers.split_once("\r\n") else { return Ok(()) };
        if headers.contains("upgrade: websocket") {
            connection
                .write_all(b"HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n")?;
            open.fetch_add(1, Ordering::Relaxed);
            let ended = std::io::copy(&mut input, &mut connection).map(|_| ());
            open.fetch_sub(1, Ordering::Relaxed);
            return ended;
        }
        let body = if request.starts_with("GET /metrics ") {
            format!("omnia_agent_connections_active {}\n", open.load(Ordering::Relaxed))
        } else {
            format!("{pod}\r\n{headers}")
        };
        connection.write_all(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
    }
}
