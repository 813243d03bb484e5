//! The functions for strings.

use super::budget::Budget;
use super::conversion::to_text;
use super::evaluate::{Failure, unsupported};
use super::value::Value;

/// Calls a function for strings. `None`: it is none of these.
pub(super) fn call(name: &str, args: &[Value], budget: &mut Budget) -> Result<Option<Value>, Failure> {
    let Some((first, rest)) = args.split_first() else { return Ok(None) };
    if let (".join", Value::List(items)) = (name, first) {
        let separator = match rest {
            [] => "",
            [Value::String(separator)] => separator,
            _ => return Failure::no_overload(),
        };
        budget.spend(items.iter().map(|item| 1 + item.len() + separator.len()).sum())?;
        let items = items.iter().map(|item| if let Value::String(text) = item { Some(&**text) } else { None });
        let Some(items) = items.collect::<Option<Vec<&str>>>() else { return Failure::no_overload() };
        return Ok(Some(Value::string(items.join(separator))));
    }
    let Value::String(text) = first else { return Ok(None) };
    let chars = || text.chars().collect::<Vec<char>>();
    Ok(Some(match (name, rest) {
        (".contains", [Value::String(part)]) => Value::Bool(text.contains(&**part)),
        (".startsWith", [Value::String(part)]) => Value::Bool(text.starts_with(&**part)),
        (".endsWith", [Value::String(part)]) => Value::Bool(text.ends_with(&**part)),
        (".lowerAscii", []) => Value::string(text.to_ascii_lowercase()),
        (".upperAscii", []) => Value::string(text.to_ascii_uppercase()),
        (".trim", []) => Value::string(text.trim()),
        (".charAt", [Value::Int(at)]) => match usize::try_from(*at).ok().filter(|at| *at <= chars().len()) {
            Some(at) => Value::string(chars().get(at).map(char::to_string).unwrap_or_default()),
            None => return Failure::error(format!("index out of range: {at}")),
        },
        (".indexOf", [Value::String(part)]) => position(text, text.find(&**part)),
        (".lastIndexOf", [Value::String(part)]) => position(text, text.rfind(&**part)),
        (".indexOf" | ".lastIndexOf", [Value::String(part), Value::Int(from)]) => {
            position_from(name, text, part, *from)?
        }
        (".substring", [Value::Int(from)]) => substring(&chars(), *from, None)?,
        (".substring", [Value::Int(from), Value::Int(to)]) => substring(&chars(), *from, Some(*to))?,
        (".split", [Value::String(separator)]) => split(text, separator, usize::MAX, budget)?,
        (".split", [Value::String(separator), Value::Int(count)]) => split(text, separator, limit(*count), budget)?,
        (".replace", [Value::String(old), Value::String(new)]) => replace(text, old, new, usize::MAX, budget)?,
        (".replace", [Value::String(old), Value::String(new), Value::Int(count)]) => {
            replace(text, old, new, limit(*count), budget)?
        }
        ("strings.quote", []) => quote(text),
        (".format", [Value::List(args)]) => {
            budget.spend(args.iter().map(Value::len).sum())?;
            format(text, args)?
        }
        _ => return Ok(None),
    }))
}

/// Calls a function that searches for a pattern, and pays for it. `None`: it is none of these.
pub(super) fn search(name: &str, args: &[Value], budget: &mut Budget) -> Result<Option<Value>, Failure> {
    let [Value::String(text), Value::String(pattern), rest @ ..] = args else { return Ok(None) };
    Ok(Some(match (name, rest) {
        ("matches" | ".matches", []) => Value::Bool(budget.pattern(pattern, text)?.is_match(text)),
        (".find", []) => {
            let found = budget.pattern(pattern, text)?.find(text).map(|found| found.as_str()).unwrap_or_default();
            budget.spend(found.len() / 10)?;
            Value::string(found)
        }
        (".findAll", []) => find_all(text, pattern, usize::MAX, budget)?,
        (".findAll", [Value::Int(count)]) => find_all(text, pattern, limit(*count), budget)?,
        _ => return Ok(None),
    }))
}

/// A negative count is no limit.
fn limit(count: i64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

/// A position in characters, or -1.
fn position(text: &str, at: Option<usize>) -> Value {
    let at = at.map(|at| text[..at].chars().count());
    Value::Int(at.and_then(|at| i64::try_from(at).ok()).unwrap_or(-1))
}

/// `indexOf` or `lastIndexOf`, which begins to search at the character `from`.
fn position_from(function: &str, text: &str, part: &str, from: i64) -> Result<Value, Failure> {
    if part.is_empty() {
        return Ok(Value::Int(from));
    }
    let Ok(from) = usize::try_from(from) else { return Failure::error(format!("index out of range: {from}")) };
    let found = text.char_indices().nth(from).and_then(|(start, _)| match function {
        ".indexOf" => Some(start + text[start..].find(part)?),
        _ => text[..text.floor_char_boundary(start + part.len())].rfind(part),
    });
    Ok(position(text, found))
}

fn split(text: &str, separator: &str, limit: usize, budget: &mut Budget) -> Result<Value, Failure> {
    budget.spend(text.matches(separator).count().min(limit))?;
    if !separator.is_empty() {
        return Ok(Value::list(text.splitn(limit, separator).map(Value::string)));
    }
    // Rust has an empty part before the first character and after the last.
    Ok(Value::list(text.splitn(limit.saturating_add(1), "").skip(1).filter(|part| !part.is_empty()).map(Value::string)))
}

fn replace(text: &str, old: &str, new: &str, limit: usize, budget: &mut Budget) -> Result<Value, Failure> {
    budget.spend(text.matches(old).count().min(limit).saturating_mul(1 + new.len()))?;
    Ok(Value::string(text.replacen(old, new, limit)))
}

fn quote(text: &str) -> Value {
    let mut quoted = String::from('"');
    for c in text.chars() {
        let mut escapes = "\x07\x08\x0c\n\r\t\x0b\\\"".chars().zip("abfnrtv\\\"".chars());
        match escapes.find(|(special, _)| *special == c) {
            Some((_, letter)) => quoted.extend(['\\', letter]),
            None => quoted.push(c),
        }
    }
    Value::string(quoted + "\"")
}

fn substring(chars: &[char], from: i64, to: Option<i64>) -> Result<Value, Failure> {
    let position = |at: i64| {
        let position = usize::try_from(at).ok().filter(|position| *position <= chars.len());
        position.ok_or_else(|| Failure::Error(format!("index out of range: {at}")))
    };
    let (start, end) = (position(from)?, to.map_or(Ok(chars.len()), position)?);
    match chars.get(start..end) {
        Some(part) => Ok(Value::string(part.iter().collect::<String>())),
        None => Failure::error(format!("invalid substring range. start: {start}, end: {end}")),
    }
}

fn find_all(text: &str, pattern: &str, limit: usize, budget: &mut Budget) -> Result<Value, Failure> {
    let mut all = Vec::new();
    for found in budget.pattern(pattern, text)?.find_iter(text).take(limit) {
        // The search for each match may have read the rest of the text.
        budget.compare(text.len() - found.end())?;
        budget.spend(1 + found.len() / 10)?;
        all.push(Value::string(found.as_str()));
    }
    Ok(Value::list(all))
}

/// `'%s has %d steps'.format([name, steps])`.
fn format(template: &str, args: &[Value]) -> Result<Value, Failure> {
    let (mut text, mut args) = (String::new(), args.iter());
    let mut parts = template.split('%');
    text.push_str(parts.next().unwrap_or_default());
    while let Some(part) = parts.next() {
        if part.is_empty() {
            // `%%` is a percent sign.
            text.push('%');
            text.push_str(parts.next().unwrap_or_default());
            continue;
        }
        let Some(value) = args.next() else { return Failure::error("index out of range") };
        let is_integer = matches!(value, Value::Int(_) | Value::Uint(_));
        let rest = match part.split_at_checked(1) {
            Some(("s", rest)) if to_text(value).is_ok() => rest,
            Some(("d", rest)) if is_integer => rest,
            _ => return unsupported(&format!("this use of %{}", part.chars().take(1).collect::<String>())),
        };
        text.push_str(&to_text(value)?);
        text.push_str(rest);
    }
    Ok(Value::string(text))
}
