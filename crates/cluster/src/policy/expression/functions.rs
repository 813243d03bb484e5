//! The functions of expressions: those of CEL, and those that Kubernetes adds.
//!
//! The name of a member function begins with a dot: `.size` is `a.size()`. To add a function, add
//! its name and the types of its arguments here, in [`text`] or in [`time`]. Its name must also be
//! in [`super::names`].

use std::cmp::Ordering;
use std::sync::Arc;

use semver::Version;

use super::arithmetic::add;
use super::budget::Budget;
use super::evaluate::{Failure, unsupported};
use super::quantity::Quantity;
use super::value::Value;
use super::{conversion, text, time};

/// Functions that Serin has for all types, with the number of their arguments. Other types are an
/// error in the API server, too. For any other call, Serin may lack an overload.
const COMPLETE: [(&str, usize); 12] = [
    ("size", 1),
    ("contains", 2),
    ("startsWith", 2),
    ("endsWith", 2),
    ("matches", 2),
    ("find", 2),
    ("lowerAscii", 1),
    ("upperAscii", 1),
    ("trim", 1),
    ("split", 2),
    ("quantity", 1),
    ("isQuantity", 1),
];

/// Calls a function. Its caller has paid for reading the arguments once.
pub(super) fn call(name: &str, args: &[Value], budget: &mut Budget) -> Result<Value, Failure> {
    if let [Value::List(items)] = args {
        // Functions such as `isSorted` compare all items.
        budget.spend(items.iter().map(Value::len).sum())?;
    }
    let libraries = [general, conversion::call, time::call, of_list, of_kubernetes];
    if let Some(result) = libraries.iter().find_map(|library| library(name, args)) {
        return result;
    }
    match text::call(name, args, budget)? {
        Some(value) => Ok(value),
        None => {
            let name = name.trim_start_matches('.');
            let call = format!("{name}({})", types(args));
            if COMPLETE.contains(&(name, args.len())) {
                Failure::error(format!("no such overload: {call}"))
            } else {
                unsupported(&call)
            }
        }
    }
}

fn types(args: &[Value]) -> String {
    args.iter().map(Value::type_name).collect::<Vec<_>>().join(", ")
}

fn general(name: &str, args: &[Value]) -> Option<Result<Value, Failure>> {
    let size = |size: usize| Value::Int(i64::try_from(size).unwrap_or(i64::MAX));
    Some(match (name, args) {
        ("size" | ".size", [Value::String(text)]) => Ok(size(text.chars().count())),
        ("size" | ".size", [Value::List(items)]) => Ok(size(items.len())),
        ("size" | ".size", [Value::Map(map)]) => Ok(size(map.len())),
        ("size" | ".size", [Value::Bytes(bytes)]) => Ok(size(bytes.len())),
        ("optional.of", [value]) => Ok(Value::optional(Some(value.clone()))),
        ("optional.none", []) => Ok(Value::Optional(None)),
        (".hasValue", [Value::Optional(value)]) => Ok(Value::Bool(value.is_some())),
        (".value", [Value::Optional(Some(value))]) => Ok(Value::clone(value)),
        (".value", [Value::Optional(None)]) => Failure::error("optional.none() dereference"),
        ("optional.ofNonZeroValue", [value]) => Ok(Value::optional((!is_zero(value)).then(|| value.clone()))),
        _ => return None,
    })
}

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::String(text) => text.is_empty(),
        Value::Bytes(bytes) => bytes.is_empty(),
        Value::List(items) => items.is_empty(),
        Value::Map(map) => map.is_empty(),
        Value::Duration(duration) => duration.is_zero(),
        Value::Timestamp(at, _) => at.as_second() == *time::SECONDS.start() && at.subsec_nanosecond() == 0,
        number => number.as_double() == Some(0.0),
    }
}

fn of_list(name: &str, args: &[Value]) -> Option<Result<Value, Failure>> {
    let [Value::List(items)] = args else { return None };
    let is_before = |a: &Value, b: &Value, order: Ordering| match a.compare(b) {
        Some(found) => Ok(found == order),
        None => Failure::no_overload(),
    };
    let extreme = |order: Ordering| {
        let Some(first) = items.first() else {
            return Failure::error(format!("{} called on empty list", name.trim_start_matches('.')));
        };
        let found = items
            .iter()
            .try_fold(first, |found, item| Ok::<_, Failure>(if is_before(item, found, order)? { item } else { found }));
        found.cloned()
    };
    Some(match name {
        ".first" => Ok(Value::optional(items.first().cloned())),
        ".last" => Ok(Value::optional(items.last().cloned())),
        "optional.unwrap" | ".unwrapOpt" => {
            let values = items.iter().filter_map(|item| match item {
                Value::Optional(value) => value.as_deref().cloned().map(Ok),
                _ => Some(Failure::no_overload()),
            });
            values.collect::<Result<_, _>>().map(Value::List)
        }
        ".min" => extreme(Ordering::Less),
        ".max" => extreme(Ordering::Greater),
        ".isSorted" => {
            let mut pairs = items.windows(2);
            let is_sorted =
                pairs.try_fold(true, |all, pair| Ok(all && !is_before(&pair[1], &pair[0], Ordering::Less)?));
            is_sorted.map(Value::Bool)
        }
        ".sum" => match items.split_first() {
            None => Ok(Value::Int(0)),
            Some((first, _)) if first.as_double().is_none() && !matches!(first, Value::Duration(_)) => {
                Failure::no_overload()
            }
            Some((first, rest)) => rest.iter().try_fold(first.clone(), |sum, item| add(&sum, item)),
        },
        _ => return None,
    })
}

/// Quantities and versions.
fn of_kubernetes(name: &str, args: &[Value]) -> Option<Result<Value, Failure>> {
    let order = match args {
        [Value::Quantity(a), Value::Quantity(b)] => Some(a.compare(*b)),
        [Value::Version(a), Value::Version(b)] => Some(a.cmp_precedence(b)),
        _ => None,
    };
    if let Some(order) = order {
        match name {
            ".isGreaterThan" => return Some(Ok(Value::Bool(order.is_gt()))),
            ".isLessThan" => return Some(Ok(Value::Bool(order.is_lt()))),
            ".compareTo" => return Some(Ok(Value::Int(order as i64))),
            _ => {}
        }
    }
    let part = |number: u64| Ok(Value::Int(i64::try_from(number).unwrap_or(i64::MAX)));
    Some(match (name, args) {
        ("quantity", [Value::String(text)]) => Quantity::parse(text).map(Value::Quantity),
        ("isQuantity", [Value::String(text)]) => {
            Ok(Value::Bool(!matches!(Quantity::parse(text), Err(Failure::Error(_)))))
        }
        ("sign" | ".sign", [Value::Quantity(value)]) => Ok(Value::Int(value.sign())),
        (".isInteger", [Value::Quantity(value)]) => Ok(Value::Bool(value.as_integer().is_some())),
        (".asInteger", [Value::Quantity(value)]) => match value.as_integer() {
            Some(value) => Ok(Value::Int(value)),
            None => Failure::error("cannot convert value to integer"),
        },
        (".asApproximateFloat", [Value::Quantity(value)]) => Ok(Value::Double(value.as_double())),
        (".add", [Value::Quantity(a), Value::Quantity(b)]) => a.add(*b).map(Value::Quantity),
        (".add", [Value::Quantity(a), Value::Int(b)]) => a.add(Quantity::of_int(*b)).map(Value::Quantity),
        (".sub", [Value::Quantity(a), Value::Quantity(b)]) => a.sub(*b).map(Value::Quantity),
        (".sub", [Value::Quantity(a), Value::Int(b)]) => a.sub(Quantity::of_int(*b)).map(Value::Quantity),
        ("semver" | "isSemver", [Value::String(text)] | [Value::String(text), Value::Bool(false)]) => {
            version(name, text)
        }
        ("semver" | "isSemver", [Value::String(text), Value::Bool(true)]) => version(name, &normalized(text)),
        (".major", [Value::Version(version)]) => part(version.major),
        (".minor", [Value::Version(version)]) => part(version.minor),
        (".patch", [Value::Version(version)]) => part(version.patch),
        _ => return None,
    })
}

/// `semver(text)` or `isSemver(text)`.
fn version(function: &str, text: &str) -> Result<Value, Failure> {
    match Version::parse(text) {
        parsed if function == "isSemver" => Ok(Value::Bool(parsed.is_ok())),
        Ok(version) => Ok(Value::Version(Arc::new(version))),
        Err(error) => Failure::error(error.to_string()),
    }
}

/// A version without a `v` and leading zeros, and with three numbers: `1.2.0` for `v01.2`.
fn normalized(text: &str) -> String {
    let parts = text.strip_prefix('v').unwrap_or(text).splitn(3, '.').map(|part| {
        let rest = part.trim_start_matches('0');
        let needs_zero = !rest.starts_with(|c: char| c.is_ascii_digit()) && (part.len() > 1 || part == "0");
        format!("{}{rest}", if needs_zero { "0" } else { "" })
    });
    parts.chain(std::iter::repeat("0".to_owned())).take(3).collect::<Vec<_>>().join(".")
}
