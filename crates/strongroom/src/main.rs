//! The `strongroom` command, which starts and stops clusters, runs the daemon, and manages users and keys.
//!
//! [`args`] parses the command line, [`commands`] runs the command, and [`output`] prints its result. When
//! it's started through a link named `cloudhsm-cli` or `configure-pkcs11`, for example, the program imitates
//! that tool of AWS.

#![forbid(unsafe_code)]
// Some functions are used only by `strongroom explore`, which is compiled only for Linux.
#![cfg_attr(not(target_os = "linux"), allow(dead_code, unused_imports))]

mod args;
mod attributes;
mod cloudhsm_cli;
mod commands;
mod completion;
mod config;
mod daemon;
mod error;
mod input;
#[cfg(test)]
mod interface;
mod output;
mod seed;
mod session;
mod shell;
mod system;
mod tokens;

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;

use clap::error::ErrorKind;

use args::OutputFormat;
use commands::Tool;
use output::{Output, Printer};
use session::SessionManager;

fn main() -> ExitCode {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    if arguments.get(1).is_some_and(|argument| argument == commands::PROBE_CHILD) {
        return exit_code(strongroom_probe::serve().is_ok());
    }

    // Under the name of one of AWS's configure tools, the program is `strongroom configure`.
    if let Some(tool) = Tool::invoked() {
        if is_version_request(&arguments) {
            return exit_code(print_tool_version(tool.name).is_ok());
        }
        arguments.splice(..1, ["strongroom", "configure"].map(OsString::from));
    }

    let (printer, parsed) = parse_arguments(&arguments);
    let command = match parsed {
        Ok(command) => command,
        // Help and version are printed by clap as plain text, even where results are JSON.
        Err(error) if is_help_or_version(&error) => error.exit(),
        Err(error) => {
            printer.print_usage_error(&error.to_string(), &help_command(&arguments));
            return ExitCode::FAILURE;
        }
    };

    match commands::run(&SessionManager::single_command(), command, printer) {
        Ok(Output::Exit(code)) => ExitCode::from(code),
        result => exit_code(printer.print(result)),
    }
}

/// Parses the command line, and chooses the printer for the command's result or for the parse error.
fn parse_arguments(arguments: &[OsString]) -> (Printer, Result<args::Command, clap::Error>) {
    if cloudhsm_cli::is_invoked() {
        return (Printer::CLOUDHSM_CLI, cloudhsm_cli::parse_command_line(arguments));
    }

    let (requested_format, parsed) = args::parse_command_line(arguments);
    // AWS's configure tools have no separate text output for terminals.
    let format = if Tool::invoked().is_some() { OutputFormat::Json } else { requested_format };
    (Printer::new(format), parsed)
}

/// Returns whether a configure tool was asked only for its version. AWS's guide uses both `-V` and `-v`.
fn is_version_request(arguments: &[OsString]) -> bool {
    matches!(arguments, [_, option] if option == "--version" || option == "-V" || option == "-v")
}

fn print_tool_version(tool_name: &str) -> io::Result<()> {
    writeln!(io::stdout(), "{tool_name} {} (strongroom {})", cloudhsm_cli::VERSION, env!("CARGO_PKG_VERSION"))
}

fn is_help_or_version(error: &clap::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::DisplayHelp
            | ErrorKind::DisplayVersion
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
    )
}

/// Returns the command that prints the help for an invalid command line, such as
/// `strongroom key list --help`.
fn help_command(arguments: &[OsString]) -> String {
    let words = arguments.iter().skip(1).filter_map(|argument| argument.to_str());
    let path = args::subcommand_path(&args::command(), words);
    ["strongroom", &path, "--help"].join(" ").replace("  ", " ")
}

fn exit_code(success: bool) -> ExitCode {
    if success { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
