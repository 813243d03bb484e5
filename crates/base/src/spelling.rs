//! "Did you mean ...?" for misspelt names.

use strsim::osa_distance;

use crate::characters::plain;

/// The name in `known` that `name` was most likely meant to be, as a question to the user.
pub fn did_you_mean<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    nearest(name, known).map(suggestion)
}

const SUGGESTION: &str = "did you mean";

/// The hint that proposes `meant`.
pub fn suggestion(meant: &str) -> String {
    format!("{SUGGESTION} `{meant}`?")
}

/// Whether a hint is a [`suggestion`].
pub fn is_suggestion(hint: &str) -> bool {
    hint.starts_with(SUGGESTION)
}

/// The name in `known` that `name` was most likely meant to be.
///
/// Upper case, `-`, `_` and look-alike characters do not count. Otherwise two typing errors are
/// allowed, and one in names of up to five letters.
pub fn nearest<'a>(written: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let name = &*plain(written);
    let limit = if name.chars().count() < 6 { 1 } else { 2 };
    let distance = |other| if letters(name) == letters(other) { 0 } else { osa_distance(name, other) };
    known
        .into_iter()
        // Bounds the work for long names.
        .filter(|other| *other != written && other.len().abs_diff(name.len()) <= 8)
        .map(|other| (distance(other), other))
        .filter(|(distance, _)| *distance <= limit)
        .min()
        .map(|(_, other)| other)
}

fn letters(name: &str) -> String {
    name.chars().filter(|c| !matches!(c, '_' | '-')).flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_name_finds_the_one_that_was_meant() {
        let known = ["setWeight", "pause", "analysis", "mode"];
        for (name, meant) in [
            ("setWieght", Some("setWeight")),
            ("set_weight", Some("setWeight")),
            ("setweight", Some("setWeight")),
            ("setWeights", Some("setWeight")),
            ("puase", Some("pause")),
            ("analisys", Some("analysis")),
            ("mod", Some("mode")),
            ("ｐａｕｓｅ", Some("pause")),
            ("m\u{43e}d\u{435}\u{200b}", Some("mode")),
            ("weight", None),
            ("media", None),
            ("nod", None),
            ("completely", None),
        ] {
            assert_eq!(nearest(name, known), meant, "{name}");
        }
    }
}
