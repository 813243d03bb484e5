//! How routes split the traffic: by weight, and before that by headers. Each router writes this in
//! its own words.

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde_json::Value;

use crate::reader::text;
use serin_base::ids::{RolloutId, Weight};
use serin_base::object::short_hash;

/// The request header that tells the facade which version the route has chosen.
pub const VARIANT_HEADER: &str = "x-omnia-variant";

/// The name of the rule for `previewHeader`.
pub(crate) const PREVIEW: &str = "preview";

/// The name of the rule for the users of the candidate.
const COHORT: &str = "cohort";

/// The name of the rule for all other users.
const OTHERS: &str = "others";

/// The names of all rules.
pub(crate) const RULE_NAMES: [&str; 3] = [PREVIEW, COHORT, OTHERS];

/// How the expression of a cohort begins in Serin 0.2.0.
const SCATTERED_START: &str = "^.*(";

/// The fields of a rollout that route requests by their headers. Names are in lower case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeaderRouting {
    /// `stickySession.hashOn`, with `pinVersion`.
    pub user_header: Option<String>,
    /// Name and value of `trafficRouting.previewHeader`.
    pub preview: Option<(String, String)>,
}

/// Requests with a header go to one version, whatever the weight is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeaderRule {
    pub(crate) name: &'static str,
    pub(crate) header: String,
    /// The whole value, or an anchored regular expression.
    pub(crate) value: String,
    pub(crate) is_regex: bool,
    pub(crate) is_for_candidate: bool,
}

/// The rules for headers that Serin has added to a live route.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AddedRules {
    /// Whether `previewHeader` leads to the candidate.
    pub has_preview: bool,
    /// Whether Serin 0.2.0 has chosen the cohort. The rollout then keeps that order of users.
    pub has_scattered_cohort: bool,
}

impl AddedRules {
    /// Reads the rules, each with its name.
    pub(crate) fn read<'a>(rules: impl Iterator<Item = (&'a str, &'a Value)>) -> Self {
        rules.fold(Self::default(), |found, (name, rule)| Self {
            has_preview: found.has_preview || name == PREVIEW,
            has_scattered_cohort: found.has_scattered_cohort
                || name == COHORT && rule.to_string().contains(&format!("\"{SCATTERED_START}[")),
        })
    }
}

/// What the routes of an agent say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Split {
    /// The candidate's share of the requests that no rule is for.
    pub weight: Weight,
    /// The first that matches counts.
    pub rules: Vec<HeaderRule>,
}

impl HeaderRouting {
    pub(crate) fn read(rollout: &Value) -> Self {
        let header = |pointer| text(rollout, pointer).map(|name| name.to_ascii_lowercase());
        Self {
            user_header: header("/stickySession/hashOn").filter(|_| rollout["stickySession"]["pinVersion"] == true),
            preview: header("/trafficRouting/previewHeader/name")
                .zip(text(rollout, "/trafficRouting/previewHeader/value")),
        }
    }

    /// The split with the most rules.
    pub fn largest_split(&self) -> Split {
        let added = AddedRules { has_preview: true, ..AddedRules::default() };
        self.split(&RolloutId::new(""), Weight::from_pods(1, 1), added)
    }

    /// The split of a rollout at `weight`.
    pub fn split(&self, rollout: &RolloutId, weight: Weight, added: AddedRules) -> Split {
        let rule = |name, header: &String, value, is_regex, is_for_candidate| HeaderRule {
            name,
            header: header.clone(),
            value,
            is_regex,
            is_for_candidate,
        };
        let preview = self.preview.iter().filter(|_| added.has_preview);
        let mut rules: Vec<_> =
            preview.map(|(header, value)| rule(PREVIEW, header, value.clone(), false, true)).collect();
        if let Some(header) = self.user_header.as_ref().filter(|_| weight != Weight::ZERO && weight != Weight::FULL) {
            let cohort = if added.has_scattered_cohort { scattered_cohort } else { cohort };
            rules.push(rule(COHORT, header, cohort(rollout, weight), true, true));
            rules.push(rule(OTHERS, header, "^.+$".to_owned(), true, false));
        }
        Split { weight, rules }
    }
}

/// The ids of the users who get the candidate, by their last two characters.
///
/// Endings with the same first digit follow each other. So the expression has at most five
/// alternatives, and stays below the 100 instructions of RE2 that Envoy accepts by default.
fn cohort(rollout: &RolloutId, weight: Weight) -> String {
    let mut by_last: BTreeMap<String, String> = BTreeMap::new();
    for (first, last) in endings(weight, |ending| (rank(rollout, ending.0), rank(rollout, ending))) {
        by_last.entry(last).or_default().push_str(&digit(first));
    }
    let groups: Vec<String> = by_last.into_iter().map(|(last, first)| format!("[{first}][{last}]")).collect();
    format!("^.*(?:{})$", groups.join("|"))
}

/// The cohort of Serin 0.2.0, with an alternative for each first digit.
fn scattered_cohort(rollout: &RolloutId, weight: Weight) -> String {
    let endings = endings(weight, |ending| rank(rollout, ending)).into_iter();
    let groups: Vec<String> = endings.map(|(first, last)| format!("[{}][{last}]", digit(first))).collect();
    format!("{SCATTERED_START}{})$", groups.join("|"))
}

/// The last digits of a cohort, by the digit before them.
///
/// Of the 256 endings of a hexadecimal id, 100 are those of a decimal id too. Each group gives its
/// share, in an `order` that only depends on the rollout. So a greater weight only adds users.
fn endings<K: Ord>(weight: Weight, order: impl Fn((u32, u32)) -> K) -> BTreeMap<u32, String> {
    let mut endings: Vec<(u32, u32)> = (0..256).map(|ending| (ending / 16, ending % 16)).collect();
    endings.sort_by_cached_key(|ending| order(*ending));
    let (decimal, others): (Vec<_>, Vec<_>) = endings.into_iter().partition(|(a, b)| *a < 10 && *b < 10);
    let share = |group: &[(u32, u32)]| group[..(group.len() * weight.percent() as usize + 50) / 100].to_vec();
    let mut chosen = [share(&decimal), share(&others)].concat();
    chosen.sort_unstable();
    let mut by_first: BTreeMap<u32, String> = BTreeMap::new();
    chosen.into_iter().for_each(|(first, last)| by_first.entry(first).or_default().push_str(&digit(last)));
    by_first
}

fn rank(rollout: &RolloutId, digits: impl Debug) -> String {
    short_hash(format!("{rollout}{digits:?}").as_bytes())
}

/// A hexadecimal digit in both letter cases.
fn digit(digit: u32) -> String {
    if digit < 10 { digit.to_string() } else { format!("{digit:x}{digit:X}") }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use regex::Regex;
    use serde_json::json;

    use super::*;

    fn users(rollout: &str, percent: u64, ids: &[String]) -> Vec<bool> {
        let cohort = Regex::new(&cohort(&RolloutId::new(rollout), Weight::new(percent).unwrap())).unwrap();
        ids.iter().map(|id| cohort.is_match(id)).collect()
    }

    #[test]
    fn each_kind_of_id_gets_the_weight_and_nobody_goes_back() {
        let kinds: [Vec<String>; 3] = [
            (0..256).map(|id| format!("6f1e-{id:02x}")).collect(),
            (0..256).map(|id| format!("6F1E-{id:02X}")).collect(),
            (1000..1100).map(|id| id.to_string()).collect(),
        ];
        for ids in kinds {
            let mut before = vec![false; ids.len()];
            for percent in 1..100 {
                let now = users("first", percent, &ids);
                let share = now.iter().filter(|it| **it).count() as f64 * 100.0 / ids.len() as f64;
                assert!((share - percent as f64).abs() < 0.25, "{share} at {percent}");
                assert!(before.iter().zip(&now).all(|(before, now)| before <= now));
                before = now;
            }
            assert_ne!(users("first", 20, &ids), users("second", 20, &ids));
        }
        assert_eq!(users("first", 99, &["ann@example.com".to_owned(), "7".to_owned()]), [false, false]);
    }

    #[test]
    fn a_rollout_of_0_2_0_keeps_its_order_of_users() {
        let headers = HeaderRouting { user_header: Some("x-user".to_owned()), preview: None };
        let after = |live: &str, percent| {
            let added = AddedRules::read([(COHORT, &json!({"regex": live}))].into_iter());
            headers.split(&RolloutId::new("first"), Weight::new(percent).unwrap(), added).rules.remove(0).value
        };
        assert_eq!(after(AT_1_PERCENT, 1), AT_1_PERCENT);
        assert_eq!(after(AT_1_PERCENT, 3), AT_3_PERCENT);
        let new = cohort(&RolloutId::new("first"), Weight::new(1).unwrap());
        assert_eq!(after(&new, 1), new);
    }

    #[test]
    #[ignore = "needs Envoy"]
    fn envoy_accepts_each_cohort_with_its_default_limit() {
        let install = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/tools/install");
        let envoy = Command::new(install).arg("envoy").output().unwrap().stdout;
        let accepts = |cohort: fn(&RolloutId, Weight) -> String| {
            let route = |number: u64| {
                let regex = cohort(&RolloutId::new(format!("r{}", number / 99)), Weight::new(number % 99 + 1).unwrap());
                let header = json!({"name": "x-user", "string_match": {"safe_regex": {"regex": regex}}});
                json!({"match": {"prefix": "/", "headers": [header]}, "direct_response": {"status": 200}})
            };
            let host = json!({"name": "a", "domains": ["*"], "routes": (0..20 * 99).map(route).collect::<Value>()});
            let manager = json!({
                "@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
                "stat_prefix": "a", "route_config": {"virtual_hosts": [host]},
            });
            let listener = json!({
                "address": {"socket_address": {"address": "127.0.0.1", "port_value": 0}},
                "filter_chains": [{"filters": [{"name": "http", "typed_config": manager}]}],
            });
            let file = tempfile::Builder::new().suffix(".json").tempfile().unwrap();
            std::fs::write(&file, json!({"static_resources": {"listeners": [listener]}}).to_string()).unwrap();
            let mut envoy = Command::new(String::from_utf8_lossy(&envoy).trim());
            envoy.args(["--mode", "validate", "-c"]).arg(file.path()).output().unwrap().status.success()
        };
        assert_eq!((accepts(cohort), accepts(scattered_cohort)), (true, false));
    }

    /// As Serin 0.2.0 writes them.
    const AT_1_PERCENT: &str = "^.*([4][8]|[dD][7]|[eE][4])$";
    const AT_3_PERCENT: &str = "^.*([2][0]|[4][8]|[5][cC]|[7][6]|[9][fF]|[bB][3]|[dD][7]|[eE][4])$";
}
