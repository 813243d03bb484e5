//! Selects values in a JSON document, with the path syntax of kubectl.
//!
//! The paths of kubectl are almost those of RFC 9535, which the library reads. Only the names of
//! fields differ: `{.error-rate}` and `{.a\.b}` are `$['error-rate']` and `$['a.b']`.

use jsonpath_rust::parser::model::JpQuery;
use jsonpath_rust::parser::parse_json_path;
use jsonpath_rust::query::{QueryRef, js_path_process};
use serde_json::Value;

/// The library writes down the path of each value that it visits. For a document with long names,
/// that could be many times its size.
const MAX_PATHS: usize = 32 << 20;

/// Why a path is invalid, if no other reason fits.
const MALFORMED: &str = "must be a path such as {.data.score}";

/// Refuses a path that is invalid for any document.
pub(crate) fn check(path: &str) -> Result<(), String> {
    select(&Value::Null, path).map(drop)
}

/// Whether a path starts with a filter.
pub fn filters_root(path: &str) -> bool {
    path.trim_start_matches(['{', '$', '@', '.', ' ']).starts_with("[?")
}

/// The number or numeric string that `path` selects, as text.
pub fn select_number(document: &Value, path: &str) -> Result<String, String> {
    let found = select(document, path)?;
    match found[..] {
        [Value::Number(number)] => Ok(number.to_string()),
        [Value::String(text)] => Ok(text.clone()),
        [_] => Err(format!("the value at jsonPath {path:?} is not a number")),
        [] => Err(format!("jsonPath {path:?} selects nothing in the response")),
        _ => Err(format!("jsonPath {path:?} selects {} values; it must select one", found.len())),
    }
}

/// The values that `path` selects.
pub fn select<'a>(document: &'a Value, path: &str) -> Result<Vec<&'a Value>, String> {
    JsonPath::parse(path)?.select(document)
}

/// A path for many documents. Parsing takes longer than a selection.
pub struct JsonPath<'a> {
    pub text: &'a str,
    query: JpQuery,
}

impl<'a> JsonPath<'a> {
    pub fn parse(text: &'a str) -> Result<Self, String> {
        let query = translate(text).and_then(|path| parse_json_path(&path).map_err(|_| MALFORMED));
        Ok(Self { text, query: query.map_err(|why| format!("invalid jsonPath {text:?}: {why}"))? })
    }

    pub fn select<'d>(&self, document: &'d Value) -> Result<Vec<&'d Value>, String> {
        if length_of_paths(document, 0) > MAX_PATHS {
            return Err("the response is too large for jsonPath".to_owned());
        }
        let found = js_path_process(&self.query, document);
        let found = found.map_err(|_| format!("invalid jsonPath {:?}: {MALFORMED}", self.text))?;
        Ok(found.into_iter().map(QueryRef::val).collect())
    }
}

fn length_of_paths(value: &Value, path: usize) -> usize {
    let below: usize = match value {
        Value::Array(items) => items.iter().map(|item| length_of_paths(item, path + 8)).sum(),
        Value::Object(fields) => fields.iter().map(|(name, value)| length_of_paths(value, path + name.len() + 4)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    };
    path + below
}

/// The maximum length of a path.
const MAX_LENGTH: usize = 1000;

/// The path as in RFC 9535. A path is refused if it could visit the same value again and again,
/// which can take forever: with a filter within a filter, or with several `..`.
fn translate(path: &str) -> Result<String, &'static str> {
    if path.len() > MAX_LENGTH {
        return Err("must be no more than 1000 characters");
    }
    let path = path.trim();
    let path = path.strip_prefix('{').and_then(|path| path.strip_suffix('}')).unwrap_or(path).trim();
    if path.starts_with("range ") {
        return Err("`range` is not supported; select one value, for example with a filter");
    }
    let path = path.strip_prefix(['$', '@']).unwrap_or(path);
    let path = if path.starts_with(['.', '[']) { path.to_owned() } else { format!(".{path}") };
    let mut translated = "$".to_owned();
    let (mut is_recursive, mut open_brackets) = (false, 0);
    let mut chars = path.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            // Not the decimal point of a number in a filter.
            '.' if !translated.ends_with(|c: char| c.is_ascii_digit()) => {
                if chars.next_if_eq(&'.').is_some() {
                    translated.push_str("..");
                    if std::mem::replace(&mut is_recursive, true) {
                        return Err("must have at most one `..`");
                    }
                }
                let mut name = String::new();
                while let Some(c) = chars.next_if(|c| !c.is_whitespace() && !".,[](){}=!<>&|@$".contains(*c)) {
                    name.push(if c == '\\' { chars.next().ok_or(MALFORMED)? } else { c });
                }
                match name.as_str() {
                    "" => {}
                    "*" => translated.push_str("[*]"),
                    name => translated.extend(["['", &name.replace('\\', r"\\").replace('\'', r"\'"), "']"]),
                }
            }
            quote @ ('\'' | '"') => {
                translated.push(quote);
                loop {
                    let next = chars.next().ok_or(MALFORMED)?;
                    match next {
                        '\\' => match chars.next().ok_or(MALFORMED)? {
                            '.' => translated.push('.'),
                            escaped => translated.extend(['\\', escaped]),
                        },
                        _ => translated.push(next),
                    }
                    if next == quote {
                        break;
                    }
                }
            }
            '?' if open_brackets > 1 => return Err("a filter within a filter is not supported"),
            '&' | '|' if open_brackets > 0 => return Err("a filter must have one condition"),
            ',' | '$' | '&' | '|' => return Err(MALFORMED),
            // Functions are no part of kubectl's syntax.
            '(' if !translated.ends_with('?') => return Err(MALFORMED),
            c => {
                open_brackets += i32::from(c == '[') - i32::from(c == ']');
                translated.push(c);
            }
        }
    }
    Ok(translated)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn select(path: &str) -> Result<String, String> {
        let document = json!({
            "data": {"score": 0.5, "error-rate": "1e-3", "a.b/c": 3, "it's": 4, "5xx": 5, "ok": true},
            "items": [{"name": "a", "value": 1.5}, {"name": "b.c", "value": 2}],
            "suites": [
                {"name": "chat", "checks": [{"name": "tone", "failed": 6}, {"name": "why?", "failed": 7}]},
                {"name": "mail", "checks": [{"name": "tone", "failed": 8}]},
            ],
        });
        select_number(&document, path)
    }

    #[test]
    fn paths_have_the_syntax_of_kubectl() {
        for (path, number) in [
            ("{.data.score}", "0.5"),
            (" { $.data.score } ", "0.5"),
            (".data.score", "0.5"),
            ("data.score", "0.5"),
            ("{.data['score']}", "0.5"),
            ("{['data'].error-rate}", "1e-3"),
            (r"{.data.a\.b/c}", "3"),
            ("{.data['a.b/c']}", "3"),
            (r"{.data['a\.b/c']}", "3"),
            (r"{.data.it\'s}", "4"),
            (r"{.data['it\'s']}", "4"),
            ("{.data.5xx}", "5"),
            ("{..score}", "0.5"),
            ("{.items[0].value}", "1.5"),
            ("{.items[-1].value}", "2"),
            ("{.items[:1].value}", "1.5"),
            (r#"{.items[?(@.name=="b.c")].value}"#, "2"),
            ("{.items[?(@.value < 1.75)].value}", "1.5"),
            ("{.items[?(@.value>1.75)]['value']}", "2"),
            (r#"{.suites[?(@.name=="chat")].checks[?(@.name=="tone")].failed}"#, "6"),
            (r#"{.suites[0].checks[?(@.name=="why?")].failed}"#, "7"),
            ("{..checks[?(@.failed>7)].failed}", "8"),
        ] {
            assert_eq!(select(path).as_deref(), Ok(number), "{path}");
        }
    }

    #[test]
    fn a_path_must_select_one_number() {
        for (path, why) in [
            ("{.data.ok}", "the value at jsonPath \"{.data.ok}\" is not a number"),
            ("{.data}", "the value at jsonPath \"{.data}\" is not a number"),
            ("{.x.y}", "jsonPath \"{.x.y}\" selects nothing in the response"),
            ("{.items[*].value}", "jsonPath \"{.items[*].value}\" selects 2 values; it must select one"),
        ] {
            assert_eq!(select(path), Err(why.to_owned()));
        }
    }

    #[test]
    fn invalid_and_expensive_paths_are_refused() {
        let nested = format!("{{[?({}@.a{})]}}", "count(".repeat(60), ")".repeat(59));
        for (path, why) in [
            ("{.a[}", MALFORMED),
            ("{.a}{.b}", MALFORMED),
            (r"{.a\", MALFORMED),
            ("{['a}", MALFORMED),
            ("{[0,0]}", MALFORMED),
            ("{.a[?($.a)]}", MALFORMED),
            (&nested, MALFORMED),
            ("{.a[?(@[?(@.b)])]}", "a filter within a filter is not supported"),
            ("{..a..b}", "must have at most one `..`"),
            ("{.a[?(@.a||@.b)]}", "a filter must have one condition"),
            ("{range .a[*]}{.b}{end}", "`range` is not supported; select one value, for example with a filter"),
        ] {
            assert_eq!(check(path), Err(format!("invalid jsonPath {path:?}: {why}")));
        }
        let document = json!({"n".repeat(1000): vec![0; 100_000]});
        assert_eq!(select_number(&document, "{.*[0]}"), Err("the response is too large for jsonPath".to_owned()));
    }
}
