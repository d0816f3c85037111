//! Writes a twin's file. Equal answers give equal text, so that a diff shows only changes of behavior.

use std::collections::BTreeMap;
use std::fmt;

use crate::Answers;

/// The columns after which a list continues in the next line.
const WIDTH: usize = 140;

impl fmt::Display for Answers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "# A PKCS#11 token's answers to `strongroom probe`. `strongroom probe compare FILE` summarizes them."
        )?;
        // The lowest format that will do, so that older modules read as many files as possible.
        let format = self.iter().map(|(_, question, _)| question.format()).max();
        writeln!(f, "format = {}", format.unwrap_or(1))?;
        if let Some(run) = self.unfinished {
            writeln!(f, "unfinished = \"{run:08x}\"")?;
        }
        for (subject, table) in self.sorted() {
            writeln!(f, "\n[{}]", key(subject.to_string()))?;
            let mut lists = BTreeMap::<_, Vec<_>>::new();
            for entry in table {
                lists.entry(entry.answer.to_string()).or_default().push(format!("\"{}\"", entry.question));
            }
            for (answer, questions) in lists {
                let mut line = format!("{} = [{}", key(answer), questions[0]);
                for question in &questions[1..] {
                    if line.len() + question.len() + ", ]".len() > WIDTH {
                        writeln!(f, "{line},")?;
                        line = format!("  {question}");
                    } else {
                        line.extend([", ", question]);
                    }
                }
                writeln!(f, "{line}]")?;
            }
        }
        Ok(())
    }
}

fn key(text: String) -> String {
    if text.contains([' ', '.']) { format!("\"{text}\"") } else { text }
}
