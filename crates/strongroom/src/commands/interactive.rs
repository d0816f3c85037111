//! `strongroom interactive`.

use std::io::{self, IsTerminal};

use clap::error::ErrorKind;
use zeroize::Zeroizing;

use crate::args::{self, Command, Interactive};
use crate::failure::{ErrorCode, Failure};
use crate::output::{self, Output, Style};
use crate::password;
use crate::session::SessionManager;
use crate::shell::{Grammar, Lines, split};

/// Runs one command for each line, until `quit` or the end of the input. Lines that begin with # are comments.
pub(crate) fn run(arguments: &Interactive) -> Result<Output, Failure> {
    let grammar = Grammar::new(&arguments.selector);
    let mut lines = Lines::new(&grammar)?;
    let sessions = SessionManager::of_many_commands();
    let style = if lines.are_typed() && io::stdout().is_terminal() { Style::Pretty } else { Style::Line };
    let mut success = true;
    while let Some(line) = lines.next()? {
        if line.trim().is_empty() || line.trim_start().starts_with('#') {
            continue;
        }
        // The password must be read even if the command fails, or it would be taken for the next command.
        let words = split(&line);
        if !lines.are_typed() && words.as_ref().is_ok_and(|words| takes_password(words)) {
            password::set_next(Some(password::next_line()?));
        }
        let outcome = match words.and_then(|words| command(&grammar, &words)) {
            Ok(Some(Command::Quit)) => break,
            Ok(Some(command)) => carry_out(&sessions, command),
            Ok(None) => Ok(Output::Nothing),
            Err(failure) => Err(failure),
        };
        password::set_next(None);
        success &= output::print(outcome, style);
    }
    Ok(Output::Ended { success })
}

/// Parses the command of a line. Returns `None` if the line asked for help, after printing it.
fn command(grammar: &Grammar, words: &[Zeroizing<String>]) -> Result<Option<Command>, Failure> {
    match grammar.parse(words) {
        Ok(command) => Ok(Some(command)),
        Err(error) if is_help(error.kind()) => {
            output::print(Ok(Output::Text(error.render().to_string())), Style::Line);
            Ok(None)
        }
        Err(error) => {
            let names = args::names_in(grammar.tree(), words.iter().map(|word| word.as_str()));
            Err(output::usage_error(&error.to_string(), ["help", &names].join(" ").trim_end()))
        }
    }
}

/// Returns true if the next line is a password.
fn takes_password(words: &[Zeroizing<String>]) -> bool {
    words.windows(2).any(|pair| pair[0].ends_with("password") && *pair[1] == "-")
        || words.iter().any(|word| word.ends_with("password=-"))
}

const fn is_help(kind: ErrorKind) -> bool {
    matches!(kind, ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand)
}

fn carry_out(sessions: &SessionManager, command: Command) -> Result<Output, Failure> {
    let name = match &command {
        Command::Up(_) => "up",
        Command::Run(_) => "run",
        Command::Explore(_) => "explore",
        Command::Down(_) => "down",
        Command::Serve(_) => "serve",
        Command::Import(_) => "import",
        Command::Interactive(_) => "interactive",
        _ => return super::run(sessions, command),
    };
    Err(Failure::new(
        ErrorCode::Interactive,
        format!("`{name}` doesn't work in interactive mode: run `quit`, then `strongroom {name}`"),
    ))
}
