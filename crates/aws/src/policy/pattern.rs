//! Matches strings against patterns with wildcards and policy variables (AWS IAM User Guide, "IAM policy
//! elements: Variables and tags":
//! <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_variables.html>).

/// The number of colon-separated fields in an ARN. The last field can itself contain colons.
const ARN_FIELDS: usize = 6;

/// A pattern in which `*` matches any sequence of characters, and `?` matches one character.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pattern(Vec<Token>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Token {
    Literal(char),
    AnyCharacter,
    AnySequence,
}

impl Pattern {
    pub(super) fn new(text: &str) -> Self {
        Self(text.chars().map(Token::from_char).collect())
    }

    /// Parses a pattern, and substitutes variables such as `${aws:username}`. Wildcards in a variable's value
    /// are literal characters. Returns `None` if a variable is malformed or has no value.
    pub(super) fn with_variables(text: &str, value_of: impl Fn(&str) -> Option<String>) -> Option<Self> {
        let mut tokens = Vec::new();
        let mut rest = text;
        while let Some((before, opened)) = rest.split_once("${") {
            let (variable, after) = opened.split_once('}')?;
            let value = resolve_variable(variable, &value_of)?;

            tokens.extend(before.chars().map(Token::from_char));
            tokens.extend(value.chars().map(Token::Literal));
            rest = after;
        }

        tokens.extend(rest.chars().map(Token::from_char));
        Some(Self(tokens))
    }

    /// Returns the pattern as a string, for operators that treat `*` and `?` as ordinary characters.
    pub(super) fn text(&self) -> String {
        self.0.iter().copied().map(Token::to_char).collect()
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        matches_tokens(&self.0, text)
    }

    /// Matches an ARN field by field, so that a wildcard can't span the colon between two fields. A pattern
    /// with too few fields, such as `*`, is matched against the whole ARN.
    pub(super) fn matches_arn(&self, arn: &str) -> bool {
        let patterns: Vec<_> = self.0.splitn(ARN_FIELDS, |token| *token == Token::Literal(':')).collect();
        if patterns.len() < ARN_FIELDS {
            return self.matches(arn);
        }

        let fields: Vec<_> = arn.splitn(ARN_FIELDS, ':').collect();
        fields.len() == ARN_FIELDS
            && patterns.into_iter().zip(fields).all(|(pattern, field)| matches_tokens(pattern, field))
    }
}

impl Token {
    fn from_char(character: char) -> Self {
        match character {
            '*' => Self::AnySequence,
            '?' => Self::AnyCharacter,
            _ => Self::Literal(character),
        }
    }

    fn to_char(self) -> char {
        match self {
            Self::Literal(character) => character,
            Self::AnyCharacter => '?',
            Self::AnySequence => '*',
        }
    }
}

/// Returns whether `text` matches a pattern in which `*` matches any sequence and `?` matches one character.
pub(super) fn matches(pattern: &str, text: &str) -> bool {
    Pattern::new(pattern).matches(text)
}

/// Returns the value of the expression between `${` and `}`.
///
/// The expression is a condition key, optionally with a default for requests without that key, as in
/// `aws:username, 'nobody'`. The expressions `*`, `?` and `$` stand for those characters themselves.
fn resolve_variable(expression: &str, value_of: impl Fn(&str) -> Option<String>) -> Option<String> {
    if matches!(expression, "*" | "?" | "$") {
        return Some(expression.to_owned());
    }

    let Some((name, default)) = expression.split_once(',') else { return value_of(expression) };
    let default = default.trim().strip_prefix('\'')?.strip_suffix('\'')?;
    Some(value_of(name).unwrap_or_else(|| default.to_owned()))
}

fn matches_tokens(pattern: &[Token], text: &str) -> bool {
    let text: Vec<char> = text.chars().collect();
    let mut pattern_index = 0;
    let mut text_index = 0;
    // The pattern index after the latest `*`, and the text index at which that star's match currently ends.
    let mut backtrack = None;

    while text_index < text.len() {
        match pattern.get(pattern_index) {
            Some(Token::AnySequence) => {
                pattern_index += 1;
                backtrack = Some((pattern_index, text_index));
            }
            Some(&token) if token == Token::AnyCharacter || token == Token::Literal(text[text_index]) => {
                pattern_index += 1;
                text_index += 1;
            }
            _ => {
                // On a mismatch, let the latest `*` consume one more character, and resume after the star.
                let Some((after_star, star_end)) = backtrack else { return false };
                pattern_index = after_star;
                text_index = star_end + 1;
                backtrack = Some((after_star, text_index));
            }
        }
    }

    // The text is used up, so the rest of the pattern must be able to match an empty string.
    pattern[pattern_index..].iter().all(|token| *token == Token::AnySequence)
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
