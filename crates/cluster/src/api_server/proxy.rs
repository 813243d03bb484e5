//! Chooses the proxy for an API server, as kubectl does.
//!
//! kube compares `NO_PROXY` with the address of the proxy instead of that of the server.

use std::net::IpAddr;

use hyper::Uri;
use hyper_util::client::proxy::matcher::Matcher;

/// The URL of the proxy for `server`, from the environment. `variable` reads a variable.
pub(super) fn from_environment(server: &Uri, variable: impl Fn(&str) -> Option<String>) -> Option<String> {
    let either_case =
        |name: &str| [name, &name.to_lowercase()].into_iter().filter_map(&variable).find(|value| !value.is_empty());
    let proxy = either_case(if server.scheme_str() == Some("http") { "HTTP_PROXY" } else { "HTTPS_PROXY" })?;
    let host = server.host()?;
    if host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()) {
        return None;
    }
    // The library knows neither `*.example.com`, nor ports, nor `*` for addresses.
    let port = format!(":{}", server.port_u16().unwrap_or(443));
    let excluded = either_case("NO_PROXY").unwrap_or_default();
    let excluded: Vec<&str> = excluded.split(',').map(|it| it.trim().trim_end_matches(&port)).collect();
    if excluded.contains(&"*") {
        return None;
    }
    let excluded: Vec<&str> = excluded.into_iter().map(|it| it.trim_start_matches('*')).collect();
    Matcher::builder().all("http://proxy").no(excluded.join(",")).build_lossy().intercept(server)?;
    Some(if proxy.contains("://") { proxy } else { format!("http://{proxy}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(server: &str, variables: &[(&str, &str)]) -> Option<String> {
        let variable = |name: &str| variables.iter().find(|(known, _)| *known == name).map(|it| it.1.to_owned());
        from_environment(&server.parse().unwrap(), variable)
    }

    #[test]
    fn no_proxy_is_about_the_server() {
        let with =
            |server, no_proxy| proxy(server, &[("HTTPS_PROXY", "http://127.0.0.1:3128"), ("no_proxy", no_proxy)]);
        for (server, no_proxy) in [
            ("https://api.corp.example:6443", "corp.example"),
            ("https://api.corp.example:6443", "localhost, .corp.example"),
            ("https://api.corp.example:6443", "*.corp.example"),
            ("https://api.corp.example:6443", "api.corp.example:6443"),
            ("https://10.0.0.1", "10.0.0.0/8"),
            ("https://10.0.0.1", "*"),
            ("https://127.0.0.1:6443", ""),
            ("https://[::1]:6443", ""),
        ] {
            assert_eq!(with(server, no_proxy), None, "{server} {no_proxy}");
        }
        for no_proxy in ["", "127.0.0.1,localhost", "other.example", "api.corp.example:443"] {
            assert_eq!(with("https://api.corp.example:6443", no_proxy).as_deref(), Some("http://127.0.0.1:3128"));
        }
    }

    #[test]
    fn the_scheme_of_the_server_chooses_the_variable() {
        assert_eq!(proxy("https://api.example", &[("HTTP_PROXY", "http://a")]), None);
        assert_eq!(proxy("https://api.example", &[("https_proxy", "a:3128")]).as_deref(), Some("http://a:3128"));
    }
}
