//! Reverts a failed version in the files of a chart or an overlay.
//!
//! Nothing says which key of a file makes a rendered field. But an earlier commit has rendered the
//! last good version. Serin restores the keys of that commit, or else reverts the failed commits
//! with a three-way merge. Then it drops each part of that edit that is not needed.
//!
//! Invariant: the agent renders as its last good version, each other field that changes returns to
//! its value before the failed commits if it had one, and no other agent loses a promoted version.

mod goal;
mod merge;
mod parts;

use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) use goal::RevertGoal;
pub use goal::StableVersions;
pub(crate) use merge::{FileRevert, RevertedTexts};
use parts::{RevertPart, apply_parts, splits_list};

use super::history::BuiltVersion;
use super::inputs::{BuildInputs, is_below};
use super::kustomize::kustomization::{FILE_NAMES, named_paths};
use super::output::Build;
use super::overlay::{Overlay, WriteFailure};
use crate::render::kustomize::hiding::all_patches;
use serin_base::ids::TreePath;
use serin_manifest::is_manifest;
use serin_manifest::rules::Rules;

/// How many builds the search for the smallest edit may take.
const MAX_TRIALS: usize = 100;

/// The search for one revert. Its methods block.
pub(super) struct RevertSearch {
    pub(super) overlay: Overlay,
    pub(super) goal: RevertGoal,
    /// The builds back to the first one that meets the goal, newest first.
    pub(super) recent: Vec<BuiltVersion>,
    pub(super) rules: Rules,
    pub(super) stable: StableVersions,
}

/// The last good build, and the steps between builds that have made the failed version.
struct FailedSteps<'a> {
    good: &'a Build,
    /// The builds before and after each step, newest first.
    steps: Vec<[&'a Build; 2]>,
    commits: Vec<&'a str>,
}

/// An edit that meets the goal.
struct RevertTrial {
    parts: Vec<RevertPart>,
    result: Overlay,
    side_effect: Option<String>,
}

impl RevertSearch {
    pub(super) fn run(&self) -> Result<Overlay, WriteFailure> {
        let field = self.goal.first_wanted();
        let Some(failed) = self.failed_steps() else {
            return Err(self
                .overlay
                .blocked(format!("no recent commit renders the last good {field}; revert the edit"))
                .into());
        };
        let mut why = format!("no edit restores the last good {field} without a conflict");
        for parts in [self.earlier_keys(&failed.good.inputs), self.reverted_lines(&failed)] {
            let Some(RevertTrial { result, side_effect, .. }) = self.smallest(parts, &failed)? else { continue };
            let of_agent = || {
                self.goal
                    .disturbed_agent(&result.build, &self.rules, &self.stable)
                    .map(|it| format!("the version of {it}"))
            };
            match side_effect.or_else(of_agent) {
                Some(changed) => why = format!("a revert would also change {changed}"),
                None => return Ok(result),
            }
        }
        let plural = if failed.commits.len() > 1 { "s" } else { "" };
        let mut blocked =
            self.overlay.blocked(format!("{why}; revert the commit{plural} {}", failed.commits.join(" ")));
        let mut edited =
            failed.steps.iter().flat_map(|[before, after]| self.changed_files(&before.inputs, &after.inputs));
        blocked.file = edited.next_back().cloned().unwrap_or(blocked.file);
        Err(blocked.into())
    }

    /// A commit that cannot be built is part of the step to the next one that can.
    fn failed_steps(&self) -> Option<FailedSteps<'_>> {
        let good = &self.recent.last().filter(|it| self.goal.is_met_by(&it.build))?.build;
        let groups = Vec::from_iter(self.recent.chunk_by(|_, older| older.build.failure.is_some()));
        let mut failed = FailedSteps { good, steps: Vec::new(), commits: Vec::new() };
        for pair in groups.windows(2) {
            let step = [&*pair[1][0].build, &*pair[0][0].build];
            if self.goal.is_touched(step) {
                failed.steps.push(step);
                failed.commits.extend(pair[0].iter().map(|it| it.change.commit.short()));
            }
        }
        Some(failed)
    }

    /// The keys of values and manifests, and whole content files, as the `good` build has them.
    fn earlier_keys(&self, good: &BuildInputs) -> Vec<RevertPart> {
        let now = &self.overlay.build.inputs;
        let of_file = |file: &TreePath| match (now.files.get(file), good.files.get(file), &now.chart) {
            (Some(now), Some(earlier), chart) if chart.as_ref().map_or(is_manifest(file), |it| it.has_keys(file)) => {
                RevertPart::keys(file, now, earlier)
            }
            (Some(_), earlier @ Some(_), chart) if chart.as_ref().is_none_or(|it| it.is_content(file)) => {
                vec![RevertPart::file(file, earlier)]
            }
            _ => Vec::new(),
        };
        self.changed_files(now, good).into_iter().flat_map(of_file).collect()
    }

    /// The lines that `git revert` of the failed commits changes. For a file with a conflict, all
    /// lines that have changed since. The search drops those that are not needed.
    fn reverted_lines(&self, failed: &FailedSteps<'_>) -> Vec<RevertPart> {
        let now = &self.overlay.build.inputs;
        let mut reverted = now.clone();
        for [before, after] in &failed.steps {
            for file in self.changed_files(&before.inputs, &after.inputs) {
                let good = before.inputs.files.get(file);
                // Other overlays may use a file that this one has only begun to name.
                if good.is_none() && now.chart.is_none() {
                    continue;
                }
                let texts = RevertedTexts {
                    good: good.map(Arc::as_ref),
                    failed: after.inputs.files.get(file).map(Arc::as_ref),
                    now: reverted.files.get(file).map(Arc::as_ref),
                };
                let merged = match FileRevert::of(texts) {
                    FileRevert::Restore => good.cloned(),
                    FileRevert::Merge(texts) => texts.merge().map(Arc::from).or_else(|| good.cloned()),
                    FileRevert::Conflict => continue,
                };
                reverted.files = reverted.files.alter(|_| merged, file.clone());
            }
        }
        let of_file = |file: &TreePath| match (now.files.get(file), reverted.files.get(file)) {
            (Some(now), Some(earlier)) if !earlier.contains(&0) => RevertPart::lines(file, now, earlier),
            (_, earlier) => vec![RevertPart::file(file, earlier)],
        };
        self.changed_files(now, &reverted).into_iter().flat_map(of_file).collect()
    }

    /// The files that differ, and that a revert may edit.
    fn changed_files<'i>(&self, one: &'i BuildInputs, other: &'i BuildInputs) -> BTreeSet<&'i TreePath> {
        let inputs = &self.overlay.build.inputs;
        let is_editable = |file: &&TreePath| match &inputs.chart {
            Some(chart) => !chart.is_plain(file) && !chart.is_link(file),
            None => {
                self.rules.revert_paths.iter().chain([&inputs.root]).any(|path| path == *file || is_below(file, path))
            }
        };
        let changed =
            one.files.keys().chain(other.files.keys()).filter(|file| one.files.get(*file) != other.files.get(*file));
        changed.filter(is_editable).collect()
    }

    /// As few of the `parts` as meet the goal. Tries to drop them by halves.
    fn smallest(&self, parts: Vec<RevertPart>, failed: &FailedSteps<'_>) -> Result<Option<RevertTrial>, WriteFailure> {
        let Some(mut best) = self.try_parts(parts.clone(), failed)? else { return Ok(None) };
        let whole = best.result.build.inputs.clone();
        let mut groups = vec![parts.as_slice()];
        for _ in 0..MAX_TRIALS {
            let Some(group) = groups.pop() else { break };
            let without = |is_dropped: &dyn Fn(&RevertPart) -> bool| {
                Vec::from_iter(best.parts.iter().filter(|it| !is_dropped(it)).cloned())
            };
            let fewer = match (self.try_parts(without(&|it| group.contains(it)), failed)?, group) {
                (None, [one]) => self.try_parts(without(&|it| it.is_twin_of(one)), failed)?,
                (fewer, _) => fewer,
            };
            let now = &self.overlay.build.inputs;
            let fewer = fewer.filter(|trial| !splits_list(now, &trial.result.build.inputs, &whole));
            match fewer.filter(|it| it.side_effect.is_none() || best.side_effect.is_some()) {
                Some(fewer) => best = fewer,
                None if group.len() > 1 => groups.extend(group.chunks(group.len().div_ceil(2))),
                None => {}
            }
        }
        // Keys that were not tried may be those of unrelated commits.
        Ok(Some(best).filter(|best| groups.is_empty() || !best.parts.iter().any(RevertPart::is_key)))
    }

    fn try_parts(&self, parts: Vec<RevertPart>, failed: &FailedSteps<'_>) -> Result<Option<RevertTrial>, WriteFailure> {
        let Some(inputs) = apply_parts(&self.overlay.build.inputs, &failed.good.inputs, &parts) else {
            return Ok(None);
        };
        // A mix of two accepted kustomizations could name a URL, which kustomize would fetch.
        let is_refused = |file: &TreePath| {
            FILE_NAMES.iter().any(|name| file.as_str().rsplit('/').next() == Some(name))
                && named_paths(file, &inputs.files[file]).is_err()
        };
        if inputs.chart.is_none() && inputs.files.keys().any(is_refused) {
            return Ok(None);
        }
        // Serin would remove an outdated patch again, and so restart the failed version.
        let known = all_patches(&self.overlay.build.inputs);
        if all_patches(&inputs).iter().any(|patch| known.iter().all(|it| it.hidden != patch.hidden)) {
            return Ok(None);
        }
        let result = self.overlay.of_inputs(inputs)?;
        if !self.goal.is_met_by(&result.build) {
            return Ok(None);
        }
        Ok(Some(RevertTrial {
            side_effect: self.goal.side_effect(&result.build, failed.good, &failed.steps),
            parts,
            result,
        }))
    }
}
