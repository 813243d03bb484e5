//! The cookies of one conversation.
//!
//! `Domain`, `Path` and `Secure` are ignored. They describe the public URL, and Serin calls a pod.

use std::collections::BTreeMap;

use reqwest::header::{COOKIE, HeaderMap, HeaderValue, SET_COOKIE};

#[derive(Clone, Default, PartialEq)]
pub(super) struct Cookies(BTreeMap<String, String>);

impl Cookies {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &String> {
        self.0.values()
    }

    pub(super) fn extend(&mut self, others: Self) {
        self.0.extend(others.0);
    }

    pub(super) fn store(&mut self, response: &HeaderMap) {
        for header in response.get_all(SET_COOKIE) {
            let mut pairs = pairs(header);
            let Some((name, value)) = pairs.next() else { continue };
            let is_expired =
                pairs.any(|(key, age)| key.eq_ignore_ascii_case("max-age") && age.parse().is_ok_and(|it: i64| it <= 0));
            if is_expired || value.is_empty() {
                self.0.remove(name);
            } else {
                self.0.insert(name.to_owned(), value.to_owned());
            }
        }
    }

    /// Adds them to those that a request has from the template or the credential.
    pub(super) fn add_to(&self, request: &mut HeaderMap) {
        let given = request.get_all(COOKIE).into_iter().flat_map(pairs).filter(|(name, _)| !self.0.contains_key(*name));
        let all = given.chain(self.0.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let header = Vec::from_iter(all.map(|(name, value)| format!("{name}={value}"))).join("; ");
        if let Some(header) = HeaderValue::try_from(header).ok().filter(|_| !self.0.is_empty()) {
            request.insert(COOKIE, header);
        }
    }
}

fn pairs(header: &HeaderValue) -> impl Iterator<Item = (&str, &str)> {
    let pairs = header.to_str().unwrap_or_default().split(';').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.trim(), value.trim()))
}
