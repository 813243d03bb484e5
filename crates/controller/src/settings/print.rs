//! `--print-config`: the settings that count, as a settings file with the origin of each value.

use super::given::SettingOrigin;

/// A value that counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveValue {
    /// The key in the settings file, such as `sources[].author.name`.
    pub(crate) key: String,
    /// The value in YAML, without secrets.
    pub(crate) yaml: String,
    pub(crate) origin: SettingOrigin,
}

/// Renders the settings as a file that means the same when it is given as `--config`. Secrets in
/// addresses are printed as `***`, which such a file is refused for.
pub fn render_config(values: &[EffectiveValue], warnings: &[String]) -> String {
    let mut lines: Vec<String> = warnings.iter().map(|warning| format!("# warning: {warning}")).collect();
    let mut open_sections: Vec<&str> = Vec::new();
    for EffectiveValue { key, yaml, origin } in values {
        let mut sections: Vec<&str> = key.split('.').collect();
        let field = sections.pop().unwrap_or_default();
        let common = sections.iter().zip(&open_sections).take_while(|(one, other)| one == other).count();
        for (depth, section) in sections.iter().enumerate().skip(common) {
            lines.push(format!("{}{}:", "  ".repeat(depth), section.trim_end_matches("[]")));
        }
        let indent = if key.ends_with("[].name") { "- ".to_owned() } else { "  ".repeat(sections.len()) };
        lines.push(format!("{indent}{field}: {yaml} # {origin}"));
        open_sections = sections;
    }
    lines.join("\n") + "\n"
}

/// A string in YAML, in quotes if a reader could take it for something else.
pub fn yaml_string(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '/')
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"./_-@+:".contains(&byte))
        && !text.ends_with(':');
    let is_keyword = ["y", "n", "yes", "no", "on", "off", "null"].contains(&text.to_ascii_lowercase().as_str());
    if is_plain && !is_keyword { text.to_owned() } else { serde_json::Value::from(text).to_string() }
}
