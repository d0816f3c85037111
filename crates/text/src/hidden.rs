//! Characters that a terminal or a browser obeys instead of showing them.

/// Escapes the characters that a terminal obeys instead of showing them. Other users choose names and labels, and could change what
/// a line seems to say.
pub fn visible(text: &str) -> String {
    let plain = |character: char| match is_hidden(character) {
        true => character.escape_default().to_string(),
        false => character.to_string(),
    };
    text.chars().map(plain).collect()
}

/// Returns whether a character has no shape of its own: controls, and the format characters of Unicode, which are invisible or change
/// the direction of the text after them.
pub fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{ad}'
                | '\u{61c}'
                | '\u{180e}'
                | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{feff}'
                | '\u{fff9}'..='\u{fffb}'
                | '\u{e0000}'..='\u{e007f}'
        )
}
