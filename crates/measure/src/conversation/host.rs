//! Finds a `Host` header for an app that refuses requests to the address of its pod.

use std::sync::OnceLock;

use reqwest::header::{HOST, HeaderValue, SERVER};
use reqwest::{Method, Request, Response, StatusCode};
use serde_json::Value;

use super::endpoint::{AgentEndpoint, AgentServer, Redirects};
use crate::port_forward::LastFault;
use serin_base::object::Object;

/// The names under which the kubelet and users reach a pod.
#[derive(Default)]
pub(super) struct HostNames {
    known: Vec<HeaderValue>,
    /// The result of the search, which starts with a refusal. `None`: no name helps.
    accepted: OnceLock<Option<HeaderValue>>,
}

impl HostNames {
    pub(super) fn new(pod: &Object, of_service: &[String]) -> Self {
        let containers = pod.spec()["containers"].as_array().into_iter().flatten();
        let probes = containers.flat_map(|container| [&container["readinessProbe"], &container["livenessProbe"]]);
        let headers = probes.filter_map(|probe| probe["httpGet"]["httpHeaders"].as_array()).flatten();
        let is_host = |header: &&Value| header["name"].as_str().is_some_and(|name| HOST == name);
        let of_probes = headers.filter(is_host).filter_map(|header| header["value"].as_str());
        let names = of_probes.chain(of_service.iter().map(String::as_str));
        Self { known: names.filter_map(|name| name.parse().ok()).collect(), accepted: OnceLock::new() }
    }
}

impl AgentEndpoint {
    /// Sends a request, and repeats it with another `Host` if the app has refused it for that.
    pub(super) async fn execute_with_host(
        &self,
        server: &AgentServer,
        mut request: Request,
        redirects: Redirects,
        fault: &LastFault,
    ) -> Result<Response, String> {
        let hosts = &server.hosts;
        if let Some(Some(host)) = hosts.accepted.get() {
            request.headers_mut().entry(HOST).or_insert(host.clone());
        }
        let may_search =
            !hosts.known.is_empty() && hosts.accepted.get().is_none() && !request.headers().contains_key(HOST);
        let again = if may_search { request.try_clone() } else { None };
        let response = self.execute(server, request, redirects, fault).await?;
        let Some(mut again) = again.filter(|_| may_refuse_host(&response)) else { return Ok(response) };
        let found = self.accepted_host(server, &again, response.status()).await;
        let Some(host) = hosts.accepted.get_or_init(|| found) else { return Ok(response) };
        again.headers_mut().insert(HOST, host.clone());
        self.execute(server, again, redirects, fault).await
    }

    /// The first name that ends the `refusal` of a `request`. The search sends no message, because
    /// the app may have acted on one that it has refused for another reason.
    async fn accepted_host(&self, server: &AgentServer, request: &Request, refusal: StatusCode) -> Option<HeaderValue> {
        let status_with = async |host: Option<HeaderValue>| {
            // Only with 421 does a server say that it has not processed the request.
            let method = if refusal == StatusCode::MISDIRECTED_REQUEST { request.method() } else { &Method::HEAD };
            let mut probe = Request::new(method.clone(), request.url().clone());
            probe.headers_mut().clone_from(request.headers());
            probe.headers_mut().extend(host.map(|host| (HOST, host)));
            let response = self.execute(server, probe, Redirects::Returned, &LastFault::default()).await;
            response.ok().map(|response| response.status())
        };
        if status_with(None).await? != refusal {
            return None;
        }
        for host in &server.hosts.known {
            if status_with(Some(host.clone())).await? != refusal {
                return Some(host.clone());
            }
        }
        None
    }
}

fn may_refuse_host(response: &Response) -> bool {
    // A sidecar of Serin's own pod routes by `Host`, so another version could answer.
    let is_routed = response.headers().get(SERVER).is_some_and(|server| server == "envoy");
    matches!(response.status().as_u16(), 400 | 403 | 421) && !is_routed
}
