//! Renders the output of `--help`.
//!
//! Strongroom formats the help itself, to list commands in groups and to wrap long usage lines and examples.

mod groups;
mod layout;
#[cfg(test)]
mod page;

use std::ffi::OsString;

use clap::builder::{PossibleValue, Styles};
use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command};

use super::{examples, guess, subcommand_path};

/// The width of the help, in columns.
const WIDTH: usize = 80;
/// The width of a manual page's text: 80 columns minus the margins that `man` adds.
const MANUAL_WIDTH: usize = 71;
/// The maximum length of a name whose description starts on the same line.
const MAX_INLINE_NAME_LEN: usize = 28;

/// A command or an option in one of the help's lists.
struct Entry {
    name: String,
    /// The paragraphs of the description. Each is a list of words or phrases, between which lines can break.
    paragraphs: Vec<Vec<String>>,
}

/// A list of entries under a heading.
type Section<'a> = (&'a str, Vec<Entry>);

/// Improves an error from clap: a request for help gets Strongroom's layout, and an unknown command gets a
/// tip.
///
/// Rendering the help of all commands takes about ten times as long as parsing, so it's done only here, after
/// clap has found that help is needed.
pub(crate) fn with_help_or_tip(
    error: clap::Error,
    definition: impl FnOnce() -> Command,
    words: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> clap::Error {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            // Parsing again with Strongroom's help attached makes clap select the right subcommand's help.
            with_rendered_help(definition()).try_get_matches_from(words).err().unwrap_or(error)
        }
        ErrorKind::InvalidSubcommand => {
            let words: Vec<OsString> = words.into_iter().map(Into::into).collect();
            with_unknown_command_tip(error, &definition(), &words)
        }
        _ => error,
    }
}

/// Returns the built definition of a command, with its options sorted into groups and the irrelevant ones
/// hidden.
pub(crate) fn with_groups(command: Command) -> Command {
    let mut command = arranged(command, WIDTH);
    command.build();
    command
}

/// Returns the definition of the command line with option groups and examples, for the manual pages.
pub(crate) fn for_manuals() -> Command {
    arranged(super::command(), MANUAL_WIDTH)
}

fn with_unknown_command_tip(error: clap::Error, root: &Command, words: &[OsString]) -> clap::Error {
    let unknown = error.get(ContextKind::InvalidSubcommand).map(ToString::to_string).unwrap_or_default();

    // The lines of interactive mode don't start with the program's name.
    let first_argument = if root.is_no_binary_name_set() { 0 } else { 1 };
    let arguments = words.iter().skip(first_argument).filter_map(|word| word.to_str());
    let parent = subcommand_path(root, arguments.take_while(|word| *word != unknown));

    guess::with_tip(error, root, &parent)
}

/// Replaces clap's help with Strongroom's own, in a command and all of its subcommands.
fn with_rendered_help(root: Command) -> Command {
    let mut root = with_groups(root).mut_subcommands(with_rendered_subcommand_help);
    let sections = grouped_command_sections(&root);
    let help = render(&mut root, &sections);
    root.override_help(help)
}

fn with_rendered_subcommand_help(command: Command) -> Command {
    // Clap's built-in `help` subcommand keeps clap's help.
    if command.get_name() == "help" {
        return command;
    }

    let mut command = command.mut_subcommands(with_rendered_subcommand_help);
    let subcommands = command.get_subcommands().map(Entry::for_command).collect();
    let help = render(&mut command, &[("Commands", subcommands)]);
    command.override_help(help)
}

/// Groups the options of a command and all of its subcommands, and adds their examples, wrapped to `width`.
fn arranged(root: Command, width: usize) -> Command {
    fn arrange(command: Command, path: &str, global_options: &[Arg], width: usize) -> Command {
        let command = command.mut_subcommands(|subcommand| {
            let subcommand_path = format!("{path} {}", subcommand.get_name());
            arrange(subcommand, subcommand_path.trim_start(), global_options, width)
        });

        let after_help =
            command.get_after_help().map(ToString::to_string).or_else(|| examples::for_command(path));
        let command = groups::arrange(command, path, global_options);
        match after_help {
            Some(after_help) => command.after_help(layout::wrap_text(&after_help, width)),
            None => command,
        }
    }

    let global_options: Vec<Arg> =
        root.get_arguments().filter(|option| option.is_global_set()).cloned().collect();
    arrange(root, "", &global_options, width)
}

/// Renders the help of one command, whose definition must have been built. `command_sections` list its
/// subcommands.
fn render(command: &mut Command, command_sections: &[Section<'_>]) -> String {
    // The top-level help of interactive mode lists only the commands.
    let is_interactive_root = command.is_no_binary_name_set();

    let mut blocks = Vec::new();
    if !is_interactive_root {
        if let Some(about) = command.get_long_about().or(command.get_about()) {
            blocks.push(layout::wrap_text(&about.to_string(), WIDTH));
        }
        blocks.push(render_usage(command));
    }
    blocks.extend(render_sections(command_sections));
    if !is_interactive_root {
        blocks.extend(render_sections(&option_sections(command)));
    }
    blocks.extend(command.get_after_help().map(ToString::to_string));

    blocks.join("\n\n")
}

fn render_usage(command: &mut Command) -> String {
    // The indentation aligns further usage lines with the first, which follows `Usage: `.
    const INDENT: &str = "       ";

    let usage = command.render_usage().to_string();
    let mut lines = Vec::new();
    for synopsis in usage.trim_start_matches("Usage:").lines() {
        let parts = layout::split_before_options(synopsis.trim());
        lines.extend(layout::fill(parts, INDENT, &format!("{INDENT}    "), WIDTH));
    }
    format!("{} {}", render_heading("Usage"), lines.join("\n").trim_start())
}

/// Returns the top-level commands under the headings of their groups.
fn grouped_command_sections(command: &Command) -> Vec<Section<'static>> {
    let sections = groups::COMMANDS.iter().map(|(heading, names)| {
        let subcommands = names.split(' ').filter_map(|name| command.find_subcommand(name));
        (*heading, subcommands.map(Entry::for_command).collect())
    });
    sections.collect()
}

/// Returns the lists of arguments and options, in the order in which their headings first occur.
fn option_sections(command: &Command) -> Vec<Section<'_>> {
    let mut sections = vec![("Arguments", Vec::new()), (groups::DEFAULT_HEADING, Vec::new())];
    for option in command.get_arguments().filter(|option| !option.is_hide_set()) {
        let heading = match option.get_id().as_str() {
            _ if option.is_positional() => "Arguments",
            "help" | "version" => groups::COMMON_HEADING,
            _ => option.get_help_heading().unwrap_or(groups::DEFAULT_HEADING),
        };

        let entry = Entry::for_option(option);
        match sections.iter_mut().find(|(existing, _)| *existing == heading) {
            Some((_, entries)) => entries.push(entry),
            None => sections.push((heading, vec![entry])),
        }
    }
    sections
}

/// Renders the sections that aren't empty. The descriptions in all of them start in the same column.
fn render_sections(sections: &[Section<'_>]) -> Vec<String> {
    let name_lengths = sections.iter().flat_map(|(_, entries)| entries).map(|entry| entry.name.len());
    let name_width = name_lengths.filter(|length| *length <= MAX_INLINE_NAME_LEN).max().unwrap_or_default();

    let mut rendered = Vec::new();
    for (heading, entries) in sections.iter().filter(|(_, entries)| !entries.is_empty()) {
        let body: String = entries.iter().map(|entry| entry.render(name_width)).collect();
        rendered.push(render_heading(heading) + &body);
    }
    rendered
}

/// Renders a heading in clap's style. Clap strips the styling unless it prints to a terminal.
fn render_heading(name: &str) -> String {
    let style = *Styles::styled().get_header();
    format!("{style}{name}:{style:#}")
}

impl Entry {
    fn for_command(command: &Command) -> Self {
        let about = match command.get_name() {
            "help" => "Print help for a command".to_owned(),
            _ => command.get_about().map(ToString::to_string).unwrap_or_default(),
        };

        let mut summary = split_words(&about);
        summary.extend(command.get_visible_aliases().map(|alias| format!("[also: {alias}]")));
        Self { name: command.get_name().to_owned(), paragraphs: vec![summary] }
    }

    fn for_option(option: &Arg) -> Self {
        let name = match option.get_short() {
            Some(short) => format!("-{short}, {option}"),
            None => option.to_string(),
        };
        let help = match option.get_id().as_str() {
            "help" => "Print this help".to_owned(),
            _ => option.get_long_help().or(option.get_help()).map(ToString::to_string).unwrap_or_default(),
        };
        // The paragraphs of a long help are joined. The first is a summary without a period, so one is added.
        let help = help.replace("\n\n", ". ");

        // Some help texts end with a remark such as `[default: 2]`, which must stay on one line.
        let (text, remark) = help.split_at(help.find(" [").unwrap_or(help.len()));
        let mut summary = split_words(text);
        summary.push(remark.trim_start().to_owned());
        summary.extend(generated_remarks(option));

        let mut paragraphs = vec![summary];
        paragraphs.extend(describe_values(option, &help).iter().map(|paragraph| split_words(paragraph)));
        Self { name, paragraphs }
    }

    /// Renders the entry after a line break. If its name is longer than `name_width`, the description starts
    /// on a line of its own.
    fn render(&self, name_width: usize) -> String {
        // Two spaces precede the name, and at least two follow it.
        let indent = " ".repeat(name_width + 4);
        let mut lines = Vec::new();
        for paragraph in &self.paragraphs {
            let parts = paragraph.iter().map(String::as_str).filter(|part| !part.is_empty());
            lines.extend(layout::fill(parts, &indent, &indent, WIDTH));
        }
        let description = lines.join("\n");

        let name = &self.name;
        let style = *Styles::styled().get_literal();
        if name.len() > name_width {
            return format!("\n  {style}{name}{style:#}\n{description}");
        }

        // Every description line is indented. In the first one, the name overwrites part of that indentation.
        format!("\n  {style}{name}{style:#}{}", description.get(name.len() + 2..).unwrap_or_default())
    }
}

/// Returns the bracketed remarks about an option's default values, environment variable and aliases.
fn generated_remarks(option: &Arg) -> Vec<String> {
    let mut remarks = Vec::new();
    if option.get_action().takes_values() && !option.is_hide_default_value_set() {
        remarks.extend(
            option.get_default_values().iter().map(|value| format!("[default: {}]", value.display())),
        );
    }
    remarks.extend(option.get_env().map(|name| format!("[environment: {}]", name.display())));
    remarks
        .extend(option.get_visible_aliases().into_iter().flatten().map(|alias| format!("[also: --{alias}]")));
    remarks
}

/// Returns the paragraphs that list an option's possible values, unless `help` already mentions all of them.
fn describe_values(option: &Arg, help: &str) -> Vec<String> {
    let mut values = option.get_possible_values();
    values.retain(|value| !value.is_hide_set());
    if !option.get_action().takes_values() || values.iter().all(|value| help.contains(value.get_name())) {
        return Vec::new();
    }

    // Each value gets a paragraph if all values have a description. Otherwise one paragraph lists their
    // names.
    let described: Option<Vec<String>> =
        values.iter().map(|value| Some(format!("{}: {}", value.get_name(), value.get_help()?))).collect();
    described.unwrap_or_else(|| {
        let names: Vec<&str> = values.iter().map(PossibleValue::get_name).collect();
        vec![format!("Values: {}", names.join(", "))]
    })
}

fn split_words(text: &str) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args;

    /// Returns each command with its help, as `--help` prints it.
    fn all() -> Vec<(Command, String)> {
        let mut waiting = vec![with_rendered_help(args::command())];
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
            let names = options.map(|option| Entry::for_option(option).name);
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
            let help = with_rendered_help(args::command()).try_get_matches_from(words).unwrap_err();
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
