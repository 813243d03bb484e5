//! Names, ids and units that many modules share. Each has a type of its own, so that the compiler
//! finds two that are swapped.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

macro_rules! text_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        ///
        /// Copies share their text.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(from = "String", into = "String")]
        pub struct $name(Arc<str>);

        impl $name {
            /// Wraps a text. Does not validate it.
            pub fn new(text: impl Into<String>) -> Self {
                Self(Arc::from(text.into()))
            }

            /// The text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self::new(text)
            }
        }

        impl From<$name> for String {
            fn from(id: $name) -> Self {
                id.as_str().to_owned()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

text_id!(
    /// The id of a git commit: 40 lower-case hex digits.
    CommitSha
);
text_id!(
    /// The id of a git blob. Equal ids mean equal contents.
    BlobId
);
text_id!(
    /// The short name of a branch, such as `main` or `serin/status/prod`.
    BranchName
);
text_id!(
    /// A relative path in a repository, with `/` and without `..`.
    TreePath
);
text_id!(
    /// The name of a source in the settings. A source is one repository, branch and path.
    SourceName
);
text_id!(
    /// The name of this cluster in the settings. It is part of the name of the status branch.
    ClusterName
);
text_id!(
    /// `metadata.uid` of an object. A new object with the same name has another uid.
    Uid
);
text_id!(
    /// The unique id of a rollout, used in commit trailers, the status and the history.
    RolloutId
);
text_id!(
    /// The digest of what a version of an agent runs.
    Digest
);

impl RolloutId {
    /// The id of the rollout of `candidate` that is the `number`th of its agent.
    pub fn of(started_at: jiff::Timestamp, candidate: &Digest, number: u64) -> Self {
        Self::new(format!("{}-{}-{number}", started_at.strftime("%Y%m%dt%H%M%S"), candidate.start()))
    }

    /// When the rollout started, to the second.
    pub fn started_at(&self) -> Option<jiff::Timestamp> {
        format!("{}Z", self.as_str().split('-').next()?).parse().ok()
    }

    /// Whether the id shows that the rollout is of another version than `candidate`.
    pub fn is_of_other_than(&self, candidate: &Digest) -> bool {
        matches!(self.as_str().split('-').collect::<Vec<_>>()[..], [_, digest, _] if digest != candidate.start())
    }
}

impl Digest {
    fn start(&self) -> &str {
        self.as_str().get(..8).unwrap_or_default()
    }
}

impl TreePath {
    /// A path as people write it, without its empty parts and dots.
    pub fn normal(text: &str) -> Self {
        Self::new(Vec::from_iter(text.split('/').filter(|part| !["", "."].contains(part))).join("/"))
    }

    /// Whether one of two directories contains the other. An empty path is the whole repository.
    pub fn overlaps(&self, other: &Self) -> bool {
        let contains = |outer: &Self, inner: &Self| {
            let rest = inner.as_str().strip_prefix(outer.as_str());
            outer.as_str().is_empty() || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        contains(self, other) || contains(other, self)
    }
}

impl CommitSha {
    /// The first ten digits, for people.
    pub fn short(&self) -> &str {
        &self.0[..self.0.floor_char_boundary(10)]
    }
}

/// The namespace and name of an AgentRuntime.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AgentKey {
    pub namespace: String,
    pub name: String,
}

impl AgentKey {
    /// The agent `name` in `namespace`.
    pub fn new(namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self { namespace: namespace.into(), name: name.into() }
    }
}

impl fmt::Display for AgentKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// A share of traffic: 0 to 100 percent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "u64", into = "u64")]
pub struct Weight(u8);

impl Weight {
    /// The candidate gets no traffic.
    pub const ZERO: Self = Self(0);
    /// The candidate gets all traffic.
    pub const FULL: Self = Self(100);

    /// A weight of `percent`. `None` if that is more than 100.
    pub fn new(percent: u64) -> Option<Self> {
        u8::try_from(percent).ok().filter(|p| *p <= 100).map(Self)
    }

    /// The weight in percent.
    pub fn percent(self) -> u32 {
        u32::from(self.0)
    }

    /// The candidate's weight if traffic is spread evenly over these pods. Zero without pods.
    pub fn from_pods(candidate: u32, stable: u32) -> Self {
        let (candidate, total) = (u64::from(candidate), u64::from(candidate) + u64::from(stable));
        (200 * candidate + total).checked_div(2 * total).map_or(Self::ZERO, |n| Self::new(n).unwrap_or(Self::FULL))
    }

    /// How many pods this weight needs, if `total` pods serve all traffic. Rounds up.
    pub fn pods_at_least(self, total: u32) -> u32 {
        u32::try_from((u64::from(total) * u64::from(self.0)).div_ceil(100)).unwrap_or(total)
    }

    /// How many of `total` pods come closest to this weight. Rounds half up.
    pub fn nearest_pods(self, total: u32) -> u32 {
        u32::try_from((2 * u64::from(total) * u64::from(self.0) + 100) / 200).unwrap_or(total)
    }
}

impl TryFrom<u64> for Weight {
    type Error = String;

    fn try_from(percent: u64) -> Result<Self, String> {
        Self::new(percent).ok_or_else(|| format!("invalid weight {percent}: must be between 0 and 100"))
    }
}

impl From<Weight> for u64 {
    fn from(weight: Weight) -> Self {
        weight.0.into()
    }
}

impl fmt::Display for Weight {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// The value of a metric. Never NaN or infinite, so that a comparison always has a meaning.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(try_from = "f64")]
pub struct MetricValue(f64);

impl Eq for MetricValue {}

impl MetricValue {
    pub const ZERO: Self = Self(0.0);

    /// Wraps a number. `None` if it is NaN or infinite.
    pub fn new(value: f64) -> Option<Self> {
        value.is_finite().then_some(Self(value))
    }

    /// The number.
    pub fn get(self) -> f64 {
        self.0
    }
}

impl TryFrom<f64> for MetricValue {
    type Error = String;

    fn try_from(value: f64) -> Result<Self, String> {
        Self::new(value).ok_or_else(|| format!("invalid value {value}: must be finite"))
    }
}

/// Whole numbers have no decimal point, as in the responses of the API server. Otherwise each value
/// that is read back would seem changed.
impl Serialize for MetricValue {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = self.0.to_string();
        match text.parse::<i64>() {
            Ok(whole) => serializer.serialize_i64(whole),
            Err(_) => serializer.serialize_f64(self.0),
        }
    }
}

/// Shows up to six digits, as `%g` does.
impl fmt::Display for MetricValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rounded = format!("{:.5e}", self.0).parse().unwrap_or(self.0);
        if rounded != 0.0 && !(1e-5..1e15).contains(&rounded.abs()) {
            return write!(f, "{rounded:e}");
        }
        write!(f, "{rounded}")
    }
}

/// The ServiceAccount of a tenant. A source that has one can do no more than this account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantAccount {
    /// Its namespace. `None`: that of each object.
    pub namespace: Option<String>,
    pub name: String,
}

impl TenantAccount {
    /// The user name of the account that writes objects in `namespace`.
    pub fn user(&self, namespace: &str) -> String {
        format!("system:serviceaccount:{}:{}", self.namespace.as_deref().unwrap_or(namespace), self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_overlap_if_one_contains_the_other() {
        let overlap = |one: &str, other: &str| TreePath::new(one).overlaps(&TreePath::new(other));
        assert!(overlap("", "prod") && overlap("prod", "") && overlap("prod", "prod") && overlap("prod/a", "prod"));
        assert!(!overlap("prod", "production") && !overlap("prod/a", "prod/b"));
    }

    #[test]
    fn a_metric_value_is_shown_with_six_digits() {
        for (value, shown) in [
            (0.05, "0.05"),
            (1.0 / 3.0, "0.333333"),
            (-12.5, "-12.5"),
            (0.1 + 0.2, "0.3"),
            (1_234_567.0, "1234570"),
            (0.0, "0"),
            (1.5e-9, "1.5e-9"),
            (2e300, "2e300"),
        ] {
            assert_eq!(MetricValue::new(value).unwrap().to_string(), shown);
        }
        let written = |value| serde_json::to_string(&MetricValue::new(value).unwrap()).unwrap();
        assert_eq!([0.0, -0.0, 5.0, -3.0, 0.25, 1e30].map(written), ["0", "0", "5", "-3", "0.25", "1e+30"]);
        assert_eq!(MetricValue::new(f64::NAN), None);
        assert_eq!(MetricValue::new(f64::INFINITY), None);
    }
}
