//! The refs of the mirror. They are below `refs/serin/`, with each name as one path component, so
//! that `a` can become `a/b` without a conflict.

use git2::{Oid, Repository};

use crate::error::GitFailure;
use serin_base::ids::BranchName;

/// The commit or tag that a ref of the mirror points to.
pub(super) fn local_tip(mirror: &Repository, name: &str) -> Option<Oid> {
    mirror.find_reference(name).ok()?.target()
}

/// Sets a ref of the mirror. `None` deletes it.
pub(super) fn set_ref(mirror: &Repository, name: &str, target: Option<Oid>) -> Result<(), GitFailure> {
    let set = match target {
        Some(target) if local_tip(mirror, name) == Some(target) => Ok(()),
        Some(target) => point_at_existing(mirror, name, target),
        None => mirror.find_reference(name).map_or(Ok(()), |mut found| found.delete()),
    };
    set.map_err(GitFailure::Mirror)
}

/// Points a ref to `target`, and fails if the mirror lacks that object. libgit2 does not check this
/// after [`read_trees_like_git`](crate::format::read_trees_like_git).
fn point_at_existing(mirror: &Repository, name: &str, target: Oid) -> Result<(), git2::Error> {
    mirror.odb()?.read_header(target)?;
    mirror.reference(name, target, true, "serin: fetch").map(drop)
}

/// The ref of the remote for a branch.
pub(super) fn branch_ref(branch: &BranchName) -> String {
    format!("refs/heads/{branch}")
}

/// The ref of the mirror for a branch.
pub(super) fn mirror_ref(branch: &BranchName) -> String {
    format!("refs/serin/heads/{}", one_component(branch.as_str()))
}

/// Escapes the slashes of a ref name.
pub(super) fn one_component(name: &str) -> String {
    name.replace('%', "%25").replace('/', "%2F")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ref_cannot_point_to_a_missing_object() {
        crate::format::read_trees_like_git();
        let directory = tempfile::tempdir().unwrap();
        let mirror = Repository::init_bare(directory.path()).unwrap();
        let missing = Oid::from_str(&"1".repeat(40)).unwrap();
        assert!(set_ref(&mirror, "refs/serin/heads/main", Some(missing)).is_err());
        assert_eq!(local_tip(&mirror, "refs/serin/heads/main"), None);
    }
}
