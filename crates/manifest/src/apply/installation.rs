//! Which installation of Serin an object belongs to.

use std::fmt;

use serin_api::names::INSTALLATION_ANNOTATION;
use serin_base::object::{Object, ObjectKey};

/// An installation, named by its Lease. Processes with the same Lease are one installation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installation {
    pub lease: ObjectKey,
}

impl Installation {
    pub fn mark(&self, object: &mut Object) {
        object.set(&["metadata", "annotations", INSTALLATION_ANNOTATION], self.to_string());
    }

    pub fn has_marked(&self, live: &Object) -> bool {
        live.annotation(INSTALLATION_ANNOTATION) == Some(&self.to_string())
    }

    /// The other installation that has applied a `live` object.
    pub fn rival_of<'a>(&self, live: &'a Object) -> Option<&'a str> {
        live.annotation(INSTALLATION_ANNOTATION).filter(|_| !self.has_marked(live))
    }
}

impl fmt::Display for Installation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.lease.namespace, self.lease.name)
    }
}
