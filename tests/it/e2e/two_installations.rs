//! Two installations with different namespaces follow one branch: `docs/reference/clusters.md`.

use std::collections::BTreeSet;

use serde_json::Value;

use serin_test_support::helm::{chart, objects, run};
use serin_test_support::manifests::{Manifest, pack};
use serin_test_support::process::scratch;
use serin_test_support::site::{AGENT, Site};

/// Each site has a namespace, a daemon, and a directory in the repository of `shop`. Both daemons
/// have rights in both namespaces, so only their settings keep them apart.
struct Two {
    shop: Site,
    tools: Site,
}

impl Two {
    /// Pushes an agent for each site. No daemon runs yet.
    async fn with(manifest: &Manifest) -> Self {
        let two = Self { shop: Site::empty().await, tools: Site::empty().await };
        for namespace in two.both().map(|site| &site.namespace) {
            for version in ["1.0.0", "2.0.0"] {
                two.shop.clone.write(&format!("{namespace}/{version}.yaml"), &pack(namespace, version));
            }
        }
        two.push(manifest);
        two
    }

    fn both(&self) -> [&Site; 2] {
        [&self.shop, &self.tools]
    }

    /// Pushes the manifest of both agents in one commit.
    fn push(&self, manifest: &Manifest) {
        for namespace in self.both().map(|site| &site.namespace) {
            self.shop.clone.write(&format!("{namespace}/agent.yaml"), &manifest.render(namespace));
        }
        self.commit("change both agents");
    }

    fn commit(&self, message: &str) {
        self.shop.clone.commit(message);
        self.shop.clone.push();
        self.both().into_iter().for_each(Site::announce);
    }

    /// Starts the installation of a site. `source` has the name and more settings of its source.
    async fn start(&self, site: &Site, source: &str) {
        let (namespace, repo) = (&site.namespace, self.shop.repo());
        let sources = format!("[{{{source}, repo: '{repo}', path: {namespace}, defaultNamespace: {namespace}}}]");
        site.start_with_settings(&format!("kubernetes: {{namespaces: [{namespace}]}}\nsources: {sources}\n")).await;
    }

    /// The namespaces whose agent has a status on the status branch of a site.
    fn on_status_branch(&self, site: &Site) -> Vec<String> {
        let branch = format!("serin/status/{}", site.namespace);
        if self.shop.server_git(&["branch", "--list", &branch]).is_empty() {
            return Vec::new();
        }
        let (files, status) = (self.shop.server_git(&["ls-tree", "-r", "--name-only", &branch]), "/status.yaml");
        files.lines().filter_map(|path| Some(path.strip_suffix(status)?.split_once('/')?.0.to_owned())).collect()
    }

    /// Waits until both agents are promoted, and each status branch has only its own agent.
    async fn until_promoted(&self) {
        for site in self.both() {
            site.until_stable("2.0.0", 4).await;
            site.until("only its own status", || async { self.on_status_branch(site) == [site.namespace.clone()] })
                .await;
        }
        let format = "--format=%(trailers:key=Rollout-Cluster,valueonly,separator=): %s";
        let log = self.shop.server_git(&["log", "--author=^Serin ", format, "main"]);
        let mut decisions: Vec<&str> = log.lines().collect();
        let mut expected =
            self.both().map(|site| format!("{0}: promote {0}/{AGENT} to pack 2.0.0 (was 1.0.0)", site.namespace));
        decisions.sort_unstable();
        expected.sort_unstable();
        assert_eq!(decisions, expected);
    }
}

async fn pod_uids(site: &Site) -> BTreeSet<String> {
    site.list("pods").await.iter().map(|pod| pod["metadata"]["uid"].to_string()).collect()
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn both_commit_to_one_branch_and_neither_touches_the_agents_or_the_status_of_the_other() {
    let manifest = Manifest::new(&["25", "200ms", "100"]);
    let two = Two::with(&manifest).await;
    for site in two.both() {
        // With the same name, the tracking annotation does not tell the installations apart.
        two.start(site, "name: agents").await;
        site.until_stable("1.0.0", 4).await;
    }
    // Nobody announces the first promotion, so the second one is pushed from an outdated commit.
    two.push(&manifest.candidate("2.0.0"));
    two.until_promoted().await;
    let Two { shop, tools } = &two;
    for site in two.both() {
        assert!(!site.log().contains("WARN"), "{}", site.log());
    }

    // From here on, each request is from `shop`. After a restart, it compares all objects.
    assert_eq!(tools.terminate().await.0, Some(0));
    let (mark, pods) = (tools.plane.audit_mark(), pod_uids(tools).await);
    shop.kill();
    shop.clone.pull();
    shop.clone.git(&["rm", &format!("{}/agent.yaml", shop.namespace), &format!("{}/2.0.0.yaml", tools.namespace)]);
    two.commit("delete an agent of one installation, and a pack of the other");
    two.start(shop, "name: agents").await;
    shop.until("its agent and its status are deleted", || async {
        shop.get("agentruntimes", AGENT).await.is_none() && two.on_status_branch(shop).is_empty()
    })
    .await;
    let requests = tools.requests_since(mark);
    assert!(requests.iter().all(|request| request.verb() == "watch"), "{requests:#?}");
    assert_eq!((pod_uids(tools).await, two.on_status_branch(tools)), (pods, vec![tools.namespace.clone()]));
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_namespace_moves_to_a_second_installation_with_its_pods_and_its_rollout() {
    let manifest = Manifest::new(&["25", "forever", "100"]);
    let two = Two::with(&manifest).await;
    let Two { shop, tools } = &two;
    let (namespaces, repo) = (format!("[{}, {}]", shop.namespace, tools.namespace), shop.repo());
    let settings = format!("kubernetes: {{namespaces: {namespaces}}}\nsources: [{{name: agents, repo: '{repo}'}}]\n");
    shop.start_with_settings(&settings).await;
    for site in two.both() {
        site.until_stable("1.0.0", 4).await;
    }
    let manifest = manifest.candidate("2.0.0");
    two.push(&manifest);
    let tokens = [shop.until_resumable().await, tools.until_resumable().await];
    tools.until("a quarter of the pods are candidates", || async { pod_uids(tools).await.len() == 4 }).await;
    let (pods, rollout) = (pod_uids(tools).await, tools.active_rollout().await);

    assert_eq!(shop.terminate().await.0, Some(0));
    two.start(shop, "name: agents").await;
    shop.until("the status has left", || async { two.on_status_branch(shop) == [shop.namespace.clone()] }).await;
    two.start(tools, "name: tools, adoptFrom: [agents]").await;
    tools.until("the agent has moved", || async { !two.on_status_branch(tools).is_empty() }).await;
    assert_eq!((pod_uids(tools).await, tools.active_rollout().await), (pods, rollout));

    for (namespace, token) in two.both().map(|site| &site.namespace).into_iter().zip(tokens) {
        shop.clone.write(&format!("{namespace}/agent.yaml"), &manifest.resume(&token).render(namespace));
    }
    two.commit("resume both");
    two.until_promoted().await;
}

#[test]
#[ignore = "needs Helm"]
fn the_releases_in_the_documentation_share_only_the_custom_resource_definitions() {
    let page = include_str!("../../../docs/reference/clusters.md");
    for name in ["shop", "tools"] {
        let values = page.split(&format!("# {name}.yaml\n")).nth(1).and_then(|rest| rest.split("```").next());
        let (file, release) = (scratch("values").join("values.yaml"), format!("serin-{name}"));
        std::fs::write(&file, values.unwrap()).unwrap();
        let (chart, file) = (chart().display().to_string(), file.display().to_string());
        let output = run("helm", &["template", &release, &chart, "--namespace", &release, "--values", &file]);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let mut objects = objects(&String::from_utf8(output.stdout).unwrap());
        objects.retain(|object| object["kind"] != "CustomResourceDefinition");
        // This role lets people read agents, and has the name of its release.
        objects.retain(|object| object["metadata"]["name"] != format!("{release}-view"));
        let namespace = |object: &Value| object["metadata"]["namespace"].as_str().unwrap_or("all").to_owned();
        assert_eq!(objects.iter().map(namespace).collect::<BTreeSet<_>>(), [release, name.to_owned()].into());
    }
}
