//! Writes to stdout and stderr. Results go to stdout, everything else to stderr.
//!
//! If the reader of stdout has gone (`serin crds | head`), output stops without an error.

use std::io::{self, Write};

use serde::Serialize;

use crate::cli::common::paint::Paint;
use crate::cli::exit::{ExitStatus, Failure};
use serin_base::text::without_controls;

/// Prints a result, and adds a final line break if `text` has none.
///
/// # Errors
/// If stdout cannot be written.
pub(crate) fn print_result(text: &str) -> Result<(), Failure> {
    let line_break = if text.ends_with('\n') || text.is_empty() { "" } else { "\n" };
    print_more(&format!("{text}{line_break}")).map(drop)
}

/// Renders data for scripts.
pub(crate) fn to_json<T: Serialize + ?Sized>(data: &T) -> Result<String, Failure> {
    serde_json::to_string_pretty(data).map_err(Failure::internal)
}

/// Renders data for scripts, with the same values as [`to_json`].
pub(crate) fn to_yaml<T: Serialize + ?Sized>(data: &T) -> Result<String, Failure> {
    let value = serde_json::to_value(data).map_err(Failure::internal)?;
    serde_saphyr::to_string(&value).map_err(Failure::internal)
}

/// Renders a test report for CI systems. quick-junit keeps two characters that XML forbids.
pub(crate) fn to_junit(report: &quick_junit::Report) -> Result<String, Failure> {
    Ok(report.to_string().map_err(Failure::internal)?.replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}"))
}

/// Moves to the top left corner of a terminal and clears it.
pub(crate) const CLEAR: &str = "\u{1b}[H\u{1b}[2J";

/// Whether the reader of stdout still reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StdoutReader {
    Open,
    Gone,
}

/// Prints a part of a result.
pub(crate) fn print_more(text: &str) -> Result<StdoutReader, Failure> {
    let mut stdout = io::stdout().lock();
    match write!(stdout, "{text}").and_then(|()| stdout.flush()) {
        Ok(()) => Ok(StdoutReader::Open),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(StdoutReader::Gone),
        Err(error) => Err(Failure::internal(error)),
    }
}

/// Prints a note or a warning to stderr.
pub(crate) fn print_note(text: &str) {
    // A broken stderr cannot be reported anywhere.
    let _ = writeln!(io::stderr().lock(), "{}", clean_lines(text));
}

/// Prints an error to stderr.
pub(crate) fn print_failure(failure: &Failure) {
    let label = Paint::for_stderr().red("error:");
    // A broken stderr cannot be reported anywhere.
    let _ = writeln!(io::stderr().lock(), "{label} {}", clean_lines(failure.text()));
}

/// Replaces all control characters except for line breaks: hints are on separate lines.
fn clean_lines(text: &str) -> String {
    text.lines().map(without_controls).collect::<Vec<_>>().join("\n")
}

/// Prints a message of clap: the help, the version, or an error in the flags.
pub(crate) fn print_usage(error: &clap::Error) -> Result<ExitStatus, Failure> {
    // A broken stdout or stderr cannot be reported anywhere.
    let _ = error.print();
    Ok(if error.use_stderr() { ExitStatus::Usage } else { ExitStatus::Ok })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_from_elsewhere_cannot_control_the_terminal() {
        assert_eq!(
            clean_lines("a\u{1b}[2J/status.yaml\r\n  hint: b\u{7}"),
            "a\u{fffd}[2J/status.yaml\n  hint: b\u{fffd}"
        );
    }
}
