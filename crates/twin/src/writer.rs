//! Writes a device's answers as a twin file. `reader.rs` shows the layout.
//!
//! The same answers always produce the same text, so a diff of two files shows only differences in behavior.

use std::collections::BTreeMap;
use std::fmt;

use crate::Answers;
use crate::answers::Entry;

/// The column at which a list of questions wraps to the next line.
const MAX_WIDTH: usize = 140;

const HEADER: &str = "# The results of `strongroom probe` for a PKCS#11 token. `strongroom probe compare \
    FILE` summarizes them.";

impl fmt::Display for Answers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}")?;

        // The file declares the oldest format that can express all its questions, so that older versions of
        // Strongroom can read as many files as possible.
        let format = self.iter().map(|(_, question, _)| question.format()).max();
        writeln!(f, "format = {}", format.unwrap_or(1))?;
        if let Some(run_id) = self.unfinished {
            writeln!(f, "unfinished = \"{run_id:08x}\"")?;
        }

        for (subject, table) in self.sorted_tables() {
            writeln!(f, "\n[{}]", toml_key(subject.to_string()))?;
            for (answer, questions) in group_by_answer(table) {
                write_list(f, answer, &questions)?;
            }
        }
        Ok(())
    }
}

/// Groups a table's questions by their answer. Both are converted to text, and the questions are quoted.
fn group_by_answer(table: &[Entry]) -> BTreeMap<String, Vec<String>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for entry in table {
        groups.entry(entry.answer.to_string()).or_default().push(format!("\"{}\"", entry.question));
    }
    groups
}

/// Writes `ANSWER = [QUESTION, ...]`, wrapped at [`MAX_WIDTH`]. There must be at least one question.
fn write_list(f: &mut fmt::Formatter<'_>, answer: String, questions: &[String]) -> fmt::Result {
    let mut line = format!("{} = [{}", toml_key(answer), questions[0]);

    for question in &questions[1..] {
        if line.len() + question.len() + ", ]".len() > MAX_WIDTH {
            writeln!(f, "{line},")?;
            line = format!("  {question}");
        } else {
            line.extend([", ", question]);
        }
    }

    writeln!(f, "{line}]")
}

/// Quotes text that contains a space or a dot, which a bare TOML key can't contain.
fn toml_key(text: String) -> String {
    if text.contains([' ', '.']) { format!("\"{text}\"") } else { text }
}
