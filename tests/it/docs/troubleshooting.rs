//! `docs/guides/troubleshooting.md` quotes messages that Serin has.

use super::{page, product_code, rows};

#[test]
fn each_quoted_message_is_in_the_code() {
    let (page, code) = (page("guides/troubleshooting.md"), product_code("src").concat());
    let messages: Vec<&str> = rows(&page).iter().map(|row| row[0].trim_matches('`')).collect();
    assert!(!messages.is_empty());
    // `...` stands for a value, or for the gap between two messages that are shown together.
    let is_known = |message: &&str| message.split("...").all(|part| code.contains(part.trim()));
    let unknown: Vec<&str> = messages.into_iter().filter(|message| !is_known(message)).collect();
    assert!(unknown.is_empty(), "Serin has no such messages: {unknown:#?}");
}
