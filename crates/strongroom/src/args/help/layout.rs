//! Breaks the lines of a help between words. All helps are ASCII, so a byte is a column.

/// The indentation of an example.
const EXAMPLE: &str = "  ";
/// The indentation of the further lines of an example.
const CONTINUED: &str = "    ";
/// The indentation of an explanation below its example.
const EXPLANATION: &str = "      ";
/// What stands at least between an example and an explanation beside it.
const GAP: &str = "   ";

/// Fills lines with parts that stay whole. The first line begins with `first`, the others with `indent`.
pub(super) fn fill<'a>(
    parts: impl IntoIterator<Item = &'a str>,
    first: &str,
    indent: &str,
    width: usize,
) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for part in parts {
        match lines.last_mut() {
            Some(line) if line.len() + 1 + part.len() <= width => line.extend([" ", part]),
            Some(_) => lines.push(format!("{indent}{part}")),
            None => lines.push(format!("{first}{part}")),
        }
    }
    lines
}

/// Fills lines with the words of a text.
pub(super) fn prose(text: &str, indent: &str, width: usize) -> Vec<String> {
    fill(text.split_whitespace(), indent, indent, width)
}

/// Splits a command line before its options and its pipe, so that an option stays with its value, and a quoted text stays whole.
pub(super) fn before_options(line: &str) -> Vec<&str> {
    let (mut parts, mut start, mut is_quoted) = (Vec::new(), 0, false);
    for (at, character) in line.char_indices() {
        is_quoted ^= character == '\'';
        let begins_part = matches!(
            line.as_bytes()[at..],
            [b' ', b'-', b'-' | b'A'..=b'z', ..] | [b' ', b'|', ..] | [b' ', b'<', b'-', ..]
        );
        if begins_part && !is_quoted && !line[start..].starts_with('|') {
            parts.push(&line[start..at]);
            start = at + 1;
        }
    }
    parts.push(&line[start..]);
    parts
}

/// Lays out a text of paragraphs and indented examples. An explanation stands beside its example or, further indented, below it.
pub(super) fn text(text: &str, width: usize) -> String {
    let lines: Vec<&str> = text.lines().collect();
    let kind = |line: &str| (line.is_empty(), line.starts_with(' '));
    let blocks = lines.chunk_by(|one, next| kind(one) == kind(next)).flat_map(|block| match kind(block[0]) {
        (true, _) => vec![String::new()],
        (_, false) => prose(&block.join(" "), "", width),
        _ if block.iter().all(|line| line.len() <= width) => block.iter().map(|&line| line.into()).collect(),
        _ => examples(block, width),
    });
    blocks.collect::<Vec<_>>().join("\n")
}

/// Puts each explanation below its example.
fn examples(block: &[&str], width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in block.chunk_by(|_, next| next.starts_with(EXPLANATION)) {
        let first = entry[0].trim_start();
        let (typed, beside) = first.split_once(GAP).unwrap_or((first, ""));
        lines.extend(example(typed, width));
        lines.extend(prose(&format!("{beside} {}", entry[1..].join(" ")), EXPLANATION, width));
    }
    lines
}

/// Breaks a command line so that a shell still reads it as one. Interactive mode has no way to continue a line.
fn example(typed: &str, width: usize) -> Vec<String> {
    let parts = before_options(typed);
    let is_for_shell = typed.split(' ').take(2).any(|word| ["strongroom", "openssl"].contains(&word));
    if EXAMPLE.len() + typed.len() <= width {
        vec![format!("{EXAMPLE}{typed}")]
    } else if is_for_shell {
        vec![fill(parts, EXAMPLE, CONTINUED, width - " \\".len()).join(" \\\n")]
    } else if parts.len() > 1 {
        fill(parts, EXAMPLE, CONTINUED, width)
    } else {
        fill(typed.split(' '), EXAMPLE, EXAMPLE, width)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_examples_are_broken_so_that_a_shell_reads_the_same() {
        let given = "Two\nexamples:\n  strongroom up     short\n  strongroom run --nodes 3 -- sh -c 'a --b'\n      one\n      two";
        let laid_out = "Two examples:\n  strongroom up\n      short\n  strongroom run --nodes 3 \\\n    -- sh -c 'a --b'\n      one two";
        assert_eq!(text(given, 30), laid_out);
        assert_eq!(text(given, 80), given.replacen('\n', " ", 1));
    }
}
