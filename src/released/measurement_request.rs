//! A request for a measurement, with the released query.

use jiff::Timestamp;

use crate::api::MetricQuery;
use crate::rollout::input::measurement::{self, ConversationRequest, MeasurementTarget};
use crate::workload::AgentSide;

/// A measurement that is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeasurementRequest {
    /// Identifies the measurement.
    pub target: MeasurementTarget,
    /// If this request is a retry, the time of the attempt that had no value.
    pub repeats: Option<Timestamp>,
    /// What to measure.
    pub quantity: MeasuredQuantity,
}

/// What a measurement is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MeasuredQuantity {
    /// A metric of a template.
    Metric {
        /// Where the value comes from, with all arguments replaced.
        query: MetricQuery,
        /// The name of the Secret with credentials for the query, in the agent's namespace.
        credentials: Option<String>,
    },
    /// The open connections of the pods of one version.
    Connections(AgentSide),
    /// A metric with the provider `conversation`.
    Conversations(Box<ConversationRequest>),
}

impl MeasurementRequest {
    pub(super) fn of(request: &measurement::MeasurementRequest) -> Self {
        let quantity = match request.quantity.clone() {
            measurement::MeasuredQuantity::Metric { query, credentials } => {
                MeasuredQuantity::Metric { query: MetricQuery::of(&query), credentials }
            }
            measurement::MeasuredQuantity::Connections(side) => MeasuredQuantity::Connections(side),
            measurement::MeasuredQuantity::Conversations(cases) => MeasuredQuantity::Conversations(cases),
        };
        convert!(request into MeasurementRequest { target, repeats; quantity })
    }

    pub(super) fn to_successor(&self) -> measurement::MeasurementRequest {
        let quantity = match self.quantity.clone() {
            MeasuredQuantity::Metric { query, credentials } => {
                measurement::MeasuredQuantity::Metric { query: query.to_successor(), credentials }
            }
            MeasuredQuantity::Connections(side) => measurement::MeasuredQuantity::Connections(side),
            MeasuredQuantity::Conversations(cases) => measurement::MeasuredQuantity::Conversations(cases),
        };
        convert!(self into measurement::MeasurementRequest { target, repeats; quantity })
    }
}
