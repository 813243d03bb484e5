//! An HTTP server on this machine, and certificates for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::sync::Barrier;
use tokio_rustls::TlsAcceptor;

/// What the server does after a request.
#[derive(Clone)]
pub(super) enum Reply {
    /// Sends a response.
    Response(Vec<u8>),
    /// Sends the first bytes of a response, and then zeros without an end.
    Endless(Vec<u8>),
    /// Sends nothing.
    Silence,
    /// Closes the connection.
    Close,
    /// Sends the number 1 as soon as as many requests wait as the barrier is for.
    Together(Arc<Barrier>),
}

pub(super) struct TestServer {
    /// Without a slash at its end.
    pub(super) url: String,
    log: Arc<RequestLog>,
}

#[derive(Default)]
struct RequestLog {
    requests: Mutex<Vec<String>>,
    running: AtomicUsize,
    most_running: AtomicUsize,
}

impl TestServer {
    /// A server that gives each request the same reply.
    pub(super) async fn always(reply: Reply) -> Self {
        Self::start(None, move |_| reply.clone()).await
    }

    pub(super) async fn start(
        tls: Option<ServerConfig>,
        answer: impl Fn(&str) -> Reply + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", listener.local_addr().unwrap());
        let (log, answer) = (Arc::<RequestLog>::default(), Arc::new(answer));
        let server = Self { url, log: Arc::clone(&log) };
        let tls = tls.map(|config| TlsAcceptor::from(Arc::new(config)));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (log, answer, tls) = (Arc::clone(&log), Arc::clone(&answer), tls.clone());
                tokio::spawn(async move {
                    match tls {
                        None => serve(stream, &log, &*answer).await,
                        Some(tls) => {
                            // Fails if the client does not trust the certificate.
                            if let Ok(stream) = tls.accept(stream).await {
                                serve(stream, &log, &*answer).await;
                            }
                        }
                    }
                });
            }
        });
        server
    }

    pub(super) fn requests(&self) -> Vec<String> {
        self.log.requests.lock().clone()
    }

    /// The greatest number of requests at the same time.
    pub(super) fn most_running(&self) -> usize {
        self.log.most_running.load(Ordering::SeqCst)
    }
}

async fn serve<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S, log: &RequestLog, answer: impl Fn(&str) -> Reply) {
    let request = read_request(&mut stream).await;
    log.requests.lock().push(request.clone());
    let running = log.running.fetch_add(1, Ordering::SeqCst) + 1;
    log.most_running.fetch_max(running, Ordering::SeqCst);
    let response = match answer(&request) {
        Reply::Response(response) => response,
        Reply::Endless(start) => {
            let mut sent = stream.write_all(&start).await;
            while sent.is_ok() {
                sent = stream.write_all(&[b'0'; 4096]).await;
            }
            return;
        }
        Reply::Silence => std::future::pending().await,
        Reply::Close => return,
        Reply::Together(barrier) => {
            barrier.wait().await;
            response("200 OK", "text/plain", "1")
        }
    };
    log.running.fetch_sub(1, Ordering::SeqCst);
    // The client may have left.
    let _ = stream.write_all(&response).await;
    let _ = stream.shutdown().await;
}

pub(super) async fn read_request(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut received = Vec::new();
    loop {
        let mut bytes = [0; 4096];
        let length = stream.read(&mut bytes).await.unwrap();
        received.extend_from_slice(&bytes[..length]);
        // A chunk can end within a character.
        let Ok(request) = str::from_utf8(&received) else { continue };
        let Some((head, body)) = request.split_once("\r\n\r\n") else { continue };
        let wanted = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        if body.len() >= wanted.map_or(0, |length| length.parse().unwrap()) {
            return request.to_owned();
        }
    }
}

/// A response with a status such as `200 OK`.
pub(super) fn response(status: &str, content_type: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    let body = body.as_ref();
    let length = body.len();
    let head = format!("HTTP/1.1 {status}\r\ncontent-type: {content_type}\r\ncontent-length: {length}\r\n\r\n");
    [head.as_bytes(), body].concat()
}

/// The certificate of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shown {
    Good,
    Expired,
    OtherHost,
}

/// The TLS configuration of a server, and the certificate of its authority in PEM.
pub(super) fn certificate(shown: Shown) -> (ServerConfig, String) {
    let (root_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let mut root = CertificateParams::new(Vec::new()).unwrap();
    root.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = root.self_signed(&root_key).unwrap().pem();
    let host = if shown == Shown::OtherHost { "other.example" } else { "127.0.0.1" };
    let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
    if shown == Shown::Expired {
        (params.not_before, params.not_after) = (date_time_ymd(2001, 1, 1), date_time_ymd(2002, 2, 3));
    }
    let certificate = params.signed_by(&key, &Issuer::new(root, root_key)).unwrap();
    let config = ServerConfig::builder_with_provider(serin_io::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], PrivateKeyDer::try_from(key.serialize_der()).unwrap())
        .unwrap();
    (config, authority)
}
