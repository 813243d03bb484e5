//! The metric source with a method for each kind of measurement.

use std::sync::Arc;

use async_trait::async_trait;

use crate::api::MetricQuery;
use crate::measure::no_value::NoValue;
use crate::measure::simulated::no_connections;
use crate::measure::source::{self, MeasurementAttempt, into_attempt};
use crate::measure::{
    Credentials, HttpMetricSource, MeasurementAccess, Observation, SessionApi, SimulatedMetrics, access, connections,
};
use crate::released::measurement_request::{MeasuredQuantity, MeasurementRequest};
use crate::rollout::input::measurement::{self, MeasuredValue};

/// Decides the result of each measurement.
pub type MetricScript = Box<dyn FnMut(&MeasurementRequest) -> Result<MeasuredValue, String> + Send>;

impl SimulatedMetrics {
    /// Replaces the script.
    pub fn set_script(&self, mut script: MetricScript) {
        self.set_values(Box::new(move |request| script(&MeasurementRequest::of(request))));
    }
}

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

#[async_trait]
impl source::MetricSource for Arc<dyn MetricSource> {
    async fn attempt(
        &self,
        request: &measurement::MeasurementRequest,
        access: &dyn MeasurementAccess,
    ) -> MeasurementAttempt {
        let released = MeasurementRequest::of(request);
        if released.to_successor() != *request {
            let why = "this program's metric source does not support `params`, `body` or `totalPath`";
            return into_attempt(Err(why.to_owned().into()));
        }
        MetricSource::attempt(&**self, &released, access).await
    }

    async fn signing_keys(&self, issuer: &str) -> Result<String, String> {
        MetricSource::signing_keys(&**self, issuer).await
    }
}

#[async_trait]
impl MetricSource for HttpMetricSource {
    async fn observe(
        &self,
        request: &MeasurementRequest,
        access: &dyn MeasurementAccess,
    ) -> Result<Observation, String> {
        Ok(self.take(&request.to_successor(), access).await?)
    }

    async fn attempt(&self, request: &MeasurementRequest, access: &dyn MeasurementAccess) -> MeasurementAttempt {
        source::MetricSource::attempt(self, &request.to_successor(), access).await
    }

    async fn signing_keys(&self, issuer: &str) -> Result<String, String> {
        source::MetricSource::signing_keys(self, issuer).await
    }

    async fn measure(
        &self,
        _request: &MeasurementRequest,
        query: &MetricQuery,
        credentials: Option<&Credentials>,
    ) -> Result<MeasuredValue, String> {
        Ok(self.ask(&query.to_successor(), credentials).await?.measured)
    }

    async fn score(
        &self,
        _request: &MeasurementRequest,
        evaluation: &str,
        session_api: Result<SessionApi, String>,
    ) -> Result<MeasuredValue, String> {
        Ok(self.scores(evaluation, &session_api?).await?.measured)
    }

    async fn count_connections(&self, pods: &[String]) -> Result<MeasuredValue, String> {
        connections::count(&self.client, pods).await
    }
}

#[async_trait]
impl MetricSource for SimulatedMetrics {
    async fn observe(
        &self,
        request: &MeasurementRequest,
        access: &dyn MeasurementAccess,
    ) -> Result<Observation, String> {
        Ok(self.take(&request.to_successor(), access).await?)
    }

    async fn attempt(&self, request: &MeasurementRequest, access: &dyn MeasurementAccess) -> MeasurementAttempt {
        source::MetricSource::attempt(self, &request.to_successor(), access).await
    }

    async fn signing_keys(&self, issuer: &str) -> Result<String, String> {
        source::MetricSource::signing_keys(self, issuer).await
    }

    async fn measure(
        &self,
        request: &MeasurementRequest,
        _query: &MetricQuery,
        _credentials: Option<&Credentials>,
    ) -> Result<MeasuredValue, String> {
        (self.script.lock())(&request.to_successor())
    }

    async fn score(
        &self,
        request: &MeasurementRequest,
        _evaluation: &str,
        _session_api: Result<SessionApi, String>,
    ) -> Result<MeasuredValue, String> {
        (self.script.lock())(&request.to_successor())
    }

    async fn count_connections(&self, _pods: &[String]) -> Result<MeasuredValue, String> {
        Ok(no_connections())
    }
}
