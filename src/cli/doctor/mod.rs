//! `serin doctor`: checks whether the daemon can work with its settings.
//!
//! It has the flags and the settings file of `serin run`, and uses the same credentials. It writes
//! nothing but an empty commit on the status branch.

mod cluster;
mod conversations;
mod crds;
mod gateways;
mod images;
mod report;
mod repository;
mod rights;
mod routers;
mod sessions;
#[cfg(test)]
mod tests;
mod tools;

use clap::ValueEnum;
use futures::future::join_all;

use crate::cli::common::connect::connection_of;
use crate::cli::common::paint::Paint;
use crate::cli::common::runtime::single_thread_runtime;
use crate::cli::doctor::report::{DoctorCheck, DoctorReport};
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_note, print_result};
use serin_base::text::counted;
use serin_controller::notification::{HttpSender, RecipientSettings};
use serin_controller::settings::resolve::load;
use serin_controller::settings::validated::{Settings, SourceSettings};
use serin_controller::settings::{Environment, GivenSettings, SettingsUse, setting_flags};
use serin_controller::web::check_hook_secret;
use serin_report::SourceStatus;

pub(crate) const EXAMPLES: &str = "\
Examples:
  kubectl exec -n serin deploy/serin -- serin doctor   check the installed controller
  serin doctor --config serin.yaml --context prod      check from your machine";

pub(crate) const HELP: &str = "\
The command accepts the same settings as serin run. In the controller's pod, it uses the
controller's settings, ServiceAccount and credentials. To verify push access, it pushes an empty
commit to the status branch.";

/// Flags of `serin doctor`.
#[derive(Debug, clap::Args)]
#[command(args(setting_flags("run")))]
pub(crate) struct DoctorArgs {
    /// Settings file for serin run
    #[arg(long, value_name = "FILE", env = "SERIN_CONFIG")]
    pub(crate) config: Option<String>,

    /// User whose permissions to check, such as system:serviceaccount:serin:serin [default: the
    /// current user]
    #[arg(long = "as", value_name = "USER")]
    pub(crate) user: Option<String>,

    /// Output format: text or json
    #[arg(short, long, value_enum, default_value_t = DoctorFormat::Text, hide_possible_values = true, value_name = "FORMAT")]
    pub(crate) output: DoctorFormat,
}

/// `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DoctorFormat {
    /// For people.
    Text,
    /// One JSON object.
    Json,
}

/// Runs all checks and prints the results.
///
/// # Errors
/// If the settings are invalid. A failed check is no error.
pub(crate) fn run(args: &DoctorArgs, given: GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let loaded = load(args.config.as_deref(), given, environment, SettingsUse::Daemon).map_err(Failure::usage)?;
    loaded.warnings.iter().for_each(|warning| print_note(&format!("warning: {warning}")));
    let settings = &loaded.settings;
    let connection = connection_of(&settings.cluster)?;
    let runtime = single_thread_runtime()?;
    let report = runtime.block_on(async {
        let published = cluster::published(&connection, settings).await;
        let sources = published.map(|published| published.sources).unwrap_or_default();
        let published = |source: &SourceSettings| sources.iter().find(|status| status.name == source.options.name);
        let repositories =
            join_all(settings.sources.iter().map(|source| repository::check(settings, source, published(source))));
        let ((cluster, agents), repositories) =
            tokio::join!(cluster::check(&connection, args.user.as_deref(), settings), repositories);
        let manifests = settings.sources.iter().filter_map(published).filter_map(check_manifests);
        let (repositories, namespaces): (Vec<_>, Vec<_>) = repositories.into_iter().unzip();
        let namespaces = cluster::check_namespaces(&connection, namespaces.into_iter().flatten().collect()).await;
        let repositories = repositories.into_iter().flatten().chain(namespaces).chain(manifests);
        let checks = cluster.into_iter().chain(repositories).chain(check_webhooks(settings));
        let checks = checks
            .chain(images::check(&settings.images, &agents))
            .chain(settings.recipients.iter().map(check_recipient));
        DoctorReport { checks: checks.collect() }
    });
    print_result(&match args.output {
        DoctorFormat::Text => report.text(Paint::for_stdout()),
        DoctorFormat::Json => serde_json::to_string_pretty(&report).map_err(Failure::internal)?,
    })?;
    Ok(report.status())
}

/// Reports manifests that the running daemon cannot apply.
fn check_manifests(source: &SourceStatus) -> Option<DoctorCheck> {
    let first = source.not_applied.first()?;
    let count = counted(source.not_applied.len() + source.more_not_applied, "manifest");
    let message = format!("{}: {count} not applied, such as: {}", source.name, first.message);
    Some(DoctorCheck::failed("manifests", message, "`serin diff` shows all of them"))
}

/// Checks the URL of a recipient, without sending it anything.
fn check_recipient(recipient: &RecipientSettings) -> DoctorCheck {
    match HttpSender(recipient.clone()).url() {
        Ok(url) if url.host_str().is_some_and(|host| host.ends_with("webhook.office.com")) => {
            let message = format!("{}: the URL is that of a connector, which Teams has retired", recipient.name);
            DoctorCheck::unknown("notification", message, "create a workflow in Teams, and use its URL")
        }
        Ok(_) => DoctorCheck::ok("notification", recipient.name.clone()),
        Err(why) => {
            DoctorCheck::failed("notification", format!("{}: {why}", recipient.name), "it must contain only the URL")
        }
    }
}

/// Checks what Serin needs for webhooks. Only a real delivery can show whether the git host reaches
/// Serin.
fn check_webhooks(settings: &Settings) -> Vec<DoctorCheck> {
    let check = |source: &SourceSettings| {
        let secret = source.webhook.as_ref()?;
        Some(match (check_hook_secret(secret), settings.webhook_listen.or(settings.listen)) {
            (Err(why), _) => {
                let hint = "create the secret, and enter the same one in the webhook of the git server";
                DoctorCheck::failed("webhook", format!("{}: {why}", source.options.name), hint)
            }
            (Ok(()), None) => {
                let message = format!("{}: the endpoint is off", source.options.name);
                DoctorCheck::failed("webhook", message, "set `listen` to an address")
            }
            (Ok(()), Some(address)) => DoctorCheck::ok(
                "webhook",
                format!("{}: /hooks/{} on port {}", source.options.name, source.options.name, address.port()),
            ),
        })
    };
    settings.sources.iter().filter_map(check).collect()
}
