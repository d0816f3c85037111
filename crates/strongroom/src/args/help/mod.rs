//! The helps. Clap's own have no groups of commands, and don't break the lines of usages and examples.

mod groups;
mod layout;
#[cfg(test)]
mod page;

use std::ffi::OsString;

use clap::builder::{PossibleValue, Styles};
use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command};

use super::{examples, guess, subcommand_path};

/// The width of a help, in columns.
const WIDTH: usize = 80;
/// What `man` leaves of 80 columns beside its margins.
const MANUAL_WIDTH: usize = 71;
/// The longest name that has its explanation beside it.
const LONGEST_NAME: usize = 28;

/// Returns the help if the words asked for one, else clap's error about them, with a tip. Making the helps
/// takes about ten times as long as parsing, so it happens only now.
pub(crate) fn with_help_or_tip(
    error: clap::Error,
    definition: impl FnOnce() -> Command,
    words: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> clap::Error {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            with_helps(definition()).try_get_matches_from(words).err().unwrap_or(error)
        }
        ErrorKind::InvalidSubcommand => {
            let top = definition();
            let words: Vec<OsString> = words.into_iter().map(Into::into).collect();
            let words =
                words.iter().skip(usize::from(!top.is_no_binary_name_set())).filter_map(|word| word.to_str());
            let unknown =
                error.get(ContextKind::InvalidSubcommand).map(ToString::to_string).unwrap_or_default();
            let group = subcommand_path(&top, words.take_while(|word| *word != unknown));
            guess::with_tip(error, &top, &group)
        }
        _ => error,
    }
}

/// Gives a command and all commands in it their helps.
fn with_helps(command: Command) -> Command {
    fn attach(command: Command, is_top: bool) -> Command {
        let mut command = command
            .mut_subcommands(|inner| if inner.get_name() == "help" { inner } else { attach(inner, false) });
        let help = render(&mut command, is_top);
        command.override_help(help)
    }
    attach(with_groups(command), true)
}

/// Builds a command. Its options get their groups, and those that it has no use for are hidden.
pub(crate) fn with_groups(command: Command) -> Command {
    let mut command = arranged(command, WIDTH);
    command.build();
    command
}

/// Returns the definition of the command line with groups and examples, for the manual pages.
pub(crate) fn for_manuals() -> Command {
    arranged(super::command(), MANUAL_WIDTH)
}

fn arranged(command: Command, width: usize) -> Command {
    fn arrange(command: Command, path: &str, global: &[Arg], width: usize) -> Command {
        let command = command.mut_subcommands(|inner| {
            let below = format!("{path} {}", inner.get_name());
            arrange(inner, below.trim_start(), global, width)
        });
        let after = command.get_after_help().map(ToString::to_string).or_else(|| examples::of(path));
        let command = groups::arrange(command, path, global);
        match after {
            Some(after) => command.after_help(layout::text(&after, width)),
            None => command,
        }
    }
    let global: Vec<Arg> = command.get_arguments().filter(|option| option.is_global_set()).cloned().collect();
    arrange(command, "", &global, width)
}

/// Returns the help of a command that is built.
fn render(command: &mut Command, is_top: bool) -> String {
    let mut parts = Vec::new();
    // The top of interactive mode has only commands.
    let has_options = !command.is_no_binary_name_set();
    if has_options {
        let about = command.get_long_about().or(command.get_about()).map(ToString::to_string);
        parts.extend(about.map(|about| layout::text(&about, WIDTH)));
        parts.push(usage(command));
    }
    parts.extend(commands(command, is_top));
    if has_options {
        parts.extend(options(command));
    }
    parts.extend(command.get_after_help().map(ToString::to_string));
    parts.join("\n\n")
}

fn usage(command: &mut Command) -> String {
    const INDENT: &str = "       ";
    let usage = command.render_usage().to_string();
    let ways = usage.trim_start_matches("Usage:").lines().flat_map(|way| {
        layout::fill(layout::before_options(way.trim()), INDENT, &format!("{INDENT}    "), WIDTH)
    });
    format!("{} {}", heading("Usage"), ways.collect::<Vec<_>>().join("\n").trim_start())
}

fn commands(command: &Command, is_top: bool) -> Vec<String> {
    let row = |inner: &Command| {
        let about = match inner.get_name() {
            "help" => "Print the help of a command".to_owned(),
            _ => inner.get_about().map(ToString::to_string).unwrap_or_default(),
        };
        let aliases = inner.get_visible_aliases().map(|alias| format!("[also: {alias}]"));
        (inner.get_name().to_owned(), vec![words(&about).into_iter().chain(aliases).collect()])
    };
    let named =
        |names: &str| names.split(' ').filter_map(|name| command.find_subcommand(name)).map(row).collect();
    match is_top {
        true => lists(&groups::COMMANDS.map(|(heading, names)| (heading, named(names)))),
        false => lists(&[("Commands", command.get_subcommands().map(row).collect())]),
    }
}

fn options(command: &Command) -> Vec<String> {
    let mut all: Vec<(&str, Vec<Row>)> = vec![("Arguments", Vec::new()), (groups::OPTIONS, Vec::new())];
    for option in command.get_arguments().filter(|option| !option.is_hide_set()) {
        let heading = match option.get_id().as_str() {
            _ if option.is_positional() => "Arguments",
            "help" | "version" => groups::COMMON,
            _ => option.get_help_heading().unwrap_or(groups::OPTIONS),
        };
        match all.iter_mut().find(|(known, _)| *known == heading) {
            Some((_, rows)) => rows.push(row_of(option)),
            None => all.push((heading, vec![row_of(option)])),
        }
    }
    lists(&all)
}

/// A name and the paragraphs that explain it. A line can end only between the parts of a paragraph.
type Row = (String, Vec<Vec<String>>);

fn row_of(option: &Arg) -> Row {
    let name = match option.get_short() {
        Some(short) => format!("-{short}, {option}"),
        None => option.to_string(),
    };
    let help = match option.get_id().as_str() {
        "help" => "Print this help".to_owned(),
        _ => option.get_long_help().or(option.get_help()).map(ToString::to_string).unwrap_or_default(),
    };
    let help = help.replace("\n\n", ". ");

    // Some explanations end with a remark of their own.
    let (text, remark) = help.split_at(help.find(" [").unwrap_or(help.len()));
    let mut first: Vec<String> = text.split(' ').chain([remark.trim_start()]).map(str::to_owned).collect();
    let mut further = Vec::new();
    if option.get_action().takes_values() {
        let defaults = option.get_default_values().iter().filter(|_| !option.is_hide_default_value_set());
        first.extend(defaults.map(|default| format!("[default: {}]", default.display())));
        let mut values = option.get_possible_values();
        values.retain(|value| !value.is_hide_set());
        if values.iter().any(|value| !help.contains(value.get_name())) {
            further = values_of(&values);
        }
    }

    first.extend(option.get_env().map(|name| format!("[environment: {}]", name.display())));
    first
        .extend(option.get_visible_aliases().into_iter().flatten().map(|alias| format!("[also: --{alias}]")));
    (name, [first].into_iter().chain(further.iter().map(|text| words(text))).collect())
}

/// Returns a paragraph for each value if they have explanations, else one for all.
fn values_of(values: &[PossibleValue]) -> Vec<String> {
    let explained = values.iter().map(|value| Some(format!("{}: {}", value.get_name(), value.get_help()?)));
    explained.collect::<Option<_>>().unwrap_or_else(|| {
        vec![format!("Values: {}", values.iter().map(PossibleValue::get_name).collect::<Vec<_>>().join(", "))]
    })
}

fn words(text: &str) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}

/// Formats the lists that have rows. All explanations begin in the same column.
fn lists(lists: &[(&str, Vec<Row>)]) -> Vec<String> {
    let names = lists.iter().flat_map(|(_, rows)| rows).map(|(name, _)| name.len());
    let longest = names.filter(|length| *length <= LONGEST_NAME).max().unwrap_or_default();
    let indent = " ".repeat(longest + 4);
    let style = *Styles::styled().get_literal();
    let format = |(name, paragraphs): &Row| {
        let lines = paragraphs.iter().flat_map(|parts| {
            layout::fill(
                parts.iter().map(String::as_str).filter(|part| !part.is_empty()),
                &indent,
                &indent,
                WIDTH,
            )
        });
        let text = lines.collect::<Vec<_>>().join("\n");
        match name.len() <= longest {
            true => format!("\n  {style}{name}{style:#}{}", text.get(name.len() + 2..).unwrap_or_default()),
            false => format!("\n  {style}{name}{style:#}\n{text}"),
        }
    };
    let filled = lists.iter().filter(|(_, rows)| !rows.is_empty());
    filled.map(|(name, rows)| heading(name) + &rows.iter().map(format).collect::<String>()).collect()
}

/// Returns a heading in clap's style, which clap removes unless it prints to a terminal.
fn heading(name: &str) -> String {
    let style = *Styles::styled().get_header();
    format!("{style}{name}:{style:#}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args;

    /// Returns each command with its help, as `--help` prints it.
    fn all() -> Vec<(Command, String)> {
        let mut waiting = vec![with_helps(args::command())];
        let mut all = Vec::new();
        while let Some(mut command) = waiting.pop() {
            waiting.extend(command.get_subcommands().filter(|inner| inner.get_name() != "help").cloned());
            let help = command.render_long_help().to_string();
            all.push((command, help));
        }
        assert!(all.len() > 100, "only {} commands were found", all.len());
        all
    }

    #[test]
    fn every_help_fits_80_columns_and_has_all_commands_and_options() {
        for (command, help) in all() {
            assert!(help.is_ascii() && help.lines().all(|line| line.len() <= 80), "{help}");
            let options = command.get_arguments().filter(|option| !option.is_hide_set());
            let names = options.map(|option| row_of(option).0);
            for name in names.chain(command.get_subcommands().map(|inner| format!("{} ", inner.get_name()))) {
                assert!(help.contains(&format!("\n  {name}")), "{name} is in no group of:\n{help}");
            }
            let written = [command.get_long_about(), command.get_after_help()];
            for word in written
                .iter()
                .flatten()
                .flat_map(|text| text.to_string().split_whitespace().map(str::to_owned).collect::<Vec<_>>())
            {
                assert!(help.split_whitespace().any(|shown| shown == word), "{word} is broken in:\n{help}");
            }
        }
    }

    #[test]
    fn help_matches_snapshots() {
        for path in [
            "strongroom",
            "strongroom node",
            "strongroom fault",
            "strongroom fault node",
            "strongroom fault node cut",
        ] {
            let words = path.split(' ').chain(["--help"]);
            let help = with_helps(args::command()).try_get_matches_from(words).unwrap_err();
            insta::assert_snapshot!(path.replace(' ', "_"), help);
        }
    }

    #[test]
    fn every_command_teaches_by_examples() {
        for (command, help) in all() {
            assert!(command.has_subcommands() || help.contains("\nExample"), "no example in:\n{help}");
        }
    }
}
