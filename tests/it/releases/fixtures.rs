//! The files in `tests/fixtures/releases`, and which of them are frozen.

use std::path::{Path, PathBuf};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Set this variable to write the files of the current version.
const UPDATE: &str = "UPDATE_RELEASE";

/// The files that earlier builds wrote, and the start of their SHA-256. Add those of each release.
pub(super) const RELEASED: &[(&str, &str)] = &[
    ("0.1.0/cluster.yaml", "48675c2b7f62e2f0"),
    ("0.1.0/git.yaml", "0d45ed8fdd69e283"),
    ("0.1.0/mirror.yaml", "2bd19cde9820fbc5"),
    ("0.1.0/serin.yaml", "3c6e0c663d4b8eab"),
    ("0.2.0/cluster.yaml", "a1b2ce22e66179f1"),
    ("0.2.0/git.yaml", "363d796d057eebde"),
    ("0.2.0/mirror.yaml", "2bd19cde9820fbc5"),
    ("0.2.0/serin.yaml", "8921401e06a922b1"),
    ("0.3.0/chart/cluster.yaml", "bd9100f8cd406571"),
    ("0.3.0/chart/git.yaml", "6f5363376cc36f48"),
    ("0.3.0/cluster.yaml", "6ba3c8bf7ec11a4f"),
    ("0.3.0/git.yaml", "539bc756db4955c5"),
    ("0.3.0/mirror.yaml", "2bd19cde9820fbc5"),
    ("0.3.0/serin.yaml", "11e1d6115398c937"),
    ("0.3.0/workloads/cluster.yaml", "2196b16bb2beb865"),
    ("0.3.0/workloads/git.yaml", "8b4b47391ca33e58"),
    ("0.4.0/chart/cluster.yaml", "0ba8fd88400cadc6"),
    ("0.4.0/chart/git.yaml", "1c1a38712b544bf3"),
    ("0.4.0/cluster.yaml", "6ba3c8bf7ec11a4f"),
    ("0.4.0/followed/cluster.yaml", "bed3ddfc19356afe"),
    ("0.4.0/followed/git.yaml", "8f5c8c5227fbf8c4"),
    ("0.4.0/followed/others.yaml", "ee59fafaae54b60a"),
    ("0.4.0/git.yaml", "539bc756db4955c5"),
    ("0.4.0/mirror.yaml", "2bd19cde9820fbc5"),
    ("0.4.0/serin.yaml", "11e1d6115398c937"),
    ("0.4.0/states.yaml", "3023b9d47b85887b"),
    ("0.4.0/workloads/cluster.yaml", "b5df78d1075fd64d"),
    ("0.4.0/workloads/git.yaml", "10092c5100741239"),
    ("0.5.0/chart/cluster.yaml", "0ba8fd88400cadc6"),
    ("0.5.0/chart/git.yaml", "1c1a38712b544bf3"),
    ("0.5.0/cluster.yaml", "6ba3c8bf7ec11a4f"),
    ("0.5.0/followed/cluster.yaml", "7c398248300806a8"),
    ("0.5.0/followed/git.yaml", "db3a3588faaa9d6b"),
    ("0.5.0/followed/others.yaml", "dcb85248975a8052"),
    ("0.5.0/git.yaml", "539bc756db4955c5"),
    ("0.5.0/mirror.yaml", "2bd19cde9820fbc5"),
    ("0.5.0/serin.yaml", "f67ba053e37461cf"),
    ("0.5.0/states.yaml", "1f4f891bf55a241a"),
    ("0.5.0/workloads/cluster.yaml", "b5df78d1075fd64d"),
    ("0.5.0/workloads/git.yaml", "10092c5100741239"),
    ("0.6.0/chart/cluster.yaml", "b8d4fb486e6b9145"),
    ("0.6.0/chart/git.yaml", "81bc86a427d3d3f0"),
    ("0.6.0/cluster.yaml", "9d194fb96e0b87fd"),
    ("0.6.0/followed/cluster.yaml", "e850dc9cc18abfc3"),
    ("0.6.0/followed/git.yaml", "b58082c010a2060c"),
    ("0.6.0/followed/others.yaml", "dcb85248975a8052"),
    ("0.6.0/git.yaml", "847b873aa58bf24b"),
    ("0.6.0/mirror.yaml", "2bd19cde9820fbc5"),
    ("0.6.0/serin.yaml", "f67ba053e37461cf"),
    ("0.6.0/states.yaml", "28f15ce5e165d6f9"),
    ("0.6.0/workloads/cluster.yaml", "2792e1b5bb8bbc91"),
    ("0.6.0/workloads/git.yaml", "4141b877c8ae4c48"),
    ("0.7.0/chart/cluster.yaml", "b8d4fb486e6b9145"),
    ("0.7.0/chart/git.yaml", "81bc86a427d3d3f0"),
    ("0.7.0/cluster.yaml", "3e71009577ee6497"),
    ("0.7.0/followed/cluster.yaml", "f6b2a3ed1040dfd8"),
    ("0.7.0/followed/git.yaml", "b382e7fef33be6ce"),
    ("0.7.0/followed/others.yaml", "dcb85248975a8052"),
    ("0.7.0/git.yaml", "09317859a7034923"),
    ("0.7.0/mirror.yaml", "2bd19cde9820fbc5"),
    ("0.7.0/serin.yaml", "f67ba053e37461cf"),
    ("0.7.0/states.yaml", "45426ecd6a25288b"),
    ("0.7.0/workloads/cluster.yaml", "2792e1b5bb8bbc91"),
    ("0.7.0/workloads/git.yaml", "4141b877c8ae4c48"),
    ("c76c927/git.yaml", "4f9d525802ff03db"),
    ("c76c927/serin.yaml", "b0416cb9408331b6"),
];

pub(super) fn releases() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/releases")
}

/// The directories of the releases that have this file.
pub(super) fn releases_with(name: &str) -> impl Iterator<Item = PathBuf> {
    let all = std::fs::read_dir(releases()).unwrap().map(|release| release.unwrap().path());
    all.filter(move |release| release.join(name).exists())
}

/// Whether [`UPDATE`] may write the files of a version.
pub(super) fn is_writable(version: &str, changelog: &str) -> bool {
    let is_released = RELEASED.iter().any(|(file, _)| Path::new(file).starts_with(version));
    !is_released && changelog.contains(&format!("## {version} (not released yet)"))
}

/// Compares a file of the current version with what this version writes, or writes it.
pub(crate) fn check_or_update(name: &str, written: &str) {
    let file = releases().join(VERSION).join(name);
    if std::env::var_os(UPDATE).is_some() {
        let changelog = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/CHANGELOG.md")).unwrap();
        let hint = "set the next version in Cargo.toml and CHANGELOG.md";
        assert!(is_writable(VERSION, &changelog), "the files of a release never change; {hint}");
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, written).unwrap();
    }
    let is_same = std::fs::read_to_string(&file).is_ok_and(|found| found == written);
    assert!(
        is_same,
        "{} has changed; write it with {UPDATE}=1 cargo test -- releases the_fixture_for --include-ignored",
        file.display()
    );
}
