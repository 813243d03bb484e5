//! Snapshots of the help of each command.

use crate::cli::program::serin;

macro_rules! help_of {
    ($($name:ident: $args:expr;)*) => {
        $(
            #[test]
            fn $name() {
                let output = serin(&$args);
                assert_eq!(output.code, 0, "{}", output.stderr);
                assert_eq!(output.stderr, "");
                insta::assert_snapshot!(output.stdout);
            }
        )*
    };
}

help_of! {
    help_of_serin: ["--help"];
    help_of_init: ["init", "--help"];
    help_of_leave: ["leave", "--help"];
    help_of_run: ["run", "--help"];
    help_of_doctor: ["doctor", "--help"];
    help_of_demo: ["demo", "--help"];
    help_of_diff: ["diff", "--help"];
    help_of_preview: ["preview", "--help"];
    help_of_status: ["status", "--help"];
    help_of_history: ["history", "--help"];
    help_of_ui: ["ui", "--help"];
    help_of_resume: ["resume", "--help"];
    help_of_promote: ["promote", "--help"];
    help_of_abort: ["abort", "--help"];
    help_of_retry: ["retry", "--help"];
    help_of_rollback: ["rollback", "--help"];
    help_of_suspend: ["suspend", "--help"];
    help_of_unsuspend: ["unsuspend", "--help"];
    help_of_wait: ["wait", "--help"];
    help_of_pack: ["pack", "--help"];
    help_of_pack_publish: ["pack", "publish", "--help"];
    help_of_check: ["check", "--help"];
    help_of_test: ["test", "--help"];
    help_of_eval: ["eval", "--help"];
    help_of_crds: ["crds", "--help"];
    help_of_completion: ["completion", "--help"];
    short_help_of_run: ["run", "-h"];
}

#[test]
fn bash_completes_commands_and_flags() {
    let script = serin(&["completion", "bash"]).stdout;
    assert!(script.contains("--from-git") && script.contains("complete -F _serin"), "{script}");
}

#[test]
fn every_command_has_its_help_here() {
    let help = serin(&["--help"]).stdout;
    let commands = help.split("Commands:\n").nth(1).and_then(|rest| rest.split("\n\n").next()).unwrap();
    let names: Vec<&str> = commands.lines().filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(
        names,
        [
            "demo",
            "init",
            "check",
            "eval",
            "test",
            "preview",
            "diff",
            "crds",
            "run",
            "doctor",
            "wait",
            "status",
            "history",
            "ui",
            "resume",
            "promote",
            "abort",
            "retry",
            "rollback",
            "suspend",
            "unsuspend",
            "pack",
            "leave",
            "completion",
            "help"
        ],
        "add a snapshot for the new command"
    );
}
