//! Keeps the mirror small, with `git gc`.
//!
//! Of a branch that Serin writes and does not follow, only the last commit is kept. The status
//! branch of ten thousand agents would otherwise grow by gigabytes.

use std::fs;
use std::path::Path;

use git2::Repository;

use super::store::MirrorStore;
use crate::error::GitFailure;

/// More packs than this are merged (git's `gc.autoPackLimit`).
const MAX_PACKS: usize = 50;
/// More bytes than this, besides the largest pack, are merged too. Force pushes leave old versions.
const MAX_SURPLUS: u64 = 512 << 20;
/// Loose objects are spread evenly over 256 directories, so only one of them is counted. 27 objects
/// there mean about 6 900 in all (git's `gc.auto` is 6 700).
const MAX_LOOSE_IN_SAMPLE: usize = 27;
const SAMPLE: &str = "17";

/// Whether the mirror has many packs or loose objects.
pub(super) fn is_due(mirror: &Path) -> bool {
    let count = |directory: &str, ending: &str| {
        let files = fs::read_dir(mirror.join("objects").join(directory)).into_iter().flatten().flatten();
        files.filter(|file| file.file_name().to_string_lossy().ends_with(ending)).count()
    };
    count("pack", ".pack") > MAX_PACKS || count(SAMPLE, "") > MAX_LOOSE_IN_SAMPLE || surplus(mirror) > MAX_SURPLUS
}

/// The size of all packs but the largest.
fn surplus(mirror: &Path) -> u64 {
    let files = fs::read_dir(mirror.join("objects/pack")).into_iter().flatten().flatten();
    let sizes: Vec<u64> = files.filter_map(|file| Some(file.metadata().ok()?.len())).collect();
    sizes.iter().sum::<u64>() - sizes.iter().max().copied().unwrap_or(0)
}

impl MirrorStore {
    /// Deletes what is not needed any more, and merges the rest.
    pub(super) fn collect_garbage(&self, mirror: &Repository) -> Result<(), GitFailure> {
        if self.directory.can_be_shallow() {
            let ended = self.directory.end_history_at(&self.other_tips(mirror)?);
            ended.map_err(|error| self.broken(&error.to_string()))?;
        }
        Ok(self.remote.collect_garbage(mirror.path())?)
    }
}
