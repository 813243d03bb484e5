//! What an [`super::ApiServer`] watches.

use std::sync::Arc;
use std::time::Duration;

use super::request::RequestOutcome;
use serin_base::object::{Kind, Object};
use serin_manifest::Namespaces;

/// Options of an [`super::ApiServer`].
#[derive(Clone)]
pub struct ApiServerOptions {
    /// The kinds whose reads are answered from a watch. Other kinds cost a request for each read.
    pub watches: Vec<WatchedKind>,
    /// The watched namespaces. There is one watch for each kind, and for each namespace unless all
    /// are watched.
    pub namespaces: Namespaces,
    /// How often Serin looks for a CRD that is not installed.
    pub recheck: Duration,
    /// Called after each request, for metrics.
    pub observer: Option<RequestObserver>,
}

/// See [`ApiServerOptions::observer`].
pub type RequestObserver = Arc<dyn Fn(&RequestOutcome<'_>) + Send + Sync>;

impl ApiServerOptions {
    /// Watches these kinds in all namespaces.
    pub fn watching(watches: Vec<WatchedKind>) -> Self {
        Self { watches, namespaces: Namespaces::Any, recheck: Duration::from_secs(30), observer: None }
    }
}

/// A watched kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedKind {
    pub(crate) kind: Kind,
    label: Option<(&'static str, LabelRule)>,
    /// Whether Serin can work without it if RBAC forbids the watch.
    pub(super) is_optional: bool,
    /// Whether its objects are in no namespace.
    pub(super) is_cluster_scoped: bool,
    pub(super) indexes: Vec<&'static str>,
    /// Whether Serin never writes its objects.
    pub(super) is_read_only: bool,
}

/// What a watch requires of a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LabelRule {
    Equals(&'static str),
    Exists,
    Absent,
}

impl WatchedKind {
    /// Watches all objects of `kind`.
    pub fn all(kind: Kind) -> Self {
        Self {
            kind,
            label: None,
            is_optional: false,
            is_cluster_scoped: false,
            indexes: Vec::new(),
            is_read_only: false,
        }
    }

    /// Watches the objects with a label. Others are hidden from `get` and `list`.
    pub fn labelled(kind: Kind, label: (&'static str, &'static str)) -> Self {
        Self { label: Some((label.0, LabelRule::Equals(label.1))), ..Self::all(kind) }
    }

    /// This watch, and one of the objects with any value of `label`. A selector cannot say "or".
    pub fn or_with_label(self, label: &'static str) -> [Self; 2] {
        [self.clone(), Self { label: Some((label, LabelRule::Exists)), ..self }]
    }

    /// Watches the objects without a label.
    pub(super) fn without_label(kind: Kind, label: &'static str) -> Self {
        Self { label: Some((label, LabelRule::Absent)), ..Self::all(kind) }
    }

    /// Does not wait for the watch if RBAC forbids it.
    #[must_use]
    pub fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    /// Watches objects that are in no namespace.
    #[must_use]
    pub fn cluster_scoped(self) -> Self {
        Self { is_cluster_scoped: true, ..self }
    }

    /// Stores only the managers' names in `metadata.managedFields`. Only a writer needs the rest,
    /// which can be half of an object.
    #[must_use]
    pub fn read_only(self) -> Self {
        Self { is_read_only: true, ..self }
    }

    /// Adds an index for [`crate::ClusterReader::list_where`] on the JSON pointer `field`.
    #[must_use]
    pub fn indexed_by(mut self, field: &'static str) -> Self {
        self.indexes.push(field);
        self
    }

    /// The label selector of the watch.
    pub(super) fn selector(&self) -> Option<String> {
        self.label.map(|(name, rule)| match rule {
            LabelRule::Equals(value) => format!("{name}={value}"),
            LabelRule::Exists => name.to_owned(),
            LabelRule::Absent => format!("!{name}"),
        })
    }

    /// The label selector of the hidden objects. `None` if the watch shows all.
    pub(super) fn hidden_selector(&self) -> Option<String> {
        self.label.map(|(name, rule)| match rule {
            LabelRule::Equals(value) => format!("{name}!={value}"),
            LabelRule::Exists => format!("!{name}"),
            LabelRule::Absent => name.to_owned(),
        })
    }

    /// Whether the watch shows `object`.
    pub(super) fn selects(&self, object: &Object) -> bool {
        self.label.is_none_or(|(name, rule)| match rule {
            LabelRule::Equals(value) => object.label(name) == Some(value),
            LabelRule::Exists => object.label(name).is_some(),
            LabelRule::Absent => object.label(name).is_none(),
        })
    }
}
