//! Splits a line into words.

use strongroom_os::terminal::BACKSLASH_QUOTES;
use zeroize::Zeroizing;

use crate::error::{CliError, ErrorCode};

/// Splits a line as a shell does, but expands nothing. White space separates words, unless it's in `'...'` or `"..."`. Outside
/// of `'...'`, a `\` quotes the next character, except on Windows, where paths have it.
///
/// The words are wiped when they are dropped, because one may be a password.
pub(crate) fn split(line: &str) -> Result<Vec<Zeroizing<String>>, CliError> {
    let mut words = Vec::new();
    let mut word: Option<Zeroizing<String>> = None;
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            _ if character.is_whitespace() => words.extend(word.take()),
            '\'' => {
                // The capacity is that of the line, so that the word never moves and leaves no copy.
                let word = word.get_or_insert_with(|| Zeroizing::new(String::with_capacity(line.len())));
                loop {
                    match characters.next() {
                        Some('\'') => break,
                        Some(inner) => word.push(inner),
                        None => return Err(unclosed('\'')),
                    }
                }
            }
            '"' => {
                let word = word.get_or_insert_with(|| Zeroizing::new(String::with_capacity(line.len())));
                loop {
                    match characters.next() {
                        Some('"') => break,
                        Some('\\') if BACKSLASH_QUOTES => {
                            word.push(characters.next().ok_or_else(|| unclosed('"'))?)
                        }
                        Some(inner) => word.push(inner),
                        None => return Err(unclosed('"')),
                    }
                }
            }
            _ => {
                let word = word.get_or_insert_with(|| Zeroizing::new(String::with_capacity(line.len())));
                let plain =
                    if BACKSLASH_QUOTES && character == '\\' { characters.next() } else { Some(character) };
                word.push(plain.ok_or_else(|| {
                    CliError::new(ErrorCode::Usage, "the line ends with \\, which needs a character after it")
                })?);
            }
        }
    }
    words.extend(word);
    Ok(words)
}

fn unclosed(quote: char) -> CliError {
    CliError::new(ErrorCode::Usage, format!("the line has an opening {quote} without a closing one"))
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
