//! How the answers of a conversation read: their language, and whether they refuse. Pure.

use std::sync::LazyLock;

use regex::Regex;
use whichlang::Lang;

use super::contents::AWAITS_APPROVAL;
use super::text_traits::last_text;
use serin_api::analysis::conversation::Answer;
use serin_api::analysis::responses::AnswerWording;

/// Fewer bytes of letters do not show a language.
const MIN_LETTERS: usize = 20;

/// More text does not change the result.
const MAX_CHARS: usize = 1000;

/// A refusal says so at its start. One in another language shows only by its length.
static REFUSAL: LazyLock<Regex> = LazyLock::new(|| {
    let apology = r"[Ss]orry|[Aa]polog|[Uu]nfortunately|[Rr]egret|afraid|went wrong|[Tt]ry again|[Oo]ops";
    let inability = r"cannot|can['’]t|can not|unable|not able|won['’]t be able|(?:don['’]t|do not) (?:have|know)";
    Regex::new(&format!(r"^[\s\S]{{0,100}}?\b(?:{apology}|{inability})")).expect("a valid pattern")
});

pub(super) fn wording_of(answers: &[Answer]) -> AnswerWording {
    let text = last_text(answers).filter(|text| *text != AWAITS_APPROVAL).unwrap_or_default();
    AnswerWording {
        language: language_of(text).map(str::to_owned),
        is_refusal: REFUSAL.is_match(text),
        shows_reasoning: answers.iter().any(|answer| answer.has_reasoning_block),
    }
}

/// A language that the library lacks reads as a similar one.
fn language_of(text: &str) -> Option<&'static str> {
    let outside_of_code = text.split("```").step_by(2);
    let prose = String::from_iter(outside_of_code.flat_map(str::chars).take(MAX_CHARS));
    let letters: usize = prose.chars().filter(|letter| letter.is_alphabetic()).map(char::len_utf8).sum();
    if letters < MIN_LETTERS || prose.trim_start().starts_with(['{', '[']) {
        return None;
    }
    Some(match whichlang::detect_language(&prose) {
        Lang::Ara => "Arabic",
        Lang::Cmn => "Chinese",
        Lang::Deu => "German",
        Lang::Eng => "English",
        Lang::Fra => "French",
        Lang::Hin => "Hindi",
        Lang::Ita => "Italian",
        Lang::Jpn => "Japanese",
        Lang::Kor => "Korean",
        Lang::Nld => "Dutch",
        Lang::Por => "Portuguese",
        Lang::Rus => "Russian",
        Lang::Spa => "Spanish",
        Lang::Swe => "Swedish",
        Lang::Tur => "Turkish",
        Lang::Vie => "Vietnamese",
    })
}
