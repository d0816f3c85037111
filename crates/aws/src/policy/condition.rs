//! Parses and evaluates the conditions of a policy statement. A `Condition` element has the form
//! `{"OPERATOR": {"KEY": VALUES}}` (AWS IAM User Guide, "IAM JSON policy elements: Condition operators":
//! <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_condition_operators.html>).

use std::net::IpAddr;

use base64ct::{Base64, Encoding};
use serde_json::Value;

use super::error::SyntaxError;
use super::pattern::Pattern;
use super::{ConditionContext, ConditionKey};
use crate::Timestamp;

/// A test of one condition key.
#[derive(Debug)]
pub(super) struct Condition {
    /// The condition key, spelled as in the policy.
    key: String,
    operator: Operator,
    /// Whether the operator ends with `IfExists`, so that the condition holds for requests without the key.
    if_exists: bool,
    quantifier: Quantifier,
    /// The values in the policy, with which the request's values are compared.
    values: Vec<String>,
    /// Whether `${...}` in the values is a policy variable, which depends on the policy's version.
    has_variables: bool,
}

/// Which of the request's values for a key must satisfy the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Quantifier {
    /// The operator has no prefix, and is meant for a key with a single value.
    Single,
    ForAllValues,
    ForAnyValue,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Operator {
    comparison: Comparison,
    /// Whether the operator requires that none of the policy's values match, as `StringNotEquals` does.
    is_negated: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Comparison {
    Text,
    TextIgnoringCase,
    Pattern,
    Arn,
    Bytes,
    Number(Order),
    Date(Order),
    Boolean,
    Address,
    /// The operator `Null`, which tests whether the key is absent instead of comparing values.
    Absent,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// Parses the `Condition` element of a statement. The statement applies only if all returned conditions hold.
pub(super) fn parse_all(element: &Value, has_variables: bool) -> Result<Vec<Condition>, SyntaxError> {
    let mut conditions = Vec::new();
    for (operator, keys) in element.as_object().ok_or(SyntaxError::MalformedCondition)? {
        for (key, values) in keys.as_object().ok_or(SyntaxError::MalformedCondition)? {
            conditions.push(Condition::parse(operator, key, values, has_variables)?);
        }
    }
    Ok(conditions)
}

impl Condition {
    fn parse(
        full_operator: &str,
        key: &str,
        values: &Value,
        has_variables: bool,
    ) -> Result<Self, SyntaxError> {
        let (quantifier, name) = match full_operator.split_once(':') {
            None => (Quantifier::Single, full_operator),
            Some(("ForAllValues", name)) => (Quantifier::ForAllValues, name),
            Some(("ForAnyValue", name)) => (Quantifier::ForAnyValue, name),
            Some(_) => return Err(SyntaxError::UnknownOperator(full_operator.to_owned())),
        };
        let if_exists = name.ends_with("IfExists");
        let operator = Operator::from_name(name.strip_suffix("IfExists").unwrap_or(name))
            .ok_or_else(|| SyntaxError::UnknownOperator(full_operator.to_owned()))?;

        let values: Option<Vec<_>> = match values {
            Value::Array(values) => values.iter().map(scalar_to_string).collect(),
            value => scalar_to_string(value).map(|value| vec![value]),
        };
        let values = values.ok_or_else(|| SyntaxError::InvalidConditionValue(key.to_owned()))?;

        // Reject invalid times now. A time that contains a policy variable is skipped, because its value is
        // known only when a request is evaluated.
        if let Comparison::Date(_) = operator.comparison
            && let Some(invalid) =
                values.iter().find(|value| !value.contains("${") && Timestamp::read(value).is_none())
        {
            return Err(SyntaxError::InvalidTime(invalid.clone()));
        }

        Ok(Self { key: key.to_owned(), operator, if_exists, quantifier, values, has_variables })
    }

    /// Describes the key that the condition tests. `statement` is the name of the enclosing statement.
    pub(super) fn key<'a>(&'a self, statement: &'a str) -> ConditionKey<'a> {
        ConditionKey { name: &self.key, statement, is_for_all: self.quantifier == Quantifier::ForAllValues }
    }

    pub(super) fn holds(&self, context: ConditionContext<'_>) -> bool {
        let actual = request_values(context, &self.key);
        if self.operator.comparison == Comparison::Absent {
            let must_be_absent = self.values.iter().any(|value| value.eq_ignore_ascii_case("true"));
            return actual.is_none() == must_be_absent;
        }

        let expected = self.patterns(context);
        let Some(actual) = actual else {
            // The request doesn't have the key. No value matches, which satisfies a negated operator, and
            // `ForAllValues` holds vacuously.
            return match self.quantifier {
                Quantifier::Single => self.if_exists || self.operator.is_negated,
                Quantifier::ForAllValues => true,
                Quantifier::ForAnyValue => self.if_exists,
            };
        };

        if self.quantifier == Quantifier::ForAllValues {
            actual.iter().all(|value| self.operator.accepts(value, &expected))
        } else {
            actual.iter().any(|value| self.operator.accepts(value, &expected))
        }
    }

    /// Returns the policy's values with their variables substituted. If the request has no value for a
    /// variable, the policy value that uses the variable is left out, so that it matches nothing.
    fn patterns(&self, context: ConditionContext<'_>) -> Vec<Pattern> {
        if !self.has_variables {
            return self.values.iter().map(|value| Pattern::new(value)).collect();
        }

        self.values
            .iter()
            .filter_map(|value| {
                Pattern::with_variables(value, |name| request_values(context, name)?.into_iter().next())
            })
            .collect()
    }
}

impl Operator {
    fn from_name(name: &str) -> Option<Self> {
        let (comparison, is_negated) = match name {
            "StringEquals" => (Comparison::Text, false),
            "StringNotEquals" => (Comparison::Text, true),
            "StringEqualsIgnoreCase" => (Comparison::TextIgnoringCase, false),
            "StringNotEqualsIgnoreCase" => (Comparison::TextIgnoringCase, true),
            "StringLike" => (Comparison::Pattern, false),
            "StringNotLike" => (Comparison::Pattern, true),
            "ArnLike" | "ArnEquals" => (Comparison::Arn, false),
            "ArnNotLike" | "ArnNotEquals" => (Comparison::Arn, true),
            "BinaryEquals" => (Comparison::Bytes, false),
            "NumericEquals" => (Comparison::Number(Order::Equal), false),
            "NumericNotEquals" => (Comparison::Number(Order::Equal), true),
            "NumericLessThan" => (Comparison::Number(Order::Less), false),
            "NumericLessThanEquals" => (Comparison::Number(Order::LessOrEqual), false),
            "NumericGreaterThan" => (Comparison::Number(Order::Greater), false),
            "NumericGreaterThanEquals" => (Comparison::Number(Order::GreaterOrEqual), false),
            "DateEquals" => (Comparison::Date(Order::Equal), false),
            "DateNotEquals" => (Comparison::Date(Order::Equal), true),
            "DateLessThan" => (Comparison::Date(Order::Less), false),
            "DateLessThanEquals" => (Comparison::Date(Order::LessOrEqual), false),
            "DateGreaterThan" => (Comparison::Date(Order::Greater), false),
            "DateGreaterThanEquals" => (Comparison::Date(Order::GreaterOrEqual), false),
            "Bool" => (Comparison::Boolean, false),
            "IpAddress" => (Comparison::Address, false),
            "NotIpAddress" => (Comparison::Address, true),
            "Null" => (Comparison::Absent, false),
            _ => return None,
        };
        Some(Self { comparison, is_negated })
    }

    /// Returns whether one value of the request satisfies the operator, given the policy's values.
    fn accepts(self, actual: &str, expected: &[Pattern]) -> bool {
        expected.iter().any(|pattern| self.comparison.holds(actual, pattern)) != self.is_negated
    }
}

impl Comparison {
    fn holds(self, actual: &str, expected: &Pattern) -> bool {
        match self {
            Self::Pattern => expected.matches(actual),
            Self::Arn => expected.matches_arn(actual),
            Self::Text => actual == expected.text(),
            Self::TextIgnoringCase | Self::Boolean => actual.eq_ignore_ascii_case(&expected.text()),
            Self::Bytes => Base64::decode_vec(&expected.text()).is_ok_and(|bytes| bytes == actual.as_bytes()),
            Self::Number(order) => order.holds(actual.parse::<f64>().ok(), expected.text().parse().ok()),
            Self::Date(order) => order.holds(Timestamp::read(actual), Timestamp::read(&expected.text())),
            Self::Address => is_in_network(actual, &expected.text()),
            // `Condition::holds` evaluates this operator without comparing values.
            Self::Absent => false,
        }
    }
}

impl Order {
    /// Compares two parsed values. The result is `false` if either value couldn't be parsed.
    fn holds<T: PartialOrd>(self, actual: Option<T>, expected: Option<T>) -> bool {
        let Some((actual, expected)) = actual.zip(expected) else { return false };
        match self {
            Self::Equal => actual == expected,
            Self::Less => actual < expected,
            Self::LessOrEqual => actual <= expected,
            Self::Greater => actual > expected,
            Self::GreaterOrEqual => actual >= expected,
        }
    }
}

/// Returns the request's values for a condition key, or `None` if there are none. Keys are case-insensitive.
fn request_values(context: ConditionContext<'_>, key: &str) -> Option<Vec<String>> {
    context(&key.to_ascii_lowercase()).filter(|values| !values.is_empty())
}

fn scalar_to_string(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        _ => None,
    }
}

/// Returns whether an IP address is in a network such as `10.0.0.0/8`. A network without a prefix length is a
/// single address.
fn is_in_network(address: &str, network: &str) -> bool {
    let (base, prefix_len) = match network.split_once('/') {
        Some((base, prefix_len)) => (base, Some(prefix_len)),
        None => (network, None),
    };

    let (differing_bits, width) = match (address.parse(), base.parse()) {
        (Ok(IpAddr::V4(address)), Ok(IpAddr::V4(base))) => {
            (u128::from(address.to_bits() ^ base.to_bits()), 32)
        }
        (Ok(IpAddr::V6(address)), Ok(IpAddr::V6(base))) => (address.to_bits() ^ base.to_bits(), 128),
        _ => return false,
    };

    match prefix_len.map_or(Ok(width), str::parse::<u32>) {
        Ok(prefix_len) if prefix_len <= width => {
            // Shift out the host bits. For an IPv6 prefix of length 0, the shift overflows: no bits remain.
            differing_bits.checked_shr(width - prefix_len).unwrap_or(0) == 0
        }
        _ => false,
    }
}
