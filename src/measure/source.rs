//! The trait through which the controller takes measurements.

use async_trait::async_trait;

use super::no_value::NoValue;
use super::{Credentials, MeasurementAccess, Observation, SessionApi, access, connections};
use crate::api::MetricQuery;
use crate::rollout::input::measurement::{MeasuredDetails, MeasuredQuantity, MeasuredValue, MeasurementRequest};

/// The value of a measurement or why there is none, and what is behind either.
pub(super) type MeasurementAttempt = (Result<MeasuredValue, String>, MeasuredDetails);

/// Takes measurements. Serin calls only [`Self::attempt`] and [`Self::signing_keys`]. The other
/// methods remain for programs that were written before `attempt` existed.
#[async_trait]
pub trait MetricSource: Send + Sync {
    /// Takes one measurement of any kind. The default serves sources that implement only the
    /// earlier methods, and returns neither samples nor cases.
    ///
    /// # Errors
    /// Why there is no value, for people.
    async fn observe(
        &self,
        request: &MeasurementRequest,
        access: &dyn MeasurementAccess,
    ) -> Result<Observation, String> {
        let measured = match &request.quantity {
            MeasuredQuantity::Metric { query: MetricQuery::ArenaEval { evaluation }, .. } => {
                self.score(request, evaluation, access.session_api().await).await
            }
            MeasuredQuantity::Metric { query, credentials } => {
                self.measure(request, query, access::credentials(access, credentials.as_deref()).await?.as_ref()).await
            }
            MeasuredQuantity::Conversations(cases) => {
                self.measure(request, &MetricQuery::Conversation(Box::new(cases.query.clone())), None).await
            }
            MeasuredQuantity::Connections(side) => {
                self.count_connections(&connections::addresses(&access.pods(*side).await?)).await
            }
        };
        measured.map(Observation::from)
    }

    /// Like [`Self::observe`], but an error has details too.
    async fn attempt(&self, request: &MeasurementRequest, access: &dyn MeasurementAccess) -> MeasurementAttempt {
        into_attempt(self.observe(request, access).await.map_err(NoValue::from))
    }

    /// The keys with which an OIDC issuer signs its tokens, as a JSON Web Key Set.
    ///
    /// # Errors
    /// Why there are none, for people.
    async fn signing_keys(&self, issuer: &str) -> Result<String, String>;

    /// The current value of a metric. The credentials are only sent to their own server.
    ///
    /// # Errors
    /// Why there is no value, for people.
    async fn measure(
        &self,
        request: &MeasurementRequest,
        query: &MetricQuery,
        credentials: Option<&Credentials>,
    ) -> Result<MeasuredValue, String>;

    /// The average score of an evaluation of the candidate. `session_api` is an error if it was not
    /// found.
    ///
    /// # Errors
    /// Why there is no score, for people.
    async fn score(
        &self,
        request: &MeasurementRequest,
        evaluation: &str,
        session_api: Result<SessionApi, String>,
    ) -> Result<MeasuredValue, String>;

    /// The open connections of pods. `pods` has the addresses of their metrics ports.
    ///
    /// # Errors
    /// If no pod answers.
    async fn count_connections(&self, pods: &[String]) -> Result<MeasuredValue, String>;
}

pub(super) fn into_attempt(observed: Result<Observation, NoValue>) -> MeasurementAttempt {
    match observed {
        Ok(Observation { measured, details }) => (Ok(measured), details),
        Err(NoValue { why, lacks_data }) => (Err(why), MeasuredDetails { lacks_data, ..MeasuredDetails::default() }),
    }
}
