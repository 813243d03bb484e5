//! The temporary pod of `serin eval --rendered`, and whether it is safe to start. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::SignedDuration;
use serde_json::{Map, Value, json};

use serin_api::inherited::prune_protection;
use serin_api::names::{EVAL_LABEL, TRACK_LABEL, TRAFFIC_GATE, WORKLOAD_LABEL};
use serin_api::neighbours::{Neighbours, TestTraffic};
use serin_api::references::read_by_pods;
use serin_api::workload::{Workload, account_of, as_agent, pod_source, with_template_of};
use serin_base::object::{Kind, Object, ObjectKey, items};
use serin_manifest::rules::Rules;
use serin_manifest::workload::followed::{check_readiness_is_used, join, used_by_pods};

/// The kubelet stops the pod after this time, also if the command was killed.
pub(super) const LIFETIME: SignedDuration = SignedDuration::from_mins(30);

/// The name of a pod is also its host name, which has at most 63 characters.
const MAX_PREFIX: usize = 40;

/// The default of `progressDeadlineSeconds`.
const START_SECONDS: i64 = 600;

pub(super) struct TrialInput<'a> {
    pub(super) deployment: &'a Object,
    /// `workloadRef` of the agent, or null.
    pub(super) reference: &'a Value,
    pub(super) rendered: &'a [Arc<Object>],
    /// The Services and load balancers of the namespace, and the pod's claims and Secrets.
    pub(super) live: &'a Neighbours,
    /// Makes the names unique.
    pub(super) id: &'a str,
}

/// What the pod may use of the namespace. Manifests that nobody has reviewed must not reach the
/// credentials of another app.
#[derive(Clone, Copy)]
pub(super) struct TrialAccess<'a> {
    /// A pod of the running app.
    pub(super) running: &'a Object,
    /// The values of `--allow-secret` and `--allow-service-account`.
    pub(super) secrets: &'a [String],
    pub(super) service_accounts: &'a [String],
}

pub(super) struct TrialPlan {
    /// With the rendered Deployment in `spec.workload`.
    pub(super) agent: Object,
    /// Has a scheduling gate until the copies exist. Otherwise it could start without an optional
    /// ConfigMap.
    pub(super) pod: Object,
    pub(super) copies: Vec<Object>,
    /// The rendered object of each copy.
    pub(super) originals: Vec<Object>,
    pub(super) port: u64,
    pub(super) start_limit: SignedDuration,
    pub(super) warnings: Vec<String>,
}

impl TrialInput<'_> {
    /// # Errors
    /// If users could reach the pod, if the app allows only one instance, or if the pod would
    /// exceed its `access`.
    pub(super) fn plan(&self, access: TrialAccess<'_>) -> Result<TrialPlan, String> {
        check_readiness_is_used(self.deployment, &self.live.objects)?;
        self.check_claims()?;
        let agent = self.agent()?;
        let findings = self.live.check(&agent, TestTraffic::None);
        if let Some(why) = findings.gate_bypass {
            return Err(why);
        }
        let mut warnings = findings.pulled_work;

        let prefix = String::from_iter(self.deployment.name().chars().take(MAX_PREFIX));
        let name = format!("{}-serin-eval-{}", prefix.trim_end_matches('.'), self.id);
        let mut copies = BTreeMap::new();
        self.check_account(access)?;
        for key in used_by_pods(self.deployment) {
            let copied = match find(self.rendered, &key) {
                rendered if key.kind == Kind::SECRET => self.copied_secret(&key, rendered, access, &mut warnings)?,
                rendered => rendered.filter(|_| key.kind == Kind::CONFIG_MAP),
            };
            if let Some(object) = copied {
                let copy = copy_of(object, &format!("{name}-{}", copies.len()));
                copies.insert(key, copy);
            }
        }
        Ok(TrialPlan {
            pod: self.pod(&name, &copies),
            originals: copies.keys().filter_map(|key| find(self.rendered, key)).cloned().collect(),
            copies: copies.into_values().collect(),
            port: pod_source(&agent).template().and_then(Workload::target_port).unwrap_or_default(),
            start_limit: SignedDuration::from_secs(
                self.deployment.integer("/spec/progressDeadlineSeconds").unwrap_or(START_SECONDS),
            )
            .min(LIFETIME),
            agent,
            warnings,
        })
    }

    fn check_account(&self, access: TrialAccess<'_>) -> Result<(), String> {
        let account = |spec: &Value| account_of(&json!({"spec": spec})).unwrap_or("default").to_owned();
        let wanted = account(&self.deployment.spec()["template"]["spec"]);
        if wanted == account(access.running.spec()) || access.service_accounts.contains(&wanted) {
            return Ok(());
        }
        Err(format!(
            "the running app does not use the ServiceAccount {wanted:?}; if it should, add --allow-service-account {wanted}"
        ))
    }

    /// The `rendered` Secret, if the pod gets a copy of it. `None`: it reads the live one.
    fn copied_secret<'a>(
        &self,
        key: &ObjectKey,
        rendered: Option<&'a Object>,
        access: TrialAccess<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Option<&'a Object>, String> {
        let name = &key.name;
        if access.secrets.contains(name) {
            return Ok(None);
        }
        let mut running = self.deployment.clone();
        running.set(&["spec", "template", "spec"], access.running.spec().clone());
        if !used_by_pods(&running).contains(key) {
            let why = || format!("the running app does not use {key}; if it should, add --allow-secret {name}");
            return rendered.map(Some).ok_or_else(why);
        }
        let Some(rendered) = rendered else { return Ok(None) };
        let live = find(&self.live.objects, key).map(secret_data).unwrap_or_default();
        // Without the values that only a pipeline has, a chart renders empty ones.
        let is_changed = |(name, value): (&String, &Value)| *value != "" && live.get(name) != Some(value);
        let data = secret_data(rendered);
        let has_lost_key = live.keys().any(|name| !data.contains_key(name)) && data.values().any(|value| *value != "");
        if !has_lost_key && !data.iter().any(is_changed) {
            return Ok(None);
        }
        warnings
            .push(format!("the pod gets the rendered data of {key}; to use the live data, add --allow-secret {name}"));
        Ok(Some(rendered))
    }

    /// Applies the checks of a followed Deployment.
    pub(super) fn agent(&self) -> Result<Object, String> {
        let mut manifest = Object::bare(&ObjectKey::agent(&self.deployment.agent_key()));
        manifest.merge(&json!({"spec": {"workloadRef": {
            "kind": "Deployment", "name": self.deployment.name(), "follow": {},
            "service": self.reference["service"], "port": self.reference["port"],
        }}}));
        let mut around = self.rendered.to_vec();
        let is_missing =
            |live: &&Arc<Object>| live.label(WORKLOAD_LABEL).is_none() && find(self.rendered, &live.key()).is_none();
        around.extend(self.live.objects.iter().filter(is_missing).cloned());
        let service_accounts = Vec::from_iter(account_of(&self.deployment.spec()["template"]).map(str::to_owned));
        join(&manifest, self.deployment, &around, &Rules { service_accounts, ..Rules::default() })
    }

    fn check_claims(&self) -> Result<(), String> {
        for key in used_by_pods(self.deployment).iter().filter(|key| is_claim(key)) {
            let claim = find(&self.live.objects, key)
                .ok_or_else(|| format!("{key} not found in the cluster; create it first"))?;
            let modes = Vec::from_iter(claim.texts("/spec/accessModes"));
            if !modes.contains(&"ReadWriteMany") && modes != ["ReadOnlyMany"] {
                return Err(format!(
                    "{key} is {}, so a second pod could corrupt its data; render the app with an emptyDir instead",
                    modes.join(", ")
                ));
            }
        }
        Ok(())
    }

    fn pod(&self, name: &str, copies: &BTreeMap<ObjectKey, Object>) -> Object {
        let mut renamed = as_agent(self.deployment);
        for reference in read_by_pods(&renamed, self.deployment.namespace()) {
            if let Some(copy) = copies.get(&reference.key) {
                reference.rename(&mut renamed, copy.name().to_owned());
            }
        }
        let deployment = with_template_of(self.deployment, &renamed);
        let template = &deployment.spec()["template"];
        let mut pod = Object::bare(&ObjectKey::new(Kind::POD, deployment.namespace(), name));
        // It keeps its labels, so that NetworkPolicies apply. The gate keeps Services away.
        let metadata =
            json!({"labels": template["metadata"]["labels"], "annotations": template["metadata"]["annotations"]});
        pod.merge(&json!({"metadata": metadata, "spec": template["spec"]}));
        // A ReplicaSet or Serin itself would take a pod with one of these labels for its own.
        let labels =
            json!({"pod-template-hash": null, WORKLOAD_LABEL: null, TRACK_LABEL: null, EVAL_LABEL.0: EVAL_LABEL.1});
        let spec = json!({
            "readinessGates": [{"conditionType": TRAFFIC_GATE}],
            "schedulingGates": [{"name": EVAL_LABEL.0}],
            "activeDeadlineSeconds": LIFETIME.as_secs(),
        });
        pod.merge(&json!({"metadata": {"labels": labels}, "spec": spec}));
        pod.merge(&prune_protection());
        pod
    }
}

/// The merge patch that removes Serin's scheduling gate. Admission can have added others.
pub(super) fn without_scheduling_gate(pod: &Object) -> Value {
    let others = items(&pod.spec()["schedulingGates"]).filter(|gate| gate["name"] != EVAL_LABEL.0);
    json!({"spec": {"schedulingGates": Vec::from_iter(others)}})
}

pub(super) fn is_claim(key: &ObjectKey) -> bool {
    key.kind.kind == "PersistentVolumeClaim"
}

fn find<'a>(objects: &'a [Arc<Object>], key: &ObjectKey) -> Option<&'a Object> {
    objects.iter().map(AsRef::as_ref).find(|object| object.is_named_by(key))
}

/// The data of a Secret, as the API server stores it.
fn secret_data(secret: &Object) -> Map<String, Value> {
    let entries = |pointer: &str| secret.at(pointer).and_then(Value::as_object).cloned().unwrap_or_default();
    let mut data = entries("/data");
    for (key, text) in entries("/stringData") {
        data.insert(key, STANDARD.encode(text.as_str().unwrap_or_default()).into());
    }
    data
}

/// Only the data, so that no other tool takes the copy for its own.
fn copy_of(original: &Object, name: &str) -> Object {
    let mut copy = Object::bare(&ObjectKey::new(original.kind(), original.namespace(), name));
    copy.set(&["metadata", "labels", EVAL_LABEL.0], EVAL_LABEL.1);
    for field in ["data", "binaryData", "stringData", "type"] {
        if let Some(value) = original.fields().get(field) {
            copy.set(&[field], value.clone());
        }
    }
    copy
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::ids::TreePath;
    use serin_manifest::decision::edit::read_objects;

    const APP: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: bot}
spec:
  selector: {matchLabels: {app: bot}}
  strategy: {type: RollingUpdate}
  template:
    metadata: {labels: {app: bot}}
    spec:
      containers: [{name: a, image: a, envFrom: [{configMapRef: {name: a}}, {configMapRef: {name: b}}, {secretRef: {name: a}}]}]
      volumes: [{name: a, persistentVolumeClaim: {claimName: a}}]
---
{apiVersion: v1, kind: Service, metadata: {name: bot }, spec: {selector: {app: bot}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: a, labels: {of: helm}}, data: {prompt: a}}
---
{apiVersion: v1, kind: Secret, metadata: {name: a}, data: {key: YQ==}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: a}, spec: {accessModes: [ReadWriteMany]}}
";

    fn plan(rendered: &str, live: &str) -> Result<TrialPlan, String> {
        plan_allowing(&[], rendered, live)
    }

    fn plan_allowing(names: &[String], rendered: &str, live: &str) -> Result<TrialPlan, String> {
        let read = |text: &str| {
            Vec::from_iter(
                read_objects(&TreePath::new("a"), text.as_bytes(), "shop").unwrap().into_iter().map(Arc::new),
            )
        };
        let rendered = &read(rendered);
        let live = &Neighbours { objects: read(live), ..Neighbours::default() };
        let mut running = Object::bare(&ObjectKey::new(Kind::POD, "shop", "bot-1"));
        running.set(&["spec"], live.objects[0].spec()["template"]["spec"].clone());
        let access = TrialAccess { running: &running, secrets: names, service_accounts: names };
        TrialInput { deployment: &rendered[0], reference: &Value::Null, rendered, live, id: "x" }.plan(access)
    }

    #[test]
    fn the_pod_reads_copies_of_rendered_config_maps_and_of_new_secrets() {
        let names = |plan: &TrialPlan| Vec::from_iter(plan.pod.texts("/spec/containers/*/envFrom/*/*/name")).join(" ");
        let with_secret = plan(APP, APP).unwrap();
        assert_eq!(names(&with_secret), "bot-serin-eval-x-0 b a");
        assert_eq!(with_secret.copies[0].label("of"), None);
        let with_key = |key: &str| APP.replace("data: {key: YQ==", &format!("stringData: {{key: '{key}'"));
        for (key, read) in [("a", "a"), ("", "a"), ("b", "bot-serin-eval-x-1")] {
            assert_eq!(names(&plan(&with_key(key), APP).unwrap()), format!("bot-serin-eval-x-0 b {read}"));
        }
        assert_eq!(names(&plan_allowing(&["a".into()], &with_key("b"), APP).unwrap()), "bot-serin-eval-x-0 b a");
        assert_eq!(
            names(&plan(APP, &APP.replace("Secret,", "Other,")).unwrap()),
            "bot-serin-eval-x-0 b bot-serin-eval-x-1"
        );
    }

    #[test]
    fn the_pod_gets_no_secret_or_account_of_another_app_unless_a_flag_names_it() {
        let with_secret = APP.replace("secretRef: {name: a}", "secretRef: {name: other}");
        let with_account = APP.replace("containers:", "serviceAccountName: other\n      containers:");
        for (rendered, flag) in [(with_secret, "--allow-secret other"), (with_account, "--allow-service-account other")]
        {
            assert!(plan(&rendered, APP).err().unwrap().ends_with(flag), "{flag}");
            assert!(plan_allowing(&["other".into()], &rendered, APP).is_ok(), "{flag}");
        }
    }

    #[test]
    fn the_live_objects_decide_whether_a_second_pod_is_safe() {
        for (old, new, why) in [
            ("ports:", "publishNotReadyAddresses: true, ports:", "publishNotReadyAddresses"),
            ("bot }", "bot, annotations: {cloud.google.com/neg-status: a}}", "ignores the readiness gate"),
            ("ReadWriteMany", "ReadWriteOnce", "could corrupt"),
        ] {
            assert!(plan(APP, &APP.replace(old, new)).err().unwrap().contains(why), "{why}");
        }
        assert!(plan(&APP.replace("RollingUpdate", "Recreate"), APP).err().unwrap().contains("strategy"));
    }
}
