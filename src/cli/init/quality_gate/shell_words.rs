//! Splits a command into words as a POSIX shell does, without running anything.
//!
//! `shlex` splits the words. Before that, this file rewrites what it lacks: the `$'...'` strings of
//! browsers, the variables of API docs, redirections, and a pipe after the command.

use std::sync::LazyLock;

use regex::Regex;

use serin_base::characters::LookAlike;

const VARIABLE: &str = r"\$\{\w+\}|\$[A-Za-z_]\w*|\$\(|`";

/// With its target, if that is a simple word.
const REDIRECTION: &str = r"(?:\s[0-9]|&)?>[>&]?[ \t]*[\w/.-]*";

/// Within a word, it can be an apostrophe.
const TYPOGRAPHIC_QUOTE: &str = r"\s[\u{2018}-\u{201f}]";

/// The parts of a command that have a meaning outside of quotes.
static SYNTAX: LazyLock<Regex> = LazyLock::new(|| {
    let quoted = r#"\$'(?:[^'\\]|\\.)*'|'[^']*'|"(?:[^"\\]|\\.)*"|\\."#;
    let pattern = format!(r"(?s){quoted}|{VARIABLE}|(?:^|\s)#[^\n]*|[|;]|&&|{REDIRECTION}|{TYPOGRAPHIC_QUOTE}");
    Regex::new(&pattern).expect("a valid pattern")
});

static IN_DOUBLE_QUOTES: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(&format!(r"(?s)\\.|{VARIABLE}")).expect("a valid pattern"));

static ESCAPE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?s)\\(?:x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|[0-7]{3}|.)").expect("a valid pattern"));

/// The words of the first command. `variable` returns the value of a variable.
pub(super) fn split(command: &str, variable: &mut dyn FnMut(&str) -> Option<String>) -> Result<Vec<String>, String> {
    let command = command.replace("\r\n", "\n");
    let mut plain = String::new();
    let mut rest = Some(0);
    for found in SYNTAX.find_iter(&command) {
        plain.push_str(&command[rest.unwrap_or(0)..found.start()]);
        rest = Some(found.end());
        match found.as_str() {
            "|" | ";" | "&&" => {
                rest = None;
                break;
            }
            "\\\n" => {}
            part if part.starts_with("$'") => plain.push_str(&single_quoted(&unescaped(&part[2..part.len() - 1]))),
            part if part.starts_with('"') => plain.push_str(&with_variables(part, variable)?),
            part if part.starts_with(['$', '`']) => plain.push_str(&single_quoted(&value_of(part, variable)?)),
            part if part.trim_start().starts_with(['\'', '\\', '#']) => plain.push_str(part),
            part if part.contains('>') => {
                if !continues_with_argument(&command[found.end()..]) {
                    rest = None;
                    break;
                }
            }
            _ => return Err(look_alike_error(&command, found.start()).unwrap_or_default()),
        }
    }
    plain.push_str(rest.map_or("", |start| &command[start..]));
    shlex::split(&plain).ok_or_else(|| "a quote is not closed".to_owned())
}

fn continues_with_argument(rest: &str) -> bool {
    let starts_argument = |first: char| first.is_alphanumeric() || "-\\'\"".contains(first);
    rest.starts_with(' ') && rest.trim_start_matches(' ').starts_with(starts_argument)
}

/// Names the first sign from `start` on that only looks like ASCII.
pub(super) fn look_alike_error(command: &str, start: usize) -> Option<String> {
    let mut signs = command[start..].char_indices().filter(|(_, character)| !character.is_alphanumeric());
    let (offset, found) = signs.find_map(|(offset, sign)| Some((offset, LookAlike::of(sign)?)))?;
    let line = command[..start + offset].matches('\n').count() + 1;
    Some(format!("unexpected {found} at line {line}; {}", found.hint()))
}

fn single_quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

fn with_variables(quoted: &str, variable: &mut dyn FnMut(&str) -> Option<String>) -> Result<String, String> {
    let mut filled = String::new();
    let mut end = 0;
    for found in IN_DOUBLE_QUOTES.find_iter(quoted).filter(|found| !found.as_str().starts_with('\\')) {
        let value = single_quoted(&value_of(found.as_str(), variable)?);
        filled.extend([&quoted[end..found.start()], "\"", &value, "\""]);
        end = found.end();
    }
    Ok(filled + &quoted[end..])
}

fn value_of(reference: &str, variable: &mut dyn FnMut(&str) -> Option<String>) -> Result<String, String> {
    if matches!(reference, "$(" | "`") {
        return Err("Serin runs no shell, so replace the inner command with its output".to_owned());
    }
    let name = reference.trim_matches(['$', '{', '}']);
    variable(name).ok_or_else(|| format!("the variable {name} is not set; export it"))
}

/// The text within `$'...'`.
fn unescaped(text: &str) -> String {
    let replace = |found: &regex::Captures<'_>| {
        let letter = |digits: &str, radix| u32::from_str_radix(digits, radix).ok().and_then(char::from_u32);
        let decoded = match &found[0][1..] {
            "n" => Some('\n'),
            "r" => Some('\r'),
            "t" => Some('\t'),
            code @ ("\\" | "'" | "\"") => code.chars().next(),
            code if code.starts_with(['x', 'u']) => letter(&code[1..], 16),
            code => letter(code, 8),
        };
        decoded.map_or_else(|| found[0].to_owned(), String::from)
    };
    ESCAPE.replace_all(text, replace).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(command: &str) -> Result<Vec<String>, String> {
        split(command, &mut |name| (name == "KEY").then(|| "a'b \"$c".to_owned()))
    }

    #[test]
    #[ignore = "needs bash"]
    fn the_words_are_those_of_bash() {
        for command in [
            "a \\\n  'b $KEY' \"c \\\"d\\\" \\$KEY\"",
            r#"$'it\'s \u0021\x41\n \\n' "Bearer $KEY" "${KEY}x" 'x'"$KEY"'y'"#,
            "a 'b|c;' \"d>e\" f#g # it's a comment",
            "'{\"a\": \"`x` $(y)\"}'",
        ] {
            let script = format!("printf '%s\\0' {command}");
            let output = std::process::Command::new("bash").args(["-c", &script]).env("KEY", "a'b \"$c").output();
            let expected = String::from_utf8(output.unwrap().stdout).unwrap();
            assert_eq!(words(command).unwrap(), Vec::from_iter(expected.split_terminator('\0')), "{command}");
        }
    }

    #[test]
    fn nothing_runs_and_only_the_first_command_counts() {
        assert_eq!(words("curl 'x'| jq -r '.text").unwrap(), ["curl", "x"]);
        assert_eq!(words("curl x; rm y").unwrap(), ["curl", "x"]);
        for command in [
            "curl x 2>/dev/null",
            "curl 2> /dev/null x",
            "curl >>log 2>&1 \\\n x",
            "curl x &>log &",
            "curl x>out.json # save it\njq . out.json",
            "curl x > \"$OUT\"",
            "curl x > out-$(date).json",
        ] {
            assert_eq!(words(command).unwrap(), ["curl", "x"], "{command}");
        }
        for (command, why) in
            [("a $(b)", "no shell"), ("a \"`b`\"", "no shell"), ("$X", "X is not set"), ("'a", "quote")]
        {
            assert!(words(command).unwrap_err().contains(why), "{command}");
        }
    }
}
