//! Why Kubernetes does not run a pod, and whether that can be evidence against its version.
//!
//! Only the faults that are named here can be. Any other one may end without a commit.

use serde_json::Value;

use crate::pods::unready_containers;
use serin_base::object::Object;

/// Why a container is not running. If a pod has several faults, the greatest one counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StartFault {
    /// It has crashed, or its command cannot be executed.
    Crash,
    /// The kubelet refuses its spec.
    Refused,
    /// The registry has answered that the image of this container does not exist.
    ImageNotFound { container: String },
    /// Before Kubernetes 1.32, the kubelet hides the error of a pull until its next attempt.
    PullBackOff,
    /// It waits for something else, such as a registry, a volume or a Secret.
    Outside,
}

impl StartFault {
    /// `None`: each container is running, or waits for an init container.
    pub fn of(pod: &Object) -> Option<Self> {
        unready_containers(pod).filter_map(Self::of_container).max()
    }

    fn of_container(status: &Value) -> Option<Self> {
        let waiting = &status["state"]["waiting"];
        let message = waiting["message"].as_str().unwrap_or_default();
        Some(match waiting["reason"].as_str()? {
            "PodInitializing" => return None,
            "CrashLoopBackOff" | "RunContainerError" => Self::Crash,
            "InvalidImageName" | "ErrImageNeverPull" | "CreateContainerError" => Self::Refused,
            "CreateContainerConfigError" if is_wrong_config(message) => Self::Refused,
            "ErrImagePull" | "ImagePullBackOff" if is_not_found(message) => {
                Self::ImageNotFound { container: status["name"].as_str().unwrap_or_default().to_owned() }
            }
            "ImagePullBackOff" if !message.contains("ErrImagePull") => Self::PullBackOff,
            _ => Self::Outside,
        })
    }
}

/// The image of the container or init container with this name, in the `spec` of a pod.
pub fn image_of<'a>(spec: &'a Value, container: &str) -> Option<&'a str> {
    let lists = ["containers", "initContainers"].into_iter().filter_map(|list| spec[list].as_array());
    lists.flatten().find(|found| found["name"] == container)?["image"].as_str()
}

/// The spec violates `runAsNonRoot`, or names a key that its ConfigMap lacks. A Secret or a whole
/// ConfigMap can come from an operator at any time.
fn is_wrong_config(message: &str) -> bool {
    ["runAsNonRoot", "non-root policy", " in ConfigMap "].iter().any(|format| message.contains(format))
}

/// containerd reports a 404 with the gRPC code or at the end. CRI-O quotes the registry's code.
fn is_not_found(message: &str) -> bool {
    message.contains("code = NotFound") || message.ends_with(": not found") || message.contains("manifest unknown")
}

/// Whether the API server has refused an object for its content, so that each retry gets the same
/// `message`. A full quota and a webhook that is down are no such refusals.
pub fn is_refused_for_good(message: &str) -> bool {
    // The formats of validation, webhooks, policies, Pod Security, LimitRanges and quotas.
    let formats = [
        " is invalid",
        " denied the request",
        " denied request",
        "violates PodSecurity",
        " usage per ",
        "must specify",
    ];
    formats.iter().any(|format| message.contains(format))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fault(containers: &[(&str, &str)]) -> Option<StartFault> {
        let status = |(reason, message): &(&str, &str)| json!({"name": "app", "ready": false, "state": {"waiting": {"reason": reason, "message": message}}});
        let statuses = Vec::from_iter(containers.iter().map(status));
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod"}, "status": {"containerStatuses": statuses}
        });
        StartFault::of(&Object::from_value(pod).unwrap())
    }

    #[test]
    fn only_the_answer_of_a_registry_says_that_an_image_does_not_exist() {
        let not_found = Some(StartFault::ImageNotFound { container: "app".to_owned() });
        let of_containerd = "failed to pull and unpack image \"r.test/a:2\": r.test/a:2: not found";
        assert_eq!(fault(&[("ErrImagePull", of_containerd)]), not_found);
        assert_eq!(fault(&[("ErrImagePull", "reading manifest 2 in r.test/a: manifest unknown")]), not_found);
        for outage in ["dial tcp: lookup r.test: no such host", "503 Service Unavailable", "unexpected EOF"] {
            assert_eq!(fault(&[("ErrImagePull", outage)]), Some(StartFault::Outside));
            let back_off = format!("Back-off pulling image \"r.test/a:2\": ErrImagePull: {outage}");
            assert_eq!(fault(&[("ImagePullBackOff", &back_off)]), Some(StartFault::Outside));
        }
        assert_eq!(fault(&[("ImagePullBackOff", "Back-off pulling image \"a:2\"")]), Some(StartFault::PullBackOff));
    }

    #[test]
    fn a_missing_secret_is_outside_of_the_release() {
        let error = "CreateContainerConfigError";
        assert_eq!(fault(&[(error, "secret \"keys\" not found")]), Some(StartFault::Outside));
        assert_eq!(fault(&[(error, "couldn't find key TOKEN in Secret shop/keys")]), Some(StartFault::Outside));
        assert_eq!(fault(&[(error, "failed to sync configmap cache: timed out")]), Some(StartFault::Outside));
        assert_eq!(fault(&[(error, "couldn't find key MODEL in ConfigMap shop/bot")]), Some(StartFault::Refused));
        assert_eq!(
            fault(&[(error, "container has runAsNonRoot and image will run as root")]),
            Some(StartFault::Refused)
        );
    }

    #[test]
    fn a_crash_beside_a_container_that_never_ran_is_no_evidence() {
        assert_eq!(fault(&[("CrashLoopBackOff", ""), ("PodInitializing", "")]), Some(StartFault::Crash));
        assert_eq!(fault(&[("CrashLoopBackOff", ""), ("ErrImagePull", "i/o timeout")]), Some(StartFault::Outside));
    }

    #[test]
    fn a_webhook_that_is_down_refuses_nothing_for_good() {
        assert!(is_refused_for_good("admission webhook \"policy.test\" denied the request: no root"));
        assert!(!is_refused_for_good("Internal error occurred: failed calling webhook \"policy.test\": EOF"));
        assert!(!is_refused_for_good("pods \"a\" is forbidden: exceeded quota: pods, requested: pods=1"));
    }
}
