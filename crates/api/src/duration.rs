//! Durations in Go syntax, such as `1h30m` and `500ms`.
//!
//! The parser of `kube` accepts the empty string, which Go does not.

use jiff::{SignedDuration, Timestamp, TimestampArithmetic};

use serin_base::spelling::suggestion;

/// The syntax as an RE2 pattern, for the CRDs.
pub const PATTERN: &str = r"^\+?((([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+|0)$";

const UNITS: [(&str, i128); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

/// Go can store 292 years, but rounds near that limit.
const MAX_NANOS: i128 = 290 * 365 * 24 * 3_600_000_000_000;

/// Longer strings are cut in error messages.
const MAX_SHOWN_CHARS: usize = 60;

/// An invalid duration.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
#[error("invalid duration {text:?}: {why}")]
pub struct DurationError {
    text: String,
    why: &'static str,
}

impl DurationError {
    /// Proposes the duration that was probably meant.
    pub fn hint(&self) -> Option<String> {
        meant_duration(&self.text).map(|meant| suggestion(&meant))
    }
}

/// Parses a duration that is not negative, up to 290 years.
///
/// # Errors
/// If the syntax is not that of Go.
pub fn parse_duration(text: &str) -> Result<SignedDuration, DurationError> {
    let error = |why| DurationError { text: text.chars().take(MAX_SHOWN_CHARS).collect(), why };
    if text.is_empty() {
        return Err(error("expected a value such as 5m or 1h30m"));
    }
    if text.starts_with('-') {
        return Err(error("must not be negative"));
    }
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest == "0" {
        return Ok(SignedDuration::ZERO);
    }
    if rest.is_empty() {
        return Err(error("expected a value such as 5m or 1h30m"));
    }
    let mut nanos: i128 = 0;
    while !rest.is_empty() {
        let number_len = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        let (number, tail) = rest.split_at(number_len);
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if (whole.is_empty() && fraction.is_empty()) || fraction.contains('.') {
            return Err(error("expected a value such as 5m or 1h30m"));
        }
        let unit_len = tail.find(|c: char| c.is_ascii_digit() || c == '.').unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(unit_len);
        if unit.is_empty() {
            return Err(error("missing unit, such as s, m or h"));
        }
        let Some((_, scale)) = UNITS.iter().find(|(name, _)| *name == unit) else {
            return Err(error("unknown unit, expected one of ns, us, ms, s, m, h"));
        };
        nanos += digits(whole).and_then(|n| n.checked_mul(*scale)).ok_or_else(|| error("must be at most 290 years"))?;
        // More digits are below the precision of all units.
        let fraction = &fraction[..fraction.len().min(18)];
        let parts = digits(fraction).ok_or_else(|| error("must be at most 290 years"))?;
        nanos += parts * scale / 10_i128.pow(u32::try_from(fraction.len()).unwrap_or(18));
        if nanos > MAX_NANOS {
            return Err(error("must be at most 290 years"));
        }
        rest = tail;
    }
    Ok(SignedDuration::from_nanos_i128(nanos))
}

/// Translates everyday units into those of Go: `24h` for `1d`.
fn meant_duration(text: &str) -> Option<String> {
    let text = text.to_lowercase().replace(char::is_whitespace, "");
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let (mut rest, mut meant) = (text.as_str(), String::new());
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.find(|c| !is_number(c))?);
        let (unit, tail) = tail.split_at(tail.find(is_number).unwrap_or(tail.len()));
        let (factor, unit) = match unit {
            "w" | "week" | "weeks" => (168.0, "h"),
            "d" | "day" | "days" => (24.0, "h"),
            "hr" | "hrs" | "hour" | "hours" => (1.0, "h"),
            "min" | "mins" | "minute" | "minutes" => (1.0, "m"),
            "sec" | "secs" | "second" | "seconds" => (1.0, "s"),
            unit => (1.0, unit),
        };
        meant.extend([(number.parse::<f64>().ok()? * factor).to_string().as_str(), unit]);
        rest = tail;
    }
    let duration = parse_duration(&meant).ok()?;
    Some(if duration.subsec_nanos() == 0 { render_duration(duration) } else { meant })
}

fn digits(text: &str) -> Option<i128> {
    text.bytes().try_fold(0_i128, |n, digit| {
        let n = n * 10 + i128::from(digit - b'0');
        (n <= 1_i128 << 80).then_some(n)
    })
}

/// `time` plus `wait`, or the largest time if that is too late.
pub fn after(time: Timestamp, wait: impl Into<TimestampArithmetic>) -> Timestamp {
    time.saturating_add(wait).unwrap_or(Timestamp::MAX)
}

/// The time from `since` to `now`. Zero if the clock was set back.
pub fn elapsed(since: Timestamp, now: Timestamp) -> SignedDuration {
    now.duration_since(since).max(SignedDuration::ZERO)
}

/// Formats a duration in the shortest way: `1h30m`, `45s`, `500ms`.
pub fn render_duration(duration: SignedDuration) -> String {
    let millis = duration.as_millis();
    if millis < 1000 && millis > 0 {
        return format!("{millis}ms");
    }
    let seconds = duration.as_secs();
    let (h, m, s) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    match (h, m, s) {
        (0, 0, s) => format!("{s}s"),
        (0, m, 0) => format!("{m}m"),
        (0, m, s) => format!("{m}m{s}s"),
        (h, 0, 0) => format!("{h}h"),
        (h, m, 0) => format!("{h}h{m}m"),
        (h, m, s) => format!("{h}h{m}m{s}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_durations_are_parsed() {
        for (text, millis) in [
            ("5m", 300_000),
            ("1h30m", 5_400_000),
            ("1.5h", 5_400_000),
            (".5s", 500),
            ("+5s", 5_000),
            ("0", 0),
            ("0s", 0),
            ("2540400h", 9_145_440_000_000),
        ] {
            assert_eq!(parse_duration(text).unwrap().as_millis(), millis, "{text}");
        }
        assert_eq!(parse_duration("1us").unwrap().as_nanos(), 1_000);
    }

    #[test]
    fn other_strings_are_errors_with_a_reason() {
        for text in [
            "",
            "+",
            "5",
            "5 minutes",
            "1d",
            "-5s",
            "1h30",
            "m",
            "..5s",
            "1..5s",
            "999999999999999999999h",
            "2540401h",
            "1e3s",
        ] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
        assert_eq!(
            parse_duration("5 minutes").unwrap_err().to_string(),
            r#"invalid duration "5 minutes": unknown unit, expected one of ns, us, ms, s, m, h"#
        );
    }

    #[test]
    fn durations_have_the_shortest_form() {
        for text in ["5m", "1h30m", "45s", "1h", "1h1m1s", "500ms", "0s", "2m5s"] {
            assert_eq!(render_duration(parse_duration(text).unwrap()), text);
        }
    }

    #[test]
    fn the_pattern_accepts_what_the_parser_accepts() {
        let pattern = regex::Regex::new(PATTERN).unwrap();
        let parts = ["", "+", "-", "0", "5", ".", "m", "s", "µs", "d", " "];
        let longer =
            |texts: Vec<String>| texts.iter().flat_map(|text| parts.map(|part| format!("{text}{part}"))).collect();
        for text in (0..4).fold(vec![String::new()], |texts, _| longer(texts)) {
            assert_eq!(pattern.is_match(&text), parse_duration(&text).is_ok(), "{text:?}");
        }
    }

    #[test]
    fn other_units_are_converted_for_a_hint() {
        for (text, meant) in [
            ("1d", "24h"),
            ("1d12h", "36h"),
            ("0.5 days", "12h"),
            ("2w", "336h"),
            ("5min", "5m"),
            ("1H 30M", "1h30m"),
            ("1.5 sec", "1.5s"),
        ] {
            assert_eq!(meant_duration(text).as_deref(), Some(meant), "{text}");
        }
        for text in ["", "5", "soon", "1y", "-1d", "1,5h"] {
            assert_eq!(meant_duration(text), None, "{text}");
        }
    }
}
