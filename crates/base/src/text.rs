//! Texts for people: numbers with a noun, tables, long texts, and texts from elsewhere.

use std::fmt::Display;
use std::sync::LazyLock;

use regex::{Captures, Regex};

/// Replaces control characters. A text from a repository or server could otherwise control the
/// terminal, look like several lines of a log, or show its characters in another order.
pub fn without_controls(text: &str) -> String {
    let is_direction = |c: char| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.replace(|c: char| c.is_control() || is_direction(c), "\u{fffd}")
}

/// Replaces white space and control characters by single spaces.
pub fn one_line(text: &str) -> String {
    let is_break = |c: char| c.is_whitespace() || c.is_control();
    text.split(is_break).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Cuts a text that is longer than `width` characters, if possible between words. The cut ends with
/// `…`.
pub fn shorten(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    let cut: String = text.chars().take(width.saturating_sub(1)).collect();
    // Cuts within a word if the last space is too far from the end.
    let end = cut.rfind(' ').filter(|at| at * 3 > cut.len() * 2).unwrap_or(cut.len());
    format!("{}…", cut[..end].trim_end())
}

/// Whether two errors differ only in numbers and ids, such as a port or the name of a pod. A status
/// keeps the first one, because each change costs writes.
pub fn has_same_words(one: &str, other: &str) -> bool {
    // The names of metrics and fields end with a colon.
    let is_name = |word: &str| word.strip_suffix(':').is_some_and(|name| !name.contains(':'));
    let is_word = |word: &&str| is_name(word) || !word.contains(|c: char| c.is_ascii_digit());
    one.split_whitespace().filter(is_word).eq(other.split_whitespace().filter(is_word))
}

/// One line in which git hosts and chats find no name to call, no issue, no address and no
/// `[skip ci]`. A space without a width follows each character that would begin one.
pub fn inert(text: &str) -> String {
    let mut result = String::new();
    for c in one_line(text).replace("://", ":\u{200b}//").replace("www.", "www\u{200b}.").chars() {
        // The digest of an image follows its name.
        let is_in_word = c == '@' && result.ends_with(|before: char| before.is_ascii_alphanumeric());
        result.push(c);
        result.extend((matches!(c, '@' | '#' | '!' | '<') && !is_in_word).then_some('\u{200b}'));
    }
    without_ci_directives(&result)
}

/// Breaks up `[skip ci]` and its variants. In a commit message, they would keep a pipeline from
/// deploying the commit.
pub fn without_ci_directives(text: &str) -> String {
    static DIRECTIVE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?i-u)\[[a-z _-]*(skip|no[ _-]ci)[a-z _-]*\]|\*\*\*NO_CI").expect("a valid pattern")
    });
    let break_up = |found: &Captures<'_>| format!("{}\u{200b}{}", &found[0][..1], &found[0][1..]);
    DIRECTIVE.replace_all(text, break_up).into_owned()
}

/// Backticks that no run of them in `text` can end, at least `least`.
fn fence(text: &str, least: usize) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    "`".repeat(least.max(longest + 1))
}

/// A text as code in a cell of a Markdown table, where no host finds mentions, links or HTML.
pub fn code_cell(text: &str) -> String {
    // Hosts disagree about an escaped bar in code.
    let text = without_controls(&one_line(text)).replace('|', "\u{2223}");
    format!("{0} {text} {0}", fence(&text, 1))
}

/// Lines as a block of code in Markdown.
pub fn code_block(text: &str) -> String {
    let lines: Vec<String> = text.trim_end().lines().map(without_controls).collect();
    format!("{0}text\n{1}\n{0}", fence(text, 3), lines.join("\n"))
}

/// `1 pod`, `2 pods`.
pub fn counted(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    let ending = if number == "1" { "" } else { "s" };
    format!("{number} {noun}{ending}")
}

/// Renders a table in the format of kubectl. Line breaks in a cell become spaces.
pub fn render_table<const N: usize>(headers: [&str; N], rows: &[[String; N]]) -> String {
    render_columns(&[&[headers.map(str::to_owned)], rows].concat())
}

/// Renders `rows` without a header.
pub fn render_columns<const N: usize>(rows: &[[String; N]]) -> String {
    let clean = |cell: &String| cell.replace(char::is_control, " ");
    let rows: Vec<[String; N]> = rows.iter().map(|row| row.each_ref().map(clean)).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: [usize; N] = std::array::from_fn(width);
    let line = |row: &[String; N]| {
        let cells: Vec<String> = row.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        cells.join("   ").trim_end().to_owned() + "\n"
    };
    rows.iter().map(line).collect()
}

/// Two lower-case hex digits for each byte.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The first names of a list, and the number of the others: `a, b, c, d, e and 7 more`.
pub fn some_of<T: Display>(all: impl IntoIterator<Item = T>) -> String {
    const MAX_NAMED: usize = 5;
    let mut all = all.into_iter();
    let named: Vec<String> = all.by_ref().take(MAX_NAMED).map(|name| name.to_string()).collect();
    match all.count() {
        0 => named.join(", "),
        others => format!("{} and {others} more", named.join(", ")),
    }
}

/// Quotes a word of a command that people copy into a shell.
pub fn shell_word(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./:=%".contains(letter);
    if word.chars().all(is_plain) { word.to_owned() } else { format!("'{}'", word.replace('\'', "'\\''")) }
}

/// Whether the name of an image or of a key is that of a common database or queue.
pub fn names_data_store(name: &str) -> bool {
    const STARTS: &str = "chroma clickhouse elasticsearch etcd kafka mariadb minio mongo mysql pgvector postgres \
                          qdrant rabbitmq redis valkey weaviate";
    STARTS.split(' ').any(|start| name.starts_with(start))
}

/// The words of a name such as `validationErrors` or `API_KEYS`, in lower case and singular.
pub fn words_of(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lowercase = false;
    for letter in name.chars() {
        if follows_lowercase && letter.is_uppercase() {
            spaced.push(' ');
        }
        follows_lowercase = letter.is_lowercase();
        spaced.push(letter.to_ascii_lowercase());
    }
    let words = spaced.split(|letter: char| !letter.is_ascii_alphabetic());
    words.map(|word| word.strip_suffix('s').unwrap_or(word).to_owned()).collect()
}

/// A value of `Content-Type` in lower case, without its parameters.
pub fn without_parameters(content_type: &str) -> String {
    content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

/// Whether the name of a key, a file or an object says that it holds a prompt.
pub fn names_prompt(name: &str) -> bool {
    ["prompt", "instruction", "system_message"].iter().any(|word| name.to_lowercase().contains(word))
}

/// Whether a value reads like a sentence. Not all scripts have spaces between their words.
pub fn is_prose(text: &str) -> bool {
    /// A shorter value is rather a name or a path.
    const MIN_WORDS: usize = 4;
    text.split_whitespace().count() >= MIN_WORDS || !text.is_ascii()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_leaves_its_code_or_calls_anybody() {
        assert_eq!(code_cell("a`` | @all\n<b>"), "``` a`` \u{2223} @all <b> ```");
        assert_eq!(code_block("a\n```\n/merge\r\n"), "````text\na\n```\n/merge\n````");
        assert_eq!(inert("bot@sha256:1 @all #1 http://a").replace('\u{200b}', "_"), "bot@sha256:1 @_all #_1 http:_//a");
    }

    #[test]
    fn no_text_skips_a_pipeline() {
        let text = inert("[skip ci] [CI  Skip] [no ci] [skip-ci] [actions skip] ***NO_CI*** result[0] [a]");
        let guarded = "[_skip ci] [_CI Skip] [_no ci] [_skip-ci] [_actions skip] *_**NO_CI*** result[0] [a]";
        assert_eq!(text.replace('\u{200b}', "_"), guarded);
    }
}
