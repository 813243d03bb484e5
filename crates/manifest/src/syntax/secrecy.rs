//! Finds Secrets in files, so that diagnostics do not show their values.
//!
//! Files that cannot be parsed are searched as text. In doubt the answer is yes: a missing source
//! line costs less than a password in a log.

use serin_base::characters::plain;

use super::node::{Content, Node};
use super::source_text::lines_of;

/// The kinds of Secrets, with common mistakes.
const SECRETS: [&str; 3] = ["secret", "secrets", "secretlist"];

/// Whether `text` has the word "secret" as a value of `kind`, on the same line or the next.
pub(crate) fn may_contain_secret(text: &str) -> bool {
    if text.contains('\0') {
        // UTF-16 without a byte order mark.
        return may_contain_secret(&text.replace('\0', ""));
    }
    let text = &*plain(text);
    if !text.as_bytes().windows(6).any(|found| found.eq_ignore_ascii_case(b"secret")) {
        return false;
    }
    let mut value_is_next = false;
    for line in lines_of(text) {
        let value = match after_kind(line) {
            Some(value) => value,
            None if value_is_next => line,
            None => continue,
        };
        // An alias may refer to the word anywhere in the text.
        if words(value).any(is_secret) || value.trim_start_matches([':', '"', '\'', ' ', '\t']).starts_with('*') {
            return true;
        }
        value_is_next = !has_value(value);
    }
    false
}

/// Whether an object in the tree is a Secret.
pub(crate) fn contains_secret(node: &Node) -> bool {
    match &node.content {
        Content::Map(entries) => entries.iter().any(|entry| {
            let is_kind = entry.key.eq_ignore_ascii_case("kind");
            let is_named = is_kind && matches!(&entry.value.content, Content::String(kind) if is_secret(kind.trim()));
            is_named || contains_secret(&entry.value)
        }),
        Content::List(items) => items.iter().any(contains_secret),
        Content::Null | Content::Bool(_) | Content::Number(_) | Content::String(_) => false,
    }
}

fn is_secret(word: &str) -> bool {
    SECRETS.iter().any(|secret| word.eq_ignore_ascii_case(secret))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// The rest of the line after the first word `kind`.
fn after_kind(line: &str) -> Option<&str> {
    let mut rest = line;
    for part in line.split_inclusive(|c: char| !c.is_alphanumeric()) {
        let word = part.trim_end_matches(|c: char| !c.is_alphanumeric());
        if word.eq_ignore_ascii_case("kind") {
            return rest.get(word.len()..);
        }
        rest = rest.get(part.len()..)?;
    }
    None
}

/// Whether `text` has a value, and not only anchors, tags, block indicators or comments.
fn has_value(text: &str) -> bool {
    let parts = text.split_whitespace().take_while(|part| !part.starts_with('#'));
    parts.filter(|part| !part.starts_with(['&', '!', '|', '>'])).any(|part| part.contains(char::is_alphanumeric))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_found_in_every_notation() {
        for text in [
            "kind: Secret",
            "a: 1\r\nkind: Secret\r\n",
            "apiVersion: v1\rkind: Secret\rdata: x\r",
            "kind: &k Secret",
            "kind: !!str Secret",
            "kind: !!str &k 'Secret' # x",
            "kind:\n\n  # a comment\n  Secret",
            "kind: >-\n  Secret\n",
            "? kind\n: Secret\n",
            "- kind : \"Secret\"",
            "x: &k Secret\nkind: *k",
            "{\"kind\":\"Secret\",\"data\":{}}",
            "{\"kind\"\n:\n\"Secret\"",
            "{apiVersion: v1, kind: Secret, data: [",
            "Kind: Secret",
            "kind: secret",
            "ｋｉｎｄ： S\u{435}cret",
            "kind: Secrets",
            "kind: SecretList\nitems: []",
            "kind: Secret\u{fffd}",
            "\0k\0i\0n\0d\0:\0 \0S\0e\0c\0r\0e\0t\0",
        ] {
            assert!(may_contain_secret(text), "{text:?}");
        }
    }

    #[test]
    fn other_objects_are_not_secrets() {
        for text in [
            "kind: ConfigMap\ndata: { a: Secret }",
            "storeRef: { kind: SecretRef }",
            "kind: ExternalSecret",
            "secret: 1\nmankind: Secret",
            "kind: AgentRuntime # x\nname: Secret",
            "",
        ] {
            assert!(!may_contain_secret(text), "{text:?}");
        }
    }
}
