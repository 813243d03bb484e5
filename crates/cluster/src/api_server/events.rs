//! Records Kubernetes Events (`events.k8s.io/v1`).

use std::borrow::Cow;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::request::{ApiOperation, Http, RequestTarget};
use crate::ClusterError;
use serin_base::object::{EventRecord, EventType, Kind};
use serin_io::clock::{Clock, SystemClock};

const EVENT: Kind =
    Kind { group: Cow::Borrowed("events.k8s.io"), version: Cow::Borrowed("v1"), kind: Cow::Borrowed("Event") };

/// The maximum length of a note in the API, in bytes.
const MAX_NOTE_BYTES: usize = 1024;

pub(super) async fn record(http: &Http, event: &EventRecord) -> Result<(), ClusterError> {
    let namespace = if event.about.namespace.is_empty() { "default" } else { &event.about.namespace };
    let target = RequestTarget { kind: &EVENT, namespace, name: "" };
    let path = format!("/apis/{}/namespaces/{namespace}/events", EVENT.api_version());
    let body = body(event, namespace, SystemClock.now());
    http.send_to(path, &target, &ApiOperation::Create { body: &body }).await.map(drop)
}

fn body(event: &EventRecord, namespace: &str, now: Timestamp) -> Value {
    json!({
        "apiVersion": EVENT.api_version(),
        "kind": EVENT.kind,
        "metadata": {"generateName": format!("{}-", event.about.name), "namespace": namespace},
        "eventTime": micro_time(now),
        "reportingController": "serin.dev/serin",
        "reportingInstance": "serin",
        "type": event_type(event),
        "reason": event.reason,
        "action": event.reason,
        "note": event.message[..event.message.floor_char_boundary(MAX_NOTE_BYTES)],
        "regarding": {
            "apiVersion": event.about.kind.api_version(),
            "kind": event.about.kind.kind,
            "namespace": event.about.namespace,
            "name": event.about.name,
            "uid": event.uid.as_str(),
        },
    })
}

fn event_type(event: &EventRecord) -> &'static str {
    match event.event_type {
        EventType::Normal => "Normal",
        EventType::Warning => "Warning",
    }
}

fn micro_time(time: Timestamp) -> String {
    format!("{time:.6}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_microseconds() {
        let time: Timestamp = "2026-01-02T03:04:05.6Z".parse().expect("a time");
        assert_eq!(micro_time(time), "2026-01-02T03:04:05.600000Z");
    }
}
