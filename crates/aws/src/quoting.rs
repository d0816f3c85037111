//! Quotes a caller's input in error messages. Long input is truncated, so that messages stay short.

/// Returns a caller's input in double quotes, escaped, and truncated to 64 characters.
pub fn quoted(text: &str) -> String {
    const MAX_CHARS: usize = 64;

    match text.char_indices().nth(MAX_CHARS) {
        None => format!("{text:?}"),
        Some((end, _)) => format!("{:?}...", &text[..end]),
    }
}

/// Returns a caller's input escaped but without quotes, for messages that imitate AWS's wording.
///
/// Input of up to 260 characters is kept whole, so that no valid name is cut. Longer input is truncated to 32
/// characters.
pub fn echoed(text: &str) -> String {
    const MAX_CHARS: usize = 260;
    const TRUNCATED_CHARS: usize = 32;

    if text.chars().nth(MAX_CHARS).is_none() {
        return text.escape_debug().to_string();
    }
    format!("{}...", text.chars().take(TRUNCATED_CHARS).collect::<String>().escape_debug())
}
