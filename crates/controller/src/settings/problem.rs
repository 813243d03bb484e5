//! Problems in the settings. All of them are reported together.

use std::fmt;

use super::given::SettingOrigin;

/// A problem, and how to solve it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingProblem {
    /// Where the value was given; [`SettingOrigin::Default`] if a value is missing.
    pub(crate) origin: SettingOrigin,
    /// What is wrong, and where.
    pub(crate) message: String,
    /// What to do.
    pub(crate) hint: Option<String>,
}

impl SettingProblem {
    /// A problem without a hint. `what` is wrong with the value from `origin`.
    pub(crate) fn new(origin: &SettingOrigin, what: impl fmt::Display) -> Self {
        let message = match origin {
            SettingOrigin::Default => what.to_string(),
            origin => format!("{origin}: {what}"),
        };
        Self { origin: origin.clone(), message, hint: None }
    }

    /// A setting that cannot be used together with something else.
    pub(crate) fn conflict(origin: &SettingOrigin, key: &str, other: impl fmt::Display) -> Self {
        match origin {
            SettingOrigin::Flag(name) | SettingOrigin::Variable(name) => {
                Self { origin: origin.clone(), message: format!("{name} cannot be used with {other}"), hint: None }
            }
            SettingOrigin::File { .. } | SettingOrigin::Default => {
                Self::new(origin, format!("`{}` cannot be used with {other}", key.rsplit('.').next().unwrap_or(key)))
            }
        }
    }

    #[must_use]
    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }
}

impl fmt::Display for SettingProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        match &self.hint {
            Some(hint) => write!(f, "\n  hint: {hint}"),
            None => Ok(()),
        }
    }
}

/// All problems in the settings; never empty.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct SettingProblems(Vec<SettingProblem>);

impl SettingProblems {
    /// Sorts the problems: flags, variables, the settings file by line, then missing settings.
    /// Sources that share a value report the same problem, which is kept once.
    pub(crate) fn new(mut problems: Vec<SettingProblem>) -> Self {
        let rank = |origin: &SettingOrigin| match origin {
            SettingOrigin::Flag(_) => (0, 0, 0),
            SettingOrigin::Variable(_) => (1, 0, 0),
            SettingOrigin::File { line, column, .. } => (2, *line, *column),
            SettingOrigin::Default => (3, 0, 0),
        };
        problems.sort_by_key(|problem| rank(&problem.origin));
        problems.dedup();
        Self(problems)
    }

    /// Each problem.
    pub fn iter(&self) -> impl Iterator<Item = &SettingProblem> {
        self.0.iter()
    }
}

impl fmt::Display for SettingProblems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let [one] = &self.0[..] {
            return write!(f, "{one}");
        }
        write!(f, "{} problems in the settings", self.0.len())?;
        self.0.iter().try_for_each(|problem| write!(f, "\n{problem}"))
    }
}
