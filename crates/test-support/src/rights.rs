//! The RBAC rights of the user `serin` in the namespace of a site.

use k8s_openapi::api::authorization::v1::{ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec};
use k8s_openapi::api::rbac::v1::PolicyRule;
use kube::api::{Api, PostParams};
use serde_json::{Value, json};

use super::control_plane::{ControlPlane, User};
use super::site::Site;

const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";

/// The verbs that only read.
const READ: [&str; 3] = ["get", "list", "watch"];

/// The objects of an installation.
const INSTALLATION: &str = include_str!("../../../deploy/kustomize/serin.yaml");

/// The label of a ClusterRole that is a part of the ClusterRole `view`.
pub const AGGREGATE_TO_VIEW: &str = "rbac.authorization.k8s.io/aggregate-to-view";

/// The rules of all roles that Serin has in an installation.
pub fn installed_rules() -> Vec<PolicyRule> {
    let objects: Vec<Value> = serde_saphyr::from_multiple(INSTALLATION).expect("YAML");
    let is_for_people = |object: &Value| !object["metadata"]["labels"][AGGREGATE_TO_VIEW].is_null();
    let is_role = |object: &Value| matches!(object["kind"].as_str(), Some("ClusterRole" | "Role"));
    let roles = objects.into_iter().filter(|object| is_role(object) && !is_for_people(object));
    roles.flat_map(|role| serde_json::from_value::<Vec<PolicyRule>>(role["rules"].clone()).expect("rules")).collect()
}

/// The rules of a role. For the resources `reduced` (`group/plural`), it has only the verbs `left`.
fn rules(reduced: &[&str], left: &[&str]) -> Vec<PolicyRule> {
    let mut rules = Vec::new();
    for rule in installed_rules() {
        for group in rule.api_groups.iter().flatten() {
            for resource in rule.resources.iter().flatten() {
                let is_reduced = reduced.contains(&format!("{group}/{resource}").as_str());
                let mut verbs = rule.verbs.clone();
                verbs.retain(|verb| !is_reduced || left.contains(&verb.as_str()));
                let (api_groups, resources) = (Some(vec![group.clone()]), Some(vec![resource.clone()]));
                rules.push(PolicyRule { api_groups, resources, verbs, ..PolicyRule::default() });
            }
        }
    }
    rules.retain(|rule| !rule.verbs.is_empty());
    rules
}

async fn bind(plane: &ControlPlane, namespace: &str, kind: &str, name: &str) {
    let binding = json!({
        "metadata": {"name": name},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": name},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": User::Serin.name()}],
    });
    plane.create(&format!("{RBAC}/namespaces/{namespace}/rolebindings"), &binding).await;
}

/// Grants the rights that Serin needs in one namespace.
pub async fn grant(plane: &ControlPlane, namespace: &str) {
    let role = json!({"metadata": {"name": "serin"}, "rules": rules(&[], &[])});
    plane.create(&format!("{RBAC}/clusterroles"), &role).await;
    bind(plane, namespace, "ClusterRole", "serin").await;
}

impl Site {
    /// Grants the rights to apply and to prune Secrets.
    pub async fn allow_secrets(&self) {
        let rule = json!({"apiGroups": [""], "resources": ["secrets"], "verbs": ["*"]});
        let role = json!({"metadata": {"name": "secrets"}, "rules": [rule]});
        self.plane.create(&format!("{RBAC}/namespaces/{}/roles", self.namespace), &role).await;
        bind(self.plane, &self.namespace, "Role", "secrets").await;
        self.until("the API server has noticed", || self.may("delete", "/secrets")).await;
    }

    /// Removes the rights to write `resources` (`group/plural`).
    pub async fn take_write_rights(&self, resources: &[&str]) {
        self.reduce_rights(resources, &READ).await;
    }

    /// Removes all rights for `resources` (`group/plural`).
    pub async fn take_all_rights(&self, resources: &[&str]) {
        self.reduce_rights(resources, &[]).await;
    }

    async fn reduce_rights(&self, resources: &[&str], left: &[&str]) {
        self.expect_denials();
        let role = json!({"metadata": {"name": "less"}, "rules": rules(resources, left)});
        self.plane.create(&format!("{RBAC}/namespaces/{}/roles", self.namespace), &role).await;
        bind(self.plane, &self.namespace, "Role", "less").await;
        self.delete("rolebindings", "serin").await;
        let taken = resources.first().expect("something is taken");
        self.until("the API server has noticed", || async { !self.may("patch", taken).await }).await;
    }

    /// Grants all rights again.
    pub async fn give_rights_back(&self) {
        bind(self.plane, &self.namespace, "ClusterRole", "serin").await;
        self.delete("rolebindings", "less").await;
        self.delete("roles", "less").await;
    }

    async fn may(&self, verb: &str, resource: &str) -> bool {
        let (group, plural) = resource.split_once('/').expect("group/plural");
        let attributes = ResourceAttributes {
            group: Some(group.to_owned()),
            namespace: Some(self.namespace.clone()),
            resource: Some(plural.to_owned()),
            verb: Some(verb.to_owned()),
            ..ResourceAttributes::default()
        };
        let spec = SubjectAccessReviewSpec {
            resource_attributes: Some(attributes),
            user: Some(User::Serin.name().to_owned()),
            ..SubjectAccessReviewSpec::default()
        };
        let reviews: Api<SubjectAccessReview> = Api::all(self.plane.client(User::Admin).await);
        let review = SubjectAccessReview { spec, ..SubjectAccessReview::default() };
        let answer = reviews.create(&PostParams::default(), &review).await.expect("a review");
        answer.status.is_some_and(|status| status.allowed)
    }
}
