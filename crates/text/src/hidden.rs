//! Detects and escapes invisible characters, which a terminal or a browser interprets instead of displaying.

/// Replaces each invisible character in `text` with its escape sequence, such as `\n` or `\u{202e}`.
///
/// Use this for names and labels that other users have chosen. With unescaped control characters, such a user
/// could change what a line of output appears to say.
pub fn visible(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_hidden(character) {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Returns whether a character has no glyph of its own. That is true of control characters, and of the
/// Unicode format characters that are invisible or change the direction of the following text.
pub fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{ad}' // soft hyphen
                | '\u{61c}' // Arabic letter mark
                | '\u{180e}' // Mongolian vowel separator
                | '\u{200b}'..='\u{200f}' // zero-width characters and directional marks
                | '\u{2028}'..='\u{202e}' // line and paragraph separators, directional embeddings and overrides
                | '\u{2060}'..='\u{206f}' // word joiner, invisible operators and directional isolates
                | '\u{feff}' // byte-order mark
                | '\u{fff9}'..='\u{fffb}' // interlinear annotation characters
                | '\u{e0000}'..='\u{e007f}' // tag characters
        )
}
