//! The operators that need the values of their operands: arithmetic and comparisons.

use std::cmp::Ordering;

use cel::common::ast::operators;

use super::evaluate::Failure;
use super::time::{duration, timestamp};
use super::value::Value;

/// Applies an operator. `None`: it is none of these.
pub(super) fn operate(name: &str, operands: &[Value]) -> Option<Result<Value, Failure>> {
    Some(match (name, operands) {
        (operators::LOGICAL_NOT, [Value::Bool(value)]) => Ok(Value::Bool(!value)),
        (operators::NEGATE, [value]) => negate(value),
        (operators::ADD, [a, b]) => add(a, b),
        (operators::SUBSTRACT, [a, b]) => subtract(a, b),
        (operators::MULTIPLY, [a, b]) => {
            numbers(a, b, i64::checked_mul, u64::checked_mul, |a, b| a * b, "integer overflow")
        }
        (operators::DIVIDE, [a, b]) => {
            numbers(a, b, i64::checked_div, u64::checked_div, |a, b| a / b, "division by zero")
        }
        (operators::MODULO, [a, b]) if a.type_name() != "double" => {
            numbers(a, b, i64::checked_rem, u64::checked_rem, |a, b| a % b, "modulus by zero")
        }
        (operators::LESS, [a, b]) => compare(a, b, Ordering::is_lt),
        (operators::LESS_EQUALS, [a, b]) => compare(a, b, Ordering::is_le),
        (operators::GREATER, [a, b]) => compare(a, b, Ordering::is_gt),
        (operators::GREATER_EQUALS, [a, b]) => compare(a, b, Ordering::is_ge),
        (operators::LOGICAL_NOT | operators::MODULO | operators::IN, _) => Failure::no_overload(),
        _ => return None,
    })
}

fn compare(a: &Value, b: &Value, is_true: fn(Ordering) -> bool) -> Result<Value, Failure> {
    match a.compare(b) {
        Some(order) => Ok(Value::Bool(is_true(order))),
        None if a.as_double().and(b.as_double()).is_some() => Failure::error("NaN values cannot be ordered"),
        None => Failure::no_overload(),
    }
}

fn negate(value: &Value) -> Result<Value, Failure> {
    match value {
        Value::Int(value) => value.checked_neg().map(Value::Int).ok_or_else(overflow),
        Value::Double(value) => Ok(Value::Double(-value)),
        _ => Failure::no_overload(),
    }
}

pub(super) fn add(a: &Value, b: &Value) -> Result<Value, Failure> {
    match (a, b) {
        (Value::String(a), Value::String(b)) => Ok(Value::string(format!("{a}{b}"))),
        (Value::Bytes(a), Value::Bytes(b)) => Ok(Value::Bytes(a.iter().chain(b.iter()).copied().collect())),
        (Value::List(a), Value::List(b)) => Ok(Value::list(a.iter().chain(b.iter()).cloned())),
        (Value::Duration(a), Value::Duration(b)) => duration(a.saturating_add(*b)),
        (Value::Timestamp(time, offset), Value::Duration(by))
        | (Value::Duration(by), Value::Timestamp(time, offset)) => {
            timestamp(time.as_duration().saturating_add(*by), *offset)
        }
        _ => numbers(a, b, i64::checked_add, u64::checked_add, |a, b| a + b, "integer overflow"),
    }
}

fn subtract(a: &Value, b: &Value) -> Result<Value, Failure> {
    match (a, b) {
        (Value::Duration(a), Value::Duration(b)) => duration(a.saturating_sub(*b)),
        (Value::Timestamp(a, _), Value::Timestamp(b, _)) => duration(a.duration_since(*b)),
        (Value::Timestamp(time, offset), Value::Duration(by)) => {
            timestamp(time.as_duration().saturating_sub(*by), *offset)
        }
        _ => numbers(a, b, i64::checked_sub, u64::checked_sub, |a, b| a - b, "integer overflow"),
    }
}

/// Calculates with two numbers of the same type.
fn numbers(
    a: &Value,
    b: &Value,
    ints: fn(i64, i64) -> Option<i64>,
    uints: fn(u64, u64) -> Option<u64>,
    doubles: fn(f64, f64) -> f64,
    failure: &str,
) -> Result<Value, Failure> {
    let failed = || Failure::Error(failure.to_owned());
    match (a, b) {
        (Value::Int(a), Value::Int(b)) => ints(*a, *b).map(Value::Int).ok_or_else(failed),
        (Value::Uint(a), Value::Uint(b)) => uints(*a, *b).map(Value::Uint).ok_or_else(failed),
        (Value::Double(a), Value::Double(b)) => Ok(Value::Double(doubles(*a, *b))),
        _ => Failure::no_overload(),
    }
}

fn overflow() -> Failure {
    Failure::Error("integer overflow".to_owned())
}
