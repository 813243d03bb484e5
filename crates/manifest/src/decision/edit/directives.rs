//! Comments that steer other tools, such as release-please, Renovate and yamllint.
//!
//! They are not about the element below them, so they stay when it is removed. Keeping a comment by
//! mistake does no harm. Removing one half of a pair changes what a tool does to the whole file.

use std::sync::LazyLock;

use regex::Regex;

/// A comment that begins or ends a range of lines.
static RANGE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(&[
        r"x-release-please-(start|end)",
        r"(yamllint|keep-sorted) (disable|enable|start|end)(\s|$)",
        // `fmt: off`, `@formatter:on`, `prettier-ignore-start`, `cspell:disable`
        r"@?[\w.:-]+(-|: ?)(start|begin|end|on|off|disable|enable)\s*$",
        r"\[?(BEGIN|START|END)\b",
        r"(end)?region\b",
        r"(tag|end)::",
        r".*(\{\{\{|\}\}\})\d?\s*$",
    ])
});

/// Any other comment for a tool.
static DIRECTIVE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(&[
        r"(renovate|yamllint|yaml-language-server|kics-scan|nosemgrep|noqa|pragma|vim|spell-checker)\b",
        r"(x-release-please|kpt)-",
        // `prettier-ignore`, `cspell:disable-next-line`, `checkov:skip=CKV_1`
        r"[\w.-]+(-|: ?)(ignore|disable|skip|allow)\b",
        // `tool: key=value`
        r"[\w.-]+: *[\w-]+=",
        // `{"$imagepolicy": "flux-system:agent"}`, `$schema: ...`, `+tool:option`, `@schema`
        r#"\{\s*"|[$+][a-z]|@schema\b"#,
    ])
});

fn pattern(forms: &[&str]) -> Regex {
    Regex::new(&format!(r"^#+\s*({})", forms.join("|"))).expect("the pattern is valid")
}

/// The comments that stay when an element is removed. `lines` begin with the comments above the
/// element. Inside the element, a comment about one line is removed with that line.
pub(super) fn surviving(lines: &str) -> impl Iterator<Item = &str> {
    let mut is_above = true;
    lines.lines().map(str::trim_start).filter_map(move |line| {
        is_above &= line.starts_with('#');
        let comment = if line.starts_with('#') { line } else { &line[line.find(" #")? + 1..] };
        (RANGE.is_match(comment) || is_above && DIRECTIVE.is_match(comment)).then_some(comment)
    })
}
