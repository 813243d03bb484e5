//! Durations and timestamps, with the syntax and the ranges that they have in Go.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use regex::Regex;

use super::evaluate::{Failure, unsupported};
use super::value::Value;
use serin_api::duration::{PATTERN, parse_duration};

/// The years 1 to 9999, in seconds since 1970.
pub(super) const SECONDS: RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;

/// Calls a function for durations or timestamps. `None`: it is none of these.
pub(super) fn call(name: &str, args: &[Value]) -> Option<Result<Value, Failure>> {
    Some(match (name, args) {
        ("duration", [value @ Value::Duration(_)]) | ("timestamp", [value @ Value::Timestamp(..)]) => Ok(value.clone()),
        ("duration", [Value::String(text)]) => duration_of(text),
        ("timestamp", [Value::String(text)]) => timestamp_of(text),
        ("timestamp", [Value::Int(seconds)]) => timestamp(SignedDuration::from_secs(*seconds), Offset::UTC),
        (".getHours", [Value::Duration(duration)]) => Ok(Value::Int(duration.as_hours())),
        (".getMinutes", [Value::Duration(duration)]) => Ok(Value::Int(duration.as_mins())),
        (".getSeconds", [Value::Duration(duration)]) => Ok(Value::Int(duration.as_secs())),
        (".getMilliseconds", [Value::Duration(duration)]) => Ok(Value::Int(duration.as_millis().try_into().ok()?)),
        (_, [Value::Timestamp(time, _)]) => Ok(part(name, *time, Offset::UTC)?),
        (_, [Value::Timestamp(time, _), Value::String(zone)]) => Ok(part(name, *time, offset_of(zone)?)?),
        _ => return None,
    })
}

/// A duration, if its nanoseconds fit into an `i64`.
pub(super) fn duration(duration: SignedDuration) -> Result<Value, Failure> {
    i64::try_from(duration.as_nanos())
        .map(|_| Value::Duration(duration))
        .or_else(|_| Failure::error("integer overflow"))
}

/// The timestamp at this distance from 1970.
pub(super) fn timestamp(since_1970: SignedDuration, offset: Offset) -> Result<Value, Failure> {
    if !SECONDS.contains(&since_1970.as_secs().saturating_sub(i64::from(since_1970.subsec_nanos() < 0))) {
        return Failure::error("timestamp overflow");
    }
    Timestamp::from_duration(since_1970).map(|time| Value::Timestamp(time, offset)).or_else(|_| too_late())
}

/// `jiff` ends a day before the year 10000.
fn too_late() -> Result<Value, Failure> {
    unsupported("the last days of the year 9999")
}

fn duration_of(text: &str) -> Result<Value, Failure> {
    static SYNTAX: LazyLock<Regex> = LazyLock::new(|| Regex::new(PATTERN).expect("a valid pattern"));
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    match parse_duration(if sign < 0 { unsigned } else { text }) {
        Ok(duration) => Ok(Value::Duration(duration * sign)),
        Err(_) if SYNTAX.is_match(unsigned) => unsupported("durations of this length"),
        Err(error) => Failure::error(error.to_string()),
    }
}

fn timestamp_of(text: &str) -> Result<Value, Failure> {
    // `jiff` also accepts other forms of ISO 8601, and leap seconds.
    static RFC_3339: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"^(\d{4}-\d\d-\d\dT\d\d:\d\d:[0-5]\d(?:[.,]\d{1,9})?)\d*(Z|[+-]\d\d:\d\d)$")
            .expect("a valid pattern")
    });
    let parsed = RFC_3339.captures(text).and_then(|parts| {
        let offset = if &parts[2] == "Z" { Offset::UTC } else { offset_of(&parts[2])? };
        Some((parts[1].parse::<jiff::civil::DateTime>().ok()?, offset))
    });
    let Some((local, offset)) = parsed else { return Failure::error(format!("invalid timestamp {text:?}")) };
    offset.to_timestamp(local).map_or_else(|_| too_late(), |time| timestamp(time.as_duration(), offset))
}

/// A time zone such as `+01:00`. `None` for names: the API server has its own rules for them.
fn offset_of(zone: &str) -> Option<Offset> {
    if zone == "UTC" {
        return Some(Offset::UTC);
    }
    let (hours, minutes) = zone.split_once(':')?;
    let minutes = i32::from(hours.parse::<i8>().ok()?).abs() * 60 + i32::from(minutes.parse::<u8>().ok()?);
    Offset::from_seconds(if zone.starts_with('-') { -60 * minutes } else { 60 * minutes }).ok()
}

/// `getHours` and the like.
fn part(name: &str, time: Timestamp, offset: Offset) -> Option<Value> {
    let local = offset.to_datetime(time);
    Some(Value::Int(match name {
        ".getFullYear" => local.year().into(),
        ".getMonth" => (local.month() - 1).into(),
        ".getDayOfYear" => (local.day_of_year() - 1).into(),
        ".getDate" => local.day().into(),
        ".getDayOfMonth" => (local.day() - 1).into(),
        ".getDayOfWeek" => local.weekday().to_sunday_zero_offset().into(),
        ".getHours" => local.hour().into(),
        ".getMinutes" => local.minute().into(),
        ".getSeconds" => local.second().into(),
        ".getMilliseconds" => local.millisecond().into(),
        _ => return None,
    }))
}
