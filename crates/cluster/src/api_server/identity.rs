//! The headers that say who sends a request: the token, and the identity to impersonate.

use hyper::header::{HeaderName, HeaderValue};
use kube::Config;
use kube::client::AuthError;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::ExposeSecret as _;

/// Returns an error if the token is not a valid header value, because kube panics on such a token.
pub(super) fn check_token(config: &Config) -> Result<(), kube::Error> {
    let Some(token) = &config.auth_info.token else { return Ok(()) };
    match HeaderValue::from_str(token.expose_secret()) {
        Ok(_) => Ok(()),
        Err(error) => Err(kube::Error::Auth(AuthError::InvalidBearerToken(error))),
    }
}

/// Moves the impersonation fields of the kubeconfig into request headers. kube's own conversion
/// rejects non-ASCII names, which the API server accepts.
pub(super) fn impersonate_by_headers(config: &mut Config) -> Result<(), hyper::http::Error> {
    let user = &mut config.auth_info;
    let mut fields = vec![
        ("user".to_owned(), Vec::from_iter(user.impersonate.take())),
        ("uid".to_owned(), Vec::from_iter(user.impersonate_uid.take())),
        ("group".to_owned(), user.impersonate_groups.take().unwrap_or_default()),
    ];
    for (key, values) in user.impersonate_user_extra.take().unwrap_or_default() {
        fields.push((format!("extra-{}", utf8_percent_encode(&key, NON_ALPHANUMERIC)), values));
    }
    for (field, values) in fields {
        let name = HeaderName::try_from(format!("impersonate-{field}"))?;
        for value in values {
            config.headers.push((name.clone(), HeaderValue::from_bytes(value.as_bytes())?));
        }
    }
    Ok(())
}
