//! Several sources in one daemon.

use serde_json::Value;

use serin_test_support::manifests::{Manifest, config_map, pack};
use serin_test_support::site::Site;

/// Two repositories and two namespaces. The daemon belongs to the first site.
struct Two {
    a: Site,
    b: Site,
}

impl Two {
    async fn empty() -> Self {
        let (a, b) = (Site::empty().await, Site::empty().await);
        Self { a, b }
    }

    /// The settings with the sources in this order. `extra`: more settings for the source `b`.
    fn settings(&self, order: &[&str], extra: &str) -> String {
        let (a, b) = (&self.a, &self.b);
        let mut lines = vec![format!("kubernetes: {{namespaces: [{}, {}]}}\nsources:\n", a.namespace, b.namespace)];
        lines.extend(order.iter().map(|name| match *name {
            "a" => format!("- {{name: a, repo: '{}', path: clusters/a, namespaces: [{}]}}\n", a.repo(), a.namespace),
            other => format!(
                "- {{name: {other}, repo: '{}', path: b, kinds: [ConfigMap], namespaces: [{}, {}]{extra}}}\n",
                b.repo(),
                a.namespace,
                b.namespace
            ),
        }));
        lines.concat()
    }

    /// The value, the source and the uid of a ConfigMap.
    async fn map(&self, site: &Site, name: &str) -> Option<(String, String, String)> {
        let map = site.get("configmaps", name).await?;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let tracking = text(&map["metadata"]["annotations"]["serin.dev/tracking"]);
        let source = tracking.split_once(':').map(|(source, _)| source.to_owned()).unwrap_or_default();
        Some((text(&map["data"]["key"]), source, text(&map["metadata"]["uid"])))
    }

    async fn until_map(&self, site: &Site, name: &str, value: &str, source: &str) -> String {
        self.a
            .eventually(&format!("{name} is {value} by {source}"), || async {
                let (found, owner, uid) = self.map(site, name).await?;
                (found == value && owner == source).then_some(uid)
            })
            .await
    }

    async fn until_logged(&self, text: &str) {
        self.a.until(&format!("the log says: {text}"), || async { self.a.log().contains(text) }).await;
    }
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn sources_apply_only_what_is_granted_to_them_and_what_they_own() {
    let two = Two::empty().await;
    let (here, there) = (two.a.namespace.clone(), two.b.namespace.clone());
    two.a.clone.write("clusters/a/shared.yaml", &config_map(&here, "shared", "a"));
    two.a.clone.write("clusters/a/not-granted.yaml", &config_map(&there, "stray", "a"));
    two.a.clone.write("elsewhere/map.yaml", &config_map(&here, "elsewhere", "a"));
    two.a.clone.commit("a");
    two.a.clone.push();
    two.b.clone.write("b/shared.yaml", &config_map(&here, "shared", "b"));
    two.b.clone.write("b/own.yaml", &config_map(&there, "own", "b"));
    let agent = Manifest::new(&["100"]).render(&here);
    two.b.clone.write("b/agent.yaml", &agent);
    two.b.clone.commit("b");
    two.b.clone.push();

    two.a.start_with_settings(&two.settings(&["a", "b"], "")).await;
    let shared = two.until_map(&two.a, "shared", "a", "a").await;
    two.until_map(&two.b, "own", "b", "b").await;
    let owned = format!("ConfigMap {here}/shared belongs to source a; remove it from one of them");
    two.until_logged(&owned).await;
    assert_eq!(two.map(&two.a, "elsewhere").await, None);
    assert_eq!(two.map(&two.b, "stray").await, None);
    assert!(two.a.list("agentruntimes").await.is_empty());
    let counted = r#"serin_source_objects{source="b",state="not_owned"} 1"#;
    two.a.until("it is counted", || async { two.a.http("/metrics").is_some_and(|told| told.contains(counted)) }).await;

    // The owner of an existing object does not depend on the order of the settings.
    two.a.kill();
    two.a.start_with_settings(&two.settings(&["b", "a"], "")).await;
    two.b.clone.write("b/own.yaml", &config_map(&there, "own", "later"));
    two.b.clone.commit("later");
    two.b.clone.push();
    two.a.announce();
    two.until_map(&two.b, "own", "later", "b").await;
    assert_eq!(two.map(&two.a, "shared").await.unwrap(), ("a".into(), "a".into(), shared.clone()));

    // After its owner has deleted the manifest, the object stays with the owner.
    // Until Serin has read the history of a refused file, that file may contain the object too.
    for file in ["clusters/a/shared.yaml", "clusters/a/not-granted.yaml"] {
        std::fs::remove_file(two.a.clone.path(file)).unwrap();
    }
    two.a.clone.push_file("clusters/a/other.yaml", &config_map(&here, "other", "a"), "without shared");
    two.a.announce();
    two.until_map(&two.a, "other", "a", "a").await;
    two.until_logged("belongs to source a, which no longer contains it").await;
    assert_eq!(two.map(&two.a, "shared").await.unwrap(), ("a".into(), "a".into(), shared.clone()));

    // With `adoptFrom`, the other source takes it over.
    two.a.kill();
    two.a.start_with_settings(&two.settings(&["b", "a"], ", adoptFrom: [a]")).await;
    assert_eq!(two.until_map(&two.a, "shared", "b", "b").await, shared);
    assert_eq!(two.map(&two.a, "other").await.unwrap().1, "a");
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_renamed_source_can_adopt_its_objects_and_a_removed_one_leaves_them() {
    let two = Two::empty().await;
    let there = two.b.namespace.clone();
    two.b.clone.write("b/one.yaml", &config_map(&there, "one", "b"));
    two.b.clone.write("b/two.yaml", &config_map(&there, "two", "b"));
    two.b.clone.commit("two maps");
    two.b.clone.push();
    two.a.clone.push_file("clusters/a/mine.yaml", &config_map(&two.a.namespace, "mine", "a"), "mine");
    two.a.start_with_settings(&two.settings(&["a", "b"], "")).await;
    let one = two.until_map(&two.b, "one", "b", "b").await;
    two.until_map(&two.b, "two", "b", "b").await;
    two.until_map(&two.a, "mine", "a", "a").await;

    // Renamed without `adoptFrom`, everything stays, and the log has a hint.
    std::fs::remove_file(two.b.clone.path("b/two.yaml")).unwrap();
    two.b.clone.commit("one map");
    two.b.clone.push();
    two.a.kill();
    two.a.start_with_settings(&two.settings(&["renamed"], "")).await;
    let hint =
        "belongs to source b, which is not in the settings; to take it over, set adoptFrom: [b] in source renamed";
    two.until_logged(hint).await;
    let mine = format!("ConfigMap {}/mine", two.a.namespace);
    let is_left = |line: &str| line.contains("its objects are left unchanged") && line.contains(&mine);
    two.a.until("the log names the other object", || async { two.a.log().lines().any(is_left) }).await;
    assert_eq!(two.map(&two.b, "one").await.unwrap(), ("b".into(), "b".into(), one.clone()));

    two.a.kill();
    two.a.start_with_settings(&two.settings(&["renamed"], ", adoptFrom: [b]")).await;
    assert_eq!(two.until_map(&two.b, "one", "b", "renamed").await, one);
    assert!(two.map(&two.b, "two").await.is_some() && two.map(&two.a, "mine").await.is_some());
}

#[tokio::test]
#[ignore = "needs a control plane"]
async fn a_new_agent_starts_in_the_second_source_of_one_repository() {
    let site = Site::empty().await;
    let (namespace, repo) = (&site.namespace, site.repo());
    let manifest = Manifest::new(&["100"]);
    site.clone.write("first/pack.yaml", &pack(namespace, "1.0.0"));
    site.clone.write("second/map.yaml", &config_map(namespace, "map", "b"));
    let other = Manifest { name: "other".to_owned(), ..manifest.clone() };
    site.clone.push_file("first/other.yaml", &other.render(namespace), "an agent in the first source");
    let sources = ["first", "second"].map(|name| format!("- {{name: {name}, repo: '{repo}', path: {name}}}\n"));
    site.start_with_settings(&format!("kubernetes: {{namespaces: [{namespace}]}}\nsources:\n{}", sources.concat()))
        .await;
    // Only the mirror of the first source has the commits of this branch.
    site.until("the status branch exists", || async { !site.server_git(&["branch", "--list", "serin/*"]).is_empty() })
        .await;
    site.push_file("second/agent.yaml", &manifest.render(namespace), "an agent in the second source");
    site.until("its pods run", || async { site.replicas(&manifest.name).await == Some((4, 4)) }).await;
}
