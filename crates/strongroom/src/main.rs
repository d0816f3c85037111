//! The `strongroom` command, which starts and stops clusters, runs the daemon, and manages users and keys.

#![forbid(unsafe_code)]
// Only Linux has `explore`, which is the only user of some functions.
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
    let mut words: Vec<OsString> = std::env::args_os().collect();
    if words.get(1).is_some_and(|word| word == commands::PROBE_CHILD) {
        return strongroom_probe::serve().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    if let Some(tool) = Tool::invoked() {
        // AWS's guide has both short forms.
        if words.len() == 2 && ["--version", "-V", "-v"].iter().any(|option| words[1] == *option) {
            let line =
                format!("{} {} (strongroom {})", tool.name, cloudhsm_cli::VERSION, env!("CARGO_PKG_VERSION"));
            return writeln!(io::stdout(), "{line}").map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
        }
        words.splice(..1, ["strongroom", "configure"].map(OsString::from));
    }

    let (printer, parsed) = if cloudhsm_cli::is_invoked() {
        (Printer::CLOUDHSM_CLI, cloudhsm_cli::read(&words))
    } else {
        let (form, parsed) = args::parse_command_line(&words);
        // AWS's tools have no text for terminals.
        (Printer::new(if Tool::invoked().is_some() { OutputFormat::Json } else { form }), parsed)
    };

    let success = match parsed {
        Ok(command) => match commands::run(&SessionManager::single_command(), command, printer) {
            Ok(Output::Exit(code)) => return ExitCode::from(code),
            outcome => printer.print(outcome),
        },
        // The user asked for this text, so it isn't JSON.
        Err(error) if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) => {
            error.exit()
        }
        Err(error) if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => error.exit(),
        Err(error) => {
            let names = args::subcommand_path(
                &args::command(),
                words.iter().skip(1).filter_map(|word| word.to_str()),
            );
            let help = ["strongroom", &names, "--help"].join(" ").replace("  ", " ");
            printer.print_usage_error(&error.to_string(), &help)
        }
    };
    if success { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
