//! Fetches the history that a shallow mirror lacks.
//!
//! After a fetch, git walks all new trees once more, which takes as long as the transfer. A clone
//! checks them while it writes its pack. So the history comes from a clone, whose pack moves into
//! the mirror.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;

use git2::{Odb, Oid, Repository};

use super::store::MirrorStore;
use crate::Revision;
use crate::error::GitFailure;
use crate::remote::Depth;

/// The directory of the clone, in that of the mirror.
const CLONE: &str = "serin-history";

impl MirrorStore {
    pub(super) fn fetch_history(&self, mirror: &Repository) -> Result<(), GitFailure> {
        // If one clone has not helped, the remote is shallow itself.
        if let Revision::Branch(branch) = &self.revision
            && !self.has_cloned.swap(true, Ordering::Relaxed)
        {
            let clone = mirror.path().join(CLONE);
            // A process that was killed leaves one.
            let _removed = fs::remove_dir_all(&clone);
            let cloned = self.remote.clone_branch(mirror.path(), branch, CLONE);
            let taken =
                cloned.as_ref().is_ok_and(|is_cloned| *is_cloned).then(|| self.take_history(&clone, mirror.path()));
            let _removed = fs::remove_dir_all(&clone);
            cloned?;
            taken.transpose().map_err(|error| self.broken(&error.to_string()))?;
        }
        // The clone lacks the mirror's commits after a force push.
        if self.is_shallow() {
            let (source, target) = self.tracked_refs();
            self.remote.fetch(mirror.path(), &source, &target, Depth::Whole)?;
        }
        Ok(())
    }

    fn take_history(&self, clone: &Path, mirror: &Path) -> io::Result<()> {
        if clone.join("shallow").exists() {
            return Ok(());
        }
        let objects = Odb::new().map_err(io::Error::other)?;
        objects.add_disk_alternate(&clone.join("objects").to_string_lossy()).map_err(io::Error::other)?;
        let is_cloned = |commit: &&str| commit.parse::<Oid>().is_ok_and(|commit| objects.exists(commit));
        let ends = self.directory.ends_of_history();
        let remaining = Vec::from_iter(ends.lines().filter(|end| !is_cloned(end)));

        let mut files = fs::read_dir(clone.join("objects/pack"))?.collect::<io::Result<Vec<_>>>()?;
        // Readers find a pack by its index.
        files.sort_by_key(|file| file.path().extension().is_some_and(|ending| ending == "idx"));
        for file in files {
            fs::rename(file.path(), mirror.join("objects/pack").join(file.file_name()))?;
        }
        self.directory.set_ends_of_history(remaining)
    }
}
