//! Wraps the prose and the examples of help texts. All help texts are ASCII, so one byte is one column.

/// The indentation of an example's first line.
const EXAMPLE_INDENT: &str = "  ";
/// The indentation of an example's continuation lines.
const CONTINUATION_INDENT: &str = "    ";
/// The indentation of an explanation below its example.
const EXPLANATION_INDENT: &str = "      ";
/// The minimum gap between an example and an explanation on the same line.
const EXPLANATION_GAP: &str = "   ";

/// The role of a line in the source of a help text.
#[derive(PartialEq, Eq)]
enum LineKind {
    Blank,
    Prose,
    /// An indented line, which has an example or its explanation.
    Example,
}

impl LineKind {
    fn classify(line: &str) -> Self {
        if line.is_empty() {
            Self::Blank
        } else if line.starts_with(' ') {
            Self::Example
        } else {
            Self::Prose
        }
    }
}

/// Wraps a help text that consists of paragraphs and indented examples.
///
/// An example's explanation follows on the same line, or further indented on the next lines. A block of
/// examples is rearranged only if one of its lines is too long.
pub(super) fn wrap_text(text: &str, width: usize) -> String {
    let source: Vec<&str> = text.lines().collect();

    let mut lines = Vec::new();
    for block in source.chunk_by(|line, next| LineKind::classify(line) == LineKind::classify(next)) {
        match LineKind::classify(block[0]) {
            LineKind::Blank => lines.push(String::new()),
            LineKind::Prose => lines.extend(wrap_prose(&block.join(" "), "", width)),
            LineKind::Example if block.iter().all(|line| line.len() <= width) => {
                lines.extend(block.iter().map(|&line| line.to_owned()));
            }
            LineKind::Example => lines.extend(wrap_examples(block, width)),
        }
    }
    lines.join("\n")
}

/// Joins `parts` with spaces into lines of at most `width` columns, without splitting any part. The first
/// line starts with `first_indent`, and all others with `indent`.
pub(super) fn fill<'a>(
    parts: impl IntoIterator<Item = &'a str>,
    first_indent: &str,
    indent: &str,
    width: usize,
) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for part in parts {
        match lines.last_mut() {
            Some(line) if line.len() + 1 + part.len() <= width => line.extend([" ", part]),
            Some(_) => lines.push(format!("{indent}{part}")),
            None => lines.push(format!("{first_indent}{part}")),
        }
    }
    lines
}

/// Splits a command line where it can be wrapped: before each option, and before a pipe. An option is kept
/// together with its value, and neither a quoted string nor the command after the pipe is split.
pub(super) fn split_before_options(line: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;

    for (offset, character) in line.char_indices() {
        is_quoted ^= character == '\'';

        // A part starts with `--name`, `-n`, `|`, or the `<--name` of a required group in a usage line.
        let precedes_part = matches!(
            line.as_bytes()[offset..],
            [b' ', b'-', b'-' | b'A'..=b'z', ..] | [b' ', b'|', ..] | [b' ', b'<', b'-', ..]
        );
        let is_after_pipe = line[start..].starts_with('|');
        if precedes_part && !is_quoted && !is_after_pipe {
            parts.push(&line[start..offset]);
            start = offset + 1;
        }
    }

    parts.push(&line[start..]);
    parts
}

fn wrap_prose(text: &str, indent: &str, width: usize) -> Vec<String> {
    fill(text.split_whitespace(), indent, indent, width)
}

/// Wraps a block of examples, and moves each explanation below its example.
fn wrap_examples(block: &[&str], width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in block.chunk_by(|_, next| next.starts_with(EXPLANATION_INDENT)) {
        let first_line = entry[0].trim_start();
        let (example, inline_explanation) =
            first_line.split_once(EXPLANATION_GAP).unwrap_or((first_line, ""));
        let explanation = format!("{inline_explanation} {}", entry[1..].join(" "));

        lines.extend(wrap_example(example, width));
        lines.extend(wrap_prose(&explanation, EXPLANATION_INDENT, width));
    }
    lines
}

/// Wraps one example. A shell command gets backslashes, so that it still works when it's pasted. An example
/// for interactive mode gets none, because that mode has no syntax for continuing a line.
fn wrap_example(example: &str, width: usize) -> Vec<String> {
    if EXAMPLE_INDENT.len() + example.len() <= width {
        return vec![format!("{EXAMPLE_INDENT}{example}")];
    }

    let parts = split_before_options(example);
    // The second word is checked too, because a variable assignment can precede the program's name.
    let is_for_shell = example.split(' ').take(2).any(|word| ["strongroom", "openssl"].contains(&word));
    if is_for_shell {
        let lines = fill(parts, EXAMPLE_INDENT, CONTINUATION_INDENT, width - " \\".len());
        vec![lines.join(" \\\n")]
    } else if parts.len() > 1 {
        fill(parts, EXAMPLE_INDENT, CONTINUATION_INDENT, width)
    } else {
        // The example has no options, so it's wrapped at any space.
        fill(example.split(' '), EXAMPLE_INDENT, EXAMPLE_INDENT, width)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_examples_are_broken_so_that_a_shell_reads_the_same() {
        let given = "Two\nexamples:\n  strongroom up     short\n  strongroom run --nodes 3 -- sh -c 'a --b'\n      one\n      two";
        let laid_out = "Two examples:\n  strongroom up\n      short\n  strongroom run --nodes 3 \\\n    -- sh -c 'a --b'\n      one two";
        assert_eq!(wrap_text(given, 30), laid_out);
        assert_eq!(wrap_text(given, 80), given.replacen('\n', " ", 1));
    }
}
