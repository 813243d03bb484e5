//! The trait through which the controller takes measurements.

use async_trait::async_trait;

use super::no_value::NoValue;
use super::{MeasurementAccess, Observation};
use serin_measurement::request::{MeasuredDetails, MeasuredValue, MeasurementRequest};

/// The value of a measurement or why there is none, and what is behind either.
pub type MeasurementAttempt = (Result<MeasuredValue, String>, MeasuredDetails);

/// Takes measurements.
#[async_trait]
pub trait MetricSource: Send + Sync {
    async fn attempt(&self, request: &MeasurementRequest, access: &dyn MeasurementAccess) -> MeasurementAttempt;

    /// The keys with which an OIDC issuer signs its tokens, as a JSON Web Key Set.
    async fn signing_keys(&self, issuer: &str) -> Result<String, String>;
}

pub fn into_attempt(observed: Result<Observation, NoValue>) -> MeasurementAttempt {
    match observed {
        Ok(Observation { measured, details }) => (Ok(measured), details),
        Err(NoValue { why, error, retry_after }) => {
            (Err(why), MeasuredDetails { error: Some(error), retry_after, ..MeasuredDetails::default() })
        }
    }
}
