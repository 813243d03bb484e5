//! `pairwise`: whether a comparison could have seen a regression.

use super::pairs::PairwiseTask;
use super::{Judge, JudgedPair, Qualifications, sum_up_pairs};
use crate::no_value::NoValue;
use serin_api::analysis::pairwise::MIN_CASES;
use serin_api::analysis::pairwise::findings::TieReason;
use serin_api::analysis::pairwise::sequential::MIN_TO_PASS;
use serin_base::text::{counted, some_of};
use serin_measurement::error::MeasurementError;
use serin_measurement::pairwise::PairwiseResult;

/// One in so many cases may be refused. A content filter can refuse a whole kind of questions.
pub const CASES_PER_REFUSAL: usize = 5;

/// If so many first cases get no answer, no more are tried. Each could wait for the timeout.
pub const MISSES_IF_DOWN: usize = 12;

/// Good judges often choose between equal answers by position, so only this percentage of such
/// choices shows that a judge reads nothing.
const BLIND_PERCENT: u32 = 95;

/// Why the result of a comparison says nothing about the candidate.
#[derive(Debug, thiserror::Error)]
pub enum MissingEvidence {
    #[error("{why}; this leaves out too many cases ({refused}), such as {case:?}")]
    Refusals { refused: usize, case: String, why: String, error: Option<MeasurementError> },
    #[error("cannot compare {missed} of {total} cases ({why})")]
    StableDown { missed: usize, total: usize, why: String },
    #[error(
        "each version gives the same answer to {repeated} of {total} different questions, so their model may be \
         down; if that answer is right, expect it with an assertion such as `contains`"
    )]
    OneAnswer { repeated: u32, total: u32 },
    #[error(
        "the judge's choice depends on the order of the answers in {contradicted} of {total} cases; \
         raise its context length, or use a stronger model"
    )]
    Contradictions { contradicted: u32, total: u32 },
    #[error(
        "the judge fails a pair with a known winner that is as long as the real ones ({0} bytes); \
         raise its context length, or use a stronger model"
    )]
    ShortContext(usize),
    #[error("{0}")]
    JudgeDown(String),
    #[error("`maxTokenRatio` needs token counts from both versions, and no case has them")]
    NoTokens,
}

impl MissingEvidence {
    /// Whether the next attempt runs this case again.
    pub(super) fn outdates(&self, pair: &JudgedPair) -> bool {
        match self {
            Self::Refusals { .. } | Self::StableDown { .. } => pair.is_left_out() || pair.lacks_stable(),
            Self::OneAnswer { .. } => true,
            Self::Contradictions { .. } | Self::ShortContext(_) => pair.judged_bytes.is_some(),
            Self::JudgeDown(_) | Self::NoTokens => false,
        }
    }
}

impl From<&MissingEvidence> for NoValue {
    fn from(missing: &MissingEvidence) -> Self {
        match missing {
            MissingEvidence::Refusals { error: Some(error), .. } => Self::new(*error, missing.to_string()),
            _ => missing.to_string().into(),
        }
    }
}

/// Checks that only a few of the `planned` cases are left out.
pub(super) fn check_refusals<'a>(
    pairs: impl IntoIterator<Item = &'a JudgedPair>,
    planned: usize,
) -> Result<(), MissingEvidence> {
    let (refused, others): (Vec<_>, Vec<_>) = pairs.into_iter().partition(|pair| pair.is_left_out());
    let is_outage = others.is_empty() && refused.len() >= MISSES_IF_DOWN;
    match refused.last() {
        Some(pair) if is_outage || refused.len() * CASES_PER_REFUSAL > planned => Err(MissingEvidence::Refusals {
            refused: refused.len(),
            case: pair.case.clone(),
            why: pair.reason().to_owned(),
            error: pair.error,
        }),
        Some(_) | None => Ok(()),
    }
}

/// Checks that stable answers at least half of the cases, and that the answers depend on them.
pub(super) fn check_answers(pairs: &[JudgedPair], result: &PairwiseResult) -> Result<(), MissingEvidence> {
    let missed = Vec::from_iter(pairs.iter().filter(|pair| pair.lacks_stable()));
    if 2 * missed.len() > pairs.len() {
        let why = missed[0].reason().to_owned();
        return Err(MissingEvidence::StableDown { missed: missed.len(), total: pairs.len(), why });
    }
    // A classifier gives one label to most questions too, so enough other answers are evidence.
    let total = result.tally.total();
    let others = result.informative().total();
    let needed = if result.standing.is_some() { MIN_TO_PASS } else { MIN_CASES as u32 };
    if others < needed && 3 * others < total && !result.is_worse() {
        return Err(MissingEvidence::OneAnswer { repeated: total - others, total });
    }
    Ok(())
}

async fn check_judge(judge: &Judge<'_>, pairs: &[JudgedPair], result: &PairwiseResult) -> Result<(), MissingEvidence> {
    let mut sizes = Vec::from_iter(pairs.iter().filter_map(|pair| pair.judged_bytes));
    let total = result.tally.total();
    let contradicted = result.findings.ties(TieReason::Order);
    if 2 * contradicted > total && 100 * contradicted >= BLIND_PERCENT * sizes.len() as u32 {
        return Err(MissingEvidence::Contradictions { contradicted, total });
    }
    // The longest tenth does not count, so that a few unusual cases block no rollout.
    sizes.sort_unstable();
    let bytes = sizes.into_iter().nth_back(pairs.len() / 10).unwrap_or(0);
    if judge.can_read(bytes).await.map_err(MissingEvidence::JudgeDown)? {
        Ok(())
    } else {
        Err(MissingEvidence::ShortContext(bytes))
    }
}

impl PairwiseTask<'_> {
    /// Checks the `pairs` that have run, out of `planned` cases. A loss needs no further evidence.
    pub async fn check(
        self,
        pairs: &[JudgedPair],
        planned: usize,
        judge: Option<&Judge<'_>>,
        qualifications: &Qualifications,
    ) -> Result<(), MissingEvidence> {
        let result = sum_up_pairs(pairs, self.settings.verdict);
        check_refusals(pairs, planned)?;
        check_answers(pairs, &result)?;
        if result.is_worse() {
            return Ok(());
        }
        if self.settings.max_token_ratio.is_some() && result.token_ratio().is_none() {
            return Err(MissingEvidence::NoTokens);
        }
        let Some(judge) = judge else { return Ok(()) };
        let checked = check_judge(judge, pairs, &result).await;
        if let Err(fault @ (MissingEvidence::Contradictions { .. } | MissingEvidence::ShortContext(_))) = &checked {
            qualifications.add(judge, Err(fault.to_string()));
        }
        checked
    }

    /// The result of `pairs` with this outcome of [`Self::check`]. `None`: it shows nothing, and
    /// the rollout does not need it.
    pub(super) fn result(
        self,
        pairs: &[JudgedPair],
        checked: Result<(), MissingEvidence>,
        is_stable_optional: bool,
    ) -> Result<Option<PairwiseResult>, MissingEvidence> {
        let result = sum_up_pairs(pairs, self.settings.verdict);
        match checked {
            Ok(()) | Err(MissingEvidence::StableDown { .. }) if is_stable_optional => {
                Ok(result.detectable_percent().is_some().then_some(result))
            }
            Ok(()) => Ok(Some(result)),
            Err(missing @ MissingEvidence::Refusals { .. }) => Err(missing),
            Err(_) if is_stable_optional => Ok(None),
            Err(missing) => Err(missing),
        }
    }
}

/// Names the cases that are left out, with the reason of the first.
pub fn refusal_warning(pairs: &[JudgedPair]) -> Option<String> {
    let refused = Vec::from_iter(pairs.iter().filter(|pair| pair.is_left_out()));
    let why = refused.first()?.reason();
    let names = Vec::from_iter(refused.iter().map(|pair| format!("{:?}", pair.case)));
    Some(format!("{} not compared (the first: {why}): {}", counted(refused.len(), "case"), some_of(names)))
}
