//! `serin preview --watch`: shows the preview again after each change of a file.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::time::Duration;

use notify::{EventKindMask, RecommendedWatcher, RecursiveMode, Watcher as _};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::cli::common::paint::Paint;
use crate::cli::common::signals::StopSignals;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::{CLEAR, StdoutReader, print_more};
use crate::cli::preview::input::PreviewInput;
use crate::cli::preview::{PreviewArgs, render};
use serin_base::ids::TreePath;
use serin_controller::settings::{Environment, GivenSettings};
use serin_manifest::is_manifest;

/// How long to wait for more changes. An editor writes a file in several steps.
const DEBOUNCE: Duration = Duration::from_millis(20);

/// Stands for all files.
const ANY: &str = "/";

/// Runs until a signal, or until the reader of stdout has gone.
pub(super) async fn run(
    args: &PreviewArgs,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<ExitStatus, Failure> {
    let mut signals = StopSignals::listen()?;
    let (sender, mut changes) = unbounded_channel();
    let report = move |event: notify::Result<notify::Event>| {
        let Ok(event) = event else { return };
        // Other files, such as our own output or the objects of git, do not change the preview.
        // Directories and `.gitignore` have no extension.
        let is_relevant = |path: &PathBuf| {
            let is_of_git = path.components().any(|part| part.as_os_str() == ".git");
            !is_of_git && (path.extension().is_none() || is_manifest(&TreePath::new(path.to_string_lossy())))
        };
        // If the watcher has dropped events, any file may have changed.
        let all = event.need_rescan().then(|| PathBuf::from(ANY));
        for path in event.paths.into_iter().filter(is_relevant).chain(all) {
            // The receiver is gone at the end of the command.
            let _ = sender.send(path);
        }
    };
    let config = notify::Config::default().with_event_kinds(EventKindMask::CORE);
    let mut watcher = RecommendedWatcher::new(report, config).map_err(Failure::internal)?;
    // The first preview checks that the directory exists.
    let mut input = PreviewInput::read(args, given, environment, None).await?;
    if let Some(scenario) = &args.scenario {
        // Editors replace a file, and then a watch of the file itself ends.
        let scenario = environment.current_dir.join(scenario);
        let directory = scenario.parent().unwrap_or(&scenario);
        watcher.watch(directory, RecursiveMode::NonRecursive).map_err(Failure::internal)?;
    }
    // The last watch of a directory replaces earlier ones, and the scenario may be in this one.
    watcher.watch(&input.root, RecursiveMode::Recursive).map_err(Failure::internal)?;
    let (mut problem, mut last) = (None, String::new());
    // Any file may have changed before the watch began.
    let mut changed = BTreeSet::from([PathBuf::from(ANY)]);
    loop {
        let notes =
            problem.take().map_or_else(|| input.notes().join("\n"), |failure: Failure| failure.text().to_owned());
        let preview = render(&input, args, environment, Paint::for_stdout());
        let preview = preview.unwrap_or_else(|failure| failure.text().to_owned());
        let clear = if std::io::stdout().is_terminal() { CLEAR } else { "" };
        let page = format!("{clear}{preview}\n{notes}\n");
        if page != last && print_more(&page)? == StdoutReader::Gone {
            return Ok(ExitStatus::Ok);
        }
        last = page;
        tokio::select! {
            () = next_change(&mut changes, &mut changed) => {}
            _ = signals.next() => return Ok(ExitStatus::Ok),
        }
        match PreviewInput::read(args, given, environment, Some((&input, &changed))).await {
            Ok(read) => {
                input = read;
                changed.clear();
            }
            // The last preview stays, until the next change.
            Err(failure) => problem = Some(failure),
        }
    }
}

/// Waits for a change, and adds the files and directories that have changed.
async fn next_change(changes: &mut UnboundedReceiver<PathBuf>, changed: &mut BTreeSet<PathBuf>) {
    changed.extend(changes.recv().await);
    tokio::time::sleep(DEBOUNCE).await;
    while let Ok(path) = changes.try_recv() {
        changed.insert(path);
    }
}
