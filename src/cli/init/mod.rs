//! `serin init`: writes an agent for the Deployment that a repository or a cluster has.
//!
//! Each mode only reads, and returns an `InitPlan`. `InitPlan::write` then changes the repository.
//!
//! | File | Contents |
//! |---|---|
//! | `follow`, `existing`, `adopt` | the modes: `--follow`, `--agent` and `--adopt` |
//! | `mode` | chooses one if no flag does |
//! | `rerun` | any mode, for an agent that already has drafted tests |
//! | `objects`, `choice`, `surroundings` | what the repository and the cluster have |
//! | `quality_gate` | talks to the running app, the judge and Prometheus |
//! | `plan` | what is written and printed |
//!
//! `setup` generates the files.

mod adopt;
mod choice;
mod existing;
mod follow;
mod mode;
mod objects;
mod plan;
mod quality_gate;
mod rerun;
mod surroundings;
mod to_in_place;

use std::path::{Path, PathBuf};

use quality_gate::QualityGateArgs;

use crate::cli::common::connect::repository_failure;
use crate::cli::exit::{ExitStatus, Failure, not_found, usage};
use crate::setup::SetupError;
use crate::setup::files::yaml_files;
use crate::setup::layout::is_go_template;
use crate::setup::repository::TeamRepository;
use serin_controller::settings::{Environment, GivenSettings, setting_flags};
use serin_git::checkout::Checkout;

pub(super) const EXAMPLES: &str = "\
Examples:
  serin init -n shop                           follow what Argo CD, Flux or Helm deploys
  serin init --follow --in-place -n shop       test each release afterwards, and change no workload
  serin init --adopt                           let Serin apply the chart, kustomization or manifests
  serin init --adopt deploy/bot -f prod.yaml   use a chart, with the flags from helm install
  serin init overlays/prod --deployment bot    select one of several Deployments
  serin init --follow --curl request.txt       derive the protocol from a working curl command
  serin init --agent shop/bot --judge judge    add a judge to an agent, or update its rule tests";

/// Flags of `serin init`.
#[derive(Clone, Debug, clap::Args)]
#[command(args(setting_flags("init")))]
pub(crate) struct InitArgs {
    /// Let another tool keep applying the Deployment. This is the default if Argo CD, Flux or Helm
    /// applies it. PATH and -f then set the agent's revertPaths
    #[arg(long, conflicts_with_all = ["skip", "release", "set", "helm_skip_kind"])]
    follow: bool,
    /// Let Serin apply the Deployment instead of another tool. This is the default if no such tool
    /// is found, and with --skip, --release, --set or --helm-skip-kind
    #[arg(long, conflicts_with_all = ["follow", "agent"])]
    adopt: bool,
    /// With --follow: leave the Deployment or StatefulSet as it is, and test it after each release.
    /// Users get each release first
    #[arg(long, requires = "follow", conflicts_with = "prometheus")]
    in_place: bool,
    /// With --follow: write values for a read-only git token. Serin rolls back, and you revert
    #[arg(long, requires = "follow")]
    read_only: bool,
    /// Add analyses to this AgentRuntime in the repository, instead of generating an agent: NAME or
    /// NAMESPACE/NAME
    #[arg(long, value_name = "NAME", conflicts_with_all = ["follow", "deployment", "extend"])]
    agent: Option<String>,
    /// With --follow: read up to 32 MiB of rendered manifests from this file (- for stdin) instead
    /// of the cluster
    #[arg(long, value_name = "FILE", requires = "follow")]
    rendered: Option<PathBuf>,
    /// Directory containing the chart, kustomization or manifests [default: search the current
    /// directory]
    #[arg(value_name = "PATH")]
    path: Option<PathBuf>,

    /// Deployment to use, if there are several
    #[arg(long, value_name = "NAME")]
    deployment: Option<String>,

    /// Service that receives user traffic, if several Services select the pods
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Name or number of the Service's port, if it has several
    #[arg(long, value_name = "PORT")]
    port: Option<String>,
    /// Objects that another tool applies: a kind, or one object such as Job/migrate
    #[arg(long, value_name = "OBJECT", value_delimiter = ',')]
    skip: Vec<String>,
    /// Helm values of an existing Serin installation; the generated values keep its sources
    #[arg(long, value_name = "FILE")]
    extend: Option<PathBuf>,
    /// With --follow: namespace in which to find the running Deployment. Also the namespace of
    /// --agent, and of manifests that specify none
    #[arg(short, long, default_value = "default")]
    namespace: String,

    /// Helm release name [default: the chart name]
    #[arg(long, value_name = "NAME", help_heading = "Chart")]
    release: Option<String>,

    /// Helm values file; can be repeated
    #[arg(short = 'f', long, value_name = "FILE", help_heading = "Chart")]
    values: Vec<PathBuf>,

    /// Helm value that only skipped objects use, such as a password in a Secret; the generated
    /// files contain a placeholder instead; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_delimiter = ',', help_heading = "Chart")]
    set: Vec<String>,
    /// Kind that another tool applies, such as Job.batch; can be repeated
    #[arg(long, value_name = "KIND", value_delimiter = ',', help_heading = "Chart")]
    helm_skip_kind: Vec<String>,

    #[command(flatten)]
    quality_gate: QualityGateArgs,
}

impl From<SetupError> for Failure {
    fn from(error: SetupError) -> Self {
        match error {
            SetupError::NotFound(why) => not_found(why),
            SetupError::Invalid(why) => usage(why),
            SetupError::Refused { why, hint } => usage(why).hint(hint),
            SetupError::Internal(why) => Self::message(ExitStatus::Internal, why),
        }
    }
}

/// Writes the files, and checks them.
pub(super) fn run(args: &InitArgs, given: &GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let here = &environment.current_dir;
    let checkout = Checkout::find(here).map_err(repository_failure)?;
    let root = checkout.root().to_owned();
    let in_repository = |path: &Path| {
        let outside = || usage(format!("{} not found in this repository", path.display()));
        let is_root = here.join(path).canonicalize().is_ok_and(|path| path == root);
        checkout.path_of(&here.join(path)).or(is_root.then(String::new)).ok_or_else(outside)
    };
    let named = in_repository(args.path.as_deref().unwrap_or(Path::new(".")))?;
    let values = args.values.iter().map(|file| in_repository(file)).collect::<Result<Vec<_>, _>>()?;

    // With --agent, PATH selects one of several manifests of the agent.
    let searched = if args.agent.is_some() { named.as_str() } else { "" };
    let mut yaml = yaml_files(&root, searched)?;
    let follow = args.follow || mode::follows_by_default(args, &yaml, given, environment);
    let args = &InitArgs { follow, ..args.clone() };
    yaml.retain(|file, _| args.follow || !is_go_template(file));
    let repository = TeamRepository::new(&root, &yaml, &named, &values);
    let plan = match &args.agent {
        Some(name) => existing::plan(name, args, &repository, given, environment)?,
        None if args.follow => follow::plan(args, &repository, given, environment)?,
        None => adopt::plan(args, &repository, given, environment)?,
    };
    plan.write(&root, environment)
}
