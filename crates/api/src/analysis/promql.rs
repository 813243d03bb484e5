//! The brackets, strings and selectors of a query.
//!
//! This is no parser. Servers have their own dialects, such as MetricsQL, so only what all of them
//! refuse is an error.

use Lexeme::{Quoted, Symbol, Word};

const BRACKETS: [(char, char); 3] = [('(', ')'), ('[', ']'), ('{', '}')];

/// The operators that look like the name of a series.
const OPERATORS: [&str; 3] = ["and", "or", "unless"];

/// A list of labels follows these words.
const GROUPINGS: [&str; 6] = ["by", "without", "on", "ignoring", "group_left", "group_right"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lexeme<'a> {
    /// A name, a number or a duration.
    Word(&'a str),
    /// A string, without its quotes.
    Quoted(&'a str),
    Symbol(char),
}

/// What a backslash does between backticks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Backticks {
    /// Nothing, as in PromQL.
    Raw,
    /// It escapes the next character, as in MetricsQL.
    Escaping,
}

/// A selector such as `requests_total{status="error"}`.
#[derive(Debug, PartialEq, Eq)]
pub struct SeriesSelector<'a> {
    /// Empty if the selector has only labels.
    pub series: &'a str,
    pub matchers: Vec<LabelMatcher<'a>>,
}

/// A condition such as `status="error"`.
#[derive(Debug, PartialEq, Eq)]
pub struct LabelMatcher<'a> {
    pub label: &'a str,
    /// `=`, `!=`, `=~` or `!~`.
    pub(crate) operator: &'static str,
    pub value: &'a str,
}

impl<'a> SeriesSelector<'a> {
    /// The labels with the values or patterns that they must have.
    pub fn wanted(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let wanted = self.matchers.iter().filter(|matcher| matcher.operator.starts_with('='));
        wanted.map(|matcher| (matcher.label, matcher.value))
    }

    /// The only value that one of these labels may have.
    pub fn value_of(&self, labels: &[&str]) -> Option<&'a str> {
        let is_name = |value: &str| value.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        let is_exact = |matcher: &&LabelMatcher<'_>| match matcher.operator {
            "=" => true,
            "=~" => is_name(matcher.value),
            _ => false,
        };
        self.matchers.iter().filter(is_exact).find(|matcher| labels.contains(&matcher.label)).map(|found| found.value)
    }
}

/// Refuses a query that no server can parse.
pub(crate) fn check(query: &str) -> Result<(), String> {
    read(query).map(drop)
}

/// Whether the result is a range of samples for each series, as that of `requests_total[5m]`.
pub fn returns_range(query: &str) -> bool {
    let mut depth = 0;
    let mut outer = read(query).unwrap_or_default();
    outer.retain(|lexeme| {
        let is_outer = depth == 0;
        depth += i32::from(matches!(lexeme, Symbol('(' | '[' | '{')));
        depth -= i32::from(matches!(lexeme, Symbol(')' | ']' | '}')));
        is_outer
    });
    matches!(outer[..], [Word(_) | Symbol('{'), Symbol('[')] | [Word(_), Symbol('{' | '('), Symbol('[')])
}

/// The selectors of a query. Without labels, only a name with `_` counts: others can be keywords.
pub fn selectors(query: &str) -> Vec<SeriesSelector<'_>> {
    let lexemes = read(query).unwrap_or_default();
    let (mut found, mut rest) = (Vec::new(), lexemes.as_slice());
    loop {
        let (series, labels) = match rest {
            [] => return found,
            [Word(series), Symbol('{'), labels @ ..] if !OPERATORS.contains(series) => (*series, labels),
            [Symbol('{'), labels @ ..] => ("", labels),
            [Word(word), Symbol('('), labels @ ..] if GROUPINGS.contains(word) => {
                rest = split_at_symbol(labels, ')').1;
                continue;
            }
            [first, others @ ..] => {
                let is_call = others.first() == Some(&Symbol('('));
                if let Word(series) = *first
                    && series.contains('_')
                    && !is_call
                    && !GROUPINGS.contains(&series)
                {
                    found.push(SeriesSelector { series, matchers: Vec::new() });
                }
                rest = others;
                continue;
            }
        };
        let (labels, others) = split_at_symbol(labels, '}');
        let matchers = labels.split(|lexeme| matches!(lexeme, Symbol(',') | Word("or"))).filter_map(matcher);
        found.push(SeriesSelector { series, matchers: matchers.collect() });
        rest = others;
    }
}

fn split_at_symbol<'l, 'a>(lexemes: &'l [Lexeme<'a>], symbol: char) -> (&'l [Lexeme<'a>], &'l [Lexeme<'a>]) {
    lexemes.split_at(lexemes.iter().position(|lexeme| *lexeme == Symbol(symbol)).unwrap_or(lexemes.len()))
}

fn matcher<'a>(lexemes: &[Lexeme<'a>]) -> Option<LabelMatcher<'a>> {
    let [Word(label) | Quoted(label), operator @ .., Quoted(value)] = lexemes else { return None };
    let operator = match operator {
        [Symbol('=')] => "=",
        [Symbol('!'), Symbol('=')] => "!=",
        [Symbol('='), Symbol('~')] => "=~",
        [Symbol('!'), Symbol('~')] => "!~",
        _ => return None,
    };
    Some(LabelMatcher { label, operator, value })
}

/// The parts of a query that is valid in any dialect.
fn read(query: &str) -> Result<Vec<Lexeme<'_>>, String> {
    let read = |backticks| lex(query, backticks).and_then(|lexemes| check_brackets(&lexemes).map(|()| lexemes));
    read(Backticks::Raw).or_else(|why| read(Backticks::Escaping).map_err(|_| why))
}

fn lex(query: &str, backticks: Backticks) -> Result<Vec<Lexeme<'_>>, String> {
    let is_in_word = |c: char| c.is_alphanumeric() || "_:.".contains(c);
    let (mut lexemes, mut rest) = (Vec::new(), query.trim_start());
    while let Some(first) = rest.chars().next() {
        let after = &rest[first.len_utf8()..];
        rest = match first {
            '#' => after.split_once('\n').map_or("", |(_, next)| next),
            '"' | '\'' | '`' => {
                let is_raw = first == '`' && backticks == Backticks::Raw;
                let end = if is_raw { after.find(first) } else { find_unescaped(after, |c| c == first) };
                let end = end.ok_or_else(|| format!("a string has no closing {first}"))?;
                lexemes.push(Quoted(&after[..end]));
                &after[end + 1..]
            }
            '“' | '”' | '„' | '‘' | '’' => return Err(format!("{first} is a typographic quote; write \"")),
            // In MetricsQL, a name can have any character after a backslash.
            _ if is_in_word(first) || first == '\\' => {
                let (word, next) = rest.split_at(find_unescaped(rest, |c| !is_in_word(c)).unwrap_or(rest.len()));
                lexemes.push(Word(word));
                next
            }
            _ => {
                lexemes.push(Symbol(first));
                after
            }
        }
        .trim_start();
    }
    if lexemes.is_empty() { Err("it is empty".to_owned()) } else { Ok(lexemes) }
}

fn find_unescaped(text: &str, is_end: impl Fn(char) -> bool) -> Option<usize> {
    let mut chars = text.char_indices();
    while let Some((at, c)) = chars.next() {
        if c == '\\' {
            chars.next();
        } else if is_end(c) {
            return Some(at);
        }
    }
    None
}

fn check_brackets(lexemes: &[Lexeme<'_>]) -> Result<(), String> {
    let unclosed = |(open, close): (char, char)| format!("`{open}` has no closing `{close}`");
    let mut opened = Vec::new();
    for lexeme in lexemes {
        for pair @ (open, close) in BRACKETS {
            if *lexeme == Symbol(open) {
                opened.push(pair);
            } else if *lexeme == Symbol(close) {
                let last = opened.pop().ok_or_else(|| format!("`{close}` has no opening `{open}`"))?;
                if last != pair {
                    return Err(unclosed(last));
                }
            }
        }
    }
    opened.pop().map(unclosed).map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_of_all_dialects_are_accepted() {
        for query in [
            r#"sum(rate(x{a=~"[(\"]", b='}', c=`\`}[5m:1m])) # it's ( "#,
            "x # (\n + y",
            r#"WITH (f(a) = rate(a{b="c" or d="e"}[$__interval])) f(x) keep_metric_names default 0"#,
            r"rate(a\(b\'c[5i]) @ end()",
            r"x{a=`b\`c`}",
            r#"{"größe.total", a="“"}"#,
        ] {
            assert_eq!(check(query), Ok(()), "{query}");
        }
    }

    #[test]
    fn unbalanced_brackets_and_quotes_are_refused() {
        for (query, why) in [
            ("sum(rate(x[5m])", "`(` has no closing `)`"),
            ("sum(x{a=\"b\")", "`{` has no closing `}`"),
            ("sum(x))", "`)` has no opening `(`"),
            ("x{a=\"b}", "a string has no closing \""),
            ("x{a=“b”}", "“ is a typographic quote; write \""),
            (" # sum(x)", "it is empty"),
        ] {
            assert_eq!(check(query), Err(why.to_owned()));
        }
    }

    #[test]
    fn only_a_range_around_the_whole_query_is_its_result() {
        assert!(["x[5m]", "x{a=\"b\"}[5m]", "rate(x[1m])[5m:]"].into_iter().all(returns_range));
        assert!(!["rate(x[5m])", "a / b[5m]", "x{a=\"[\"}"].into_iter().any(returns_range));
    }

    #[test]
    fn selectors_have_their_series_and_labels() {
        let found = selectors(r#"sum by (a_b) (max_over_time(c_d{e!~"}", f="g"}[5m])) / on (h_i) j_k or {l=~"m"}"#);
        assert_eq!(found.iter().map(|found| found.series).collect::<Vec<_>>(), ["c_d", "j_k", ""]);
        assert_eq!(found[0].wanted().collect::<Vec<_>>(), [("f", "g")]);
        assert_eq!((found[0].value_of(&["e"]), found[2].value_of(&["l"])), (None, Some("m")));
    }
}
