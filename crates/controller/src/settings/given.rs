//! The values that were given for settings, as text, each with its origin.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use clap::ArgMatches;

use super::list::{Scope, Setting};
use super::parse::parse_bool;

/// Where a value comes from. A later variant overrides an earlier one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SettingOrigin {
    /// The value is the default.
    Default,
    /// The settings file.
    File {
        /// The file as the user named it.
        file: Arc<str>,
        /// Line, from 1.
        line: u32,
        /// Column, from 1.
        column: u32,
    },
    /// An environment variable, such as `SERIN_REPO`.
    Variable(String),
    /// A flag, such as `--repo`.
    Flag(String),
}

impl SettingOrigin {
    /// Whether both are of the same sort, so that neither overrides the other.
    pub(crate) fn is_equal_in_rank(&self, other: &Self) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
    }
}

impl fmt::Display for SettingOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { file, line, column } => write!(f, "{file}:{line}:{column}"),
            Self::Variable(name) | Self::Flag(name) => f.write_str(name),
        }
    }
}

/// A value as it was written, and where. It may contain a secret, so it has no `Debug`.
#[derive(Clone)]
pub(crate) struct GivenValue {
    pub(crate) text: String,
    pub(crate) origin: SettingOrigin,
}

/// Given values by the key of their setting. Only lists and maps have several.
#[derive(Clone, Default)]
pub struct GivenSettings(BTreeMap<&'static str, Vec<GivenValue>>);

impl GivenSettings {
    /// The values of the flags in `matches`, and of the environment variables for flags that were
    /// not given.
    pub fn from_matches(matches: &ArgMatches, read_variable: impl Fn(&str) -> Option<String>) -> Self {
        let mut given = Self::default();
        for setting in Setting::all() {
            let Some(flag) = setting.flag() else { continue };
            // A command accepts only some of the flags.
            let Ok(values) = matches.try_get_many::<String>(flag) else { continue };
            let variable = format!("SERIN_{}", flag.replace('-', "_").to_uppercase());
            let (texts, origin) = match values {
                Some(values) => (values.cloned().collect(), SettingOrigin::Flag(format!("--{flag}"))),
                // An empty variable counts as not set: a pod template cannot unset a variable.
                None => match read_variable(&variable).filter(|text| !text.is_empty()) {
                    Some(text) => (vec![text], SettingOrigin::Variable(variable)),
                    None => continue,
                },
            };
            for text in texts {
                let text = if setting.is_negated() { negate(&text) } else { text };
                let is_list = setting.is_list() || setting.is_map();
                let items = if is_list { text.split(',').collect() } else { vec![text.as_str()] };
                for item in items {
                    given.push(setting, GivenValue { text: item.trim().to_owned(), origin: origin.clone() });
                }
            }
        }
        given
    }

    /// Sets the value of `key`, as its flag would.
    #[must_use]
    pub fn with(mut self, key: &str, text: impl Into<String>) -> Self {
        let setting = Setting::named(key);
        let origin = SettingOrigin::Flag(format!("--{}", setting.flag().unwrap_or_default()));
        self.0.insert(setting.key, vec![GivenValue { text: text.into(), origin }]);
        self
    }

    /// The same for a list, whose items are separated by commas.
    #[must_use]
    pub fn with_items(self, key: &str, text: &str) -> Self {
        let mut given = self.with(key, text);
        if let Some(values) = given.0.get_mut(key).filter(|_| Setting::named(key).is_list()) {
            let origin = values[0].origin.clone();
            *values =
                text.split(',').map(|item| GivenValue { text: item.to_owned(), origin: origin.clone() }).collect();
        }
        given
    }

    /// The text that was given for `key`.
    pub fn text(&self, key: &str) -> Option<&str> {
        self.get(key).map(|value| value.text.as_str())
    }

    /// The first flag for one of these keys. Environment variables do not count: they may be set
    /// for another command.
    pub fn first_flag(&self, is_wanted: impl Fn(&str) -> bool) -> Option<&str> {
        self.0.iter().filter(|(key, _)| is_wanted(key)).find_map(|(_, values)| match &values.first()?.origin {
            SettingOrigin::Flag(flag) => Some(flag.as_str()),
            _ => None,
        })
    }

    pub(crate) fn push(&mut self, setting: &'static Setting, value: GivenValue) {
        self.0.entry(setting.key).or_default().push(value);
    }

    pub(crate) fn get(&self, key: &str) -> Option<&GivenValue> {
        self.all(key).first()
    }

    pub(crate) fn all(&self, key: &str) -> &[GivenValue] {
        self.0.get(key).map(Vec::as_slice).unwrap_or_default()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &'static str> {
        self.0.keys().copied()
    }

    /// Whether these settings are enough to log in to a git server.
    pub(crate) fn has_secret(&self) -> bool {
        self.keys().any(|key| Setting::named(key).scope == Scope::Secret)
    }

    /// These settings without some keys.
    #[must_use]
    pub fn without(mut self, is_unwanted: impl Fn(&str) -> bool) -> Self {
        self.0.retain(|key, _| !is_unwanted(key));
        self
    }

    /// These settings, and those of `weaker` that are not among them. Maps are merged, with the
    /// entries of `weaker` first.
    #[must_use]
    pub(crate) fn or(mut self, weaker: &Self) -> Self {
        for (&key, values) in &weaker.0 {
            let own = self.0.entry(key).or_default();
            if own.is_empty() || Setting::named(key).is_map() {
                own.splice(..0, values.iter().cloned());
            }
        }
        self
    }
}

/// `--no-lease=false` means `lease.enabled: true`. Other texts are reported when the value is
/// parsed.
fn negate(text: &str) -> String {
    parse_bool(text).map_or_else(|_| text.to_owned(), |is_on| (!is_on).to_string())
}
