//! Recognizes a response that says that it comes from a cache.

use reqwest::header::HeaderMap;
use serde_json::Value;

pub(super) const CACHED_ANSWER: &str = "an answer comes from a response cache, so it may not be the candidate's; \
    let requests with the header x-serin-test bypass the cache";

pub(super) const SEEN_CACHE: &str = "some answers come from a response cache, so Serin has varied messages where needed; \
    let requests with the header x-serin-test bypass the cache";

pub(super) const STILL_CACHED: &str = "the response comes from a cache, and Serin cannot get a fresh one; \
    let requests with the header x-serin-test bypass the cache";

/// LiteLLM sends this header only with a cached response.
const LITELLM_KEY: &str = "x-litellm-cache-key";

/// Their values have the word `hit`, as do those of [`STATUS_SUFFIX`]. A header such as
/// `x-prompt-cache` is about another cache, which leaves answers independent.
const HIT_HEADERS: [&str; 3] = ["x-cache", "x-proxy-cache", "helicone-cache"];

/// The header of RFC 9211. Kong, APISIX, Cloudflare, Portkey and OpenRouter add a prefix to it.
const STATUS_SUFFIX: &str = "cache-status";

const HIT_FIELDS: [&str; 2] = ["cached", "cache_hit"];

pub(super) fn is_hit_in_headers(headers: &HeaderMap) -> bool {
    headers.iter().any(|(name, value)| {
        let value = value.to_str().unwrap_or_default().to_ascii_lowercase();
        let says_hit = value.split(|c: char| !c.is_ascii_alphabetic()).any(|word| word == "hit");
        match name.as_str() {
            LITELLM_KEY => !value.is_empty(),
            "x-cache-hit" => value == "true",
            // RFC 9211 has the parameter `hit`, and free text in others.
            STATUS_SUFFIX => value.split([',', ';']).any(|parameter| ["hit", "hit=?1"].contains(&parameter.trim())),
            name => says_hit && (HIT_HEADERS.contains(&name) || name.ends_with(STATUS_SUFFIX)),
        }
    })
}

pub(super) fn is_hit_in_body(body: &Value) -> bool {
    HIT_FIELDS.iter().any(|field| body[field] == true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_hit_of_a_response_cache_counts() {
        for (name, value, is_hit) in [
            ("x-litellm-cache-key", "4f2a", true),
            ("x-cache", "Hit from cloudfront", true),
            ("x-cache", "MISS", false),
            ("x-portkey-cache-status", "SEMANTIC HIT", true),
            ("cache-status", "Edge; hit; ttl=30", true),
            ("cache-status", "Whitelist; fwd=miss", false),
            ("cache-status", "Varnish; fwd=method; detail=hit-for-pass", false),
            ("cache-status", "Origin; fwd=miss, Edge;hit=?1", true),
            ("cache-status", "Edge; hit=?0", false),
            ("x-cache-hit", "false", false),
            ("x-prompt-cache", "hit", false),
        ] {
            let headers = HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())]);
            assert_eq!(is_hit_in_headers(&headers), is_hit, "{name}: {value}");
        }
    }
}
