//! The settings in a file of promptfoo that can change a verdict.

use serde_json::Value;

use super::field::{TestField, TestsError};

/// The options and variables with which promptfoo runs other tests, or sends other messages.
const CHANGE_TESTS: [(&str, &[&str]); 2] = [
    ("commandLineOptions", &["assertions", "prompts", "promptPrefix", "promptSuffix", "tests", "var", "vars"]),
    (
        "env",
        &[
            "PROMPTFOO_PROMPT_SEPARATOR",
            "PROMPTFOO_DISABLE_JSON_AUTOESCAPE",
            "PROMPTFOO_DISABLE_REF_PARSER",
            "PROMPTFOO_DISABLE_TEMPLATING",
            "PROMPTFOO_DISABLE_VAR_EXPANSION",
        ],
    ),
];

/// Refuses the settings that Serin does not follow.
pub(super) fn check(root: &TestField<'_>) -> Result<(), TestsError> {
    for options in ["evaluateOptions", "commandLineOptions"] {
        let repeat = root.get(options)?.get("repeat")?;
        if repeat.is_set() && repeat.value != 1 {
            return Err(repeat.error("tests are not repeated").hint("set `count` or `verdict` of the metric"));
        }
    }
    for (parent, names) in CHANGE_TESTS {
        for name in names {
            let field = root.get(parent)?.get(name)?;
            if field.is_set() {
                return Err(field.error("unsupported setting").hint("remove it, and change the tests themselves"));
            }
        }
    }
    Ok(())
}

/// Whether promptfoo puts the reasoning of the agent before its answer, as its provider `openai`
/// does by default.
pub(super) fn shows_thinking(file: &Value) -> bool {
    let providers = [&file["providers"], &file["targets"]].into_iter();
    providers.flat_map(|it| it.as_array().map_or(std::slice::from_ref(it), Vec::as_slice)).any(|provider| {
        let id = provider.as_str().or(provider["id"].as_str()).unwrap_or_default();
        id.starts_with("openai:") && provider["config"]["showThinking"] != false
    })
}
