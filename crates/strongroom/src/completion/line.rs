//! Parses a shell's command line up to the cursor, and quotes the text that completion inserts there.

use std::{env, mem};

/// An incomplete command line, which can end in the middle of a word or of a quoted string.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Line {
    /// The complete words, without quotes.
    pub(crate) words: Vec<String>,
    /// The unfinished word at the cursor, without quotes.
    pub(crate) partial: String,
    /// The byte offset in the line at which the unfinished word starts, including any opening quote.
    pub(crate) partial_start: usize,
    /// The quotation mark that is still open at the cursor.
    open_quote: Option<char>,
}

impl Line {
    /// Splits a line into words as a shell does, but without running or expanding anything.
    pub(crate) fn parse(typed: &str) -> Self {
        let mut line = Self::default();

        let mut characters = typed.char_indices();
        while let Some((offset, character)) = characters.next() {
            match (line.open_quote, character) {
                (Some(quote), _) if character == quote => line.open_quote = None,
                (None, '\'' | '"') => line.open_quote = Some(character),
                // Between words, a backslash before a line feed only continues the line.
                (None, '\\') if offset == line.partial_start && typed[offset..].starts_with("\\\n") => {
                    characters.next();
                    line.partial_start = offset + 2;
                }
                (None | Some('"'), '\\') => {
                    line.partial.extend(characters.next().map(|(_, escaped)| escaped))
                }
                (None, ' ' | '\t' | '\n') => {
                    // Repeated white space doesn't add a word, but `''` adds an empty one. So this tests the
                    // offset instead of `partial`.
                    if offset > line.partial_start {
                        line.words.push(mem::take(&mut line.partial));
                    }
                    line.partial_start = offset + 1;
                }
                _ => line.partial.push(character),
            }
        }
        line
    }

    /// Expands `~` and environment variables in the complete words, so that `--home ~/test` and `--home $DIR`
    /// select the right directory.
    pub(crate) fn expanded(mut self) -> Self {
        for word in &mut self.words {
            *word = expand(word, |name| env::var(name).ok());
        }
        self
    }

    /// Escapes `text` for insertion at the cursor, inside any quotes that are open there.
    ///
    /// Returns `None` if the text can't be written inside the open quotes. Closing them first isn't safe:
    /// bash drops a quotation mark at the start of an insertion, and would then read the rest as commands.
    pub(crate) fn quoted(&self, text: &str) -> Option<String> {
        if let Some(quote) = self.open_quote {
            // Inside double quotes, bash replaces `!` and the following text with a line from its history.
            let has_history_expansion = quote == '"' && text.contains('!');
            if text.contains(quote) || has_history_expansion {
                return None;
            }
        }

        let mut escaped = String::with_capacity(text.len());
        for character in text.chars() {
            if self.needs_backslash(character) {
                escaped.push('\\');
            }
            escaped.push(character);
        }
        Some(escaped)
    }

    fn needs_backslash(&self, character: char) -> bool {
        match self.open_quote {
            None => !character.is_alphanumeric() && !"-_./=:+".contains(character),
            Some('"') => "$`\\".contains(character),
            Some(_) => false,
        }
    }
}

/// Expands `~`, `$NAME` and `${NAME}` in one word. `lookup` returns the value of a variable.
fn expand(word: &str, lookup: impl Fn(&str) -> Option<String>) -> String {
    // A `~` at the start of the word, or after the `=` of an option, is first rewritten as `$HOME`.
    let word = match word.strip_prefix('~') {
        Some(rest) => format!("${{HOME}}{rest}"),
        None => word.replacen("=~/", "=$HOME/", 1),
    };

    let mut parts = word.split('$');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = split_variable_name(part);
        match lookup(name) {
            Some(value) => expanded.extend([&value, rest]),
            // An unknown variable is left in place. Removing it could produce the path of another data
            // directory, whose clusters and keys would then be offered.
            None => expanded.extend(["$", part]),
        }
    }
    expanded
}

/// Splits the text after a `$` into the variable's name and the remainder.
fn split_variable_name(text: &str) -> (&str, &str) {
    if let Some(braced) = text.strip_prefix('{').and_then(|inner| inner.split_once('}')) {
        return braced;
    }

    let name_len = text.find(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    text.split_at(name_len.unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_can_end_anywhere() {
        for (typed, before, partial) in [
            ("", &[][..], ""),
            ("a  'b c' '' ", &["a", "b c", ""], ""),
            ("a \\\n  b=\"c d", &["a"], "b=c d"),
            ("a b\\ ü\\", &["a"], "b ü"),
        ] {
            let line = Line::parse(typed);
            assert_eq!((line.words.join("|"), line.partial.as_str()), (before.join("|"), partial), "{typed}");
        }
    }

    #[test]
    fn only_known_variables_are_expanded() {
        let variable = |name: &str| (name == "HOME").then(|| "/h".to_owned());
        for (word, expected) in
            [("~/a", "/h/a"), ("--home=$HOME/a", "--home=/h/a"), ("${HOME}a", "/ha"), ("$(id)$B", "$(id)$B")]
        {
            assert_eq!(expand(word, variable), expected);
        }
    }
}
