//! `serin eval`: holds the test conversations of a RolloutAnalysis with an agent at a URL.
//!
//! It reads and grades the cases with the code of the daemon.

mod pairwise;
mod report;
mod template;

use std::collections::BTreeSet;
use std::path::Path;

use clap::ValueEnum;
use futures::{StreamExt as _, stream};
use indicatif::{ProgressBar, ProgressStyle};

use crate::api::analysis::conversation::JudgeModel;
use crate::cli::common::conversations::{AGENT_TOKEN, JUDGE_KEY, credentials, endpoint, invalid, secret};
use crate::cli::common::paint::Paint;
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::exit::{ExitStatus, Failure, usage};
use crate::cli::output::{print_note, print_result, to_json};
use crate::clock::{Clock as _, SystemClock};
use crate::measure::conversation::{CaseLog, CaseRunner, Comparison, Judge, Respondent};
use crate::measure::{HttpMetricSource, MetadataServices};

use report::{CaseReport, EvalReport, MetricReport, check_stream_ends};
use template::{FoundTests, MetricTests};

pub(crate) const EXAMPLES: &str = "\
Examples:
  serin eval smoke --url http://localhost:8080   find the template smoke under this directory
  serin eval smoke.yaml --url ws://localhost:8080 -H 'x-user-id: me'
  serin eval smoke --url http://localhost:8081 --baseline-url http://localhost:8080";

pub(crate) const HELP: &str = "\
Set SERIN_AGENT_TOKEN to send a bearer token to the agents, and SERIN_JUDGE_API_KEY to the judge's
API key. The command does not read Secrets.

Exit codes: 0 all conditions met, 1 a condition failed, 2 invalid flags or tests,
3 template not found, 4 a case has no result because the agent or the judge did not respond";

/// Flags of `serin eval`.
#[derive(Clone, Debug, clap::Args)]
pub struct EvalArgs {
    /// RolloutAnalysis to run: a file, or a NAME or NAMESPACE/NAME to look up under the current
    /// directory
    #[arg(value_name = "TEMPLATE")]
    pub template: String,

    /// Agent URL. A ws:// URL selects the WebSocket facade; other URLs use the template's protocol.
    /// If no protocol is set, /functions/NAME is called as a function, and other paths as an
    /// OpenAI-compatible chat endpoint
    #[arg(long, value_name = "URL")]
    pub url: String,

    /// Baseline agent to compare with, such as the stable version; it receives the same cases
    #[arg(long, value_name = "URL")]
    pub baseline_url: Option<String>,

    /// Request header to send to the agents, as 'NAME: VALUE'; can be repeated
    #[arg(short = 'H', long = "header", value_name = "HEADER")]
    pub headers: Vec<String>,

    /// Template argument; can be repeated
    #[arg(long = "arg", value_name = "NAME=VALUE")]
    pub arguments: Vec<String>,

    /// Run only this metric [default: all metrics that use the conversation provider]
    #[arg(long, value_name = "NAME")]
    pub metric: Option<String>,

    /// Base URL of the judge; overrides the URL in its Provider
    #[arg(long, value_name = "URL")]
    pub judge_url: Option<String>,

    /// Judge model. With this flag and --judge-url, an OpenAI-compatible judge needs no Provider
    #[arg(long, value_name = "MODEL")]
    pub judge_model: Option<String>,

    /// Output format: text, json or junit
    #[arg(short, long, value_enum, default_value_t = EvalFormat::Text, hide_possible_values = true, value_name = "FORMAT")]
    pub output: EvalFormat,
}

/// `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum EvalFormat {
    /// For people.
    Text,
    /// One JSON object.
    Json,
    /// JUnit XML.
    Junit,
}

/// Runs each case once, and prints the results. `variable` reads the environment.
///
/// # Errors
/// If the flags or the tests are invalid. A case without an answer is no error.
pub fn run(args: &EvalArgs, here: &Path, variable: impl Fn(&str) -> Option<String>) -> Result<ExitStatus, Failure> {
    let credentials = credentials(&args.headers, secret(variable(AGENT_TOKEN)))?;
    let FoundTests { template, agent: name, metrics } = template::find(args, here)?;
    let source = HttpMetricSource::new(MetadataServices::Refused);
    let runtime = single_thread_runtime()?;
    let style = ProgressStyle::with_template("running conversations {wide_bar} {pos}/{len}").expect("a valid template");
    let progress = ProgressBar::new(metrics.iter().map(|it| it.cases.len() as u64).sum()).with_style(style);
    let judge = |model: &JudgeModel| Judge::new(&source, model.clone(), secret(variable(JUDGE_KEY)).as_deref());
    let mut report = EvalReport { template, metrics: Vec::new() };
    for tests in &metrics {
        let endpoint = |flag, url: &str| {
            endpoint(url, &tests.query, tests.pricing, &name, &credentials).map_err(|why| invalid(flag, &why))
        };
        let candidate = endpoint("--url", &args.url)?;
        let baseline = args.baseline_url.as_deref().map(|url| endpoint("--baseline-url", url)).transpose()?;
        let runner = CaseRunner {
            candidate: &candidate,
            stable: baseline.as_ref().map(|baseline| baseline as &dyn Respondent),
            judge: tests.judge.as_ref().map(judge).transpose().map_err(usage)?,
            comparison: tests
                .query
                .pairwise_purpose
                .as_deref()
                .filter(|_| baseline.is_some())
                .map_or(Comparison::OfAll, Comparison::Pairwise),
        };
        if tests.query.is_pairwise() && baseline.is_none() {
            print_note("note: without --baseline-url, `pairwise` compares nothing");
        }
        let log = CaseLog::default();
        runtime.block_on(runner.prepare(&log)).map_err(|why| Failure::message(ExitStatus::Unavailable, why))?;
        report.metrics.push(runtime.block_on(run_cases(&runner, tests, &log, &progress)));
    }
    progress.finish_and_clear();
    print_result(&match args.output {
        EvalFormat::Text => report.text(Paint::for_stdout()),
        EvalFormat::Json => to_json(&report)?,
        EvalFormat::Junit => report.junit()?,
    })?;
    Ok(report.status())
}

async fn run_cases(
    runner: &CaseRunner<'_>,
    tests: &MetricTests,
    log: &CaseLog,
    progress: &ProgressBar,
) -> MetricReport {
    let run = format!("eval-{}", SystemClock.now().as_millisecond());
    let id_of = |number: usize| format!("{run}-{number}");
    let results = tests.cases.iter().enumerate().map(|(number, case)| {
        let id = id_of(number);
        async move { (number, CaseReport::new(case, runner.run(&id, case, log).await)) }
    });
    let results = stream::iter(results).buffer_unordered(tests.query.concurrency as usize).inspect(|(_, case)| {
        progress.inc(1);
        // The log of a pipeline has no bar.
        if progress.is_hidden() {
            print_note(&format!("{}/{} {}", progress.position(), progress.length().unwrap_or(0), case.headline()));
        }
    });
    let mut results: Vec<(usize, CaseReport)> = results.collect().await;
    results.sort_by_key(|(number, _)| *number);
    let cases = results.into_iter().map(|(number, case)| case.blamed_for(log.refusals.blame(&id_of(number))));
    let mut cases = Vec::from_iter(cases);
    if runner.stable.is_none()
        && let Some(note) = check_stream_ends(&mut cases)
    {
        progress.suspend(|| print_note(note));
    }
    for warning in BTreeSet::from_iter(cases.iter().flat_map(|case| &case.warnings)) {
        progress.suspend(|| print_note(&format!("warning: {warning}")));
    }
    MetricReport::new(&tests.metric, cases)
}
