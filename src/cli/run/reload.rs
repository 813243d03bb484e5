//! Applies changes of the settings file while `serin run` runs. The file may be a mounted
//! ConfigMap.
//!
//! For new settings, the program starts again in the same process. So each of them is applied as at
//! any other start, and nothing is left of the old ones. Invalid settings are only reported.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use serin_base::chain::Chain;
use serin_controller::reconcile::daemon::serve::check_restart;
use serin_controller::settings::resolve::{LoadedSettings, load};
use serin_controller::settings::{Environment, GivenSettings, SettingsUse};
use serin_controller::telemetry::{Metrics, event};

/// How often the file is read. The kubelet updates a mounted ConfigMap about once a minute.
const READ_INTERVAL: Duration = Duration::from_secs(2);

/// The settings of the running daemon, and where they are from.
pub(super) struct SettingsWatch<'a> {
    pub(super) config: Option<&'a str>,
    pub(super) given: GivenSettings,
    pub(super) environment: &'a Environment,
    pub(super) running: &'a LoadedSettings,
    pub(super) metrics: Metrics,
}

impl SettingsWatch<'_> {
    /// Waits until the file has other settings, with which the daemon can start.
    pub(super) async fn changed(self) {
        let Self { config, given, environment, running, metrics } = self;
        if config.is_none() {
            return std::future::pending().await;
        }
        let (mut last, mut reported) = (None, Vec::new());
        loop {
            tokio::time::sleep(READ_INTERVAL).await;
            let found = load(config, given.clone(), environment, SettingsUse::Daemon);
            let found = found.map(|loaded| loaded.settings);
            // An editor may write a file in parts, and the first part may be valid too.
            let is_complete = last.as_ref() == Some(&found);
            let found = last.insert(found);
            if !is_complete {
                continue;
            }
            let problems = match found {
                Ok(settings) if *settings == running.settings => Vec::new(),
                Ok(settings) => match check_restart(settings, &running.settings).await {
                    Ok(()) => return event::daemon::settings_changed(),
                    Err(error) => vec![Chain(&error).to_string()],
                },
                Err(problems) => problems.iter().map(ToString::to_string).collect(),
            };
            metrics.sync.set_settings_valid(problems.is_empty());
            if problems != reported {
                problems.iter().for_each(|problem| event::daemon::invalid_settings(problem));
                reported = problems;
            }
        }
    }
}

/// Replaces the program in this process by a new one with the same arguments. Returns only if that
/// fails.
pub(super) fn start_again() -> io::Error {
    match std::env::current_exe() {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    }
}
