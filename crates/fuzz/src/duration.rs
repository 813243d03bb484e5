//! Durations are parsed as in Go, and can be parsed again after formatting.

use jiff::SignedDuration;
use serin_api::duration::{parse_duration, render_duration};

/// Serin rejects negative durations and those above 290 years. Go rejects those above 292 years.
const LIMIT: i64 = 290 * 365 * 24 * 3_600_000_000_000;

/// Panics if that is not so.
pub fn holds(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let ours = parse_duration(text);
    match (&ours, go_duration(text)) {
        (Ok(ours), Some((nanos, terms))) => {
            // Go has rounding errors of one nanosecond for each unit.
            let difference = (ours.as_nanos() - i128::from(nanos)).abs();
            assert!(difference <= i128::from(terms), "{text:?}: {} and not {nanos}", ours.as_nanos());
        }
        (Ok(ours), None) => panic!("{text:?} is {ours:?}, but invalid in Go"),
        (Err(_), Some((nanos, terms))) => {
            assert!(text.starts_with('-') || nanos > LIMIT - i64::from(terms), "{text:?} is invalid, but valid in Go");
        }
        (Err(error), None) => {
            assert!(error.to_string().len() < 1_000, "the error message is too long");
        }
    }
    let Ok(duration) = ours else { return };
    let written = render_duration(duration);
    let read = parse_duration(&written).expect("a valid duration");
    let is_short = duration < SignedDuration::from_secs(1);
    let precision = if is_short { 1_000_000 } else { 1_000_000_000 };
    assert_eq!(read.as_nanos(), duration.as_nanos() / precision * precision, "{text:?} is formatted as {written:?}");
}

/// Go's `time.ParseDuration`: nanoseconds without sign, and the number of units. `None` if it fails.
fn go_duration(text: &str) -> Option<(i64, u32)> {
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    if rest == "0" {
        return Some((0, 0));
    }
    if rest.is_empty() {
        return None;
    }
    let (mut total, mut terms) = (0_u128, 0);
    while !rest.is_empty() {
        let digits = |text: &str| text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        let (whole, mut tail) = rest.split_at(digits(rest));
        let mut fraction = "";
        if let Some(after) = tail.strip_prefix('.') {
            (fraction, tail) = after.split_at(digits(after));
        }
        if whole.is_empty() && fraction.is_empty() {
            return None;
        }
        let unit_length = tail.find(|c: char| c == '.' || c.is_ascii_digit()).unwrap_or(tail.len());
        let (unit, after) = tail.split_at(unit_length);
        let scale: u128 = match unit {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            _ => return None,
        };
        let limit = 1_u128 << 63;
        let mut number = 0_u128;
        for digit in whole.bytes() {
            number = number * 10 + u128::from(digit - b'0');
            if number > limit {
                return None;
            }
        }
        let (mut part, mut divisor) = (0_u64, 1_f64);
        for digit in fraction.bytes() {
            // Go ignores digits that do not fit into 63 bits.
            if part > (i64::MAX as u64) / 10 {
                break;
            }
            part = part * 10 + u64::from(digit - b'0');
            divisor *= 10.0;
        }
        number *= scale;
        if number > limit {
            return None;
        }
        number += (part as f64 * (scale as f64 / divisor)) as u128;
        total += number;
        if number > limit || total > limit {
            return None;
        }
        terms += 1;
        rest = after;
    }
    Some((i64::try_from(total).ok()?, terms))
}
