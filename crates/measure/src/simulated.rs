//! Measurements without a server, for simulations and the demo.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use parking_lot::Mutex;

use super::no_value::NoValue;
use crate::access::credentials;
use crate::conversation::logged_errors::reviewed;
use crate::conversation::{CaseScript, ConversationParties, ErrorBursts, RequestCounts, Respondent, stable_check};
use crate::logs;
use crate::source::{MeasurementAttempt, MetricSource, into_attempt};
use crate::{MeasurementAccess, Observation, Places};
use serin_api::analysis::MetricQuery;
use serin_api::analysis::conversation::{Answer, TestTurn, TokenCounts};
use serin_api::analysis::verdict::Samples;
use serin_api::analysis::verdict::comparison::PairCounts;
use serin_base::ids::MetricValue;
use serin_measurement::request::{
    ConversationPurpose, MeasuredDetails, MeasuredQuantity, MeasuredValue, MeasurementRequest, StableReply,
};
use serin_workload::AgentSide;

/// Decides the result of each measurement.
pub(crate) type MetricScript = Box<dyn FnMut(&MeasurementRequest) -> Result<MeasuredValue, String> + Send>;

/// The answer of one version to a message.
pub(crate) type AnswerScript = Arc<dyn Fn(AgentSide, &str) -> String + Send + Sync>;

/// How many samples each measurement of a share or of scores adds.
const NEW_SAMPLES: u32 = 20;

/// A source whose values come from a script. The samples of a verdict have that value as their
/// mean.
pub struct SimulatedMetrics {
    pub(crate) script: Mutex<MetricScript>,
    /// If set, this script answers the test conversations, and their cases decide the value.
    answers: Mutex<Option<AnswerScript>>,
    /// Whether an error of the script stands for a server that has no data.
    pub lacks_data: AtomicBool,
    /// If set, the result of each test message to stable. An answer cannot express a 4xx status.
    pub stable_reply: Mutex<Option<StableReply>>,
    /// If set, what each pod of the canary Deployment answers, as after a mistyped Secret.
    pub answer_of_new_pods: Mutex<Option<String>>,
}

/// Each byte is a token.
struct ScriptedAgent(AnswerScript, AgentSide);

#[async_trait]
impl Respondent for ScriptedAgent {
    async fn converse(&self, _id: &str, script: CaseScript<'_>, _: &mut RequestCounts) -> Result<Vec<Answer>, String> {
        let CaseScript::Turns(turns) = script else {
            return Err("a simulation has no judge to play the user".to_owned());
        };
        let answer = |turn: &TestTurn| {
            let text = (self.0)(self.1, &turn.message);
            let tokens = TokenCounts { input: Some(turn.message.len() as u64), output: Some(text.len() as u64) };
            Answer { cost: Some(0.0), tokens, ..text.into() }
        };
        Ok(turns.iter().map(answer).collect())
    }
}

impl SimulatedMetrics {
    /// A source without any values.
    pub fn new() -> Self {
        let script: MetricScript = Box::new(|request| Err(format!("no value for metric {:?}", request.target.metric)));
        Self {
            script: Mutex::new(script),
            answers: Mutex::default(),
            lacks_data: AtomicBool::default(),
            stable_reply: Mutex::default(),
            answer_of_new_pods: Mutex::default(),
        }
    }

    /// Replaces the script.
    pub fn set_script(&self, script: MetricScript) {
        *self.script.lock() = script;
    }

    /// Holds test conversations with these answers, instead of asking the script for their value.
    pub fn set_answers(&self, answers: AnswerScript) {
        *self.answers.lock() = Some(answers);
    }

    pub(crate) async fn take(
        &self,
        request: &MeasurementRequest,
        access: &dyn MeasurementAccess,
    ) -> Result<Observation, NoValue> {
        if let Some(reply) = self.stable_reply.lock().clone()
            && request.target.run.is_none()
            && !matches!(request.quantity, MeasuredQuantity::Logs(_))
        {
            return Ok(stable_check::observation(reply));
        }
        let answers = self.answers.lock().clone();
        let count = match (&request.quantity, answers) {
            (MeasuredQuantity::Conversations(cases), Some(answers)) => {
                let is_control = cases.purpose == ConversationPurpose::Control;
                let version = if is_control { AgentSide::Stable } else { AgentSide::Candidate };
                let candidate = match self.answer_of_new_pods.lock().clone() {
                    Some(answer) => ScriptedAgent(Arc::new(move |_, _| answer.clone()), version),
                    None => ScriptedAgent(answers.clone(), version),
                };
                let stable = ScriptedAgent(answers, AgentSide::Stable);
                // A script has no outages, and its conversations take no time.
                let bursts = ErrorBursts::Counted;
                let parties = ConversationParties { candidate: &candidate, stable: &stable, judge: None, bursts };
                let limits = &Places::new(1);
                let tests = Box::pin(parties.converse(&request.target, cases, access.finished(), limits));
                return reviewed(cases.logs.as_ref(), access, tests).await;
            }
            // The values of the script are those of candidates.
            (MeasuredQuantity::Conversations(cases), None)
                if ![ConversationPurpose::Candidate, ConversationPurpose::InPlace].contains(&cases.purpose) =>
            {
                return Ok(stable_check::observation(StableReply::Answered));
            }
            (MeasuredQuantity::Conversations(cases), None) => cases.draws,
            (MeasuredQuantity::Logs(request), _) => return Ok(logs::measure(request, access).await),
            (MeasuredQuantity::Connections(side), _) => {
                access.pods(*side).await?;
                return Ok(no_connections().into());
            }
            (MeasuredQuantity::Metric { query, credentials: secret }, _) => {
                // A missing Secret fails the measurement, as in a cluster. session-api needs none.
                let secret = secret.as_deref().filter(|_| !matches!(query, MetricQuery::ArenaEval { .. }));
                credentials(access, secret).await?;
                request.target.run.as_ref().map(|run| NEW_SAMPLES.saturating_mul(run.taken.saturating_add(1)))
            }
        };
        let measured = (self.script.lock())(request)?;
        let samples = count.and_then(|count| Samples::of_share(measured.value.get(), count.into()));
        let is_paired = matches!(&request.quantity, MeasuredQuantity::Conversations(cases) if cases.is_paired);
        let pairs = count.filter(|_| is_paired).map(|total| self.pairs(request, measured.value, total)).transpose()?;
        Ok(Observation { measured, details: MeasuredDetails { samples, pairs, ..MeasuredDetails::default() } })
    }

    /// The script also has the share of stable. The worse version passes no case that the other
    /// fails.
    fn pairs(&self, request: &MeasurementRequest, share: MetricValue, total: u32) -> Result<PairCounts, String> {
        let of_stable =
            (self.script.lock())(&MeasurementRequest { target: request.target.of_stable(), ..request.clone() })?;
        let passed = |share: MetricValue| (share.get().clamp(0.0, 1.0) * f64::from(total)).round() as u32;
        let (candidate, stable) = (passed(share), passed(of_stable.value));
        Ok(PairCounts { total, candidate, stable, only_stable: stable.saturating_sub(candidate) })
    }
}

impl Default for SimulatedMetrics {
    fn default() -> Self {
        Self::new()
    }
}

#[async_trait]
impl MetricSource for SimulatedMetrics {
    async fn attempt(&self, request: &MeasurementRequest, access: &dyn MeasurementAccess) -> MeasurementAttempt {
        let observed = self.take(request, access).await;
        let lacks_data = self.lacks_data.load(Ordering::Relaxed);
        into_attempt(observed.map_err(|error| if lacks_data { NoValue::without_data(error.why) } else { error }))
    }

    async fn signing_keys(&self, _issuer: &str) -> Result<String, String> {
        Ok(r#"{"keys":[{}]}"#.to_owned())
    }
}

/// Simulated pods have no clients.
pub(crate) fn no_connections() -> MeasuredValue {
    MeasuredValue { value: MetricValue::ZERO, warnings: Vec::new() }
}
