//! Runs the `serin` binary without the environment variables of the machine.

use std::io::{BufReader, Read as _, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};

use serin_test_support::git_clone::HERMETIC;

pub(crate) struct Output {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

pub(crate) fn serin(args: &[&str]) -> Output {
    serin_with(args, &[])
}

pub(crate) fn serin_with(args: &[&str], variables: &[(&str, &str)]) -> Output {
    run(Command::new(env!("CARGO_BIN_EXE_serin")).args(args).env_clear().envs(variables.iter().copied()))
}

/// Runs the binary in a clone, as a person who has git.
pub(crate) fn serin_in(directory: &Path, args: &[&str]) -> Output {
    run(in_clone(Command::new(env!("CARGO_BIN_EXE_serin")).args(args), directory))
}

/// Sets the directory and the variables of a person who has git.
pub(crate) fn in_clone<'a>(command: &'a mut Command, directory: &Path) -> &'a mut Command {
    command.current_dir(directory).env_clear().env("PATH", std::env::var_os("PATH").expect("a PATH")).envs(HERMETIC)
}

pub(crate) fn run(command: &mut Command) -> Output {
    run_with_input(command, Stdio::null())
}

pub(crate) fn run_with_input(command: &mut Command, input: impl Into<Stdio>) -> Output {
    let output = command
        // Wraps the help at this width.
        .env("COLUMNS", "100")
        // Shortens the waits for rate limits and outages.
        .env("SERIN_TEST_SPEED", "100")
        .stdin(input)
        .output()
        .expect("the binary was built for this test");
    let text = |bytes| String::from_utf8(bytes).expect("Serin writes UTF-8");
    Output {
        code: output.status.code().expect("no signal ended it"),
        stdout: text(output.stdout),
        stderr: text(output.stderr),
    }
}

/// Runs the binary in a clone on a terminal. At each question, `answer` gets the output so far.
pub(crate) fn on_terminal(directory: &Path, args: &[&str], mut answer: impl FnMut(&str) -> &'static str) -> String {
    let mut command = Command::new("python3");
    command.args(["-c", "import pty, sys; pty.spawn(sys.argv[1:])", env!("CARGO_BIN_EXE_serin")]).args(args);
    let mut child = in_clone(&mut command, directory).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = Vec::new();
    for byte in BufReader::new(child.stdout.take().unwrap()).bytes() {
        output.push(byte.unwrap());
        if output.ends_with(b"[y/N] ") || output.ends_with(b"or none:") {
            writeln!(child.stdin.as_mut().unwrap(), "{}", answer(&String::from_utf8_lossy(&output))).unwrap();
        }
    }
    assert!(child.wait().unwrap().success());
    String::from_utf8(output).unwrap()
}
