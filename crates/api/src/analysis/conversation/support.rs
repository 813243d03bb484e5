//! Whether the protocol and the cases of a metric can show what it checks.

use std::collections::BTreeSet;

use super::assertion::Assertion;
use super::recorded::FirstMessages;
use super::{ChatProtocol, ConversationQuery, TestCase, TestsError};
use crate::analysis::pairwise::MIN_CASES;

/// The error for `cost` with a protocol that has no counts.
pub const NO_TOKENS: &str = "`cost` needs counts of tokens, and the protocol has none";

/// The assertions and fields that this protocol cannot serve. `None`: that of the agent's facade.
pub fn unsupported(cases: &[TestCase], protocol: Option<&ChatProtocol>) -> Vec<TestsError> {
    let error = |assertion: &Assertion| {
        if assertion.is_about_tools() && !protocol.is_some_and(ChatProtocol::shows_tool_calls) {
            let hint = "use `protocol: http` with `http.toolCallsPath`";
            return Some(assertion.error("the protocol does not show which tools the agent calls").hint(hint));
        }
        let hint = "use `protocol: http` with `http.inputTokensPath` and `http.outputTokensPath`";
        (assertion.is_about_cost() && protocol.is_some_and(|protocol| !protocol.shows_tokens()))
            .then(|| assertion.error(NO_TOKENS).hint(hint))
    };
    let mut errors = BTreeSet::from_iter(assertions(cases).filter_map(error));
    for case in cases {
        if case.turns.iter().any(|turn| turn.request.is_some()) && !protocol.is_some_and(ChatProtocol::has_own_body) {
            let error = case.remark("`request` needs a request body that it can add fields to".to_owned());
            errors.insert(error.hint("set `protocol: openai`, or `protocol: http` with an object in `body` or `form`"));
        }
    }
    errors.extend(protocol.and_then(|protocol| FirstMessages::of(cases, protocol).err()));
    Vec::from_iter(errors)
}

/// A warning if all assertions about tools would also pass with a path that selects nothing.
pub fn unproven_tool_calls(cases: &[TestCase]) -> Option<TestsError> {
    let first = assertions(cases).find(|assertion| assertion.is_about_tools())?;
    let why = "no case expects the call of a tool, so this would also pass with a wrong `toolCallsPath`";
    (!assertions(cases).any(Assertion::expects_a_call))
        .then(|| first.error(why).hint("add a case with `trajectory:tool-used`"))
}

/// A warning if `pairwise` could not fail with these cases.
pub fn too_few_to_compare(query: &ConversationQuery, cases: &[TestCase]) -> Option<TestsError> {
    let needed = query.pairwise.as_ref()?.verdict.map_or(MIN_CASES, |test| test.min_losses() as usize);
    let why = format!("`pairwise` never fails with fewer than {needed} cases");
    Some(cases.first().filter(|_| cases.len() < needed)?.remark(why).hint("write about 60"))
}

fn assertions(cases: &[TestCase]) -> impl Iterator<Item = &Assertion> {
    cases.iter().flat_map(|case| &case.turns).flat_map(|turn| &turn.assertions)
}
