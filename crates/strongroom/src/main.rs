//! The `strongroom` command, which starts and stops clusters, runs the daemon, and manages users and keys.
//!
//! [`args`] parses the command line, [`commands`] runs the command, and [`output`] prints its result. If the
//! program is started through a link with the name of an AWS tool, such as `cloudhsm-cli` or
//! `configure-pkcs11`, it imitates that tool.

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

    // `strongroom probe` starts this program again as its child process. The argument for that mode isn't
    // part of clap's definition, so it's handled before parsing.
    if arguments.get(1).is_some_and(|argument| argument == commands::PROBE_CHILD) {
        return exit_code(strongroom_probe::serve().is_ok());
    }

    // When started as one of AWS's configure tools, the program runs `strongroom configure`.
    if let Some(tool) = Tool::invoked() {
        if is_version_request(&arguments) {
            return exit_code(print_tool_version(tool.name).is_ok());
        }
        arguments.splice(..1, ["strongroom", "configure"].map(OsString::from));
    }

    let (printer, parsed) = parse_arguments(&arguments);
    let command = match parsed {
        Ok(command) => command,
        // Clap returns the help and the version as errors. It prints them as plain text, even if the output
        // format is JSON.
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
    // AWS's configure tools have no separate text output for terminals, so their imitation prints JSON.
    let format = if Tool::invoked().is_some() { OutputFormat::Json } else { requested_format };
    (Printer::new(format), parsed)
}

/// Returns whether the only argument requests a configure tool's version. AWS's guide uses both `-V` and
/// `-v`.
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
    let arguments = arguments.iter().skip(1).filter_map(|argument| argument.to_str());
    let subcommands = args::subcommand_path(&args::command(), arguments);
    // If there are no subcommands, joining leaves two spaces in a row.
    ["strongroom", &subcommands, "--help"].join(" ").replace("  ", " ")
}

fn exit_code(success: bool) -> ExitCode {
    if success { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
