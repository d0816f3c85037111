//! Splits a line of interactive mode into words, with a shell's rules for quoting.

use std::str::Chars;

use strongroom_os::terminal::BACKSLASH_ESCAPES;
use zeroize::Zeroizing;

use crate::error::{CliError, ErrorCode};

/// Splits a line as a shell does, but without expanding variables or wildcards.
///
/// White space separates words, unless it's inside `'...'` or `"..."`. Outside of `'...'`, a backslash
/// escapes the next character, except on Windows, where it's the path separator.
///
/// The words are wiped when they are dropped, because one of them may be a password.
pub(crate) fn split(line: &str) -> Result<Vec<Zeroizing<String>>, CliError> {
    let mut words = Vec::new();
    let mut current_word: Option<Zeroizing<String>> = None;

    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        if character.is_whitespace() {
            words.extend(current_word.take());
            continue;
        }

        // Reserving the length of the whole line prevents reallocation, which would leave an unwiped copy of
        // a password in memory.
        let word = current_word.get_or_insert_with(|| Zeroizing::new(String::with_capacity(line.len())));
        match character {
            '\'' | '"' => read_quoted(&mut characters, character, word)?,
            '\\' if BACKSLASH_ESCAPES => word.push(characters.next().ok_or_else(trailing_backslash_error)?),
            _ => word.push(character),
        }
    }

    words.extend(current_word);
    Ok(words)
}

/// Appends the characters up to the closing `quote` to `word`, and consumes that quote.
fn read_quoted(characters: &mut Chars<'_>, quote: char, word: &mut String) -> Result<(), CliError> {
    let allows_escapes = BACKSLASH_ESCAPES && quote == '"';
    while let Some(character) = characters.next() {
        if character == quote {
            return Ok(());
        }

        if character == '\\' && allows_escapes {
            word.extend(characters.next());
        } else {
            word.push(character);
        }
    }

    Err(CliError::new(ErrorCode::Usage, format!("the line has an opening {quote} without a closing one")))
}

fn trailing_backslash_error() -> CliError {
    CliError::new(ErrorCode::Usage, "the line ends with \\, which needs a character after it")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Result<Vec<String>, String> {
        split(line)
            .map(|words| words.iter().map(|word| word.to_string()).collect())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn words_are_split_as_in_a_shell() {
        for (line, expected) in [
            ("  user   list\t", &["user", "list"][..]),
            ("a 'b c' \"d e\"", &["a", "b c", "d e"]),
            (r#"a\ b "c\"d" 'e\f'"#, &["a b", "c\"d", "e\\f"]),
            ("pre'fix'\"ed\"", &["prefixed"]),
            ("--password ''", &["--password", ""]),
            ("Käse:ÿ", &["Käse:ÿ"]),
            ("", &[]),
        ] {
            assert_eq!(words(line).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn unclosed_quote_is_refused() {
        for line in ["'a", "\"a", "\"a\\", "a\\"] {
            assert!(words(line).is_err(), "{line}");
        }
    }
}
