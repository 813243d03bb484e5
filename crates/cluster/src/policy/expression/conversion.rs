//! The functions that convert a value to another type, with the results of Go.

use jiff::tz::Offset;

use super::evaluate::Failure;
use super::value::Value;

/// Converts a value. `None`: the function is none of these.
pub(super) fn call(name: &str, args: &[Value]) -> Option<Result<Value, Failure>> {
    let [value] = args else { return None };
    let converted = match (name, value) {
        ("dyn", _) | ("bool", Value::Bool(_)) | ("bytes", Value::Bytes(_)) => Some(value.clone()),
        ("type", _) => Some(Value::Type(value.type_name())),
        ("string", _) => return Some(to_text(value).map(Value::string)),
        ("bytes", Value::String(text)) => Some(Value::Bytes(text.as_bytes().into())),
        ("bool", Value::String(text)) => match &**text {
            "true" | "True" | "TRUE" | "t" | "T" | "1" => Some(Value::Bool(true)),
            "false" | "False" | "FALSE" | "f" | "F" | "0" => Some(Value::Bool(false)),
            _ => None,
        },
        ("int", Value::Timestamp(time, _)) => {
            Some(Value::Int(time.as_second() - i64::from(time.subsec_nanosecond() < 0)))
        }
        ("int", Value::Duration(duration)) => duration.as_nanos().try_into().ok().map(Value::Int),
        ("int", Value::Double(number)) if *number <= -(2_f64.powi(63)) => None,
        ("int", _) => whole(value).and_then(|whole| whole.try_into().ok()).map(Value::Int),
        ("uint", Value::Double(number)) if *number < 0.0 => None,
        ("uint", Value::String(text)) if text.starts_with(['+', '-']) => None,
        ("uint", _) => whole(value).and_then(|whole| whole.try_into().ok()).map(Value::Uint),
        // Only Go reads these.
        ("double", Value::String(text)) if text.contains('_') || text.contains("0x") => return None,
        ("double", Value::String(text)) => {
            // Rust reads a number that is too large as infinite.
            let is_in_range = |number: &f64| number.is_finite() || !text.contains(|c: char| c.is_ascii_digit());
            text.parse().ok().filter(is_in_range).map(Value::Double)
        }
        ("double", _) => value.as_double().map(Value::Double),
        _ => return None,
    };
    let failed = || Failure::Error(format!("type conversion error from '{}' to '{name}'", value.type_name()));
    Some(converted.ok_or_else(failed))
}

fn whole(value: &Value) -> Option<i128> {
    #[expect(clippy::cast_possible_truncation, reason = "the fraction is cut, and the caller checks the range")]
    match value {
        Value::Int(value) => Some(i128::from(*value)),
        Value::Uint(value) => Some(i128::from(*value)),
        Value::Double(value) if value.is_finite() => Some(*value as i128),
        Value::String(text) => text.parse().ok(),
        _ => None,
    }
}

/// `string(value)`.
pub(super) fn to_text(value: &Value) -> Result<String, Failure> {
    match value {
        Value::String(text) => Ok(text.to_string()),
        Value::Bytes(bytes) => String::from_utf8(bytes.to_vec())
            .or_else(|_| Failure::error("invalid UTF-8 in bytes, cannot convert to string")),
        Value::Bool(value) => Ok(value.to_string()),
        Value::Int(value) => Ok(value.to_string()),
        Value::Uint(value) => Ok(value.to_string()),
        Value::Double(value) => Ok(double_to_text(*value)),
        Value::Duration(duration) => Ok(format!("{}s", duration.as_secs_f64())),
        Value::Timestamp(time, offset) if *offset == Offset::UTC => Ok(time.to_string()),
        Value::Timestamp(time, offset) => Ok(time.display_with_offset(*offset).to_string()),
        _ => Failure::no_overload(),
    }
}

/// The format `%g` of Go: `100000`, but `1e+06`.
fn double_to_text(value: f64) -> String {
    if value.is_infinite() {
        return if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    let scientific = format!("{value:e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or_default();
    match exponent.parse::<i32>() {
        Ok(exponent) if !(-4..6).contains(&exponent) => format!("{digits}e{exponent:+03}"),
        _ => value.to_string(),
    }
}
