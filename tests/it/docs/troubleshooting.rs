//! `docs/guides/troubleshooting.md` quotes messages that Serin has.

use regex::Regex;

use super::{page, product_code, rows};

/// A text that is more common in the code would still be found after its message was removed.
const MOST_PLACES: usize = 5;

/// Whether `quoted` identifies a message. In both texts, `...` stands for a value. In `quoted`, it
/// can also be the gap between two messages that are shown together.
fn is_known(quoted: &str, code: &str) -> bool {
    let is_rare = |text: &str| (1..=MOST_PLACES).contains(&code.matches(text).count());
    let parts = || quoted.split("...").map(str::trim);
    parts().all(|part| code.contains(part)) && (is_rare(quoted) || parts().any(is_rare))
}

#[test]
fn each_quoted_message_is_in_the_code() {
    let (page, code) = (page("guides/troubleshooting.md"), product_code("src").concat());
    let code = Regex::new(r"\{[\w:?]*\}").unwrap().replace_all(&code, "...");
    // `WaitReason` puts these words before each thing that it can wait for.
    let awaited = Regex::new(r#"\((?:Pods|Routes|Connections|Measurements|Commit|State), (?:format!\()?""#).unwrap();
    let code = awaited.replace_all(&code, "waiting for ");
    let messages: Vec<&str> = rows(&page).iter().map(|row| row[0].trim_matches('`')).collect();
    assert!(!messages.is_empty());
    assert!(!is_known("not found", &code) && !is_known("pods of ... have vanished", &code));
    let unknown: Vec<&str> = messages.into_iter().filter(|message| !is_known(message, &code)).collect();
    assert!(unknown.is_empty(), "Serin has no such messages, or too many: {unknown:#?}");
}
