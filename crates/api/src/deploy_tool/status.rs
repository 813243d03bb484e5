//! What the status of a Kustomization, a HelmRelease or an Application says about its revisions.

use std::ops::RangeInclusive;

use jiff::Timestamp;
use serde_json::Value;

use serin_base::ids::CommitSha;
use serin_base::object::{Kind, Object, ObjectKey};

/// Flux and Argo CD set these before they apply a revision.
const REQUESTED: [&str; 3] = [
    "/status/lastAttemptedRevision",
    "/status/operationState/operation/sync/revision",
    "/status/operationState/operation/sync/revisions",
];

/// A manual sync of Argo CD can name a branch, and then only its result has the commit.
const SYNCED: [&str; 2] = ["/status/operationState/syncResult/revision", "/status/operationState/syncResult/revisions"];

/// Argo CD's are the compared revisions, so they count only while it is in sync.
const APPLIED: [&str; 3] = ["/status/lastAppliedRevision", "/status/sync/revision", "/status/sync/revisions"];

const COMMIT_CHARS: usize = 40;
const ABBREVIATED_CHARS: RangeInclusive<usize> = 7..=COMMIT_CHARS;

/// A revision such as `main@sha1:HASH`, `latest@sha256:DIGEST` or `1.2.3+SHORT_HASH`.
#[derive(Clone)]
pub struct ToolRevision {
    pub text: String,
    /// The revision that an artifact or a rendered branch was made from.
    origin: Option<String>,
}

impl ToolRevision {
    pub fn new(text: &str) -> Self {
        Self { text: text.to_owned(), origin: None }
    }

    /// The hash that may name its commit. It can be abbreviated.
    pub fn hash(&self) -> Option<String> {
        let mut hashes = hex_words(self.origin.as_ref().unwrap_or(&self.text));
        hashes.rfind(|word| ABBREVIATED_CHARS.contains(&word.len())).map(str::to_ascii_lowercase)
    }

    /// Its commit, if it has a full hash.
    pub fn commit(&self) -> Option<CommitSha> {
        self.hash().filter(|hash| hash.len() == COMMIT_CHARS).map(CommitSha::new)
    }

    /// Whether it is a commit or a digest, and not a name such as the version of a chart.
    pub fn identifies_content(&self) -> bool {
        hex_words(&self.text).any(|word| word.len() >= COMMIT_CHARS)
    }

    /// Whether it is this version of a chart. Flux adds build metadata.
    pub fn is_version(&self, version: &str) -> bool {
        self.text.trim_start_matches('v').split('+').next() == version.trim_start_matches('v').split('+').next()
    }
}

fn hex_words(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric());
    words.filter(|word| word.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// A live Kustomization, HelmRelease or Application. The last has a revision for each source.
#[derive(Clone, Copy)]
pub struct ToolStatus<'a>(pub &'a Object);

impl ToolStatus<'_> {
    /// The revisions that it has begun to apply.
    pub fn attempted(self) -> Vec<ToolRevision> {
        let attempted = match self.is_refreshed() {
            true if self.has_earlier_result() => self.revisions(&APPLIED),
            true => self.revisions(&SYNCED),
            false => self.revisions(&[&REQUESTED[..], &SYNCED].concat()),
        };
        if attempted.is_empty() { self.applied() } else { attempted }
    }

    /// The revisions that the cluster has completely.
    pub fn applied(self) -> Vec<ToolRevision> {
        if self.is_in_sync() { self.compared() } else { Vec::new() }
    }

    /// The revisions that it has compared with the cluster.
    pub(super) fn compared(self) -> Vec<ToolRevision> {
        self.revisions(if self.is_helm_release() { &REQUESTED } else { &APPLIED })
    }

    pub fn is_in_sync(self) -> bool {
        let Self(object) = self;
        if let Some(sync) = object.at("/status/sync") {
            let is_compared =
                |field: &str| object.spec().get(field).is_none_or(|source| sync["comparedTo"][field] == *source);
            return sync["status"] == "Synced" && is_compared("source") && is_compared("sources");
        }
        object.integer("/status/observedGeneration") == Some(object.generation())
            && object.condition("Ready").is_some_and(|ready| ready["status"] == "True")
    }

    /// Whether it is a suspended object of Flux. Flux then applies no edit of the spec, but still
    /// updates `observedGeneration`.
    pub fn is_suspended(self) -> bool {
        self.0.spec()["suspend"] == true
    }

    /// Whether a health check, a test or a hook still runs or has failed, so that dependents wait.
    pub fn holds_release(self) -> bool {
        let Self(object) = self;
        if self.is_helm_release() {
            return !self.is_in_sync();
        }
        let attempted = object.text("/status/lastAttemptedRevision");
        attempted.is_some() && attempted != object.text("/status/lastAppliedRevision")
            || object.text("/status/operationState/phase").is_some_and(|phase| phase != "Succeeded")
    }

    /// The last revision of a Kustomization that has passed its health checks.
    pub fn last_passed(self) -> Option<ToolRevision> {
        self.revisions(&["/status/lastAppliedRevision"]).pop()
    }

    /// Whether its only inputs are packaged charts and values.
    pub fn deploys_only_charts(self) -> bool {
        let attempted = self.attempted();
        self.is_helm_release() || !attempted.is_empty() && !attempted.iter().any(ToolRevision::identifies_content)
    }

    /// Whether its own spec does not fix the version of its chart, so that it may upgrade without a
    /// commit.
    pub fn has_floating_chart(self) -> bool {
        let spec = self.0.spec();
        // Another object selects the chart, such as an OCIRepository. Only those have a digest.
        if spec["chartRef"].is_object() || self.0.text("/status/lastAttemptedRevisionDigest").is_some() {
            return true;
        }
        let sources = self.list("/spec/sources").iter().chain([&spec["source"], &spec["chart"]["spec"]]);
        let mut charts =
            sources.filter(|source| source["chart"].is_string() && source["sourceRef"]["kind"] != "GitRepository");
        charts.any(|chart| {
            let version = chart["targetRevision"].as_str().or(chart["version"].as_str()).unwrap_or_default();
            semver::Version::parse(version.trim_start_matches('v')).is_err()
        })
    }

    /// The objects in `valuesFrom`. A HelmRelease reads them only at its interval.
    pub fn values_sources(self) -> Vec<ObjectKey> {
        let key = |source: &Value| {
            let kind = if source["kind"] == "Secret" { Kind::SECRET } else { Kind::CONFIG_MAP };
            Some(ObjectKey::new(kind, self.0.namespace(), source["name"].as_str()?))
        };
        self.list("/spec/valuesFrom").iter().filter_map(key).collect()
    }

    /// Whether it has upgraded since the last write to one of its [`Self::values_sources`].
    /// `None`: that object does not exist.
    pub fn has_read(self, values: Option<&Object>) -> bool {
        let time = |value: &Value| value.as_str()?.parse::<Timestamp>().ok();
        let Some(upgraded) = self.0.at("/status/history/0/lastDeployed").and_then(time) else { return false };
        let Some(values) = values else { return true };
        let writes = values.at("/metadata/managedFields").and_then(Value::as_array).into_iter().flatten();
        writes.filter_map(|write| time(&write["time"])).max().is_some_and(|written| written <= upgraded)
    }

    fn revisions(self, fields: &[&str]) -> Vec<ToolRevision> {
        let texts = fields.iter().flat_map(|field| self.0.texts(field));
        texts.map(|text| ToolRevision { text: text.to_owned(), origin: self.origin_of(text) }).collect()
    }

    fn origin_of(self, revision: &str) -> Option<String> {
        let status = self.0.at("/status")?;
        let mut records = vec![(status, "lastAppliedRevision", "lastAppliedOriginRevision")];
        // After a failed health check, only the history of a Kustomization has the origin.
        for entry in self.list("/status/history") {
            records.push((&entry["metadata"], "revision", "originRevision"));
        }
        records.push((&status["sourceHydrator"]["lastSuccessfulOperation"], "hydratedSHA", "drySHA"));
        records.retain(|(record, made, _)| record[made] == revision);
        records.into_iter().find_map(|(record, _, origin)| Some(record[origin].as_str()?.to_owned()))
    }

    pub(super) fn list(&self, pointer: &str) -> &[Value] {
        self.0.at(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
    }

    pub(super) fn is_helm_release(self) -> bool {
        self.0.kind().kind == "HelmRelease"
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_read_if_the_last_upgrade_is_not_older_than_their_last_write() {
        let time = |second: u8| format!("2026-01-01T00:00:0{second}Z");
        let mut values = Object::bare(&ObjectKey::new(Kind::CONFIG_MAP, "shop", "values"));
        values.set(&["metadata", "managedFields"], json!([{"time": time(5)}, {"time": time(1)}]));
        let mut release = values.clone();
        for (upgraded, has_read) in [(4, false), (5, true)] {
            release.set(&["status", "history"], json!([{"lastDeployed": time(upgraded)}]));
            assert_eq!(ToolStatus(&release).has_read(Some(&values)), has_read);
        }
    }
}
