//! A test that generates the table of commands in `docs/reference/command-line.md`, and fails if the table is
//! out of date.

#[path = "../../../../../tests/support/generated.rs"]
mod generated;

use std::fmt::Write as _;

use clap::Command;

use super::groups::COMMANDS;
use crate::args;

/// Pairs of a command and the page that its table row links to. Commands that aren't listed are explained in
/// `docs/reference/command-line.md` itself.
const PAGES: [(&str, &str); 22] = [
    ("audit", "reference/audit-log.md"),
    ("backup", "guides/backups.md"),
    ("clock", "reference/problems.md#clock-jumps"),
    ("root-keys", "guides/root-keys.md"),
    ("cloudhsm", "guides/cloudhsm-scripts.md"),
    ("cluster", "guides/cluster-certificates.md"),
    ("configure", "guides/network.md#editing-the-configuration-with-strongroom-configure"),
    ("console", "guides/console.md"),
    ("explore", "guides/explore.md"),
    ("fault", "guides/faults.md"),
    ("import", "guides/softhsm.md#importing-softhsm-tokens"),
    ("invite", "guides/several-machines.md"),
    ("join", "guides/several-machines.md"),
    ("key", "guides/keys-and-sharing.md"),
    ("ksp", "guides/windows-ksp.md"),
    ("node", "reference/replication-and-failover.md#adding-and-removing-nodes"),
    ("quorum", "guides/users-and-quorum.md#quorum"),
    ("run", "start/testing.md"),
    ("softhsm", "guides/softhsm.md"),
    ("store", "guides/several-machines.md"),
    ("trace", "guides/faults.md#tracing-calls"),
    ("user", "guides/users-and-quorum.md"),
];

#[test]
fn table_of_commands_is_current() {
    let top = args::command();
    let mut table = "| command | purpose | subcommands |\n|---|---|---|\n".to_owned();

    let names = COMMANDS.iter().flat_map(|(_, names)| names.split(' '));
    for command in names.filter_map(|name| top.find_subcommand(name)) {
        let name = match PAGES.iter().find(|(name, _)| *name == command.get_name()) {
            Some((name, page)) => format!("[`{name}`](../{page})"),
            None => format!("`{}`", command.get_name()),
        };
        let purpose = command.get_about().expect("each command has a summary");
        writeln!(table, "| {name} | {purpose} | {} |", subcommands(command)).unwrap();
    }

    generated::assert_current("reference/command-line.md", &table);
}

/// Lists the visible subcommands of a command in Markdown. Nested subcommands follow their parent in
/// parentheses.
fn subcommands(command: &Command) -> String {
    let visible = command
        .get_subcommands()
        .filter(|subcommand| !subcommand.is_hide_set() && subcommand.get_name() != "help");
    visible.map(describe_subcommand).collect::<Vec<_>>().join(", ")
}

fn describe_subcommand(command: &Command) -> String {
    let names = command.get_name_and_visible_aliases().join("` or `");
    match subcommands(command).as_str() {
        "" => format!("`{names}`"),
        nested => format!("`{names}` ({nested})"),
    }
}
