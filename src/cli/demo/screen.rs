//! What the demo prints: commands, diffs, and a line for each change of the rollout.

use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;

use crate::cli::common::paint::Paint;
use crate::cli::common::rollout_row::{STEP_WIDTH, header};
use crate::cli::demo::daemon::DemoDaemon;
use crate::cli::demo::directory::DemoDirectory;
use crate::cli::demo::git::git;
use crate::cli::demo::snapshot::{AgentSnapshot, failed_answers, review};
use crate::cli::demo::tool::DemoTool;
use crate::cli::exit::{ExitStatus, Failure};
use crate::cli::output::print_result;
use serin_base::ids::AgentKey;
use serin_base::text::{shorten, without_controls};
use serin_io::clock::{Clock, SystemClock};

/// How often the cluster and the config branch are read. Shorter states are not printed.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long to wait for a rollout. The longest takes about fifteen seconds.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);

/// Lines stay below 100 columns, including their indent.
const TEXT_WIDTH: usize = 94;

pub(super) fn print(text: &str) -> Result<(), Failure> {
    print_result(&format!("{text}\n"))
}

pub(super) struct Screen<'a> {
    pub(super) paint: Paint,
    daemon: &'a DemoDaemon,
    tool: DemoTool,
    agent: AgentKey,
    repository: PathBuf,
    clone: PathBuf,
    log_file: String,
    started: Timestamp,
    /// The last commit on the config branch that was printed, or that the demo pushed.
    last_commit: String,
    last_line: String,
}

impl<'a> Screen<'a> {
    pub(super) fn new(directory: &DemoDirectory, daemon: &'a DemoDaemon, agent: AgentKey) -> Result<Self, Failure> {
        let mut screen = Self {
            paint: Paint::for_stdout(),
            daemon,
            tool: DemoTool::default(),
            agent,
            repository: directory.repository(),
            clone: directory.clone_directory(),
            log_file: format!("{}/serin.log", directory.shown()),
            started: SystemClock.now(),
            last_commit: String::new(),
            last_line: String::new(),
        };
        screen.last_commit = screen.config_tip()?;
        Ok(screen)
    }

    /// Prints the answers of both versions to a failed case.
    pub(super) fn failed_answers(&self) -> Result<(), Failure> {
        let Some(answers) = failed_answers(&self.daemon.cluster, &self.agent, SystemClock.now()) else { return Ok(()) };
        let (candidate, stable) = (answers.candidate.unwrap_or_default(), answers.stable.unwrap_or_default());
        self.output(&format!("message:   {}\ncandidate: {candidate}\nstable:    {stable}\n", answers.message))
    }

    pub(super) fn review(&self) -> Result<(), Failure> {
        review(&self.daemon.cluster, &self.agent).iter().try_for_each(|line| self.output(&format!("review: {line}")))
    }

    pub(super) fn title(&self, text: &str) -> Result<(), Failure> {
        let rule = "─".repeat(TEXT_WIDTH.saturating_sub(text.chars().count() + 4));
        print(&format!("\n{} {} {}\n", self.paint.dim("──"), self.paint.bold(text), self.paint.dim(&rule)))
    }

    /// Prints the header of the rollout's lines.
    pub(super) fn header(&self) -> Result<(), Failure> {
        print(&format!("\n{}", self.paint.dim(&header(STEP_WIDTH))))
    }

    /// Prints a command as a person would type it.
    pub(super) fn command(&self, command: &[&str]) -> Result<(), Failure> {
        let quoted: Vec<String> = command.iter().map(|argument| quote(argument)).collect();
        print(&format!("  {} {}", self.paint.dim("$"), self.paint.bold(&quoted.join(" "))))
    }

    /// Prints a git command, runs it in the clone and returns its output.
    pub(super) fn git(&self, arguments: &[&str]) -> Result<String, Failure> {
        self.command(&[&["git"], arguments].concat())?;
        git(&self.clone, arguments)
    }

    /// Commits all changes in the clone and pushes them.
    pub(super) fn commit_and_push(&mut self, message: &str) -> Result<(), Failure> {
        self.git(&["commit", "--quiet", "-am", message])?;
        self.git(&["push", "--quiet"])?;
        self.last_commit = self.config_tip()?;
        self.header()
    }

    /// Prints the output of a command, with colours if it is a diff.
    pub(super) fn output(&self, text: &str) -> Result<(), Failure> {
        text.lines().try_for_each(|line| {
            let line = shorten(&line.replace('\t', "    "), TEXT_WIDTH);
            print(format!("    {}", self.paint.diff_line(&line)).trim_end())
        })
    }

    /// Prints each change of the rollout, and prints and deploys each new commit, until `is_done`.
    ///
    /// # Errors
    /// If that takes longer than `timeout`. `goal` says what was waited for.
    pub(super) fn watch(
        &mut self,
        goal: &str,
        timeout: Duration,
        mut is_done: impl FnMut(&AgentSnapshot) -> bool,
    ) -> Result<(), Failure> {
        let begin = SystemClock.now();
        let mut previous = AgentSnapshot::default();
        loop {
            let now = SystemClock.now();
            let time = self.paint.dim(&format!("{:>5.1}s", now.duration_since(self.started).as_secs_f64()));
            let agent = AgentSnapshot::read(&self.daemon.cluster, &self.agent, now, self.paint);
            let is_done = is_done(&agent);
            // Read last: a commit is printed before its effect.
            self.print_new_commits(&time)?;
            if let Some(result) = self.tool.sync(&self.repository, &self.last_commit, &self.daemon.cluster)? {
                print(&format!("{time}  {}", self.paint.dim(&format!("▸ {}", without_controls(&result)))))?;
            }
            let is_new = !agent.line.is_empty() && agent.line != self.last_line;
            if is_new && (is_done || agent == previous) {
                print(&format!("{time}  {}", agent.line))?;
                self.last_line.clone_from(&agent.line);
            }
            if is_done {
                return Ok(());
            }
            if now.duration_since(begin).unsigned_abs() > timeout {
                let (seconds, status, log) = (timeout.as_secs(), agent.message, &self.log_file);
                let message = format!("timed out after {seconds}s waiting until {goal}; status: {status:?}");
                return Err(Failure::message(ExitStatus::Internal, format!("{message}\n  hint: see {log}")));
            }
            previous = agent;
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn config_tip(&self) -> Result<String, Failure> {
        Ok(git(&self.repository, &["rev-parse", "main"])?.trim().to_owned())
    }

    fn print_new_commits(&mut self, time: &str) -> Result<(), Failure> {
        let tip = self.config_tip()?;
        if tip == self.last_commit {
            return Ok(());
        }
        let range = format!("{}..{tip}", self.last_commit);
        for line in git(&self.repository, &["log", "--reverse", "--format=%h by %an: %s", &range])?.lines() {
            let line = shorten(&format!("◆ {line}"), TEXT_WIDTH - 6);
            print(&format!("{time}  {}", self.paint.green(&line)))?;
        }
        self.last_commit = tip;
        Ok(())
    }
}

/// Quotes an argument for a shell.
fn quote(argument: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=%".contains(c);
    if argument.chars().all(is_plain) { argument.to_owned() } else { format!("\"{argument}\"") }
}
