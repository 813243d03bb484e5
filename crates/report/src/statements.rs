//! Joins the statements of a message without repeating one, and divides a message into lines.
//!
//! This file searches Serin's own messages, but only for their layout. It decides nothing.

use crate::status::AgentStatus;
use serin_api::conditions::Reason;
use serin_base::text::{one_line, without_controls};
use serin_engine::state::RolloutResult;
use serin_engine::status::report::RolloutReport;
use serin_manifest::decision::RollbackReason;
use serin_measurement::summary::MetricSummary;

/// The characters of two terminal lines.
const MAX_LINE: usize = 160;

/// A shorter message is quicker to read again than to look up.
const MAX_REPEATED: usize = 40;

/// What stands in the place of a text that a page has already shown.
const SEE_ABOVE: &str = "(see above)";

/// The message of the rollout, after the problems that it does not name.
pub(super) fn message(status: &AgentStatus, report: &RolloutReport) -> String {
    let of_rollout = rollout_message(report);
    let mut texts: Vec<&str> = vec![&of_rollout];
    let warnings = report.state.active.as_ref().map(|rollout| MetricSummary::warnings(&rollout.all_metrics()));
    texts.extend(warnings.iter().flatten().map(String::as_str));
    let drift = status.conditions.iter().filter(|it| it.reason == Reason::ManualChange.to_string());
    let suspension = if status.may_overwrite_changes() { status.suspension() } else { None };
    texts.extend(drift.chain(suspension).map(|condition| condition.message.as_str()));
    let mut problems = Vec::from_iter(status.problems());
    // A lost object causes the other problems, and its message has the command that ends an outage.
    problems.sort_by_key(|problem| problem.reason != Reason::ReferenceLost.to_string());
    let problems: Vec<&str> = problems.iter().map(|problem| problem.message.as_str()).collect();
    // Longer messages may quote others.
    let is_quoted = |problem: &str| problems.iter().any(|other| *other != problem && other.contains(problem));
    for problem in problems.iter().rev().filter(|problem| !report.message.contains(**problem) && !is_quoted(problem)) {
        if !texts.contains(problem) {
            texts.insert(0, problem);
        }
    }
    texts.retain(|text| !text.is_empty());
    texts.join("; ")
}

/// The message of the rollout. It must not present the end of the last rollout as news: the spec
/// may have changed since.
fn rollout_message(report: &RolloutReport) -> String {
    let last = report.state.last_result.as_ref().filter(|_| report.state.active.is_none());
    let end = last.and_then(|last| Some((last, report.message.strip_prefix(&report.state.last_summary()?)?)));
    match end {
        None => report.message.clone(),
        Some((RolloutResult { rollout, candidate, rolled_back, detail, .. }, "")) => {
            let colon = if detail.is_empty() { "" } else { ": " };
            match rolled_back {
                Some(RollbackReason::Superseded) => format!("last rollout: {candidate} replaced"),
                Some(reason) => {
                    let verb = report.state.rollback_verb(rollout);
                    format!("last rollout: {candidate} {verb} ({reason}){colon}{detail}")
                }
                None if detail.is_empty() => String::new(),
                None => format!("last rollout: {candidate} promoted; {detail}"),
            }
        }
        Some((_, rest)) => rest.trim_start_matches("; ").to_owned(),
    }
}

/// Puts a `problem` before a `message` that lacks it.
pub(super) fn with_problem(problem: &str, message: &str) -> String {
    match message {
        "" => problem.to_owned(),
        _ if message.contains(problem) => message.to_owned(),
        _ => format!("{problem}; {message}"),
    }
}

impl AgentStatus {
    /// A message without what it says about [`Self::last_rejection`].
    pub fn without_rejection(&self, message: &str) -> String {
        let Some(rejected) = self.last_rejection() else { return message.to_owned() };
        let hint = rejected.accept_hint(&self.agent).unwrap_or_default();
        let mut message = message.to_owned();
        for told in [&rejected.detail, rejected.cause(), &hint].into_iter().filter(|told| !told.is_empty()) {
            let Some((before, after)) = message.split_once(told) else { continue };
            // The words before it name the version and the reason.
            let earlier = before.rsplit_once("; ").map_or("", |(earlier, _)| earlier);
            message = format!("{earlier}{after}").trim_start_matches([';', ' ']).to_owned();
        }
        message
    }

    /// The `message` of a condition, unless the first lines of `serin status` have it.
    pub fn said_once(&self, message: &str) -> String {
        let rest = self.without_rejection(message);
        let is_shown = rest.len() > MAX_REPEATED && self.message.contains(&rest);
        let rejection = match self.current_rejection() {
            Some(_) => SEE_ABOVE,
            None => "(see REJECTED CANDIDATES)",
        };
        if is_shown {
            SEE_ABOVE.to_owned()
        } else if rest == message {
            rest
        } else {
            format!("{rejection} {rest}").trim_end().to_owned()
        }
    }
}

/// The statements of a `message`, one for each line, if these begin after `indent` characters. A
/// long statement continues on an indented line, so that no word is lost.
pub fn statement_lines(message: &str, indent: usize) -> Vec<String> {
    let width = MAX_LINE.saturating_sub(indent).max(MAX_REPEATED);
    let message = without_controls(&one_line(message));
    let mut lines = Vec::new();
    for statement in split_outside_quotes(&message, "; ") {
        let statement = statement.trim_end().trim_end_matches(';');
        let mut line = String::new();
        for clause in split_outside_quotes(statement, ": ").into_iter().flat_map(|clause| pieces(clause, width)) {
            if !line.is_empty() && line.chars().count() + clause.trim_end().chars().count() > width {
                lines.push(line.trim_end().to_owned());
                line = "  ".to_owned();
            }
            line.push_str(clause);
        }
        lines.push(line.trim_end().to_owned());
    }
    lines.retain(|line| !line.is_empty());
    lines
}

/// A `clause` as a whole if it fits, or else its words. People copy a command, so that stays whole.
fn pieces(clause: &str, width: usize) -> Vec<&str> {
    if clause.chars().count() + 2 <= width {
        return vec![clause];
    }
    let mut is_in_command = false;
    let ends_piece = |letter: char| {
        is_in_command ^= letter == '`';
        letter == ' ' && !is_in_command
    };
    clause.split_inclusive(ends_piece).collect()
}

/// Splits after each `separator` that is outside of parentheses, quotes and commands.
fn split_outside_quotes<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut depth = 0_usize;
    let mut quote = None;
    for (index, letter) in text.char_indices() {
        match letter {
            '"' | '`' if quote.is_none() => quote = Some(letter),
            _ if quote == Some(letter) => quote = None,
            _ if quote.is_some() => {}
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            _ if depth == 0 && text[index..].starts_with(separator) => {
                parts.push(&text[start..index + separator.len()]);
                start = index + separator.len();
            }
            _ => {}
        }
    }
    parts.push(&text[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_statement_gets_a_line_unless_it_is_quoted() {
        let lines = statement_lines("case \"a; b\" is broken (x; y); run `a; b`; done", 0);
        assert_eq!(lines, ["case \"a; b\" is broken (x; y)", "run `a; b`", "done"]);
    }

    #[test]
    fn a_long_statement_continues_and_loses_no_word() {
        let words = "w\u{f6}rd ".repeat(20);
        for message in [
            format!("{words}: {words}end"),
            format!("\"{words}{words}{words}"),
            format!("{words}{words}`git revert a`"),
        ] {
            let lines = statement_lines(&message, 12);
            assert!(lines.len() > 1 && lines.iter().all(|line| line.chars().count() <= 148), "{lines:?}");
            assert_eq!(one_line(&lines.join(" ")), one_line(&message));
            assert!(lines.iter().all(|line| line.matches('`').count() % 2 == 0), "{lines:?}");
        }
    }
}
