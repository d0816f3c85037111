//! `strongroom interactive`: a shell that runs one command for each line of input, and keeps logins between
//! the commands.

use clap::error::ErrorKind;
use zeroize::Zeroizing;

use crate::args::{self, Command, Interactive, OutputFormat};
use crate::cloudhsm_cli;
use crate::error::{CliError, ErrorCode};
use crate::input::password;
use crate::output::{Output, Printer};
use crate::session::SessionManager;
use crate::shell::{Grammar, Lines, split};
use crate::system::privileges;

const PROMPT: &str = "strongroom> ";

/// Runs one command for each line, until `quit` or the end of the input. Lines that start with `#` are
/// comments.
pub(crate) fn run(arguments: &Interactive, printer: Printer) -> Result<Output, CliError> {
    let is_cloudhsm_cli = cloudhsm_cli::is_invoked();
    let (grammar, prompt) = if is_cloudhsm_cli {
        (Grammar::with_definition(cloudhsm_cli::command(), &arguments.selector), cloudhsm_cli::PROMPT)
    } else {
        (Grammar::new(&arguments.selector), PROMPT)
    };

    let mut lines = Lines::new(&grammar)?;
    let sessions = SessionManager::interactive();
    if is_cloudhsm_cli {
        // Like AWS's cloudhsm-cli, the shell connects before it shows the prompt, and fails if it can't.
        sessions.connect(&arguments.selector)?;
    }

    let mut all_succeeded = true;
    while let Some(line) = lines.next(prompt)? {
        if line.trim().is_empty() || line.trim_start().starts_with('#') {
            continue;
        }

        let is_typed = lines.is_terminal();
        all_succeeded &= match split(&line) {
            Ok(words) => {
                // In a script, a password on the next line is read ahead. Otherwise, if the command failed
                // before reading it, the password would be parsed as the next command.
                if !is_typed && reads_password_line(&words) {
                    password::set_pending_line(Some(password::next_line()?));
                }

                let (format, command) = grammar.parse(&words);
                let printer = printer.for_line(format, is_typed);
                match command {
                    Ok(Command::Quit) => break,
                    Ok(command) => printer.print(run_command(&sessions, command, printer)),
                    Err(error) => print_help_or_error(&grammar, &words, &error, printer),
                }
            }
            Err(error) => printer.for_line(OutputFormat::Auto, is_typed).print(Err(error)),
        };
        password::set_pending_line(None);

        // When run as root, the command may have switched to the owner of a data directory. The shell becomes
        // root again, because the history file belongs to root, and the next command may use another home.
        privileges::leave();
    }

    // The exit code of AWS's cloudhsm-cli reports only whether it could connect, and ignores failed commands.
    Ok(Output::InteractiveEnded { success: all_succeeded || is_cloudhsm_cli })
}

/// Handles a line for which clap has returned an error, which includes requests for help. Returns true if the
/// line requested help and the help was printed.
fn print_help_or_error(
    grammar: &Grammar,
    words: &[Zeroizing<String>],
    error: &clap::Error,
    printer: Printer,
) -> bool {
    if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand) {
        return printer.print(Ok(Output::Text(error.render().to_string())));
    }

    // clap adds `[OPTIONS]` to the usage of `quit` and of command groups, whose only options are `--json` and
    // `--human`. It's removed, because scripts compare this message with a fixed text.
    let message =
        error.to_string().replace("[OPTIONS] <COMMAND>", "<COMMAND>").replace("quit [OPTIONS]", "quit");

    let subcommand = args::subcommand_path(grammar.definition(), words.iter().map(|word| word.as_str()));
    printer.print_usage_error(&message, ["help", &subcommand].join(" ").trim_end());
    false
}

/// Returns whether a password option has the value `-`, which means that the next line is the password.
fn reads_password_line(words: &[Zeroizing<String>]) -> bool {
    words.windows(2).any(|pair| pair[0].ends_with("password") && *pair[1] == "-")
        || words.iter().any(|word| word.ends_with("password=-"))
}

/// Runs a command, or rejects it if it's one of the commands that don't work in interactive mode.
fn run_command(sessions: &SessionManager, command: Command, printer: Printer) -> Result<Output, CliError> {
    let name = match &command {
        Command::Up(_) => "up",
        Command::Run(_) => "run",
        Command::Explore(_) => "explore",
        Command::Probe(_) => "probe",
        Command::Down(_) => "down",
        Command::Serve(_) => "serve",
        Command::Softhsm(_) => "softhsm",
        Command::Import(_) => "import",
        Command::Interactive(_) => "interactive",
        _ => return super::run(sessions, command, printer),
    };

    let message = format!("`{name}` doesn't work in interactive mode: run `quit`, then `strongroom {name}`");
    Err(CliError::new(ErrorCode::Interactive, message))
}
