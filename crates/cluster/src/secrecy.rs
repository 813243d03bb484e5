//! Server errors without the values of Secrets.
//!
//! An error of the API server or of a webhook may quote the rejected object. For a Secret, the
//! quote must not reach a log, a status or a screen, so it is removed from the [`ClusterError`].
//! The kind of the error and the name of the object stay.

use super::ClusterError;
use serin_base::object::Kind;

/// Replaces the message.
const MASKED: &str = "message hidden, because it may contain values of the Secret";

/// The error about an object of `kind`. For a Secret, without messages that may quote its values.
pub(super) fn without_values(kind: &Kind, error: ClusterError) -> ClusterError {
    if !kind.is_secret() {
        return error;
    }
    let masked = || MASKED.to_owned();
    match error {
        ClusterError::Invalid { key, why: _ } => ClusterError::Invalid { key, why: masked() },
        ClusterError::Conflict { key, why } if is_of_admission(&why) => ClusterError::Conflict { key, why: masked() },
        ClusterError::NotFound { key, why } if is_of_admission(&why) => ClusterError::NotFound { key, why: masked() },
        ClusterError::Forbidden { verb, kind, namespace, why } if is_of_admission(&why) => {
            ClusterError::Forbidden { verb, kind, namespace, why: masked() }
        }
        ClusterError::Unavailable { why } => match status_code(&why) {
            Some(code) => ClusterError::Unavailable { why: format!("{code}: {MASKED}") },
            None => ClusterError::Unavailable { why },
        },
        error @ (ClusterError::NotServed { .. }
        | ClusterError::Exists { .. }
        | ClusterError::Conflict { .. }
        | ClusterError::NotFound { .. }
        | ClusterError::Forbidden { .. }
        | ClusterError::TooManyRequests { .. }) => error,
    }
}

/// Whether the message is from an admission webhook or policy. They can answer with any status
/// code.
fn is_of_admission(message: &str) -> bool {
    message.contains("denied") || message.contains("admission")
}

/// The status code and the reason of an answer of the server. `None` if there was no answer: then
/// the error is about the connection.
fn status_code(why: &str) -> Option<&str> {
    let code = why.get(..3).filter(|code| code.bytes().all(|byte| byte.is_ascii_digit()))?;
    let is_word = |text: &&str| text.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b' ');
    match why[3..].split_once(':') {
        Some((reason, _)) if is_word(&reason) && reason.split_whitespace().count() <= 1 => {
            Some(&why[..3 + reason.len()])
        }
        _ => Some(code),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::object::ObjectKey;

    fn errors(words: &str) -> [ClusterError; 6] {
        let key = || ObjectKey::new(Kind::SECRET, "shop", "key");
        let why = || words.to_owned();
        [
            ClusterError::Invalid { key: key(), why: why() },
            ClusterError::Conflict { key: key(), why: why() },
            ClusterError::NotFound { key: key(), why: why() },
            ClusterError::Forbidden { verb: "patch", kind: Kind::SECRET, namespace: "shop".into(), why: why() },
            ClusterError::Unavailable { why: format!("500 InternalError: {words}") },
            ClusterError::Unavailable { why: format!("500 {words}") },
        ]
    }

    #[test]
    fn the_message_of_a_webhook_about_a_secret_is_hidden_with_any_status_code() {
        for error in errors(r#"admission webhook "a.b" denied the request: hush cannot be used"#) {
            let (kind, text) = (error.kind(), error.to_string());
            let shown = without_values(&Kind::SECRET, error.clone());
            assert!(!shown.to_string().contains("hush"), "{shown}");
            assert!(shown.to_string().ends_with(MASKED), "{shown}");
            assert_eq!(shown.kind(), kind);
            assert_eq!(without_values(&Kind::CONFIG_MAP, error).to_string(), text, "other kinds");
        }
    }

    #[test]
    fn values_that_the_server_quotes_are_hidden() {
        let words = "failed to create typed patch object (shop/key; /v1, Kind=Secret): .data.a: Value: hush";
        for error in [errors(words)[0].clone(), errors(words)[4].clone(), errors(words)[5].clone()] {
            assert!(!without_values(&Kind::SECRET, error).to_string().contains("hush"));
        }
    }

    #[test]
    fn messages_without_values_stay() {
        let rbac = r#"secrets "key" is forbidden: User "serin" cannot patch resource "secrets" in API group """#;
        let gone = r#"namespaces "shop" not found"#;
        let raced = "the object has been modified";
        for (error, words) in [(&errors(rbac)[3], rbac), (&errors(gone)[2], gone), (&errors(raced)[1], raced)] {
            assert!(without_values(&Kind::SECRET, error.clone()).to_string().ends_with(words), "{error}");
        }
        let way = ClusterError::Unavailable { why: "connection refused".into() };
        assert_eq!(without_values(&Kind::SECRET, way.clone()), way);
        let code = |why: &str| without_values(&Kind::SECRET, ClusterError::Unavailable { why: why.into() }).to_string();
        assert_eq!(
            code("503 ServiceUnavailable: x"),
            format!("the API server is unavailable: 503 ServiceUnavailable: {MASKED}")
        );
        assert_eq!(code("502 key is hush: x"), format!("the API server is unavailable: 502: {MASKED}"));
    }
}
