//! Turns error responses of the API server into [`ClusterError`]s.

use std::time::Duration;

use kube::core::Status;

use super::request::RequestTarget;
use crate::secrecy::without_values;
use crate::{ClusterError, is_by_admission};

/// A response with an error status.
#[derive(Debug)]
pub(super) struct ErrorResponse<'a> {
    /// The HTTP status.
    pub(super) code: u16,
    /// The header `Retry-After`, in seconds.
    pub(super) retry_after_seconds: Option<u64>,
    /// A `Status` object, or text from a proxy.
    pub(super) body: &'a [u8],
}

/// The error for a response to `verb` on `target`.
pub(super) fn from_response(
    verb: &'static str,
    target: &RequestTarget<'_>,
    response: &ErrorResponse<'_>,
) -> ClusterError {
    let status = serde_json::from_slice::<Status>(response.body).ok().filter(|status| status.code != 0);
    match status {
        Some(status) => from_status(verb, target, &status, response.retry_after_seconds),
        None => {
            let text = String::from_utf8_lossy(response.body);
            without_values(
                target.kind,
                classify_text(verb, target, response.code, text.trim(), response.retry_after_seconds),
            )
        }
    }
}

/// The error for a `Status` object.
pub(super) fn from_status(
    verb: &'static str,
    target: &RequestTarget<'_>,
    status: &Status,
    retry_after_seconds: Option<u64>,
) -> ClusterError {
    without_values(target.kind, classify(verb, target, status, retry_after_seconds))
}

fn classify(
    verb: &'static str,
    target: &RequestTarget<'_>,
    status: &Status,
    retry_after_seconds: Option<u64>,
) -> ClusterError {
    let why = status.message.clone();
    let key = || target.key();
    let causes = status.details.iter().flat_map(|details| &details.causes);
    match status.code {
        404 if why.starts_with("the server could not find the requested resource") => {
            ClusterError::NotServed { kind: target.kind.clone() }
        }
        404 => ClusterError::NotFound { key: key(), why },
        409 if status.reason == "AlreadyExists" => ClusterError::Exists { key: key() },
        409 => ClusterError::Conflict { key: key(), why },
        // The namespace is being deleted.
        403 if causes.clone().any(|cause| cause.reason == "NamespaceTerminating") => {
            ClusterError::NotFound { key: key(), why }
        }
        // A webhook, a quota or the pod security level rejects the object. RBAC rejects the user.
        403 if !is_read(verb) && !is_from_rbac(&why) => ClusterError::Invalid { key: key(), why },
        401 | 403 => forbidden(verb, target, why),
        429 => {
            let details = status.details.as_ref().map_or(0, |details| u64::from(details.retry_after_seconds));
            let seconds = retry_after_seconds.or((details > 0).then_some(details));
            ClusterError::TooManyRequests { retry_after: seconds.map(Duration::from_secs) }
        }
        400..=499 => {
            let mut causes: Vec<_> = causes
                .map(|cause| match cause.field.as_str() {
                    "" => cause.message.clone(),
                    field => format!("{field}: {}", cause.message),
                })
                .collect();
            // The server validates metadata twice, which repeats some causes.
            causes.dedup();
            let why = if causes.is_empty() { why } else { causes.join("; ") };
            ClusterError::Invalid { key: key(), why }
        }
        // Server-side apply reports a wrong type or a duplicate list key as an internal error.
        500 if why.starts_with("failed to create typed patch object") => ClusterError::Invalid { key: key(), why },
        code if status.reason.is_empty() => ClusterError::Unavailable { why: format!("{code}: {why}") },
        code => ClusterError::Unavailable { why: format!("{code} {}: {why}", status.reason) },
    }
}

fn classify_text(
    verb: &'static str,
    target: &RequestTarget<'_>,
    code: u16,
    text: &str,
    retry_after_seconds: Option<u64>,
) -> ClusterError {
    match code {
        // An unknown path: the CRD is not installed.
        404 => ClusterError::NotServed { kind: target.kind.clone() },
        401 | 403 => forbidden(verb, target, text.into()),
        409 => ClusterError::Conflict { key: target.key(), why: text.into() },
        // From API Priority and Fairness.
        429 => ClusterError::TooManyRequests { retry_after: retry_after_seconds.map(Duration::from_secs) },
        400..=499 => ClusterError::Invalid { key: target.key(), why: format!("{code} {text}") },
        code => ClusterError::Unavailable { why: format!("{code} {text}") },
    }
}

fn forbidden(verb: &'static str, target: &RequestTarget<'_>, why: String) -> ClusterError {
    ClusterError::Forbidden { verb, kind: target.kind.clone(), namespace: target.namespace.to_owned(), why }
}

fn is_read(verb: &str) -> bool {
    matches!(verb, "get" | "list" | "watch")
}

/// Whether the message is from RBAC. Messages of webhooks and policies may also contain "cannot".
fn is_from_rbac(message: &str) -> bool {
    !is_by_admission(message) && (message.contains(" cannot ") || message.contains("attempting to grant"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use serin_base::object::Kind;

    fn response_error(verb: &'static str, code: u16, body: &Value) -> ClusterError {
        let target = RequestTarget { kind: &Kind::DEPLOYMENT, namespace: "shop", name: "agent" };
        let body = body.to_string();
        from_response(verb, &target, &ErrorResponse { code, retry_after_seconds: None, body: body.as_bytes() })
    }

    fn status(code: u16, reason: &str, message: &str, details: &Value) -> Value {
        json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "code": code, "reason": reason, "message": message, "details": details,
        })
    }

    #[test]
    fn an_invalid_object_names_each_field() {
        let details = json!({"causes": [
            {"reason": "FieldValueInvalid", "message": "must be positive", "field": "spec.replicas"},
            {"reason": "FieldValueRequired", "message": "Required value"},
        ]});
        let error = response_error("patch", 422, &status(422, "Invalid", "is invalid", &details));
        assert_eq!(
            error.to_string(),
            "Deployment shop/agent was rejected: spec.replicas: must be positive; Required value"
        );
    }

    #[test]
    fn rbac_rejects_the_user_and_a_webhook_rejects_the_object() {
        let rbac = r#"deployments.apps "agent" is forbidden: User "serin" cannot patch resource "deployments""#;
        let error = response_error("patch", 403, &status(403, "Forbidden", rbac, &json!({})));
        assert_eq!(error.to_string(), format!(r#"not allowed to patch Deployment.apps in namespace "shop": {rbac}"#));
        let webhook = r#"admission webhook "policy.example.com" denied the request: no"#;
        let error = response_error("patch", 403, &status(403, "Forbidden", webhook, &json!({})));
        assert!(matches!(error, ClusterError::Invalid { .. }), "{error}");
        for message in [
            r#"admission webhook "policy.example.com" denied the request: this image cannot be run"#,
            r#"deployments.apps "agent" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request: it cannot be"#,
        ] {
            let error = response_error("patch", 403, &status(403, "Forbidden", message, &json!({})));
            assert!(matches!(error, ClusterError::Invalid { .. }), "{error}");
        }
    }

    #[test]
    fn a_namespace_that_is_being_deleted_is_not_found() {
        let details = json!({"causes": [{"reason": "NamespaceTerminating", "message": "", "field": ""}]});
        let error = response_error("patch", 403, &status(403, "Forbidden", "is being terminated", &details));
        assert!(matches!(error, ClusterError::NotFound { .. }), "{error}");
    }

    #[test]
    fn an_unknown_path_is_a_missing_crd_and_an_unknown_name_is_not() {
        let target = RequestTarget { kind: &Kind::PROVIDER, namespace: "shop", name: "gpt" };
        let plain = ErrorResponse { code: 404, retry_after_seconds: None, body: b"404 page not found\n" };
        assert_eq!(from_response("get", &target, &plain), ClusterError::NotServed { kind: Kind::PROVIDER });
        let error =
            response_error("get", 404, &status(404, "NotFound", "deployments.apps \"agent\" not found", &json!({})));
        assert!(matches!(error, ClusterError::NotFound { .. }), "{error}");
    }

    #[test]
    fn retry_after_is_read_from_header_and_body() {
        let target = RequestTarget { kind: &Kind::PROVIDER, namespace: "shop", name: "gpt" };
        let plain = ErrorResponse { code: 429, retry_after_seconds: Some(3), body: b"Too many requests" };
        let expected = |seconds| ClusterError::TooManyRequests { retry_after: Some(Duration::from_secs(seconds)) };
        assert_eq!(from_response("get", &target, &plain), expected(3));
        let details = json!({"retryAfterSeconds": 5});
        assert_eq!(response_error("get", 429, &status(429, "TooManyRequests", "slow", &details)), expected(5));
    }

    #[test]
    fn an_internal_error_does_not_reject_the_object() {
        let error = response_error("patch", 500, &status(500, "InternalError", "failed calling webhook", &json!({})));
        assert_eq!(error, ClusterError::Unavailable { why: "500 InternalError: failed calling webhook".into() });
    }

    #[test]
    fn a_value_of_the_wrong_type_rejects_the_object() {
        let message = "failed to create typed patch object (shop/agent): .spec.replicas: expected numeric";
        let error = response_error("patch", 500, &status(500, "", message, &json!({})));
        assert!(matches!(error, ClusterError::Invalid { .. }), "{error}");
    }
}
