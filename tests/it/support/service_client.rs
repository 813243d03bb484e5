//! A client of a Service. Like kube-proxy, it follows the EndpointSlices, and chooses one of the ready
//! endpoints for each connection. It never repeats a request.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use serin::clock::{Clock as _, SystemClock};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::site::Site;
use super::site_cluster::list;
use super::{POLL_INTERVAL, TIMEOUT};

/// How late the client learns of a change, at least. Proxies are late too, so a pod that stops
/// listening when its deletion begins loses requests.
const DELAY: Duration = Duration::from_millis(300);

/// A ready endpoint of the Service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Endpoint {
    pub(crate) pod: String,
    /// Such as `10.244.0.2:8080`.
    pub(crate) address: String,
}

/// A request, and what came back.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    pub(crate) sent: Timestamp,
    /// Empty: the Service had no endpoint.
    pub(crate) pod: String,
    /// The status and the body, or why there is no complete response.
    pub(crate) response: Result<(u16, String), String>,
}

/// A client that takes the endpoints in turn. A clone has its own turns.
#[derive(Clone)]
pub(crate) struct ServiceClient {
    endpoints: watch::Receiver<Vec<Endpoint>>,
    http: reqwest::Client,
    turn: usize,
}

impl ServiceClient {
    /// A client of the port with the name `port`.
    pub(crate) fn new(site: &Site, service: &'static str, port: &'static str) -> Self {
        let (sender, endpoints) = watch::channel(Vec::new());
        let (client, namespace) = (site.client.clone(), site.namespace.clone());
        tokio::spawn(async move {
            while !sender.is_closed() {
                let ready = ready_endpoints(&list(&client, &namespace, "endpointslices").await, service, port);
                tokio::time::sleep(DELAY).await;
                sender.send_replace(ready);
            }
        });
        let http = reqwest::Client::builder().pool_max_idle_per_host(0).timeout(TIMEOUT).build().unwrap();
        Self { endpoints, http, turn: 0 }
    }

    /// The endpoints that get requests now.
    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        self.endpoints.borrow().clone()
    }

    /// Sends JSON to the next endpoint.
    pub(crate) async fn post(&mut self, path: &str, body: &Value) -> Exchange {
        let (sent, endpoints) = (SystemClock.now(), self.endpoints());
        self.turn += 1;
        let Some(Endpoint { pod, address }) = endpoints.get(self.turn % endpoints.len().max(1)).cloned() else {
            return Exchange { sent, pod: String::new(), response: Err("no ready endpoint".to_owned()) };
        };
        let request = self.http.post(format!("http://{address}{path}")).header("content-type", "application/json");
        let response = async {
            let response = request.body(body.to_string()).send().await?;
            Ok((response.status().as_u16(), response.text().await?))
        };
        Exchange { sent, pod, response: response.await.map_err(|error: reqwest::Error| format!("{error:?}")) }
    }

    /// Starts a caller for each of the bodies, which sends it again and again.
    pub(crate) fn keep_posting(&self, path: &'static str, bodies: &[Value]) -> Traffic {
        let (exchanges, running) = (Arc::<Mutex<Vec<Exchange>>>::default(), watch::Sender::new(()));
        let callers = bodies.iter().cloned().enumerate().map(|(turn, body)| {
            let (mut client, exchanges, running) =
                (Self { turn, ..self.clone() }, Arc::clone(&exchanges), running.subscribe());
            tokio::spawn(async move {
                while running.has_changed().is_ok() {
                    let exchange = client.post(path, &body).await;
                    exchanges.lock().unwrap().push(exchange);
                    // Leaves the processor to the other tests.
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            })
        });
        Traffic { callers: callers.collect(), exchanges, running }
    }
}

fn ready_endpoints(slices: &[Value], service: &str, port: &str) -> Vec<Endpoint> {
    let mut ready = Vec::new();
    for slice in slices.iter().filter(|slice| slice["metadata"]["labels"]["kubernetes.io/service-name"] == service) {
        let Some(port) = slice["ports"].as_array().into_iter().flatten().find(|it| it["name"] == port) else {
            continue;
        };
        let endpoints = slice["endpoints"].as_array().into_iter().flatten();
        ready.extend(endpoints.filter(|endpoint| endpoint["conditions"]["ready"] == true).map(|endpoint| Endpoint {
            pod: endpoint["targetRef"]["name"].as_str().unwrap().to_owned(),
            address: format!("{}:{}", endpoint["addresses"][0].as_str().unwrap(), port["port"]),
        }));
    }
    ready.sort();
    ready
}

/// Callers that send requests without a pause. Dropping it ends them.
pub(crate) struct Traffic {
    callers: Vec<JoinHandle<()>>,
    exchanges: Arc<Mutex<Vec<Exchange>>>,
    running: watch::Sender<()>,
}

impl Traffic {
    /// Waits for the requests in flight, and returns all exchanges.
    pub(crate) async fn finish(self) -> Vec<Exchange> {
        drop(self.running);
        futures::future::try_join_all(self.callers).await.unwrap();
        self.exchanges.lock().unwrap().clone()
    }
}
