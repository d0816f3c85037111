//! Texts with wildcards and variables (AWS IAM User Guide, "IAM policy elements: Variables and tags":
//! <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_variables.html>).

/// A text in which `*` stands for any characters and `?` for one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pattern(Vec<Part>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Character(char),
    One,
    Any,
}

impl Pattern {
    pub(super) fn new(text: &str) -> Self {
        let part = |character| match character {
            '*' => Part::Any,
            '?' => Part::One,
            other => Part::Character(other),
        };
        Self(text.chars().map(part).collect())
    }

    /// Replaces variables such as `${aws:username}` by their values, whose wildcards stand for themselves.
    /// `${aws:username, 'nobody'}` has a value for requests without one, and `${*}` is a star. Returns `None`
    /// if a variable has no value.
    pub(super) fn with_variables(text: &str, value_of: impl Fn(&str) -> Option<String>) -> Option<Self> {
        let mut pattern = Self(Vec::new());
        let mut rest = text;
        while let Some((before, variable)) = rest.split_once("${") {
            let (name, after) = variable.split_once('}')?;
            let value = match name.split_once(',') {
                _ if matches!(name, "*" | "?" | "$") => name.to_owned(),
                None => value_of(name)?,
                Some((name, default)) => {
                    let default = default.trim().strip_prefix('\'')?.strip_suffix('\'')?;
                    value_of(name).unwrap_or_else(|| default.to_owned())
                }
            };
            pattern.0.extend(Self::new(before).0);
            pattern.0.extend(value.chars().map(Part::Character));
            rest = after;
        }
        pattern.0.extend(Self::new(rest).0);
        Some(pattern)
    }

    /// Returns the text, for comparisons in which wildcards stand for themselves.
    pub(super) fn text(&self) -> String {
        let character = |part: &Part| match part {
            Part::Character(character) => *character,
            Part::One => '?',
            Part::Any => '*',
        };
        self.0.iter().map(character).collect()
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        matches_parts(&self.0, text)
    }

    /// Compares ARNs. In each of the six parts between colons, a star stands only for characters of that
    /// part.
    pub(super) fn matches_arn(&self, arn: &str) -> bool {
        let patterns: Vec<_> = self.0.splitn(6, |part| *part == Part::Character(':')).collect();
        if patterns.len() < 6 {
            return self.matches(arn);
        }
        let parts: Vec<_> = arn.splitn(6, ':').collect();
        parts.len() == 6
            && patterns.into_iter().zip(parts).all(|(pattern, part)| matches_parts(pattern, part))
    }
}

/// Returns whether a text matches a pattern, in which `*` stands for any characters and `?` for one.
pub fn matches(pattern: &str, text: &str) -> bool {
    Pattern::new(pattern).matches(text)
}

fn matches_parts(pattern: &[Part], text: &str) -> bool {
    let text: Vec<char> = text.chars().collect();
    let (mut at, mut of_text) = (0, 0);
    // The position after the last star, and that in the text from which the star stands for one character
    // more.
    let mut retry = None;
    while of_text < text.len() {
        match pattern.get(at) {
            Some(Part::Any) => {
                at += 1;
                retry = Some((at, of_text));
            }
            Some(part) if *part == Part::One || *part == Part::Character(text[of_text]) => {
                at += 1;
                of_text += 1;
            }
            _ => {
                let Some((after_star, from)) = retry else { return false };
                at = after_star;
                of_text = from + 1;
                retry = Some((after_star, of_text));
            }
        }
    }
    pattern[at..].iter().all(|part| *part == Part::Any)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_whole_text() {
        for (pattern, text, fits) in [
            ("abc", "abc", true),
            ("abc", "abcd", false),
            ("abcd", "abc", false),
            ("a?c", "abc", true),
            ("a?c", "ac", false),
            ("*", "", true),
            ("?", "", false),
            ("a*c", "abbc", true),
            ("a*c", "ab", false),
            ("a*b*c", "a-b-b-c", true),
            ("a*bc", "abbbc", true),
            ("ab*ba", "aba", false),
            ("*é?", "caféx", true),
        ] {
            assert_eq!(matches(pattern, text), fits, "{pattern} {text}");
        }
    }

    #[test]
    fn a_star_in_an_arn_ends_at_a_colon() {
        let arn = "arn:aws:iam::111111111111:role/a:b";
        for (pattern, fits) in [
            ("arn:aws:iam::111111111111:role/*", true),
            ("arn:*:iam::*:role/a?b", true),
            ("arn:aws:iam::222222222222:role/*", false),
            ("arn:aws:iam:*:role/a:b", false),
            ("arn:aws:*:111111111111:role/a:b:c", false),
            ("*", true),
            ("arn:aws", false),
        ] {
            assert_eq!(Pattern::new(pattern).matches_arn(arn), fits, "{pattern}");
        }
        assert!(!Pattern::new("*:*:*:*:*:*").matches_arn("no ARN"));
    }

    #[test]
    fn policy_variables_are_substituted_literally() {
        let value_of = |name: &str| (name == "aws:username").then(|| "a*n".to_owned());
        let read = |text| Pattern::with_variables(text, value_of);
        for (pattern, text, fits) in [
            ("team/${aws:username}/*", "team/a*n/x", true),
            ("team/${aws:username}", "team/aXn", false),
            ("${aws:username, 'nobody'}", "a*n", true),
            ("${aws:missing, 'nobody'}-${*}${?}${$}", "nobody-*?$", true),
            ("${*}", "x", false),
        ] {
            let pattern = read(pattern).unwrap();
            assert_eq!(pattern.matches(text), fits, "{pattern:?}");
        }
        for without_value in ["${aws:missing}", "a${aws:username", "${aws:missing, nobody}"] {
            assert_eq!(read(without_value), None, "{without_value}");
        }
        assert_eq!(read("?${*}*").unwrap().text(), "?**");
    }
}
