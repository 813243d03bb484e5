//! The objects of a namespace, and functions that wait for them to reach a state.

use kube::api::{DeleteParams, GetParams, ListParams, Patch, PatchParams};
use serde_json::Value;

use super::site::AGENT;
use super::{Patience, poll_with};

/// A namespace, as an administrator sees it.
pub struct Objects {
    pub client: kube::Client,
    pub namespace: String,
    pub patience: Patience,
    /// More text for the message of a wait that times out, such as a log.
    pub notes: Box<dyn Fn() -> String + Send + Sync>,
}

impl Objects {
    /// An object in this namespace.
    pub async fn get(&self, plural: &str, name: &str) -> Option<Value> {
        let request = kube::core::Request::new(self.collection(plural)).get(name, &GetParams::default());
        match self.client.request(request.expect("a request")).await {
            Ok(object) => Some(object),
            Err(kube::Error::Api(status)) if status.is_not_found() => None,
            Err(error) => panic!("get {plural} {name}: {error}"),
        }
    }

    /// All objects of a kind in this namespace.
    pub async fn list(&self, plural: &str) -> Vec<Value> {
        list(&self.client, &self.namespace, plural).await
    }

    /// Applies an object, like `kubectl apply --server-side --force-conflicts --field-manager`.
    pub async fn apply(&self, plural: &str, object: &Value, manager: &str) -> Value {
        let name = object["metadata"]["name"].as_str().expect("a name");
        let request = kube::core::Request::new(self.collection(plural)).patch(
            name,
            &PatchParams::apply(manager).force(),
            &Patch::Apply(object),
        );
        self.client.request(request.expect("a request")).await.unwrap_or_else(|error| panic!("apply {name}: {error}"))
    }

    /// Patches an object, like `kubectl edit`.
    pub async fn edit(&self, plural: &str, name: &str, patch: &Value) -> Value {
        let request = kube::core::Request::new(self.collection(plural)).patch(
            name,
            &PatchParams { field_manager: Some("kubectl-edit".into()), ..PatchParams::default() },
            &Patch::Merge(patch),
        );
        self.client.request(request.expect("a request")).await.unwrap_or_else(|error| panic!("edit {name}: {error}"))
    }

    /// Deletes an object. It may already be gone: the garbage collector deletes objects whose owner was deleted.
    pub async fn delete(&self, plural: &str, name: &str) {
        let request = kube::core::Request::new(self.collection(plural)).delete(name, &DeleteParams::default());
        match self.client.request::<Value>(request.expect("a request")).await {
            Ok(_) => {}
            Err(kube::Error::Api(status)) if status.is_not_found() => {}
            Err(error) => panic!("delete {plural} {name}: {error}"),
        }
    }

    /// The AgentRuntime [`AGENT`].
    pub async fn agent(&self) -> Value {
        self.get("agentruntimes", AGENT).await.unwrap_or(Value::Null)
    }

    /// `status.rollout` of the agent.
    pub async fn rollout(&self) -> Value {
        self.agent().await["status"]["rollout"].clone()
    }

    /// The active rollout in the agent's AgentRollout. Null: there is none.
    pub async fn active_rollout(&self) -> Value {
        let recorded = self.get("agentrollouts", AGENT).await.unwrap_or_default();
        recorded["status"]["active"].clone()
    }

    /// The number of rollouts of the agent so far.
    pub async fn count_rollouts(&self) -> u64 {
        let recorded = self.get("agentrollouts", AGENT).await.unwrap_or_default();
        recorded["status"]["startedRollouts"].as_u64().unwrap_or(0)
    }

    /// A condition of an agent.
    pub async fn condition(&self, agent: &str, kind: &str) -> Value {
        let agent = self.get("agentruntimes", agent).await.unwrap_or(Value::Null);
        let conditions = agent["status"]["conditions"].as_array().cloned().unwrap_or_default();
        conditions.into_iter().find(|condition| condition["type"] == kind).unwrap_or(Value::Null)
    }

    /// Desired and available pods of a Deployment.
    pub async fn replicas(&self, deployment: &str) -> Option<(u64, u64)> {
        let deployment = self.get("deployments", deployment).await?;
        let number = |pointer: &str| deployment.pointer(pointer).and_then(Value::as_u64).unwrap_or(0);
        Some((number("/spec/replicas"), number("/status/availableReplicas")))
    }

    /// Calls `probe` until it returns a value.
    ///
    /// # Panics
    /// After the timeout. The message has the agents, the Deployments and the notes.
    pub async fn eventually<T, F>(&self, what: &str, mut probe: impl FnMut() -> F) -> T
    where
        F: Future<Output = Option<T>>,
    {
        match poll_with(self.patience, &mut probe).await {
            Some(found) => found,
            None => panic!("timed out after {:?}: {what}\n{}", self.patience.timeout, self.describe().await),
        }
    }

    /// Waits until `holds` returns true.
    pub async fn until<F>(&self, what: &str, mut holds: impl FnMut() -> F)
    where
        F: Future<Output = bool>,
    {
        self.eventually(what, || {
            let holds = holds();
            async move { holds.await.then_some(()) }
        })
        .await;
    }

    /// Waits until `holds` returns true for `status.rollout`, and returns it.
    pub async fn until_rollout(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        self.eventually(what, || async {
            let rollout = self.rollout().await;
            holds(&rollout).then_some(rollout)
        })
        .await
    }

    /// Waits until `step` steps of a rollout are done, and returns its state.
    pub async fn until_step(&self, step: usize) -> Value {
        self.eventually(&format!("step {step}"), || async {
            let active = self.active_rollout().await;
            let done = match active["phase"].as_str()? {
                "Stepping" => active["stepsDone"].as_u64().and_then(|done| usize::try_from(done).ok()),
                "AwaitingPromotion" => active["steps"].as_array().map(Vec::len),
                _ => None,
            };
            (done == Some(step)).then_some(active)
        })
        .await
    }

    /// Waits until a rollout pauses without an end. Returns the value of the annotation that
    /// resumes it.
    pub async fn until_resumable(&self) -> String {
        let marker = format!("{}: ", serin_api::names::RESUME_ANNOTATION);
        self.eventually("a pause without an end", || async {
            let rollout = self.rollout().await;
            let (_, token) = rollout["message"].as_str()?.split_once(&marker)?;
            token.split_whitespace().next().map(str::to_owned)
        })
        .await
    }

    /// Waits until the agent has no rollout and `replicas` available pods, all with `version`.
    pub async fn until_stable(&self, version: &str, replicas: u64) {
        self.until(&format!("{replicas} stable pods of version {version} and no candidate"), || async {
            let agent = self.agent().await;
            self.active_rollout().await.is_null()
                && agent["status"]["rollout"]["active"] != true
                && agent["status"]["activeVersion"] == version
                && self.replicas(AGENT).await == Some((replicas, replicas))
                && self.replicas(&format!("{AGENT}-canary")).await.is_none()
                && self.list("pods").await.iter().all(|pod| super::pod_log::version_of(pod) == version)
        })
        .await;
    }

    /// The state of everything, for the message of a test that fails.
    async fn describe(&self) -> String {
        use std::fmt::Write as _;
        let mut text = String::new();
        for agent in self.list("agentruntimes").await {
            let _ = writeln!(text, "agent {}: {}", agent["metadata"]["name"], agent["status"]);
        }
        for recorded in self.list("agentrollouts").await {
            let _ = writeln!(text, "state {}: {}", recorded["metadata"]["name"], recorded["status"]);
        }
        for deployment in self.list("deployments").await {
            let name = &deployment["metadata"]["name"];
            let _ = writeln!(
                text,
                "Deployment {name}: wants {}, status {}",
                deployment["spec"]["replicas"], deployment["status"]
            );
        }
        text + &(self.notes)()
    }

    fn collection(&self, plural: &str) -> String {
        collection(&self.namespace, plural)
    }
}

/// All objects of a kind in a namespace.
pub(super) async fn list(client: &kube::Client, namespace: &str, plural: &str) -> Vec<Value> {
    let request = kube::core::Request::new(collection(namespace, plural)).list(&ListParams::default());
    let mut list: Value = client.request(request.expect("a request")).await.expect("a list");
    serde_json::from_value(list["items"].take()).unwrap_or_default()
}

fn collection(namespace: &str, plural: &str) -> String {
    let root = match plural {
        "namespaces" => return "/api/v1/namespaces".to_owned(),
        "agentruntimes" | "promptpacks" | "providers" | "rolloutanalyses" => "/apis/omnia.altairalabs.ai/v1alpha1",
        "agentrollouts" => "/apis/serin.dev/v1alpha1",
        "deployments" | "replicasets" => "/apis/apps/v1",
        "endpointslices" => "/apis/discovery.k8s.io/v1",
        "horizontalpodautoscalers" => "/apis/autoscaling/v2",
        "poddisruptionbudgets" => "/apis/policy/v1",
        "events" => "/apis/events.k8s.io/v1",
        "virtualservices" | "destinationrules" => "/apis/networking.istio.io/v1",
        "httproutes" | "gateways" => "/apis/gateway.networking.k8s.io/v1",
        "leases" => "/apis/coordination.k8s.io/v1",
        "roles" | "rolebindings" => "/apis/rbac.authorization.k8s.io/v1",
        _ => "/api/v1",
    };
    format!("{root}/namespaces/{namespace}/{plural}")
}
