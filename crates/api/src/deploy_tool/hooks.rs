//! The hooks and tests that wait for the verdict, and the settings of a tool that do harm.

use std::sync::Arc;

use jiff::SignedDuration;
use serde_json::Value;

use super::ToolStatus;
use super::argo_cd::RESULTS;
use crate::duration::{parse_duration, render_duration};
use serin_base::object::{LabelSelector, Object};

/// helm-controller's timeout for each action.
const DEFAULT_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// What a rollout needs besides its pauses, for pod starts and tests.
const TIMEOUT_MARGIN: SignedDuration = SignedDuration::from_mins(10);

/// Whether a `pod` runs `serin wait AGENT --in-cluster` for the live release, also in a shell.
pub fn asks_for_verdict(pod: &Object, agent: &str) -> bool {
    let texts = pod.texts("/spec/containers/*/command").chain(pod.texts("/spec/containers/*/args"));
    let words = Vec::from_iter(texts.flat_map(|text| text.split([' ', '\n', '/', '=', '"'])));
    ["wait", agent, "--in-cluster"].iter().all(|word| words.contains(word)) && !words.contains(&"--commit")
}

/// What the cluster shows about the way in which a tool waits for the verdict on one agent.
pub struct VerdictSetup<'a> {
    pub release: Option<ToolStatus<'a>>,
    /// Those for which [`asks_for_verdict`] holds.
    pub pods: &'a [Arc<Object>],
    pub services: &'a [Arc<Object>],
    pub budgets: &'a [Arc<Object>],
    /// The timed pauses of a rollout.
    pub pauses: &'a [SignedDuration],
}

pub struct HarmfulSetting {
    pub message: String,
    pub hint: &'static str,
}

impl VerdictSetup<'_> {
    pub fn harmful_settings(&self) -> Vec<HarmfulSetting> {
        let found = [
            self.open_pod(),
            self.counted_pod(),
            self.bare_pod(),
            self.retries(),
            self.short_timeout(),
            self.unprotected_data(),
        ];
        found.into_iter().flatten().collect()
    }

    /// The pod of a hook may be deleted, so this also looks for the name in the examples.
    fn has_hook(&self, release: ToolStatus<'_>) -> bool {
        let hooks = release.list(RESULTS).iter().filter_map(|result| result["name"].as_str());
        let tests = release.list("/status/history").iter().filter_map(|entry| entry["testHooks"].as_object());
        let mut names = hooks.chain(tests.flat_map(|tests| tests.keys().map(String::as_str)));
        !self.pods.is_empty() || names.any(|name| name.ends_with("verdict"))
    }

    fn open_pod(&self) -> Option<HarmfulSetting> {
        let pod = self.pods.iter().find(|pod| pod.at("/spec/readinessGates/0").is_none())?;
        let service = self.services.iter().find(|service| selects(LabelSelector::of_labels, service, pod))?;
        Some(HarmfulSetting {
            message: format!("{} sends user requests to {} while that waits for the verdict", service.key(), pod.key()),
            hint: "add `readinessGates: [{conditionType: serin.dev/never-ready}]` to the pod",
        })
    }

    /// Only an integer in `minAvailable` works without the scale of the pod's controller.
    fn counted_pod(&self) -> Option<HarmfulSetting> {
        let pod = self.pods.first()?;
        let mut budgets = self.budgets.iter().filter(|budget| !budget.spec()["minAvailable"].is_number());
        let budget = budgets.find(|budget| selects(LabelSelector::read, budget, pod))?;
        Some(HarmfulSetting {
            message: format!("{} selects {}, so it can fail and block evictions", budget.key(), pod.key()),
            hint: "remove the app's labels from the verdict Job, or give the budget an integer in `minAvailable`",
        })
    }

    fn bare_pod(&self) -> Option<HarmfulSetting> {
        let pod = self.pods.iter().find(|pod| pod.annotation("helm.sh/hook").is_some())?;
        Some(HarmfulSetting {
            message: format!("{} is a bare Pod, so it blocks a drain, and its loss fails the release", pod.key()),
            hint: "replace it with the Job in examples/follow/helm/verdict.yaml",
        })
    }

    fn retries(&self) -> Option<HarmfulSetting> {
        let release = self.release.filter(|release| release.is_automated())?;
        let retry = &release.0.spec()["syncPolicy"]["retry"];
        // Argo CD drops `limit: 0` from the object.
        let harm = if retry.is_object() && retry["limit"].as_i64().unwrap_or(0) == 0 {
            "has `retry.limit: 0`, so a failed sync ends self-healing until the next commit"
        } else if retry["refresh"] != true && self.has_hook(release) {
            "retries a failed verdict with the same commit, so a revert or a correction waits for minutes"
        } else {
            return None;
        };
        Some(HarmfulSetting {
            message: format!("{} {harm}", release.0.key()),
            hint: "set `syncPolicy.retry: {limit: 5, refresh: true}`, which needs Argo CD 3.2",
        })
    }

    /// Argo CD refuses to prune all objects at once, but it counts stable as one that stays.
    fn unprotected_data(&self) -> Option<HarmfulSetting> {
        let release = self.release.filter(|release| release.is_automated())?;
        let automated = &release.0.spec()["syncPolicy"]["automated"];
        let resources = release.list("/status/resources");
        // One such object holds the pruning of all others.
        let asks_first = resources.iter().any(|entry| entry["requiresDeletionConfirmation"] == true);
        let mut kinds = resources.iter().filter_map(|entry| entry["kind"].as_str());
        let kind = kinds.find(|kind| ["Namespace", "PersistentVolumeClaim", "StatefulSet"].contains(kind))?;
        (automated["prune"] == true && automated["allowEmpty"] != true && !asks_first).then(|| HarmfulSetting {
            message: format!("{} can prune its {kind} after a commit that renders no objects", release.0.key()),
            hint: "annotate the app's Service with `argocd.argoproj.io/sync-options: Prune=confirm`",
        })
    }

    fn short_timeout(&self) -> Option<HarmfulSetting> {
        let release = self.release.filter(|release| self.has_hook(*release))?;
        let spec = release.0.spec();
        let written = spec["test"]["timeout"].as_str().or(spec["timeout"].as_str());
        let timeout = written.and_then(|text| parse_duration(text).ok()).unwrap_or(DEFAULT_TIMEOUT);
        let needed = self.pauses.iter().fold(TIMEOUT_MARGIN, |sum, pause| sum.saturating_add(*pause));
        (spec["test"]["enable"] == true && timeout < needed).then(|| HarmfulSetting {
            message: format!(
                "{} has a test timeout of {}, so Flux can fail and roll back a good release whose rollout takes longer",
                release.0.key(),
                render_duration(timeout)
            ),
            hint: "set `test.timeout` to more than your longest rollout, such as 1h",
        })
    }
}

fn selects(read: fn(&Value) -> Option<LabelSelector>, object: &Object, pod: &Object) -> bool {
    read(&object.spec()["selector"]).is_some_and(|selector| selector.selects_pods_of(&pod.clone().into_value()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(text: &str, patch: &Value) -> Arc<Object> {
        let mut object = Object::from_value(serde_saphyr::from_str(text).unwrap()).unwrap();
        object.merge(patch);
        Arc::new(object)
    }

    /// The findings for the pod of an example `job`, in an app whose labels kustomize has added.
    fn findings(job: &str, of_pod: &Value, release: &Object) -> String {
        let job = object(&job.replace("{{ .Release.Name }}", "assistant"), &json!({}));
        let mut pod =
            object("{apiVersion: v1, kind: Pod, metadata: {name: a, labels: {app: a}}}", &job.spec()["template"]);
        Arc::make_mut(&mut pod).merge(of_pod);
        assert!(asks_for_verdict(&pod, "assistant") && !asks_for_verdict(&pod, "bot"));
        let selecting = |selector| {
            object("{apiVersion: v1, kind: Service, metadata: {name: a}}", &json!({"spec": {"selector": selector}}))
        };
        let setup = VerdictSetup {
            release: Some(ToolStatus(release)),
            pods: &[pod],
            services: &[selecting(json!({"app": "a"}))],
            budgets: &[selecting(json!({"matchLabels": {"counted": "yes"}}))],
            pauses: &[],
        };
        setup.harmful_settings().into_iter().map(|setting| setting.message).collect()
    }

    #[test]
    fn the_examples_are_harmless_and_their_earlier_forms_are_named() {
        let application = |patch| object(include_str!("../../../../examples/follow/argo-cd/application.yaml"), &patch);
        let with_retry = |retry| application(json!({"spec": {"syncPolicy": {"retry": retry}}}));
        let with_data = application(json!({"status": {"resources": [{"kind": "StatefulSet"}]}}));
        let release =
            |test| object("{apiVersion: v2, kind: HelmRelease, metadata: {name: a}}", &json!({"spec": {"test": test}}));
        for job in [
            include_str!("../../../../examples/follow/argo-cd/verdict.yaml"),
            include_str!("../../../../examples/follow/flux/health-check/verdict.yaml"),
            include_str!("../../../../examples/follow/helm/verdict.yaml"),
        ] {
            let example = application(json!({}));
            assert_eq!(findings(job, &json!({}), &example), "");
            assert_eq!(findings(job, &json!({}), &release(json!({"enable": true, "timeout": "1h"}))), "");
            for (of_pod, release, words) in [
                (json!({"spec": {"readinessGates": null}}), &example, "sends user requests"),
                (json!({"metadata": {"labels": {"counted": "yes"}}}), &example, "block evictions"),
                (json!({"metadata": {"annotations": {"helm.sh/hook": "test"}}}), &example, "bare Pod"),
                (json!({}), &with_retry(json!({"limit": null, "refresh": null})), "ends self-healing"),
                (json!({}), &with_retry(Value::Null), "with the same commit"),
                (json!({}), &with_data, "prune its StatefulSet"),
                (json!({}), &release(json!({"enable": true})), "timeout of 5m"),
            ] {
                assert!(findings(job, &of_pod, release).contains(words), "{words}");
            }
        }
    }
}
