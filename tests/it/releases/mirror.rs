//! The mirror of a repository, which is fetched into after an upgrade.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serin_base::ids::BranchName;
use serin_git::mirror::{Mirror, MirrorSettings};
use serin_git::{Access, Repository as _};

use super::{check_or_update, releases_with};
use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::git_remotes::settings;
use serin_test_support::process::scratch;

/// The file of a release with the files of a mirror.
const FILE: &str = "mirror.yaml";

/// Files of a mirror that are not in [`FILE`]: the git objects, and what git never reads.
const LEFT_OUT: [&str; 4] = ["objects", "hooks", "info", "description"];

/// Stands for the address of the remote.
const REMOTE: &str = "REMOTE";

/// Two branches, for `git fast-import`. Their commits always have the same ids.
const BRANCHES: &str = "\
commit refs/heads/main
committer A Person <person@example.com> 1767225600 +0000
data 9
Add agent
M 644 inline agent.yaml
data 6
first

commit refs/heads/serin/status/prod
committer Serin <serin@example.com> 1767225660 +0000
data 6
Status
M 644 inline README.md
data 6
first

";

fn remote() -> PathBuf {
    let remote = scratch("remote").join("config.git");
    let path = remote.to_str().unwrap();
    assert!(
        hermetic_git().args(["init", "--quiet", "--bare", "--initial-branch=main", path]).status().unwrap().success()
    );
    let mut import = hermetic_git();
    let mut import = import.args(["-C", path, "fast-import", "--quiet"]).stdin(Stdio::piped()).spawn().unwrap();
    import.stdin.take().unwrap().write_all(BRANCHES.as_bytes()).unwrap();
    assert!(import.wait().unwrap().success());
    remote
}

fn mirror_of(remote: &Path, directory: &Path) -> Mirror {
    let settings = settings(remote.to_str().unwrap(), Access::default());
    Mirror::open(MirrorSettings { directory: directory.to_owned(), ..settings }).unwrap()
}

/// Adds the files below `directory`, by their paths in the mirror.
fn add_files(mirror: &Path, directory: &Path, found: &mut BTreeMap<String, String>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.strip_prefix(mirror).unwrap().to_str().unwrap().to_owned();
        if LEFT_OUT.contains(&name.as_str()) {
            continue;
        }
        if path.is_dir() {
            add_files(mirror, &path, found);
        } else {
            found.insert(name, fs::read_to_string(&path).unwrap());
        }
    }
}

#[tokio::test]
async fn the_mirror_of_this_version_is_what_it_writes() {
    let (remote, directory) = (remote(), scratch("mirror").join("config"));
    let mirror = mirror_of(&remote, &directory);
    mirror.fetch().await.unwrap();
    mirror.fetch_branch(&BranchName::new("serin/status/prod")).await.unwrap();
    let mut written = BTreeMap::new();
    add_files(&directory, &directory, &mut written);
    let text = serde_saphyr::to_string(&written).unwrap().replace(remote.to_str().unwrap(), REMOTE);
    check_or_update(FILE, &text);
}

#[tokio::test]
async fn the_mirror_of_an_earlier_release_is_fetched_into() {
    for release in releases_with(FILE) {
        let (remote, directory) = (remote(), scratch("mirror").join("config"));
        let text = fs::read_to_string(release.join(FILE)).unwrap().replace(REMOTE, remote.to_str().unwrap());
        let files: BTreeMap<String, String> = serde_saphyr::from_str(&text).unwrap();
        for (name, text) in files {
            let path = directory.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let copied = Command::new("cp").arg("-r").args([remote.join("objects"), directory.join("objects")]).status();
        assert!(copied.unwrap().success());
        // A mirror that cannot be used is replaced, and this file would be gone.
        let mark = directory.join("mark");
        fs::write(&mark, "").unwrap();

        let clone = Clone::of(remote.to_str().unwrap());
        let tip = clone.push_file("agent.yaml", "second\n", "Change agent");
        let mirror = mirror_of(&remote, &directory);
        assert_eq!(mirror.fetch().await.unwrap().as_str(), tip);
        assert!(mark.exists(), "{}", release.display());
    }
}
