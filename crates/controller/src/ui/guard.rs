//! What the server of the page accepts, and what it lets a browser do.

use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};

/// Only the files of this server run, and no script can turn a string into markup.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "[::1]"];

/// The headers of each response. Prompts are confidential, so no cache keeps them.
pub(super) fn add_headers(headers: &mut HeaderMap) {
    let all = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-store"),
        (header::ALLOW, "GET, HEAD"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ];
    headers.extend(all.map(|(name, value)| (name, HeaderValue::from_static(value))));
}

/// Why a request is refused. Any other site could point its own name at this address, and then read
/// the page in the browser of a visitor. So `Host` must be loopback, or the `public` host.
pub(super) fn refusal(
    method: &Method,
    headers: &HeaderMap,
    public: Option<&str>,
) -> Option<(StatusCode, &'static str)> {
    let host = headers.get(header::HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let is_known = |host: &Authority| {
        !host.as_str().contains('@')
            && LOOPBACK.into_iter().chain(public).any(|it| it.eq_ignore_ascii_case(host.host()))
    };
    if !host.as_ref().is_some_and(is_known) {
        let why = "unknown Host header\n  hint: use localhost, or give serin run the public address with --ui-url\n";
        return Some((StatusCode::FORBIDDEN, why));
    }
    let why = "the page is read-only\n  hint: use GET or HEAD\n";
    (![Method::GET, Method::HEAD].contains(method)).then_some((StatusCode::METHOD_NOT_ALLOWED, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_and_the_public_host_are_accepted() {
        let accepts = |host: &str, public| {
            let headers = HeaderMap::from_iter([(header::HOST, host.parse().unwrap())]);
            refusal(&Method::GET, &headers, public).is_none()
        };
        for host in ["localhost", "LOCALHOST:8082", "127.0.0.1:9", "[::1]:8082", "serin.example.com:443"] {
            assert!(accepts(host, Some("serin.example.com")), "{host}");
        }
        for host in ["", "serin.example.com", "localhost.example.com", "example.com@localhost", "127.0.0.1 a"] {
            assert!(!accepts(host, None), "{host}");
        }
        assert!(refusal(&Method::GET, &HeaderMap::new(), None).is_some());
    }
}
