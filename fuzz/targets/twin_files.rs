//! Reads any bytes as a twin's file. `tests/workspace/fuzz.rs` runs this without a fuzzer.

use strongroom_twin::Answers;

/// Reads a file, and if it's right, writes it and reads it again.
///
/// # Panics
///
/// If a mistake has no short message of one line, or if an answer changes.
pub(crate) fn file(input: &[u8]) {
    match Answers::from_bytes(input) {
        Ok(answers) => {
            let again: Answers = answers.to_string().parse().expect("what was written can be read");
            assert!(answers.iter().eq(again.iter()) && answers.unfinished == again.unfinished, "{answers}");
        }
        Err(error) => {
            let message = error.to_string();
            assert!(message.len() < 1000 && !message.contains(char::is_control), "{message:?}");
        }
    }
}
