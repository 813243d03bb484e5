//! How routes split the traffic: by weight, and before that by headers. Each router writes this in
//! its own words.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::api::agent_runtime::text;
use crate::ids::{RolloutId, Weight};
use crate::object::short_hash;

/// The request header that tells the facade which version the route has chosen.
pub(crate) const VARIANT_HEADER: &str = "x-omnia-variant";

/// The name of the rule for `previewHeader`.
pub(crate) const PREVIEW: &str = "preview";

/// The names of all rules.
pub(crate) const RULE_NAMES: [&str; 3] = [PREVIEW, "cohort", "others"];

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
pub(crate) struct HeaderRule {
    pub(crate) name: &'static str,
    pub(crate) header: String,
    /// The whole value, or an anchored regular expression.
    pub(crate) value: String,
    pub(crate) is_regex: bool,
    pub(crate) is_for_candidate: bool,
}

/// What the routes of an agent say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Split {
    /// The candidate's share of the requests that no rule is for.
    pub(crate) weight: Weight,
    /// The first that matches counts.
    pub(crate) rules: Vec<HeaderRule>,
}

impl HeaderRouting {
    pub(super) fn read(rollout: &Value) -> Self {
        let header = |pointer| text(rollout, pointer).map(|name| name.to_ascii_lowercase());
        Self {
            user_header: header("/stickySession/hashOn").filter(|_| rollout["stickySession"]["pinVersion"] == true),
            preview: header("/trafficRouting/previewHeader/name")
                .zip(text(rollout, "/trafficRouting/previewHeader/value")),
        }
    }

    /// The most rules that [`Self::split`] returns.
    pub(crate) fn max_rules(&self) -> usize {
        usize::from(self.preview.is_some()) + 2 * usize::from(self.user_header.is_some())
    }

    /// The split of a rollout at `weight`.
    pub(crate) fn split(&self, rollout: &RolloutId, weight: Weight, has_preview: bool) -> Split {
        let rule = |name, header: &String, value, is_regex, is_for_candidate| HeaderRule {
            name,
            header: header.clone(),
            value,
            is_regex,
            is_for_candidate,
        };
        let preview = self.preview.iter().filter(|_| has_preview);
        let mut rules: Vec<_> =
            preview.map(|(header, value)| rule(PREVIEW, header, value.clone(), false, true)).collect();
        if let Some(header) = self.user_header.as_ref().filter(|_| weight != Weight::ZERO && weight != Weight::FULL) {
            rules.push(rule(RULE_NAMES[1], header, cohort(rollout, weight), true, true));
            rules.push(rule(RULE_NAMES[2], header, "^.+$".to_owned(), true, false));
        }
        Split { weight, rules }
    }
}

/// The ids of the users who get the candidate, by their last two characters.
///
/// Of the 256 endings of a hexadecimal id, 100 are those of a decimal id too. Each group gives its
/// share, in an order that only depends on the rollout. So a greater weight only adds users.
fn cohort(rollout: &RolloutId, weight: Weight) -> String {
    let mut endings: Vec<(u32, u32)> = (0..256).map(|ending| (ending / 16, ending % 16)).collect();
    endings.sort_by_cached_key(|ending| short_hash(format!("{rollout}{ending:?}").as_bytes()));
    let (decimal, others): (Vec<_>, Vec<_>) = endings.into_iter().partition(|(a, b)| *a < 10 && *b < 10);
    let share = |group: &[(u32, u32)]| group[..(group.len() * weight.percent() as usize + 50) / 100].to_vec();
    let digit = |digit: u32| if digit < 10 { digit.to_string() } else { format!("{digit:x}{digit:X}") };
    let mut by_first: BTreeMap<u32, String> = BTreeMap::new();
    let mut chosen = [share(&decimal), share(&others)].concat();
    chosen.sort_unstable();
    chosen.into_iter().for_each(|(first, last)| by_first.entry(first).or_default().push_str(&digit(last)));
    let groups: Vec<String> = by_first.into_iter().map(|(first, last)| format!("[{}][{last}]", digit(first))).collect();
    format!("^.*({})$", groups.join("|"))
}

#[cfg(test)]
mod tests {
    use regex::Regex;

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
}
