//! Reads the logs of both versions, and counts their errors by kind. No line is kept.

pub mod kinds;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use crate::Observation;
use crate::access::MeasurementAccess;
use kinds::ErrorFinder;
use serin_api::pods::LogWindow;
use serin_base::ids::MetricValue;
use serin_measurement::logs::{ErrorCount, LogFindings, LogRequest, LogSource};
use serin_measurement::request::{MeasuredDetails, MeasuredValue};
use serin_measurement::review::LoggedKind;
use serin_workload::AgentSide;

/// What one read gets of all logs of a version.
const MAX_BYTES: usize = 4 << 20;

/// The API server cuts off the end of a log, so a limit on lines has to select the newest ones.
const BYTES_PER_LINE: usize = 200;

/// How long a kind stays known after stable has logged it.
const MEMORY: SignedDuration = SignedDuration::from_hours(24);

/// Messages that start with a user's words have no end of kinds.
const MAX_KINDS: usize = 5000;

/// What the reads of one comparison have found so far.
#[derive(Default)]
pub struct LogLedger(Mutex<LoggedErrors>);

#[derive(Default)]
struct LoggedErrors {
    /// The time of the last line that was read, by pod and container.
    cursors: BTreeMap<(String, String), Timestamp>,
    candidate: KindCounts,
    stable: KindCounts,
    /// All kinds of stable, also from before the comparison.
    known: KindCounts,
}

#[derive(Default)]
struct KindCounts(BTreeMap<String, ErrorCount>);

impl KindCounts {
    /// Takes the errors in the order of their times.
    fn add(&mut self, at: Timestamp, kind: &LoggedKind) {
        if let Some(count) = self.0.get_mut(&kind.digest) {
            count.lines = count.lines.saturating_add(1);
            count.seconds += u32::from(at.as_second() > count.last.as_second());
            count.minutes += u32::from(at.as_second() / 60 > count.last.as_second() / 60);
            count.last = count.last.max(at);
        } else if self.0.len() < MAX_KINDS {
            let count = ErrorCount { kind: kind.clone(), lines: 1, seconds: 1, minutes: 1, first: at, last: at };
            self.0.insert(kind.digest.clone(), count);
        }
    }
}

/// An error, and whether it is from the time that is compared.
struct LoggedError {
    at: Timestamp,
    kind: LoggedKind,
    is_compared: bool,
}

/// Reads what both versions have logged since the last attempt at this measurement.
pub(crate) async fn measure(request: &LogRequest, access: &dyn MeasurementAccess) -> Observation {
    let ledger = &access.finished().logs;
    // The candidate comes first, so that an outage between the reads shows in stable's log.
    let of_candidate = ledger.read(AgentSide::Candidate, request, access).await;
    let of_stable = ledger.read(AgentSide::Stable, request, access).await;
    let has_stable = of_stable.is_ok() && !request.stable.is_empty();
    let logs = Some(LogFindings { has_stable, ..ledger.findings(&request.known, of_stable.and(of_candidate)) });
    let measured = MeasuredValue { value: MetricValue::ZERO, warnings: Vec::new() };
    Observation { measured, details: MeasuredDetails { logs, ..MeasuredDetails::default() } }
}

impl LogLedger {
    /// Counts the new lines of one version.
    pub(crate) async fn read(
        &self,
        side: AgentSide,
        request: &LogRequest,
        access: &dyn MeasurementAccess,
    ) -> Result<(), String> {
        let sources = if side == AgentSide::Stable { &request.stable } else { &request.candidate };
        let bytes = MAX_BYTES / sources.len().max(1);
        let reads = join_all(sources.iter().map(|source| self.errors_in(source, side, bytes, access))).await;
        let mut errors = Vec::from_iter(reads.iter().flatten().flatten());
        errors.sort_by_key(|error| error.at);
        let LoggedErrors { candidate, stable, known, .. } = &mut *self.0.lock();
        let compared = if side == AgentSide::Stable { stable } else { candidate };
        for error in errors {
            if side == AgentSide::Stable {
                known.add(error.at, &error.kind);
            }
            if error.is_compared {
                compared.add(error.at, &error.kind);
            }
        }
        reads.into_iter().try_for_each(|read| read.map(drop))
    }

    async fn errors_in(
        &self,
        source: &LogSource,
        side: AgentSide,
        bytes: usize,
        access: &dyn MeasurementAccess,
    ) -> Result<Vec<LoggedError>, String> {
        let key = (source.pod.clone(), source.container.clone());
        let cursor = self.0.lock().cursors.get(&key).copied();
        let history = if side == AgentSide::Stable { MEMORY } else { SignedDuration::ZERO };
        let since = cursor.unwrap_or_else(|| source.since.saturating_sub(history).unwrap_or(source.since));
        let window = |since| LogWindow {
            pod: &source.pod,
            container: &source.container,
            since,
            lines: bytes / BYTES_PER_LINE,
            bytes,
        };
        let mut text = access.log(window(since)).await?;
        // Long lines have used up the limit. The lines that are compared matter most.
        if since < source.since && text.len() >= bytes {
            text = format!("{text}\n{}", access.log(window(source.since)).await?);
        }
        let mut finder = ErrorFinder::default();
        let mut errors = Vec::new();
        let mut newest = cursor;
        for (at, line) in text.lines().filter_map(with_time) {
            // The API server takes whole seconds, so it repeats some lines.
            let kind = finder.kind_of(line).filter(|_| cursor.is_none_or(|cursor| at > cursor));
            errors.extend(kind.map(|kind| LoggedError { at, kind, is_compared: at >= source.since }));
            newest = newest.max(Some(at));
        }
        self.0.lock().cursors.extend(newest.map(|newest| (key, newest)));
        Ok(errors)
    }

    pub(crate) fn has_errors_of_candidate(&self) -> bool {
        !self.0.lock().candidate.0.is_empty()
    }

    /// After an error of the last `read`, no kind counts as new.
    pub(crate) fn findings(&self, also_known: &BTreeSet<String>, read: Result<(), String>) -> LogFindings {
        let LoggedErrors { candidate, stable, known, .. } = &*self.0.lock();
        let is_new = |digest: &String| read.is_ok() && !known.0.contains_key(digest) && !also_known.contains(digest);
        let is_gone = |count: &&ErrorCount| count.kind.name.is_none() && !candidate.0.contains_key(&count.kind.digest);
        let mut of_stable = Vec::from_iter(known.0.values());
        of_stable.sort_by_key(|count| Reverse(count.lines));
        LogFindings {
            new: candidate.0.values().filter(|count| is_new(&count.kind.digest)).cloned().collect(),
            gone: stable.0.values().filter(is_gone).map(|count| count.lines).sum(),
            has_stable: false,
            known: of_stable.into_iter().map(|count| count.kind.digest.clone()).collect(),
            unread: read.err(),
        }
    }

    /// Starts the counts again. The known kinds stay.
    pub(crate) fn start_over(&self) {
        let mut errors = self.0.lock();
        errors.candidate.0.clear();
        errors.stable.0.clear();
    }
}

/// The kubelet starts each line with its time.
fn with_time(line: &str) -> Option<(Timestamp, &str)> {
    let (time, rest) = line.split_once(' ')?;
    Some((time.parse().ok()?, rest))
}
