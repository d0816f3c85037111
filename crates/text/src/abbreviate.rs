//! Shortens user-supplied strings, such as labels, so that they fit into a list or a message.

/// The maximum length of a user-supplied string in a list or a message, in characters. A label can have
/// thousands of characters.
const MAX_TEXT_CHARS: usize = 200;

/// Shortens a user-supplied string to a length that fits into a list or a message, as [`abbreviate_to`] does.
pub fn abbreviate(text: &str) -> String {
    abbreviate_to(text, MAX_TEXT_CHARS)
}

/// Returns the first `max_chars` characters of `text`, followed by an ellipsis if the text is longer.
pub fn abbreviate_to(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
