//! An HTTP or HTTPS server on a runtime of its own.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use rustls::ServerConfig;
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::process::listen;

/// A running server. Dropping it stops it.
pub struct HttpServer {
    pub port: u16,
    runtime: Option<Runtime>,
}

impl HttpServer {
    /// Serves `app` on a port of the loopback interface. 0: any free port.
    pub fn start(port: u16, tls: Option<Arc<ServerConfig>>, app: Router) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let listener = listen((Ipv4Addr::LOCALHOST, port));
        listener.set_nonblocking(true).expect("a socket");
        let port = listener.local_addr().expect("a bound socket").port();
        runtime.spawn(async move {
            let listener = tokio::net::TcpListener::from_std(listener).expect("a socket");
            match tls {
                Some(tls) => axum::serve(TlsListener { listener, tls: TlsAcceptor::from(tls) }, app).await,
                None => axum::serve(listener, app).await,
            }
            .expect("never fails");
        });
        Self { port, runtime: Some(runtime) }
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // A normal drop would block, which the runtime of a test does not allow.
            runtime.shutdown_background();
        }
    }
}

/// Accepts TLS connections. Failed handshakes are ignored.
struct TlsListener {
    listener: tokio::net::TcpListener,
    tls: TlsAcceptor,
}

impl axum::serve::Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            if let Ok((stream, address)) = self.listener.accept().await
                && let Ok(stream) = self.tls.accept(stream).await
            {
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<Self::Addr> {
        self.listener.local_addr()
    }
}
