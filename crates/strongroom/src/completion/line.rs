//! Reads a command line up to the cursor, and quotes what is inserted there.

use std::env;

/// A line that may end in the middle of a word or a quotation.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Line {
    /// The complete words, without quotes.
    pub(crate) words: Vec<String>,
    /// The word at the cursor, without quotes.
    pub(crate) partial: String,
    /// Where that word begins in the line, in bytes.
    pub(crate) start: usize,
    /// The quotation mark that is open at the cursor.
    open: Option<char>,
}

impl Line {
    /// Splits a line as a shell does. It runs nothing and expands nothing.
    pub(crate) fn parse(typed: &str) -> Self {
        let mut line = Self::default();
        let mut characters = typed.char_indices();
        while let Some((at, character)) = characters.next() {
            match (line.open, character) {
                (Some(open), _) if character == open => line.open = None,
                (None, '\'' | '"') => line.open = Some(character),
                (None, '\\') if at == line.start && typed[at..].starts_with("\\\n") => {
                    characters.next();
                    line.start = at + 2;
                }
                (None | Some('"'), '\\') => line.partial.extend(characters.next().map(|(_, next)| next)),
                (None, ' ' | '\t' | '\n') => {
                    if at > line.start {
                        line.words.push(std::mem::take(&mut line.partial));
                    }
                    line.start = at + 1;
                }
                _ => line.partial.push(character),
            }
        }
        line
    }

    /// Replaces `~` and the variables of the environment in the complete words, so that `--home ~/test` and `--home $DIR` work.
    pub(crate) fn expanded(mut self) -> Self {
        for word in &mut self.words {
            *word = expand(word, |name| env::var(name).ok());
        }
        self
    }

    /// Returns what to type at the cursor so that the word goes on with `text`. Returns `None` if the open quotation can't hold the text:
    /// bash drops a quotation mark at the beginning of what it inserts, and would then read the rest as commands.
    pub(crate) fn quoted(&self, text: &str) -> Option<String> {
        let is_special = |character: char| match self.open {
            None => !character.is_alphanumeric() && !"-_./=:+".contains(character),
            Some('"') => "$`\\".contains(character),
            Some(_) => false,
        };
        let fits = self.open.is_none_or(|open| !text.contains(open) && (open == '\'' || !text.contains('!')));
        let escape = |character| is_special(character).then_some('\\').into_iter().chain([character]);
        fits.then(|| text.chars().flat_map(escape).collect())
    }
}

fn expand(word: &str, variable: impl Fn(&str) -> Option<String>) -> String {
    let word = match word.strip_prefix('~') {
        Some(rest) => format!("${{HOME}}{rest}"),
        None => word.replacen("=~/", "=$HOME/", 1),
    };
    let mut parts = word.split('$');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |expanded, part| {
        let end = part.find(|character: char| !character.is_ascii_alphanumeric() && character != '_');
        let braced = part.strip_prefix('{').and_then(|inner| inner.split_once('}'));
        let (name, rest) = braced.unwrap_or_else(|| part.split_at(end.unwrap_or(part.len())));
        // What stays unknown names no home directory, so nothing of another one is offered.
        expanded + &variable(name).map_or_else(|| format!("${part}"), |value| value + rest)
    })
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
