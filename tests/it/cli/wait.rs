//! `serin wait` with real git, and without a cluster.

use super::program::serin_in;
use serin_test_support::git_clone::{Clone, hermetic_git};
use serin_test_support::process::scratch;

#[test]
fn a_cluster_with_a_newer_format_does_not_count_as_gone() {
    for file in ["cluster.yaml", "_sources/main.yaml"] {
        let server = scratch("server");
        let init = hermetic_git().args(["init", "-q", "--bare", "--initial-branch=main"]).arg(&server).status();
        assert!(init.unwrap().success());
        let clone = Clone::of(server.to_str().unwrap());
        clone.push_file("README.md", "text", "add a file");
        clone.git(&["switch", "--quiet", "--orphan", "serin/status/prod"]);
        clone.write(file, "version: 3\n");
        clone.commit("status");
        clone.git(&["push", "--quiet", "origin", "serin/status/prod"]);
        clone.git(&["switch", "--quiet", "main"]);

        let output = serin_in(clone.directory(), &["wait"]);
        assert_eq!(output.code, 4, "{}", output.stderr);
        assert!(output.stderr.contains("branch serin/status/prod: format version 3 is newer"), "{}", output.stderr);
    }
}
