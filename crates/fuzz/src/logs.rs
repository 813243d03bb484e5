//! Any log is read, and a kind of error has no text of it but the name of an exception.

use serin_measure::logs::kinds::ErrorFinder;

/// Panics if that is not so.
pub fn holds(data: &[u8]) {
    let mut finder = ErrorFinder::default();
    for kind in String::from_utf8_lossy(data).lines().filter_map(|line| finder.kind_of(line)) {
        let name = kind.name.unwrap_or_default();
        let word = name.strip_prefix("HTTP status ").unwrap_or(&name);
        assert!(word.len() <= 64 && word.chars().all(|it| it.is_ascii_alphanumeric() || it == '_'), "{name:?}");
        assert!(kind.digest.chars().all(|it| it.is_ascii_hexdigit()), "{:?}", kind.digest);
    }
}
