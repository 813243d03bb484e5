//! Runs the cases of a template, with the credentials for the agent and the judge.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use indicatif::{ProgressBar, ProgressStyle};

use super::EvalArgs;
use super::case_report::CaseReport;
use super::confirmed::ConfirmedEval;
use super::report::{EvalReport, MetricReport};
use super::template::{FoundTests, MetricTests};
use crate::cli::common::connect::cluster_failure;
use crate::cli::common::conversations::{CREDENTIALS_HINT, CredentialVariables, JUDGE_KEY, invalid, secret};
use crate::cli::exit::{Failure, not_found, usage};
use crate::cli::output::print_note;
use serin_api::analysis::conversation::DEFAULT_CONCURRENCY;
use serin_api::analysis::conversation::TestCase;
use serin_api::analysis::conversation::recorded::fit_to_protocol;
use serin_base::ids::AgentKey;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_cluster::ClusterReader as _;
use serin_cluster::api_server::ApiServer;
use serin_io::clock::{Clock as _, SystemClock};
use serin_measure::conversation::AgentAddress;
use serin_measure::conversation::{
    AgentEndpoint, AgentLogin, CaseRunner, Comparison, Judge, JudgeSecret, PairwiseTask, Respondent, TryKind,
};
use serin_measure::{Credentials, HttpMetricSource, MetadataServices, Places};
use serin_workload::credential_secret;

/// Where the credentials come from: the environment, or else the Secrets of a cluster.
pub(super) struct EvalSecrets<'a> {
    pub(super) variable: &'a dyn Fn(&str) -> Option<String>,
    pub(super) cluster: Option<&'a ApiServer>,
}

impl EvalSecrets<'_> {
    async fn of_agent(&self, args: &EvalArgs, agent: &AgentKey, tests: &MetricTests) -> Result<Credentials, Failure> {
        let variables = CredentialVariables::read(self.variable);
        let credentials = match (self.cluster, &tests.query.secret) {
            (Some(cluster), Some(name)) if variables.is_empty() => {
                let secret =
                    read_secret(cluster, agent, name).await.map_err(|failure| failure.hint(CREDENTIALS_HINT))?;
                Credentials::read_for_agent(&secret, &agent.name).map_err(usage)?
            }
            _ => variables.credentials()?,
        };
        let mut headers = Vec::new();
        for header in &args.headers {
            let (name, value) = header.split_once(':').ok_or_else(|| invalid("--header", "must be 'NAME: VALUE'"))?;
            headers.push((name.trim(), value.trim()));
        }
        credentials.with_headers(headers).map_err(|why| invalid("--header", &why))
    }

    async fn of_judge(&self, args: &EvalArgs, agent: &AgentKey, tests: &MetricTests) -> Result<JudgeSecret, Failure> {
        let key = secret((self.variable)(JUDGE_KEY));
        // The key of a Provider is only for its own URL.
        if key.is_none()
            && args.judge_url.is_none()
            && let Some((cluster, provider)) = self.cluster.zip(tests.judge_provider.as_ref())
            && let Some(wanted) = credential_secret(provider)
        {
            let secret = read_secret(cluster, agent, &wanted.name)
                .await
                .map_err(|failure| failure.hint(&format!("set {JUDGE_KEY}")))?;
            return JudgeSecret::read(provider, &secret).map_err(usage);
        }
        Ok(JudgeSecret::of_key(key))
    }
}

async fn read_secret(cluster: &ApiServer, agent: &AgentKey, name: &str) -> Result<Arc<Object>, Failure> {
    let key = ObjectKey::new(Kind::SECRET, &agent.namespace, name);
    cluster.get(&key).await.map_err(cluster_failure)?.ok_or_else(|| not_found(format!("{key} not found")))
}

/// Tests that lack only the addresses of the agents.
pub(super) struct Suite {
    template: String,
    agent: AgentKey,
    metrics: Vec<PreparedMetric>,
    source: HttpMetricSource,
    stable_prompt: Option<String>,
}

struct PreparedMetric {
    tests: MetricTests,
    login: Arc<AgentLogin>,
    judge_secret: JudgeSecret,
}

/// What the metrics of one run share.
#[derive(Clone, Copy)]
struct SuiteRun<'a> {
    agent: &'a AgentAddress,
    baseline: Option<&'a AgentAddress>,
    progress: &'a ProgressBar,
    places: Option<&'a Places>,
}

impl Suite {
    pub(super) async fn prepare(
        args: &EvalArgs,
        found: FoundTests,
        stable_prompt: Option<String>,
        secrets: &EvalSecrets<'_>,
    ) -> Result<Self, Failure> {
        let source = HttpMetricSource::new(MetadataServices::Refused);
        let mut metrics = Vec::new();
        for tests in found.metrics {
            let credentials = Arc::new(secrets.of_agent(args, &found.agent, &tests).await?);
            let login = AgentLogin::new(&source, credentials, tests.query.login.as_deref());
            let login = login.map_err(|why| usage(why).hint(CREDENTIALS_HINT))?;
            let judge_secret = secrets.of_judge(args, &found.agent, &tests).await?;
            metrics.push(PreparedMetric { tests, login, judge_secret });
        }
        Ok(Self { template: found.template, agent: found.agent, metrics, source, stable_prompt })
    }

    pub(super) async fn run(
        mut self,
        agent: &AgentAddress,
        baseline: Option<&AgentAddress>,
    ) -> Result<EvalReport, Failure> {
        for PreparedMetric { tests, .. } in &mut self.metrics {
            // Both versions must get the same messages.
            for address in baseline.into_iter().chain([agent]) {
                if let Some(note) = fit_to_protocol(&mut tests.cases, &address.protocol(&tests.query)).map_err(usage)? {
                    print_note(&format!("note: {note}"));
                }
            }
        }
        let style =
            ProgressStyle::with_template("running conversations {wide_bar} {pos}/{len}").expect("a valid template");
        let progress =
            ProgressBar::new(self.metrics.iter().map(|metric| metric.tests.cases.len() as u64).sum()).with_style(style);
        let places = self.shared_places();
        let run = SuiteRun { agent, baseline, progress: &progress, places: places.as_ref() };
        let at_once = if places.is_some() { self.metrics.len() } else { 1 };
        let reports = stream::iter(&self.metrics).map(|metric| self.run_metric(metric, run));
        let metrics = reports.buffered(at_once).try_collect().await?;
        progress.finish_and_clear();
        let tested = baseline.map_or_else(|| agent.to_string(), |baseline| format!("{agent} against {baseline}"));
        Ok(EvalReport { template: self.template.clone(), tested, metrics })
    }

    /// One metric seldom fills a high `concurrency`, because its rounds wait for their slowest
    /// case. So such metrics run at the same time, and stay within that limit together.
    fn shared_places(&self) -> Option<Places> {
        let mut queries = self.metrics.iter().map(|metric| &metric.tests.query);
        let limit = queries.clone().next()?.concurrency;
        let are_alike = queries.all(|query| query.concurrency == limit);
        (are_alike && limit > DEFAULT_CONCURRENCY).then(|| Places::new(limit as usize))
    }

    async fn run_metric(&self, metric: &PreparedMetric, run: SuiteRun<'_>) -> Result<MetricReport, Failure> {
        let PreparedMetric { tests, login, judge_secret } = metric;
        let SuiteRun { agent, baseline, progress, places } = run;
        let stable_prompt = self.stable_prompt.as_deref();
        let endpoint = |address: &AgentAddress| {
            address.logged_out().endpoint(&tests.query, tests.pricing, &self.agent.name, login).map_err(usage)
        };
        let candidate = endpoint(agent)?;
        let baseline = baseline.map(endpoint).transpose()?;
        let judge = tests.judge.clone().map(|model| Judge::new(&self.source, model, judge_secret));
        let judge = judge.transpose().map_err(usage)?;
        let runner = CaseRunner {
            kind: TryKind::Only,
            candidate: &candidate,
            stable: baseline.as_ref().map(|baseline| baseline as &dyn Respondent),
            judge: judge.as_ref(),
            comparison: match &tests.query.pairwise {
                Some(settings) if baseline.is_some() => Comparison::Pairwise(PairwiseTask { settings, stable_prompt }),
                _ => Comparison::OfAll,
            },
        };
        if tests.query.is_pairwise() && baseline.is_none() {
            print_note("note: without --baseline-url, `pairwise` compares nothing");
        } else if tests.query.includes_prompt() && stable_prompt.is_none() {
            print_note("note: `includePrompt` needs --prompt FILE outside a rollout");
        }
        if tests.metric.comparison().is_some() && baseline.is_none() {
            print_note("note: without --baseline-url, `compareWithStable` compares nothing");
        }
        if baseline.is_none() && tests.query.compares_responses && !tests.cases.iter().all(TestCase::always_runs) {
            print_note("note: without --baseline-url, each answer passes a case that has no assertion");
        }
        let versions = Vec::from_iter([&candidate].into_iter().chain(&baseline));
        let eval =
            ConfirmedEval { runner, candidate: &candidate, baseline: baseline.as_ref(), tests, progress, places };
        Ok(showing_waits(eval.run(), &versions, progress).await)
    }
}

/// Runs `work`, and says once that a rate limit slows it down.
async fn showing_waits<T>(work: impl Future<Output = T>, versions: &[&AgentEndpoint], progress: &ProgressBar) -> T {
    let mut work = Box::pin(work);
    let waits = versions.iter().map(|version| Box::pin(version.until_long_wait()));
    tokio::select! {
        result = &mut work => return result,
        _ = future::select_all(waits) => {}
    }
    progress.suspend(|| print_note("waiting: the app limits its rate, so the cases take longer"));
    work.await
}

/// How the IDs of the conversations begin.
pub(super) fn run_id() -> String {
    // Metrics can start in the same millisecond, and must not share their sessions.
    static LAST: AtomicI64 = AtomicI64::new(0);
    let now = SystemClock.now().as_millisecond();
    LAST.fetch_max(now, Ordering::Relaxed);
    format!("eval-{}", LAST.fetch_add(1, Ordering::Relaxed))
}

pub(super) fn show_progress(progress: &ProgressBar, case: &CaseReport) {
    progress.inc(1);
    // The log of a pipeline has no bar.
    if progress.is_hidden() {
        print_note(&format!("{}/{} {}", progress.position(), progress.length().unwrap_or(0), case.headline()));
    }
}

pub(super) fn warn(progress: &ProgressBar, warning: &str) {
    progress.suspend(|| print_note(&format!("warning: {warning}")));
}
