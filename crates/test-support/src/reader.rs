//! Follows a page of the manual as a reader does.
//!
//! A `shell` block has commands. A `console` block has commands after `$`, and their output. A
//! `yaml` or `sh` block is a new file, and a `diff` block is an edit. These name their file in the
//! first line.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use regex::Regex;
use serin_io::clock::{Clock as _, SystemClock};
use tempfile::TempDir;

/// How long a status may take to appear. It takes seconds, unless the machine is overloaded.
const PATIENCE: Duration = Duration::from_secs(240);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Values that differ in each run: times, rollout ids, hashes and ages.
const VARYING: [&str; 5] = [
    r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC \([^)]*\)",
    r"\d{8}t\d{6}-[0-9a-f]+",
    r"\b[0-9a-f]{10}\b",
    r"(?m)\b(\d+m)?\d+s$",
    r"\b(\d+m)?\d+s +(step|rolled back)",
];

/// A person whose home directory has a clone of Serin.
pub struct Reader {
    pub home: TempDir,
    pub directory: PathBuf,
    /// `serin run`, in the second terminal.
    serin: Option<Child>,
}

impl Reader {
    pub fn new() -> Self {
        let home = tempfile::tempdir().unwrap();
        symlink(Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap(), home.path().join("serin")).unwrap();
        fs::write(home.path().join(".gitconfig"), "[user]\nname = Ann\nemail = ann@example.com\n").unwrap();
        Self { directory: home.path().to_owned(), home, serin: None }
    }

    /// A shell that runs `line`, with all output on stdout.
    fn shell(&self, line: &str) -> Command {
        let programs = crate::process::serin_binary().parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec 2>&1; {line}")]).current_dir(&self.directory).stdin(Stdio::null());
        shell.env_clear().env("PATH", path).env("HOME", self.home.path()).env("GIT_CONFIG_NOSYSTEM", "1");
        shell
    }

    fn log(&self) -> PathBuf {
        self.home.path().join("serin.log")
    }

    pub fn follow(&mut self, page: &str) {
        for block in page.split("```").skip(1).step_by(2) {
            let (language, block) = block.split_once('\n').unwrap();
            self.follow_block(language, block);
        }
    }

    fn follow_block(&mut self, language: &str, block: &str) {
        match language {
            "shell" => block.lines().for_each(|line| self.enter(line, "...")),
            "console" => {
                for command in format!("\n{block}").split("\n$ ").skip(1) {
                    let (line, shown) = command.split_once('\n').unwrap_or((command, ""));
                    self.enter(line, shown);
                }
            }
            "yaml" | "sh" => fs::write(self.file_of(block), block).unwrap(),
            "diff" => self.edit(block),
            _ => panic!("cannot follow a block of {language:?}"),
        }
    }

    fn file_of(&self, block: &str) -> PathBuf {
        self.directory.join(block.lines().next().and_then(|line| line.strip_prefix("# ")).expect("a file name"))
    }

    fn edit(&self, diff: &str) {
        let without = |sign: char| -> String {
            diff.split_inclusive('\n').skip(1).filter(|line| !line.starts_with(sign)).map(|line| &line[1..]).collect()
        };
        let (file, before, after) = (self.file_of(diff), without('+'), without('-'));
        let text = fs::read_to_string(&file).unwrap();
        assert_eq!(text.matches(&before).count(), 1, "cannot apply\n{diff}to\n{text}");
        fs::write(file, text.replace(&before, &after)).unwrap();
    }

    fn enter(&mut self, line: &str, shown: &str) {
        if let Some(directory) = line.strip_prefix("cd ") {
            self.directory.push(directory);
        } else if line.starts_with("serin run ") {
            self.serin =
                Some(self.shell(&format!("exec {line}")).stdout(File::create(self.log()).unwrap()).spawn().unwrap());
        } else {
            // The page tells the reader to repeat only this command.
            let patience = if line.starts_with("serin status ") { PATIENCE } else { Duration::ZERO };
            self.run_until_shown(line, shown, patience);
        }
    }

    fn run_until_shown(&self, line: &str, shown: &str, patience: Duration) {
        let deadline = SystemClock.now() + patience;
        loop {
            let output = self.shell(line).output().unwrap();
            let printed = String::from_utf8(output.stdout).unwrap();
            if output.status.success() && is_as_shown(&printed, shown) {
                return;
            }
            let log = fs::read_to_string(self.log()).unwrap_or_default();
            assert!(SystemClock.now() < deadline, "{log}\n$ {line}\n{printed}\nbut the page shows:\n{shown}");
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        if let Some(serin) = &mut self.serin {
            // Fails if the process has ended before.
            let _killed = serin.kill();
            let _status = serin.wait();
        }
    }
}

/// The lines without varying values, and with single spaces, because columns change their width.
fn comparable(text: &str) -> Vec<String> {
    let text = Regex::new(&VARYING.join("|")).unwrap().replace_all(text, "*");
    text.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).collect()
}

/// Whether the output is the one of the page, in which `...` stands for any lines, or for the rest
/// of a line.
fn is_as_shown(printed: &str, shown: &str) -> bool {
    let pattern = |line: &String| {
        if line == "..." { "(.*\n)*".to_owned() } else { regex::escape(line).replace(r" \.\.\.", ".*") + "\n" }
    };
    let pattern: String = comparable(shown).iter().map(pattern).collect();
    let printed: String = comparable(printed).into_iter().map(|line| line + "\n").collect();
    Regex::new(&format!("^{pattern}$")).unwrap().is_match(&printed)
}

#[test]
fn only_varying_values_and_omitted_lines_may_differ_from_the_page() {
    assert!(is_as_shown("a\nb\npushed 0123456789  4s\n", "...\npushed abcdef0123 1m5s"));
    assert!(!is_as_shown("Paused 1.0.0 4s\n", "Healthy 1.0.0 4s"));
    assert!(!is_as_shown("a warning\n", ""));
}
