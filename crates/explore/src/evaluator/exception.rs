//! Recognizes the exceptions that only a programming error raises. In C, the same mistakes are crashes.

use std::sync::LazyLock;

use regex::Regex;

use super::{Case, Verdict};
use crate::baseline::Difference;
use crate::{REQUEST_HEADING, RunResult};

/// The longest message in a report, in characters.
const MAX_MESSAGE: usize = 120;

/// A line that reports such an exception. Its one group that matches names the exception. Source code in a
/// traceback doesn't match, and neither do `KeyError` and `ValueError`, which programs raise on purpose.
static EXCEPTION: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = concat!(
        // Python and JavaScript. pytest puts `E` before the line, and a group of exceptions `|`.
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

/// How Python says that the exception above was caught. Programs test for an attribute or an item that way.
const CAUGHT: [&str; 2] =
    ["During handling of the above exception", "The above exception was the direct cause"];
/// The network errors of JavaScript's `fetch` have the type of a programming error.
const FAILED_FETCH: &str = "TypeError: fetch failed";

impl Case<'_> {
    /// Finds an exception of a programming error that the baseline doesn't print.
    pub(super) fn programming_error(&self) -> Option<Verdict> {
        let usual = exceptions(&self.baseline.messages);
        let ended = &self.run.ended;

        // A request command that can't read an error response says nothing about the server.
        let outputs = [&ended.stderr, &ended.stdout].map(|text| text.split(REQUEST_HEADING).next());
        let mut printed = outputs.into_iter().flatten().flat_map(exceptions);
        let (name, line) = printed.find(|(name, _)| usual.iter().all(|(other, _)| other != name))?;

        let message: String = line.trim().chars().take(MAX_MESSAGE).collect();
        Verdict::finding(
            RunResult::Crash,
            "",
            vec![Difference::new(format!("it printed \"{message}\""), name)],
        )
    }
}

/// Returns the names and the lines of those exceptions in an output.
fn exceptions(output: &str) -> Vec<(&str, &str)> {
    let mut lines = output.lines().filter(|line| !line.trim().is_empty()).peekable();
    let mut found = Vec::new();
    let mut is_in_destructor = false;

    while let Some(line) = lines.next() {
        // Python ignores the exception of a destructor, which often meets an object that is only half built.
        is_in_destructor |= line.contains("Exception ignored ");
        let Some(groups) = EXCEPTION.captures(line) else { continue };
        let is_caught = lines.peek().is_some_and(|next| CAUGHT.iter().any(|words| next.starts_with(words)));
        if std::mem::take(&mut is_in_destructor) || is_caught || line.contains(FAILED_FETCH) {
            continue;
        }

        found.extend(groups.iter().skip(1).flatten().next().map(|name| (name.as_str(), line)));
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
            assert_eq!(exceptions(output).len(), 1, "{output}");
        }

        for output in [
            "RuntimeError: 0x30",
            "    except TypeError: pass",
            "java.security.ProviderException: CKR_DEVICE_ERROR",
            "AttributeError: session\n\nDuring handling of the above exception, another exception occurred:",
            "Exception ignored in: <function Key.__del__>\nAttributeError: handle",
            "TypeError: fetch failed",
        ] {
            assert_eq!(exceptions(output), [], "{output}");
        }
    }
}
