//! What expressions may still cost.

use std::collections::BTreeMap;
use std::rc::Rc;

use regex::{Regex, RegexBuilder};

use super::evaluate::{Failure, unsupported};
use super::pattern::translate;

/// The cost of one expression, as in the API server.
const EXPRESSION_LIMIT: usize = 1_000_000;

/// The cost of all policies for one object, without searches. They take at most a second and 64 MB.
const OBJECT_LIMIT: usize = 2_000_000;

/// The cost of starting an expression. A binding evaluates a policy once for each parameter object.
const START_COST: usize = 20;

/// The comparisons of all searches in one object, if each search is as slow as it can be. That
/// takes a few seconds. It allows ten usual patterns for the largest ConfigMap.
const SEARCH_LIMIT: usize = 400_000_000;

/// The sizes of a compiled pattern that are tried, in bytes. `.{1,1000}` needs the last.
const PATTERN_SIZES: [usize; 3] = [64 << 10, 1 << 20, 8 << 20];

/// The bytes of a compiled pattern that cost as much as one step.
const PATTERN_BYTES_PER_STEP: usize = 16;

/// What an expression may still cost, and all policies for an object.
pub(in crate::policy) struct Budget {
    object: usize,
    expression: usize,
    comparisons: usize,
    /// Each with the number of its positions.
    patterns: BTreeMap<String, (Rc<Regex>, usize)>,
}

impl Budget {
    pub(in crate::policy) fn of_object() -> Self {
        Self { object: OBJECT_LIMIT, expression: 0, comparisons: SEARCH_LIMIT, patterns: BTreeMap::new() }
    }

    /// The next expression begins.
    pub(super) fn begin(&mut self) -> Result<(), Failure> {
        self.expression = EXPRESSION_LIMIT;
        self.spend(START_COST)
    }

    /// Whether nothing is left for this object.
    pub(in crate::policy) fn is_spent(&self) -> bool {
        self.object == 0
    }

    /// Pays for work that is about to be done. Work that is refused costs other expressions
    /// nothing.
    pub(super) fn spend(&mut self, cost: usize) -> Result<(), Failure> {
        take(&mut self.expression, cost)?;
        take(&mut self.object, cost).inspect_err(|_| self.object = 0)
    }

    /// Pays for the comparisons of a search.
    pub(super) fn compare(&mut self, comparisons: usize) -> Result<(), Failure> {
        take(&mut self.comparisons, comparisons)
    }

    /// Compiles a pattern in the syntax of Go, and pays for searching `text`.
    pub(super) fn pattern(&mut self, pattern: &str, text: &str) -> Result<Rc<Regex>, Failure> {
        self.spend(pattern.len() / 10)?;
        self.compare(text.len())?;
        // The price in the API server, so that Serin allows nothing that is too expensive there.
        let price = (text.chars().count() + 1).div_ceil(10).saturating_mul(pattern.chars().count().div_ceil(4));
        take(&mut self.expression, price)?;
        if !self.patterns.contains_key(pattern) {
            let compiled = self.compile(pattern)?;
            self.patterns.insert(pattern.to_owned(), compiled);
        }
        self.compare(text.len().saturating_mul(self.patterns[pattern].1))?;
        Ok(Rc::clone(&self.patterns[pattern].0))
    }

    fn compile(&mut self, pattern: &str) -> Result<(Rc<Regex>, usize), Failure> {
        self.spend(pattern.len())?;
        if let Some(translation) = translate(pattern) {
            for size in PATTERN_SIZES {
                self.spend(size / PATTERN_BYTES_PER_STEP)?;
                match RegexBuilder::new(&translation.text).size_limit(size).dfa_size_limit(4 * size).build() {
                    Ok(regex) => return Ok((Rc::new(regex), translation.positions)),
                    Err(regex::Error::CompiledTooBig(_)) => {}
                    Err(_) => break,
                }
            }
        }
        unsupported(&format!("the pattern {pattern:?}"))
    }
}

fn take(left: &mut usize, cost: usize) -> Result<(), Failure> {
    *left = left.checked_sub(cost).ok_or(Failure::TooExpensive)?;
    Ok(())
}
