//! The metrics of a run, and what must follow from them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use serin_api::{AgentRuntime, Step};
use serin_base::ids::MetricValue;
use serin_base::object::Object;
use serin_cluster::simulated::SimulatedCluster;
use serin_git::simulated::LoggedCommit;
use serin_measure::SimulatedMetrics;
use serin_measurement::request::MeasuredValue;

use super::desired::{NAMES, WRONG};
use super::faults::SharedFaults;
use super::invariants::{agent, state};

/// How often each metric is measured.
const COUNT: usize = 2;

/// The templates of the analysis steps. A good candidate passes `smoke` with its third measurement.
pub(super) const TEMPLATE: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: quality, namespace: prod}
spec:
  metrics:
    - name: score
      interval: 20s
      count: 2
      successCondition: result[0] >= 1
      provider: {prometheus: {address: 'http://prometheus:9090', query: score}}
    - name: errors
      interval: 45s
      count: 2
      successCondition: result[0] == 0
      provider: {prometheus: {address: 'http://prometheus:9090', query: errors}}
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: smoke, namespace: prod}
spec:
  metrics:
    - name: smoke
      interval: 15s
      successCondition: result[0] >= 0.9
      verdict: {}
      provider: {conversation: {tests: [{turns: [{message: hi}]}]}}
";

/// Whether the metrics of a candidate pass, such as `1.0.0 (bot:2)`. All its pods are healthy.
pub(super) fn answers_well(version: &str) -> bool {
    !version.starts_with("2.1.0") && !version.contains(WRONG)
}

/// All measurements with a value, by rollout.
#[derive(Clone, Default)]
pub(super) struct MeasurementLog(Arc<Mutex<BTreeMap<String, Vec<Taken>>>>);

#[derive(PartialEq, Eq)]
struct Taken {
    /// The number of the step, from 1, or 0 in the background.
    step: usize,
    metric: String,
    passed: bool,
}

impl MeasurementLog {
    /// Gives each candidate its metrics. Some measurements fail without a value.
    pub(super) fn script(&self, metrics: &SimulatedMetrics, cluster: &Arc<SimulatedCluster>, faults: &SharedFaults) {
        let (log, cluster, faults) = (self.clone(), Arc::clone(cluster), Arc::clone(faults));
        metrics.set_script(Box::new(move |request| {
            let target = &request.target;
            let mut active = NAMES.into_iter().filter_map(|name| state(&cluster, &agent(name)).active);
            let active = active.find(|active| active.id == target.rollout);
            let active = active.ok_or_else(|| "the rollout has ended".to_owned())?;
            let is_down = {
                let mut faults = faults.lock().unwrap();
                let percent = faults.percent * 4;
                faults.random.is_in_percent(percent)
            };
            if is_down {
                return Err("timeout".to_owned());
            }
            let passes = answers_well(&active.candidate.version);
            let value = f64::from(u8::from(passes == (target.metric != "errors")));
            let step = target.run.as_ref().unwrap().step;
            let entry = Taken { step, metric: target.metric.clone(), passed: passes };
            log.0.lock().unwrap().entry(target.rollout.to_string()).or_default().push(entry);
            Ok(MeasuredValue { value: MetricValue::new(value).unwrap(), warnings: Vec::new() })
        }));
    }

    /// Checks a commit of Serin that leaves the agent as in `manifest`.
    pub(super) fn check(&self, commit: &LoggedCommit, manifest: &Object) -> Result<(), String> {
        let trailer = |name: &str| commit.message.lines().find_map(|line| line.strip_prefix(name));
        let Some(rollout) = trailer("Rollout-Id: ") else { return Ok(()) };
        let log = self.0.lock().unwrap();
        let measured = log.get(rollout).map(Vec::as_slice).unwrap_or_default();
        if commit.message.contains("Reason: analysis failed.") && measured.iter().all(|taken| taken.passed) {
            return Err(format!("{rollout} was rolled back, although no metric has failed"));
        }
        if trailer("Rollout-Outcome: ") != Some("promoted") {
            return Ok(());
        }
        let is_watched = manifest.at("/spec/rollout/backgroundAnalysis").is_some();
        if is_watched && measured.iter().any(|taken| taken.step == 0 && !taken.passed) {
            return Err(format!("{rollout} was promoted, although its background analysis has failed"));
        }
        let steps = AgentRuntime::read(manifest).ok().and_then(|agent| agent.rollout).map(|rollout| rollout.steps);
        for (index, step) in steps.iter().flatten().enumerate() {
            let Step::Analysis(analysis) = step else { continue };
            for &metric in if analysis.template == "smoke" { &["smoke"][..] } else { &["score", "errors"] } {
                let passed = Taken { step: index + 1, metric: metric.to_owned(), passed: true };
                if measured.iter().filter(|taken| **taken == passed).count() < COUNT {
                    return Err(format!(
                        "{rollout} was promoted, although {metric} has not passed in step {}",
                        index + 1
                    ));
                }
            }
        }
        Ok(())
    }
}
