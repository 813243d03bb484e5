//! `serin eval`: runs the test conversations of a RolloutAnalysis, with the code of the daemon.
//!
//! | File | Contents |
//! |---|---|
//! | `template`, `suite` | finds the tests, and runs them |
//! | `confirmed` | runs a metric with `confirm` |
//! | `report`, `case_report`, `pairwise` | the output |
//! | `rendered`, `trial_plan`, `trial_pod` | `--rendered` and its temporary pod |

mod case_report;
mod confirmed;
mod pairwise;
mod rendered;
mod report;
mod suite;
mod template;
mod trial_plan;
mod trial_pod;

use std::path::{Path, PathBuf};

use clap::ValueEnum;

use crate::cli::common::connect::connection;
use crate::cli::common::conversations::{invalid, read_prompt};
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::exit::{ExitStatus, Failure};
use serin_controller::settings::{Environment, GivenSettings, setting_flags};
use serin_measure::conversation::AgentAddress;

use report::EvalReport;
use suite::{EvalSecrets, Suite};
use template::{LocalTemplate, TestScope};

pub(crate) const EXAMPLES: &str = "\
Examples:
  helm template bot apps/bot -n shop | serin eval bot-smoke -n shop --rendered -
  serin eval smoke --url http://localhost:8080   find the template smoke under this directory
  serin eval smoke.yaml --url ws://localhost:8080 -H 'x-user-id: me' --report report.html
  serin eval smoke --url http://localhost:8081 --baseline-url http://localhost:8080";

pub(crate) const HELP: &str = "\
For the agent, set SERIN_AGENT_TOKEN, or SERIN_AGENT_USERNAME and SERIN_AGENT_PASSWORD. For the
judge, set SERIN_JUDGE_API_KEY. Without them, --rendered reads the Secrets that the template names.

Exit codes: 0 all conditions met, 1 a condition failed or needs a review, 2 invalid flags, tests or
manifests, 3 template or app not found, 4 no result: the pod, the agent or the judge did not respond
or is overloaded, or a comparison lacks evidence";

/// Flags of `serin eval`.
#[derive(Debug, clap::Args)]
#[command(args(setting_flags("eval")))]
pub(crate) struct EvalArgs {
    /// RolloutAnalysis to run: a file, or a NAME or NAMESPACE/NAME to look up under the current
    /// directory
    #[arg(value_name = "TEMPLATE")]
    pub(crate) template: String,

    /// Agent URL. ws:// and wss:// select the WebSocket facade; other URLs use the template's
    /// protocol. If no protocol is set, /ws is the facade, /functions/NAME a function, and any
    /// other path an OpenAI-compatible chat endpoint. A URL without a path gets the default path
    #[arg(long, value_name = "URL", required_unless_present_any = ["rendered", "namespace", "yes"])]
    pub(crate) url: Option<String>,

    /// Baseline agent to compare with, such as the stable version; it receives the same cases
    #[arg(long, value_name = "URL")]
    pub(crate) baseline_url: Option<String>,

    /// Request header to send to the agents, as 'NAME: VALUE'; can be repeated
    #[arg(short = 'H', long = "header", value_name = "HEADER")]
    pub(crate) headers: Vec<String>,

    /// Template argument; can be repeated. The argument agent defaults to "agent". With --rendered,
    /// it selects the Deployment, by default that of the agent that uses the template
    #[arg(long = "arg", value_name = "NAME=VALUE")]
    pub(crate) arguments: Vec<String>,

    /// Run only this metric [default: all metrics that use the conversation provider]
    #[arg(long, value_name = "NAME")]
    pub(crate) metric: Option<String>,

    /// Base URL of the judge; overrides the URL in its Provider
    #[arg(long, value_name = "URL")]
    pub(crate) judge_url: Option<String>,

    /// Judge model; overrides the model in its Provider. With this flag and --judge-url, an
    /// OpenAI-compatible judge needs no Provider
    #[arg(long, value_name = "MODEL")]
    pub(crate) judge_model: Option<String>,

    /// Output format: text, json or junit; progress is written to stderr
    #[arg(short, long, value_enum, default_value_t = EvalFormat::Text, hide_possible_values = true, value_name = "FORMAT")]
    pub(crate) output: EvalFormat,

    /// Instead of --url: start a temporary pod from up to 32 MiB of manifests (- for stdin), and
    /// test it with a running pod of the app as the baseline
    #[arg(long, value_name = "FILE", conflicts_with_all = ["url", "baseline_url"])]
    rendered: Option<PathBuf>,
    /// With --rendered: namespace of the app [default: that of the manifests, or of the template]
    #[arg(short, long, value_name = "NAME", conflicts_with = "url", requires = "rendered")]
    namespace: Option<String>,
    /// With --rendered: start the pod without asking; required without a terminal
    #[arg(short, long, conflicts_with = "url", requires = "rendered")]
    yes: bool,
    /// With --rendered: let the pod read this live Secret, although the running app does not use it
    /// or the manifests have other data for it; can be repeated
    #[arg(long, value_name = "NAME", requires = "rendered")]
    allow_secret: Vec<String>,
    /// With --rendered: let the pod run as this ServiceAccount, although the running app does not;
    /// can be repeated
    #[arg(long = "allow-service-account", id = "trial-account", value_name = "NAME", requires = "rendered")]
    allow_account: Vec<String>,
    /// File containing the baseline's prompt, for the judge of a pairwise comparison
    #[arg(long, value_name = "FILE")]
    prompt: Option<PathBuf>,
    /// Also write an HTML report with the whole conversations of all cases
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
}

impl EvalArgs {
    fn stable_prompt(&self, here: &Path) -> Result<Option<String>, Failure> {
        self.prompt.as_ref().map(|file| read_prompt(&here.join(file))).transpose()
    }

    /// Runs the cases, and prints the results. A case without an answer is no error.
    pub(super) fn run(&self, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
        let here = &environment.current_dir;
        // The tests cost money, so a wrong path must not show only after them.
        if let Some(file) = self.report.as_deref().map(|file| here.join(file)) {
            if file.is_dir() || !file.parent().is_some_and(Path::is_dir) {
                return Err(invalid("--report", "must be a file in an existing directory"));
            }
            // If this run ends without a result, an earlier report must not pass for its own.
            if file.is_file() {
                std::fs::remove_file(&file).map_err(|error| invalid("--report", &error.to_string()))?;
            }
        }
        match &self.rendered {
            Some(file) => {
                single_thread_runtime()?.block_on(rendered::run(self, file, here, &connection(given, environment)))
            }
            None => run_at_urls(self, self.stable_prompt(here)?, here, |name| std::env::var(name).ok())?
                .print(self.output, self.report.as_deref()),
        }
    }
}

/// `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum EvalFormat {
    /// For people.
    Text,
    /// One JSON object.
    Json,
    /// JUnit XML.
    Junit,
}

fn run_at_urls(
    args: &EvalArgs,
    stable_prompt: Option<String>,
    here: &Path,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<EvalReport, Failure> {
    let agent = AgentAddress::parse(args.url.as_deref().unwrap_or_default()).map_err(|why| invalid("--url", &why))?;
    let baseline = args.baseline_url.as_deref().map(AgentAddress::parse).transpose();
    let baseline = baseline.map_err(|why| invalid("--baseline-url", &why))?;
    let template = LocalTemplate::find(args, None, here)?;
    let tests = template.tests(args, &TestScope { agent: template.named_agent(), has_baseline: baseline.is_some() })?;
    single_thread_runtime()?.block_on(async {
        let suite =
            Suite::prepare(args, tests, stable_prompt, &EvalSecrets { variable: &variable, cluster: None }).await?;
        suite.run(&agent, baseline.as_ref()).await
    })
}
