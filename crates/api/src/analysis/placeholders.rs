//! `{{args.<name>}}` in the texts of a RolloutAnalysis, and the arguments that are built in.

use std::iter;

use serin_base::ids::AgentKey;
use serin_base::text::{one_line, shorten};

/// The maximum length of a text with its arguments. Each placeholder can repeat a long value.
pub(crate) const MAX_FILLED: usize = 64 * 1024;

/// How much of an invalid placeholder a message quotes.
const MAX_QUOTED: usize = 60;

/// The arguments that have a value although neither the template nor the step sets one.
#[derive(Clone, Copy, Debug, Default)]
pub struct BuiltInArguments<'a> {
    pub agent: Option<&'a AgentKey>,
    /// The pack version of the candidate.
    pub candidate_version: Option<&'a str>,
    /// The pack version of stable.
    pub stable_version: Option<&'a str>,
}

impl<'a> BuiltInArguments<'a> {
    pub const NAMES: [&'static str; 4] = ["agent", "namespace", "candidateVersion", "stableVersion"];

    /// The arguments for checks of manifests. Only a rollout knows the versions.
    pub fn with_any_versions(agent: &'a AgentKey) -> Self {
        Self { agent: Some(agent), candidate_version: Some("2.0.0"), stable_version: Some("1.0.0") }
    }

    pub fn get(&self, name: &str) -> Option<&'a str> {
        let values = [
            self.agent.map(|agent| agent.name.as_str()),
            self.agent.map(|agent| agent.namespace.as_str()),
            self.candidate_version,
            self.stable_version,
        ];
        iter::zip(Self::NAMES, values).find(|(known, _)| *known == name)?.1
    }
}

/// The names of the arguments that `text` uses.
pub fn argument_names(text: &str) -> impl Iterator<Item = &str> {
    iter::successors(split(text), |(_, _, rest)| split(rest)).map(|(_, name, _)| name)
}

/// The name of the argument, if `text` is one placeholder and nothing else.
pub(crate) fn only_argument(text: &str) -> Option<&str> {
    if let ("", name, "") = split(text)? { Some(name) } else { None }
}

/// Replaces all placeholders, but none within a value. `None` if an argument has no value, or if
/// the values make the text longer than [`MAX_FILLED`].
pub fn fill<'a>(text: &str, value_of: impl Fn(&str) -> Option<&'a str>) -> Option<String> {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, name, after)) = split(rest) {
        filled.extend([before, value_of(name)?]);
        rest = after;
        if filled.len() + rest.len() > MAX_FILLED {
            return None;
        }
    }
    Some(filled + rest)
}

/// Replaces the placeholders whose arguments have a value, and keeps the others.
pub(crate) fn fill_known<'a>(text: &str, value_of: impl Fn(&str) -> Option<&'a str>) -> String {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, name, after)) = split(rest) {
        filled.extend([before, value_of(name).unwrap_or(&rest[before.len()..rest.len() - after.len()])]);
        rest = after;
    }
    filled + rest
}

/// Replaces each placeholder by a value that is harmless in a query and in a header.
pub fn fill_with_any(text: &str) -> Option<String> {
    fill(text, |_| Some("1"))
}

/// Refuses a filled text that still has a placeholder. A server would take it literally, and a
/// query that selects nothing can look like one that finds no errors.
pub fn check_filled(text: &str) -> Result<(), String> {
    let Some(start) = text.find("{{") else { return Ok(()) };
    // Without an end, the rest of the text is not quoted: it can have a password.
    let end = text[start..].find("}}").map_or(start, |length| start + length) + "}}".len();
    Err(format!("`{}` is not replaced", shorten(&one_line(&text[start..end]), MAX_QUOTED)))
}

/// The text before the first placeholder, the name of its argument, and the text after it.
fn split(text: &str) -> Option<(&str, &str, &str)> {
    let mut from = 0;
    loop {
        let end = from + text[from..].find("}}")?;
        // The last two braces, because a selector can be `{{{args.labels}}}`.
        if let Some((before, inner)) = text[from..end].rsplit_once("{{")
            && let Some(name) = inner.trim().strip_prefix("args.")
        {
            return Some((&text[..from + before.len()], name, &text[end + "}}".len()..]));
        }
        from = end + "}}".len();
    }
}
