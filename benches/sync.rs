//! Syncs a repository with a thousand applications to a real control plane.
//!
//! Three pushes are measured: the first install, a change of one application, and a change of each.
//! The floor is a loop that sends the same applies to another control plane, 32 at a time. For the
//! install, the loop also writes everything that Serin creates, and the statuses. The agents have
//! no pods, because pods would measure the controllers of Kubernetes.
//!
//! The change of one application is timed from the start of `git push`. Its floor is the same push,
//! a `git fetch` and one apply. The change is a field, a field and a new file, or the prompt of an
//! agent with `preset: safe`. A field is also changed without a signal, so that Serin has to poll.
//! With `--grow-to`, these changes are measured again at the end, among more agents.
//! These lack their packs, so they have no workloads and take a third of the time to install.
//!
//! `cargo bench --bench sync -- --applications=1000`

#[expect(dead_code, reason = "each program uses a part of it")]
#[path = "common/agents.rs"]
mod agents;
#[expect(dead_code, reason = "each program uses a part of it")]
mod common;
use std::collections::BTreeMap;
use std::time::Duration;

use agents::{Agents, until_quiet};
use common::{Goal, Process, Table, application, median, now, option, repeat};
use futures::StreamExt as _;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::{Value, json};
use serin_base::object::{Kind, ObjectKey};
use serin_test_support::control_plane::User;
use serin_test_support::git_clone;
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::site::{AGENT, AGENT_FILE, Site};

/// The number of concurrent requests of the floor.
const CONCURRENT_REQUESTS: usize = 32;

/// How often one application is changed. The median counts.
const SINGLE_CHANGES: usize = 5;

/// The kinds in git.
const APPLIED: [(&str, &str); 3] = [
    ("/api/v1", "configmaps"),
    ("/apis/omnia.altairalabs.ai/v1alpha1", "promptpacks"),
    ("/apis/omnia.altairalabs.ai/v1alpha1", "agentruntimes"),
];
/// What Serin creates for each agent.
const OWNED: [(&str, &str); 6] = [
    ("/apis/serin.dev/v1alpha1", "agentrollouts"),
    ("/api/v1", "serviceaccounts"),
    ("/apis/rbac.authorization.k8s.io/v1", "roles"),
    ("/apis/rbac.authorization.k8s.io/v1", "rolebindings"),
    ("/api/v1", "services"),
    ("/apis/apps/v1", "deployments"),
];

fn main() {
    let (applications, grow_to) = (option("applications", 1_000), option("grow-to", 0));
    let table = repeat(async |table| measure(applications, grow_to, table).await);
    table.print("a bare loop of the same applies, 32 at once; for one change, git push, git fetch and one apply");
}

async fn measure(applications: u64, grow_to: u64, table: &mut Table) {
    let site = Site::alone().await;
    for i in 0..applications {
        write(&site, i, "as it was");
    }
    site.clone.commit("all of them");
    site.clone.push();

    let agents = Agents::of(&site).await;
    let (server, started) = (ServerLoad::begin(&site), now());
    agents::start(&site).await;
    agents.until(applications, "all are applied", |agent| has_note(agent, "as it was")).await;
    let installed = started.elapsed();
    agents.until(applications, "all run", |agent| !agent["status"]["serviceEndpoint"].is_null()).await;
    let installed_whole = started.elapsed();
    let [cpu, memory] = server.end();
    agents::until_synced(&site, applications).await;
    let asked = site.requests();
    let reads = asked.iter().filter(|request| ["get", "list"].contains(&request.verb())).count();
    let written = asked.iter().filter(|request| request.is_write()).count();
    let bare = Site::alone().await;
    let server = ServerLoad::begin(&bare);
    let (floor_install, floor_agents) = floor_of_an_install(&site, &bare).await;
    let [floor_cpu, floor_memory] = server.end().map(Some);

    let (seconds, floor) = (|time: Duration| time.as_secs_f64(), Some(floor_install.as_secs_f64()));
    table.row("first install, what git says", seconds(installed), None, "s", Goal::None);
    table.row("first install, with what agents run as", seconds(installed_whole), floor, "s", Goal::Ratio(1.1));
    let of_each = |count: usize| count as f64 / applications as f64;
    table.row("first install, writes of each application", of_each(written), Some(11.0), "", Goal::None);
    table.row("first install, reads of each application", of_each(reads), None, "", Goal::None);
    table.row("first install, CPU time of the API server", cpu, floor_cpu, "s", Goal::None);
    table.row("first install, peak memory of the API server", memory, floor_memory, "MiB", Goal::None);

    until_quiet(&site).await;
    table.row(
        "memory at rest after the install",
        Process::with_id(site.process()).mib("VmRSS"),
        None,
        "MiB",
        Goal::None,
    );
    let floor_agent = (bare.plane.client(User::Serin).await, floor_agents[0].clone());
    change_one(&site, &agents, applications, &floor_agent, table).await;

    let floor_all = floor_of_a_field(&bare, floor_agents).await;
    let mark = site.plane.audit_mark();
    for i in 0..applications {
        write(&site, i, "all");
    }
    site.clone.commit("a field in each");
    site.clone.push();
    let started = now();
    site.announce();
    agents.until(applications, "all are applied", |agent| has_note(agent, "all")).await;
    let all = started.elapsed();
    until_quiet(&site).await;
    let writes = site.requests_since(mark).iter().filter(|request| request.is_write()).count();

    table.row("a field in each", seconds(all), Some(seconds(floor_all)), "s", Goal::Ratio(1.3));
    table.row("a field in each, writes", writes as f64, Some(applications as f64), "", Goal::None);

    if grow_to > applications {
        for i in applications..grow_to {
            let [(file, agent), _pack] = application(&site.namespace, i, "without a pack");
            site.clone.write(&file, &agent);
        }
        site.clone.commit("more agents");
        site.clone.push();
        site.announce();
        agents.until(grow_to, "all have a status", |agent| !agent["status"].is_null()).await;
        change_one(&site, &agents, grow_to, &floor_agent, table).await;
    }
}

/// What an API server spends from a moment on.
struct ServerLoad(Process, Duration);

impl ServerLoad {
    fn begin(site: &Site) -> Self {
        let process = agents::api_server(site);
        let spent = process.cpu();
        Self(process, spent)
    }

    /// Its CPU time in seconds, and its peak memory in MiB.
    fn end(self) -> [f64; 2] {
        [(self.0.cpu() - self.1).as_secs_f64(), self.0.mib("VmHWM")]
    }
}

/// How the daemon learns of a push.
#[derive(Clone, Copy, PartialEq)]
enum Trigger {
    /// A SIGHUP, which has the same effect as a webhook.
    Signal,
    Poll,
    LocalRepository,
}

impl Trigger {
    /// The longest wait for the next poll, in milliseconds.
    fn interval(self) -> f64 {
        match self {
            Self::Signal => 0.0,
            Self::Poll => 1000.0,
            Self::LocalRepository => 100.0,
        }
    }

    /// Restarts the daemon, which has `count` agents, with this trigger.
    async fn restart(self, site: &Site, count: u64) {
        site.terminate().await;
        match self {
            Self::Signal => agents::start(site).await,
            Self::Poll => agents::start_from(site, &site.repo(), vec!["--poll-interval=1s".to_owned()]).await,
            Self::LocalRepository => {
                let path = site.server_git(&["rev-parse", "--absolute-git-dir"]);
                agents::start_from(site, path.trim(), Vec::new()).await;
            }
        }
        agents::until_synced(site, count).await;
        agents::until_at_rest(site, count).await;
    }
}

/// The changes of one agent. The last one leaves the daemon with its usual trigger.
const CASES: [(Change, Trigger, &str); 5] = [
    (Change::Field, Trigger::Poll, "a field, with a poll each second"),
    (Change::Field, Trigger::LocalRepository, "a field, in a local repository"),
    (Change::Field, Trigger::Signal, "a field"),
    (Change::FieldAndNewFile, Trigger::Signal, "a field and a new file"),
    (Change::Prompt, Trigger::Signal, "the prompt"),
];

/// What a commit changes.
#[derive(Clone, Copy)]
enum Change {
    Field,
    FieldAndNewFile,
    Prompt,
}

impl Change {
    /// Edits the files, with a text that is new.
    fn write(self, site: &Site, text: &str) {
        match self {
            Self::Field => write(site, 0, text),
            Self::FieldAndNewFile => {
                write(site, 0, text);
                site.clone.write(&format!("apps/0/{text}.md"), text);
            }
            Self::Prompt => site.clone.write("pack.yaml", &pack(&site.namespace, "1.0.0").replace("Be brief.", text)),
        }
    }

    /// The agent whose annotations show it.
    fn agent(self) -> &'static str {
        if matches!(self, Self::Prompt) { AGENT } else { "agent-0" }
    }
}

/// Changes one of `count` agents in each way, and adds the rows. The floor sends `floor_agent`.
async fn change_one(site: &Site, agents: &Agents, count: u64, floor_agent: &(kube::Client, Write), table: &mut Table) {
    let guarded = Manifest { replicas: 2, ..Manifest::new(&["50", "forever"]) }.render(&site.namespace);
    Change::Prompt.write(site, "Be brief.");
    site.push_file(AGENT_FILE, &guarded.replace("  rollout:\n", "  rollout:\n    preset: safe\n"), "a guarded agent");
    site.until_stable("1.0.0", 2).await;
    let ((client, floor_agent), mirror) = (floor_agent, git_clone::Clone::of(&site.repo()));
    // The daemon is connected already.
    send_all(client, [vec![floor_agent.clone()]]).await;
    for (change, trigger, name) in CASES {
        trigger.restart(site, count).await;
        mirror.git(&["fetch", "--quiet", "origin", "main"]);
        let key = ObjectKey::new(Kind::AGENT_RUNTIME, &site.namespace, change.agent());
        let (mut ours, mut floor) = (Vec::new(), Vec::new());
        for run in 0..SINGLE_CHANGES {
            let note = format!("{name} {run} among {count}");
            let before = site.get("agentruntimes", &key.name).await.expect("an agent");
            change.write(site, &note);
            site.clone.commit(&note);
            let started = now();
            site.clone.push();
            let pushed = started.elapsed();
            if trigger == Trigger::Signal {
                site.announce();
            }
            agents.until_one(&key, |agent| agent["metadata"]["annotations"] != before["metadata"]["annotations"]).await;
            ours.push(1e3 * started.elapsed().as_secs_f64());
            until_quiet(site).await;

            let mut apply = floor_agent.clone();
            apply.object["metadata"]["annotations"]["note"] = note.into();
            let started = now();
            mirror.git(&["fetch", "--quiet", "--no-tags", "--no-auto-maintenance", "origin", "main"]);
            send_all(client, [vec![apply]]).await;
            floor.push(1e3 * (pushed + started.elapsed()).as_secs_f64());
        }
        let what = format!("one of {count}, {name}, from the push to applied");
        let floor = median(floor);
        table.row(&what, median(ours), Some(floor), "ms", Goal::AtMost(1.2 * floor + trigger.interval()));
    }
    site.clone.git(&["rm", "--quiet", AGENT_FILE]);
    site.clone.commit("no guarded agent");
    site.clone.push();
    site.announce();
    until_quiet(site).await;
}

fn write(site: &Site, i: u64, note: &str) {
    for (file, text) in application(&site.namespace, i, note) {
        site.clone.write(&file, &text);
    }
}

fn has_note(agent: &Value, note: &str) -> bool {
    agent["metadata"]["annotations"]["note"] == note
}

/// Applies the objects of `site` to `target`. Returns the time, and the applies of agents.
async fn floor_of_an_install(site: &Site, target: &Site) -> (Duration, Vec<Write>) {
    // The same user and rights, because authorization takes time too.
    let (client, namespace) = (target.plane.client(User::Serin).await, &target.namespace);
    let (mut first, mut of_agents): (Vec<Write>, BTreeMap<String, Vec<Write>>) = Default::default();
    let (mut agents, mut statuses) = (Vec::new(), Vec::new());
    for (root, plural) in APPLIED.into_iter().chain(OWNED) {
        let path = format!("{root}/namespaces/{}/{plural}", site.namespace);
        let request = kube::core::Request::new(path).list(&ListParams::default()).expect("a request");
        let list: Value = site.client.request(request).await.expect("a list");
        let (version, kind) = (list["apiVersion"].clone(), list["kind"].as_str().unwrap_or_default().to_owned());
        let kind = kind.strip_suffix("List").unwrap_or_default().to_owned();
        let items = list["items"].as_array().cloned().unwrap_or_default();
        let path = format!("{root}/namespaces/{namespace}/{plural}");
        for item in items {
            let name = item["metadata"]["name"].as_str().unwrap_or_default().to_owned();
            let (object, status) = bare(item, &version, &kind, namespace);
            let write = Write { path: path.clone(), part: "", object };
            match name.strip_suffix("-facade").unwrap_or(&name) {
                pack if pack.starts_with("pack-") => first.push(write),
                agent if agent.starts_with("agent-") => {
                    if kind == "AgentRuntime" {
                        agents.push(write.clone());
                    }
                    if ["AgentRuntime", "AgentRollout"].contains(&kind.as_str()) {
                        let object = json!({
                            "apiVersion": version, "kind": kind, "metadata": {"name": name}, "status": status,
                        });
                        statuses.push((agent.to_owned(), Write { path: path.clone(), part: "status", object }));
                    }
                    of_agents.entry(agent.to_owned()).or_default().push(write);
                }
                _ => {}
            }
        }
    }
    for (agent, status) in statuses {
        of_agents.entry(agent).or_default().push(status);
    }
    let started = now();
    // In the order of the daemon: first the packs, then each agent with its workload.
    send_all(&client, first.into_iter().map(|write| vec![write])).await;
    send_all(&client, of_agents.into_values()).await;
    (started.elapsed(), agents)
}

/// Applies the agents again, with one changed field.
async fn floor_of_a_field(site: &Site, agents: Vec<Write>) -> Duration {
    let client = site.plane.client(User::Serin).await;
    let changed = agents.into_iter().map(|mut write| {
        write.object["metadata"]["annotations"]["note"] = "all".into();
        vec![write]
    });
    let started = now();
    send_all(&client, changed).await;
    started.elapsed()
}

/// One apply.
#[derive(Clone)]
struct Write {
    /// The collection.
    path: String,
    /// The subresource, or empty.
    part: &'static str,
    object: Value,
}

/// Sends rows of applies: the rows concurrently, and the applies of a row in order.
async fn send_all(client: &kube::Client, rows: impl IntoIterator<Item = Vec<Write>>) {
    let parameters = PatchParams::apply("floor").force();
    futures::stream::iter(rows)
        .map(|row| {
            let (client, parameters) = (client.clone(), parameters.clone());
            async move {
                for Write { path, part, object } in row {
                    let name = object["metadata"]["name"].as_str().expect("a name").to_owned();
                    let requests = kube::core::Request::new(&path);
                    let request = match part {
                        "" => requests.patch(&name, &parameters, &Patch::Apply(&object)),
                        part => requests.patch_subresource(part, &name, &parameters, &Patch::Apply(&object)),
                    };
                    let sent = client.request::<Value>(request.expect("a request")).await;
                    sent.unwrap_or_else(|error| panic!("{path}/{name}: {error}"));
                }
            }
        })
        .buffer_unordered(CONCURRENT_REQUESTS)
        .collect::<()>()
        .await;
}

/// An object without the fields of the server, for another namespace, and its status.
fn bare(mut item: Value, version: &Value, kind: &str, namespace: &str) -> (Value, Value) {
    let metadata = &item["metadata"];
    let kept: BTreeMap<&str, Value> =
        ["name", "labels", "annotations"].into_iter().map(|field| (field, metadata[field].clone())).collect();
    let mut metadata = json!(kept);
    metadata["namespace"] = namespace.into();
    if let Some(annotations) = metadata["annotations"].as_object_mut() {
        annotations.retain(|name, _| !name.starts_with("deployment.kubernetes.io"));
    }
    if kind == "Service" {
        // The server assigns the addresses.
        for field in ["clusterIP", "clusterIPs"] {
            if let Some(spec) = item["spec"].as_object_mut() {
                spec.remove(field);
            }
        }
    }
    item["apiVersion"] = version.clone();
    item["kind"] = kind.into();
    item["metadata"] = metadata;
    let status = item.as_object_mut().and_then(|fields| fields.remove("status")).unwrap_or_default();
    (item, status)
}
