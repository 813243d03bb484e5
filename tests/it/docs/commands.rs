//! Generates `docs/reference/commands.md` from the help of the binary.

use clap::{Command, CommandFactory as _};
use regex::Regex;
use serin::cli::command::Cli;

use super::check_or_update;
use crate::cli::program;

const INTRODUCTION: &str = "# Commands

<!-- Generated from the output of `serin COMMAND --help`. Edit the help in src/cli and crates/controller/src/settings/list.rs. -->

This page has the output of `--help` for each command. `-h` prints a summary that omits the credential flags. All commands accept `--log-format` and
`--log-level`, which are listed only under [`serin`](#serin).

[Command details](command-details.md) has the [exit codes](command-details.md#exit-codes), the
[settings that commands read from Serin](command-details.md#settings-of-the-source) before they use a default, and other behavior that the help omits.
[Settings](settings.md) has the environment variables and the fields of the settings file.
";

/// The names of the runnable commands below `parent`, such as `["pack", "publish"]`.
fn runnable_commands(parent: &Command) -> Vec<Vec<&str>> {
    let mut commands = Vec::new();
    for command in parent.get_subcommands() {
        let name = command.get_name();
        if !command.has_subcommands() {
            commands.push(vec![name]);
        }
        for mut names in runnable_commands(command) {
            names.insert(0, name);
            commands.push(names);
        }
    }
    commands
}

/// The help is the same on each machine, because `program` sets the width and the environment.
fn help_of(names: &[&str]) -> String {
    let mut args = names.to_vec();
    args.push("--help");
    let output = program::serin(&args);
    assert_eq!(output.code, 0, "{}", output.stderr);

    // clap indents some empty lines.
    let lines = Vec::from_iter(output.stdout.lines().map(str::trim_end));
    lines.join("\n") + "\n"
}

fn section(title: &str, help: &str) -> String {
    format!("\n## `{title}`\n\n```text\n{}\n```\n", help.trim_end())
}

#[test]
fn the_command_reference_is_generated_from_the_help() {
    // The heading, and the indented or empty lines after it.
    let log_flags = Regex::new(r"(?m)^Log:\n(?: .*\n|\n)*").unwrap();
    let cli = Cli::command();

    let mut page = INTRODUCTION.to_owned();
    page.push_str(&section("serin", &help_of(&[])));
    for names in runnable_commands(&cli) {
        let title = format!("serin {}", names.join(" "));
        let help = help_of(&names);
        page.push_str(&section(&title, &log_flags.replace(&help, "")));
    }
    check_or_update("reference/commands.md", &page);
}
