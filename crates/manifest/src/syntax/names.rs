//! The syntax of Kubernetes names, labels and annotations. The messages are those of the API
//! server.

/// The maximum length of RFC 1123 labels and of label values.
pub(crate) const MAX_LABEL: usize = 63;
const MAX_SUBDOMAIN: usize = 253;

/// Checks an RFC 1123 label, such as the name of a namespace.
pub(crate) fn check_label(text: &str) -> Result<(), String> {
    check_length(text, MAX_LABEL)?;
    check(
        is_label(text),
        "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end \
         with an alphanumeric character",
    )
}

/// Checks an RFC 1123 subdomain, such as the name of most objects.
pub(crate) fn check_subdomain(text: &str) -> Result<(), String> {
    check_length(text, MAX_SUBDOMAIN)?;
    check(
        text.split('.').all(is_label),
        "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start \
         and end with an alphanumeric character",
    )
}

/// Checks the key of a label or annotation: `name` or `domain/name`.
pub fn check_qualified_name(text: &str) -> Result<(), String> {
    let (prefix, name) = match text.split_once('/') {
        Some((prefix, name)) => (Some(prefix), name),
        None => (None, text),
    };
    if let Some(prefix) = prefix {
        check_subdomain(prefix).map_err(|why| format!("prefix part: {why}"))?;
    }
    check(!name.is_empty(), "name part must not be empty")?;
    check_label_value(name).map_err(|why| format!("name part: {why}"))
}

/// Checks the value of a label, which may be empty.
pub fn check_label_value(text: &str) -> Result<(), String> {
    check_length(text, MAX_LABEL)?;
    let is_inner = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let is_outer = |c: Option<char>| c.is_none_or(|c| c.is_ascii_alphanumeric());
    check(
        text.chars().all(is_inner) && is_outer(text.chars().next()) && is_outer(text.chars().next_back()),
        "must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character",
    )
}

fn check(is_valid: bool, why: &str) -> Result<(), String> {
    if is_valid { Ok(()) } else { Err(why.to_owned()) }
}

fn check_length(text: &str, max: usize) -> Result<(), String> {
    if text.len() <= max { Ok(()) } else { Err(format!("must be no more than {max} characters, got {}", text.len())) }
}

fn is_label(text: &str) -> bool {
    let is_inner = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    !text.is_empty() && text.bytes().all(is_inner) && !text.starts_with('-') && !text.ends_with('-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_the_rules_of_kubernetes() {
        let long = "x".repeat(64);
        for (text, label, subdomain, qualified, value) in [
            ("support-agent", true, true, true, true),
            ("1a", true, true, true, true),
            ("a.b", false, true, true, true),
            ("A_b", false, false, true, true),
            ("", false, false, false, true),
            ("-a", false, false, false, false),
            ("a-", false, false, false, false),
            ("a..b", false, false, true, true),
            ("example.com/a", false, false, true, false),
            ("/a", false, false, false, false),
            ("example.com/", false, false, false, false),
            ("a b", false, false, false, false),
            ("ä", false, false, false, false),
            (long.as_str(), false, true, false, false),
        ] {
            assert_eq!(check_label(text).is_ok(), label, "label {text:?}");
            assert_eq!(check_subdomain(text).is_ok(), subdomain, "subdomain {text:?}");
            assert_eq!(check_qualified_name(text).is_ok(), qualified, "qualified name {text:?}");
            assert_eq!(check_label_value(text).is_ok(), value, "label value {text:?}");
        }
    }
}
