//! `serin run`: the daemon.

mod reload;

use std::io::{self, IsTerminal as _};
use std::sync::Arc;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::cli::common::connect::{connect, connection_of};
use crate::cli::common::runtime::multi_thread_runtime;
use crate::cli::common::signals::StopSignals;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{print_note, print_result};
use crate::cli::run::reload::{SettingsWatch, start_again};
use serin_controller::reconcile::daemon::serve::{DaemonProcess, ServeError};
use serin_controller::reconcile::daemon::{Daemon, StopReason};
use serin_controller::settings::print::render_config;
use serin_controller::settings::resolve::{LoadedSettings, load};
use serin_controller::settings::{Environment, GivenSettings, SettingsUse, setting_flags};
use serin_controller::telemetry::{Metrics, event, start_logging};
use serin_io::clock::SystemClock;
use serin_measure::HttpMetricSource;

/// Flags of `serin run`.
#[derive(Debug, clap::Args)]
#[command(args(setting_flags("run")))]
pub(crate) struct RunArgs {
    /// YAML settings file
    #[arg(long, value_name = "FILE", env = "SERIN_CONFIG")]
    pub(crate) config: Option<String>,

    /// Print the effective settings as a settings file, with the origin of each value, and exit
    #[arg(long)]
    pub(crate) print_config: bool,
}

/// Runs the daemon until a signal stops it. With `--print-config`, only prints the settings.
///
/// # Errors
/// If the settings are invalid, or the daemon cannot start.
pub(crate) fn run(args: &RunArgs, given: GivenSettings, environment: &Environment) -> Result<ExitStatus, Failure> {
    let loaded =
        load(args.config.as_deref(), given.clone(), environment, SettingsUse::Daemon).map_err(Failure::usage)?;
    if args.print_config {
        print_result(&render_config(&loaded.values, &loaded.warnings))?;
        loaded.warnings.iter().for_each(|warning| print_note(&format!("warning: {warning}")));
        return Ok(ExitStatus::Ok);
    }
    start_logging(&loaded.settings.log).map_err(Failure::internal)?;
    loaded.warnings.iter().for_each(|warning| event::daemon::doubtful_setting(warning));
    run_daemon(&loaded, args.config.as_deref(), given, environment)
}

fn run_daemon(
    loaded: &LoadedSettings,
    config: Option<&str>,
    given: GivenSettings,
    environment: &Environment,
) -> Result<ExitStatus, Failure> {
    let settings = &loaded.settings;
    let runtime = multi_thread_runtime()?;
    let outcome: Result<_, Failure> = runtime.block_on(async {
        // Installed first: without a handler, SIGHUP ends the process.
        let hangups = signal(SignalKind::hangup()).map_err(Failure::internal)?;
        let had_terminal = has_terminal();
        let mut metric_source =
            HttpMetricSource::new(settings.metadata_services).with_explanations(settings.explanations);
        if settings.forwards_ports
            && let Ok(connection) = connection_of(&settings.cluster)
        {
            metric_source = metric_source.with_forwarder(Arc::new(connect(&connection).await?));
        }
        let metric_source = Arc::new(metric_source);
        let metrics = Metrics::new();
        let process = DaemonProcess::open(settings, metric_source, metrics.clone(), Arc::new(SystemClock));
        let process = process.await.map_err(serve_failure)?;
        let terminal_closed = fetch_on_hangups(hangups, had_terminal, Arc::clone(&process.daemon));
        let stop = stop_signal(terminal_closed)?;
        let config = config.filter(|config| !config.is_empty());
        let watch = SettingsWatch { config, given, environment, running: loaded, metrics };
        let stop = async {
            tokio::select! {
                () = stop => StopReason::Shutdown,
                () = watch.changed() => StopReason::Restart,
            }
        };
        Ok(process.run(stop).await)
    });
    // Dropping the runtime would wait for threads that read a mirror.
    runtime.shutdown_background();
    match outcome? {
        StopReason::Shutdown => Ok(ExitStatus::Ok),
        StopReason::Restart => Err(Failure::internal(start_again())),
    }
}

pub(crate) fn serve_failure(error: ServeError) -> Failure {
    match error {
        ServeError::Connect(_) => Failure::unavailable(error),
        // The address and the directory are settings, and another process may use them.
        ServeError::Bind(_) | ServeError::Mirror { .. } => Failure::usage(error),
    }
}

/// Resolves at the first SIGTERM or SIGINT, or with `terminal_closed`. After that, the next signal
/// exits the process at once.
pub(crate) fn stop_signal(terminal_closed: impl Future<Output = ()>) -> Result<impl Future<Output = ()>, Failure> {
    let mut signals = StopSignals::listen()?;
    Ok(async move {
        let first = tokio::select! {
            signal = signals.next() => signal,
            () = terminal_closed => "SIGHUP",
        };
        event::daemon::stopping(first);
        tokio::spawn(async move {
            signals.next().await;
            exit_now();
        });
    })
}

/// This is safe at any moment: the next start continues from the cluster and git.
#[expect(clippy::exit, reason = "the second signal asks for it")]
fn exit_now() -> ! {
    std::process::exit(130)
}

/// Fetches at each SIGHUP, until the signal means that the terminal was closed.
async fn fetch_on_hangups(mut hangups: Signal, had_terminal: bool, daemon: Arc<Daemon>) {
    while hangups.recv().await.is_some() {
        if had_terminal && !has_terminal() {
            return;
        }
        daemon.fetch_all();
    }
}

/// Whether the process can still use a terminal. With `nohup`, it has none from the start.
fn has_terminal() -> bool {
    io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal()
}
