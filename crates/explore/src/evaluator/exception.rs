//! Detects exceptions that only a programming error raises, such as a null dereference. They count as
//! crashes, because the same mistakes would crash a C program.

use std::sync::LazyLock;

use regex::Regex;

use super::{Evaluator, Verdict};
use crate::baseline::Difference;
use crate::{REQUEST_HEADING, RunResult};

/// The maximum number of characters that a report quotes from an exception's message.
const MAX_MESSAGE_LEN: usize = 120;

/// Matches a line that reports a programming error. Exactly one group matches, and captures the exception's
/// name. Source code in a traceback doesn't match, and neither do `KeyError` and `ValueError`, which programs
/// raise on purpose.
static EXCEPTION: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = concat!(
        // Python and JavaScript. pytest prefixes the line with `E`, and an exception group with `|`.
        r"^(?:E +|[ |]*\| )?((?:Attribute|Type|Name|UnboundLocal|Index|ZeroDivision|Recursion|Reference)Error): ",
        r"|('NoneType') object ",
        r"|\bjava\.(?:lang|util)\.((?:NullPointer|\w*IndexOutOfBounds|ClassCast|Arithmetic|NegativeArraySize",
        r"|IllegalMonitorState|ConcurrentModification|\w+Format(?:Argument|Conversion))Exception|StackOverflowError)\b",
        r"|\bSystem\.((?:NullReference|IndexOutOfRange|InvalidCast|DivideByZero)Exception)\b",
        // Ruby, and then Rust.
        r"|\((NoMethodError|NameError|TypeError)\)$",
        r"|^(index out of bounds): the len is ",
    );
    Regex::new(pattern).expect("the pattern is valid")
});

/// The lines with which Python shows that the preceding exception was caught. Such an exception is ignored,
/// because programs often test for an attribute or an item by catching one.
const CAUGHT_MARKERS: [&str; 2] =
    ["During handling of the above exception", "The above exception was the direct cause"];
/// JavaScript's `fetch` reports network errors as a `TypeError`, although they aren't programming errors.
const FAILED_FETCH: &str = "TypeError: fetch failed";

impl Evaluator<'_> {
    /// Detects a programming error whose exception the run printed, and the run without a fault didn't.
    pub(super) fn detect_programming_error(&self) -> Option<Verdict> {
        let in_baseline = find_exceptions(&self.baseline.full_output);
        let ended = &self.run.ended;

        // With `--server`, the output of the request command follows the server's, and is ignored. The server
        // isn't to blame if that command can't parse an error response.
        let outputs = [&ended.stderr, &ended.stdout].map(|text| text.split(REQUEST_HEADING).next());
        let mut printed = outputs.into_iter().flatten().flat_map(find_exceptions);
        let (name, line) = printed.find(|(name, _)| in_baseline.iter().all(|(known, _)| known != name))?;

        let message: String = line.trim().chars().take(MAX_MESSAGE_LEN).collect();
        let difference = Difference::new(format!("it printed \"{message}\""), name);
        Some(Verdict::finding(RunResult::Crash, difference))
    }
}

/// Returns the exception's name and the whole line for each programming error in a program's output.
fn find_exceptions(output: &str) -> Vec<(&str, &str)> {
    let mut lines = output.lines().filter(|line| !line.trim().is_empty()).peekable();
    let mut found = Vec::new();
    let mut is_in_destructor = false;

    while let Some(line) = lines.next() {
        // Python announces an exception in a destructor with this line. The exception that follows is
        // skipped, because destructors commonly fail after their constructor has.
        is_in_destructor |= line.contains("Exception ignored ");
        let Some(groups) = EXCEPTION.captures(line) else { continue };

        let is_caught =
            lines.peek().is_some_and(|next| CAUGHT_MARKERS.iter().any(|marker| next.starts_with(marker)));
        let was_in_destructor = std::mem::take(&mut is_in_destructor);
        if was_in_destructor || is_caught || line.contains(FAILED_FETCH) {
            continue;
        }

        if let Some(name) = groups.iter().skip(1).flatten().next() {
            found.push((name.as_str(), line));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exceptions_of_programming_errors_are_found() {
        for output in [
            "AttributeError: 'NoneType' object has no attribute 'hex'",
            "E       TypeError: close() takes 1 positional argument",
            "can't sign: 'NoneType' object is not subscriptable",
            "Caused by: java.lang.NullPointerException",
            "app.rb:3:in 'sign': undefined method 'size' for nil (NoMethodError)",
        ] {
            assert_eq!(find_exceptions(output).len(), 1, "{output}");
        }

        for output in [
            "RuntimeError: 0x30",
            "    except TypeError: pass",
            "java.security.ProviderException: CKR_DEVICE_ERROR",
            "AttributeError: session\n\nDuring handling of the above exception, another exception occurred:",
            "Exception ignored in: <function Key.__del__>\nAttributeError: handle",
            "TypeError: fetch failed",
        ] {
            assert_eq!(find_exceptions(output), [], "{output}");
        }
    }
}
