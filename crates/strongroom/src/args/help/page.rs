//! Generates the table of commands in `docs/command-line.md`.

#[path = "../../../../../tests/support/generated.rs"]
mod generated;

use std::fmt::Write as _;

use clap::Command;

use super::groups::COMMANDS;
use crate::args;

/// The page that explains a command, if that isn't `docs/command-line.md` itself.
const PAGES: [(&str, &str); 20] = [
    ("audit", "audit-log.md"),
    ("backup", "backups.md"),
    ("clock", "backups.md"),
    ("root-keys", "root-keys.md"),
    ("cluster", "certificates.md"),
    ("configure", "network.md#strongroom-configure"),
    ("console", "harness.md"),
    ("explore", "explore.md"),
    ("fault", "harness.md"),
    ("import", "clients.md#softhsm"),
    ("invite", "several-machines.md"),
    ("join", "several-machines.md"),
    ("key", "keys-and-sharing.md"),
    ("ksp", "ksp.md"),
    ("node", "replication-and-failure.md#adding-and-removing-nodes"),
    ("quorum", "users-and-quorum.md#quorum"),
    ("run", "testing.md"),
    ("store", "several-machines.md"),
    ("trace", "harness.md#recording-calls"),
    ("user", "users-and-quorum.md"),
];

#[test]
fn table_of_commands_is_current() {
    let top = args::command();
    let mut table = "| command | purpose | subcommands |\n|---|---|---|\n".to_owned();
    let names = COMMANDS.iter().flat_map(|(_, names)| names.split(' '));
    for command in names.filter_map(|name| top.find_subcommand(name)) {
        let name = match PAGES.iter().find(|(name, _)| *name == command.get_name()) {
            Some((name, page)) => format!("[`{name}`]({page})"),
            None => format!("`{}`", command.get_name()),
        };
        let purpose = command.get_about().expect("each command has a summary");
        writeln!(table, "| {name} | {purpose} | {} |", subcommands(command)).unwrap();
    }
    generated::assert_current("command-line.md", &table);
}

/// Lists the subcommands of a command, each with its own in parentheses.
fn subcommands(command: &Command) -> String {
    let visible =
        command.get_subcommands().filter(|inner| !inner.is_hide_set() && inner.get_name() != "help");
    let entry = |inner: &Command| {
        let names = inner.get_name_and_visible_aliases().join("` or `");
        match subcommands(inner).as_str() {
            "" => format!("`{names}`"),
            nested => format!("`{names}` ({nested})"),
        }
    };
    visible.map(entry).collect::<Vec<_>>().join(", ")
}
