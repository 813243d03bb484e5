//! Freezes: times in which no rollout starts, goes to its next step or is promoted.
//!
//! A freeze delays the decisions of Serin. It delays neither a rollback nor a commit of a person.

use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use serin_base::encoding::decode;
use serin_base::ids::TreePath;
use serin_base::text::{one_line, shorten};
use serin_manifest::{Diagnostic, Position, character_behind, position_of};

/// The file in the repository that freezes the rollouts of its agents.
pub const FREEZE_FILE: &str = ".serin/freeze";

/// Names that people give to [`FREEZE_FILE`] by mistake.
pub const WRONG_FREEZE_FILES: [&str; 2] = [".serin/freeze.yaml", ".serin/freeze.yml"];

/// The reason is part of the status of each agent, whose size is limited.
const MAX_REASON: usize = 200;

/// How many windows are joined. Windows that repeat can follow each other for ever.
const MAX_JOINED: usize = 50;

/// A freeze, from [`FREEZE_FILE`] or from the settings.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Freeze {
    /// Why, for people.
    pub reason: String,
    /// When it is in effect. Empty: always.
    #[serde(default)]
    pub windows: Vec<FreezeWindow>,
}

/// A time window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FreezeWindow {
    /// Its start. `None`: it has begun.
    #[serde(default, deserialize_with = "time")]
    pub from: Option<Timestamp>,
    /// Its end. `None`: it has no end.
    #[serde(default, deserialize_with = "time")]
    pub until: Option<Timestamp>,
    /// How often it returns. `None`: never.
    pub every: Option<Recurrence>,
}

fn time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Timestamp>, D::Error> {
    let Some(text) = Option::<String>::deserialize(deserializer)? else { return Ok(None) };
    let time = text.parse();
    time.map(Some).map_err(|_| D::Error::custom(format!("{text:?} must be a time such as 2026-12-24T00:00:00Z")))
}

/// How often a time window returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Recurrence {
    /// Every 24 hours.
    Day,
    /// Every seven days.
    Week,
}

/// A freeze that is in effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActiveFreeze {
    /// Why.
    pub reason: String,
    /// When it ends. `None`: when a person ends it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
}

/// The freeze that is in effect at `now`. Of several, the one that ends last. Its end is that of
/// the windows that follow without a gap.
pub fn active_freeze<'a>(freezes: impl IntoIterator<Item = &'a Freeze>, now: Timestamp) -> Option<ActiveFreeze> {
    let freezes: Vec<&Freeze> = freezes.into_iter().collect();
    let at = |time| {
        let active = freezes.iter().filter_map(|freeze| freeze.at(time));
        active.max_by_key(|freeze| freeze.until.unwrap_or(Timestamp::MAX))
    };
    let mut active = at(now)?;
    for _ in 0..MAX_JOINED {
        let Some(next) = active.until.and_then(at) else { break };
        active.until = next.until;
    }
    Some(active)
}

impl Freeze {
    /// Reads [`FREEZE_FILE`].
    ///
    /// # Errors
    /// What is wrong, and where.
    pub fn parse(contents: &[u8]) -> Result<Self, Diagnostic> {
        let invalid = |at, why: &str| Diagnostic::of_file(&TreePath::new(FREEZE_FILE), at, why);
        let text = decode(contents).map_err(|error| invalid(Position::START, &error.to_string()))?;
        let freeze: Self = serde_saphyr::from_str(&text).map_err(|error: serde_saphyr::Error| {
            let error = error.without_snippet();
            if let Some(found) = character_behind(&text, error) {
                return Diagnostic { hint: found.hint, ..invalid(found.position, &found.message) };
            }
            let why = one_line(&error.to_string());
            invalid(position_of(error).unwrap_or(Position::START), why.split(" at line ").next().unwrap_or_default())
        })?;
        for (index, window) in freeze.windows.iter().enumerate() {
            window.check().map_err(|why| invalid(Position::START, &format!("windows[{index}]: {why}")))?;
        }
        Ok(freeze)
    }

    /// Reads [`FREEZE_FILE`]. An invalid file freezes without an end: somebody wanted a freeze, and
    /// a typo must not release the rollouts.
    pub fn from_file(contents: &[u8]) -> Self {
        Self::parse(contents).unwrap_or_else(|problem| Self::invalid(&problem))
    }

    /// The freeze of an invalid file.
    pub fn invalid(problem: &Diagnostic) -> Self {
        Self { reason: format!("invalid file {problem}"), windows: Vec::new() }
    }

    /// The problem of a file in [`WRONG_FREEZE_FILES`].
    pub fn wrong_name(file: &str) -> Diagnostic {
        Diagnostic::of_file(&TreePath::new(file), Position::START, format!("the name must be {FREEZE_FILE}"))
    }

    fn at(&self, now: Timestamp) -> Option<ActiveFreeze> {
        let active = |until| ActiveFreeze { reason: shorten(&self.reason, MAX_REASON), until };
        if self.windows.is_empty() {
            return Some(active(None));
        }
        let ends = self.windows.iter().filter_map(|window| window.end_at(now));
        ends.max_by_key(|end| end.unwrap_or(Timestamp::MAX)).map(active)
    }
}

impl FreezeWindow {
    /// Checks whether the window can be in effect.
    ///
    /// # Errors
    /// What is wrong.
    pub fn check(&self) -> Result<(), &'static str> {
        match (self.from, self.until) {
            (Some(from), Some(until)) if until <= from => Err("`until` must be later than `from`"),
            (None, _) | (_, None) if self.every.is_some() => Err("`every` requires `from` and `until`"),
            _ => Ok(()),
        }
    }

    /// The end of the window, if `now` is in it.
    fn end_at(&self, now: Timestamp) -> Option<Option<Timestamp>> {
        let from = self.from.unwrap_or(Timestamp::MIN);
        if now < from {
            return None;
        }
        // Moves the first window by as many periods as have passed since its start.
        let passed = self.every.map_or(SignedDuration::ZERO, |every| {
            let period = every.period().as_secs();
            SignedDuration::from_secs(now.duration_since(from).as_secs() / period * period)
        });
        let until = self.until.map(|until| until.saturating_add(passed).unwrap_or(Timestamp::MAX));
        until.is_none_or(|until| now < until).then_some(until)
    }
}

impl Recurrence {
    fn period(self) -> SignedDuration {
        match self {
            Self::Day => SignedDuration::from_hours(24),
            Self::Week => SignedDuration::from_hours(7 * 24),
        }
    }
}

impl fmt::Display for ActiveFreeze {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.until {
            Some(until) => write!(f, "frozen until {}: {}", until.strftime("%Y-%m-%dT%H:%M:%SZ"), self.reason),
            None => write!(f, "frozen: {}", self.reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(freeze: &str, now: &str) -> String {
        let freeze = Freeze::from_file(freeze.as_bytes());
        active_freeze([&freeze], now.parse().unwrap()).map(|freeze| freeze.to_string()).unwrap_or_default()
    }

    #[test]
    fn a_freeze_without_windows_is_always_in_effect() {
        assert_eq!(at("reason: the team is away", "2026-01-01T00:00:00Z"), "frozen: the team is away");
    }

    #[test]
    fn windows_that_touch_or_overlap_have_one_end() {
        let window = |from, until| format!("{{from: '2026-01-01T{from}:00:00Z', until: '2026-01-01T{until}:00:00Z'}}");
        let windows = [window(10, 12), window(12, 15), window(14, 18), window(19, 20)].join(", ");
        let freeze = format!("{{reason: sale, windows: [{windows}]}}");
        assert_eq!(at(&freeze, "2026-01-01T11:00:00Z"), "frozen until 2026-01-01T18:00:00Z: sale");
    }

    #[test]
    fn a_freeze_is_read_as_people_save_it() {
        let [utf16, _] = serin_base::encoding::utf16_files("reason: größer\r\n");
        assert_eq!(Freeze::parse(&utf16).unwrap().reason, "größer");
        let error = Freeze::parse("reason:\u{a0}away\n".as_bytes()).unwrap_err();
        assert_eq!(error.to_string(), ".serin/freeze:1:8: unexpected non-ASCII character \\u{a0}");
    }

    #[test]
    fn a_window_has_an_end() {
        let holidays = "reason: holidays\nwindows:\n- from: 2025-12-24T00:00:00Z\n  until: 2026-01-02T08:00:00+01:00\n";
        assert_eq!(at(holidays, "2025-12-23T23:59:59Z"), "");
        assert_eq!(at(holidays, "2025-12-24T00:00:00Z"), "frozen until 2026-01-02T07:00:00Z: holidays");
        assert_eq!(at(holidays, "2026-01-02T07:00:00Z"), "");
        assert_eq!(at("reason: x\nwindows: [{until: 2026-01-02T00:00:00Z}]", "2026-01-02T00:00:00Z"), "");
        assert_eq!(at("reason: x\nwindows: [{from: 2026-01-02T00:00:00Z}]", "2026-01-02T00:00:00Z"), "frozen: x");
    }

    #[test]
    fn a_window_returns_every_day_or_every_week() {
        let weekends =
            "reason: weekend\nwindows: [{from: 2026-01-02T17:00:00Z, until: 2026-01-05T06:00:00Z, every: week}]";
        assert_eq!(at(weekends, "2025-12-27T12:00:00Z"), "", "before the first one");
        assert_eq!(at(weekends, "2026-01-03T12:00:00Z"), "frozen until 2026-01-05T06:00:00Z: weekend");
        assert_eq!(at(weekends, "2026-01-09T16:59:59Z"), "");
        assert_eq!(at(weekends, "2026-03-07T00:00:00Z"), "frozen until 2026-03-09T06:00:00Z: weekend");
        let nights = weekends.replace("-05T06", "-03T06").replace("week}", "day}");
        assert_eq!(at(&nights, "2026-01-08T05:59:59Z"), "frozen until 2026-01-08T06:00:00Z: weekend");
        assert_eq!(at(&nights, "2026-01-08T06:00:00Z"), "");
    }

    #[test]
    fn of_several_freezes_the_last_end_counts() {
        let freeze = |reason: &str, until: Option<&str>| Freeze {
            reason: reason.to_owned(),
            windows: vec![FreezeWindow { until: until.map(|at| at.parse().unwrap()), ..FreezeWindow::default() }],
        };
        let [short, long] = [("short", "2026-01-02T00:00:00Z"), ("long", "2026-01-03T00:00:00Z")];
        let mut all = vec![freeze(short.0, Some(short.1)), freeze(long.0, Some(long.1))];
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        assert_eq!(active_freeze(&all, now).unwrap().reason, "long");
        all.push(freeze("endless", None));
        assert_eq!(active_freeze(&all, now).unwrap(), ActiveFreeze { reason: "endless".to_owned(), until: None });
        assert_eq!(active_freeze([], now), None);
    }

    #[test]
    fn an_invalid_file_freezes_and_says_where_the_mistake_is() {
        let now = "2026-01-01T00:00:00Z";
        for (file, expected) in [
            ("reason: x\nwindow: []\n", ":2:1: unknown field `window`, expected `reason` or `windows`"),
            (
                "reason: x\nwindows:\n- until: tomorrow\n",
                ":3:10: \"tomorrow\" must be a time such as 2026-12-24T00:00:00Z",
            ),
            ("", ":1:"),
            ("reason: x\nwindows: [{until: 2026-01-02T00:00:00Z, every: day}]", ":1:1: windows[0]: `every` requires"),
            (
                "reason: x\nwindows: [{from: 2026-01-02T00:00:00Z, until: 2026-01-01T00:00:00Z}]",
                ":1:1: windows[0]: `until` must be later than `from`",
            ),
        ] {
            let found = at(file, now);
            assert!(found.starts_with(&format!("frozen: invalid file .serin/freeze{expected}")), "{found}");
        }
    }
}
