//! `strongroom interactive`.

use clap::error::ErrorKind;
use zeroize::Zeroizing;

use crate::args::{self, Command, Interactive, OutputFormat};
use crate::cloudhsm_cli;
use crate::error::{CliError, ErrorCode};
use crate::input::password;
use crate::output::{Output, Printer};
use crate::session::SessionManager;
use crate::shell::{Grammar, Lines, split};

const PROMPT: &str = "strongroom> ";

/// Runs one command for each line, until `quit` or the end of the input. Lines that begin with # are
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
        // AWS's tool connects first, and only that decides its exit code.
        sessions.connect(&arguments.selector)?;
    }

    let mut success = true;
    while let Some(line) = lines.next(prompt)? {
        if line.trim().is_empty() || line.trim_start().starts_with('#') {
            continue;
        }
        // The password must be read even if the command fails, or it would be taken for the next command.
        let words = split(&line);
        if !lines.is_terminal() && words.as_ref().is_ok_and(|words| takes_password(words)) {
            password::set_pending_line(Some(password::next_line()?));
        }
        let words = words.map(|words| (grammar.parse(&words), words));
        let form = words.as_ref().map_or(OutputFormat::Auto, |((form, _), _)| *form);
        let printer = printer.for_line(form, lines.is_terminal());
        success &= match words {
            Ok(((_, Ok(Command::Quit)), _)) => break,
            Ok(((_, Ok(command)), _)) => printer.print(carry_out(&sessions, command, printer)),
            Ok(((_, Err(error)), words)) => explain(&grammar, &words, &error, printer),
            Err(failure) => printer.print(Err(failure)),
        };
        password::set_pending_line(None);
        // The history is the caller's file, and the next command may be for another home directory.
        crate::system::privileges::leave();
    }
    Ok(Output::InteractiveEnded { success: success || is_cloudhsm_cli })
}

/// Prints the help that a line has asked for, and returns true. Else it prints why the line isn't a command.
fn explain(grammar: &Grammar, words: &[Zeroizing<String>], error: &clap::Error, printer: Printer) -> bool {
    if is_help(error.kind()) {
        return printer.print(Ok(Output::Text(error.render().to_string())));
    }
    let names = args::subcommand_path(grammar.definition(), words.iter().map(|word| word.as_str()));
    // Programs compare the message. The only options of these commands are `--json` and `--human`.
    let error =
        error.to_string().replace("[OPTIONS] <COMMAND>", "<COMMAND>").replace("quit [OPTIONS]", "quit");
    printer.print_usage_error(&error, ["help", &names].join(" ").trim_end());
    false
}

/// Returns true if the next line is a password.
fn takes_password(words: &[Zeroizing<String>]) -> bool {
    words.windows(2).any(|pair| pair[0].ends_with("password") && *pair[1] == "-")
        || words.iter().any(|word| word.ends_with("password=-"))
}

const fn is_help(kind: ErrorKind) -> bool {
    matches!(kind, ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand)
}

fn carry_out(sessions: &SessionManager, command: Command, printer: Printer) -> Result<Output, CliError> {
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
    Err(CliError::new(
        ErrorCode::Interactive,
        format!("`{name}` doesn't work in interactive mode: run `quit`, then `strongroom {name}`"),
    ))
}
