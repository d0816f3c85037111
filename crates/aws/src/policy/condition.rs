//! Conditions of statements (AWS IAM User Guide, "IAM JSON policy elements: Condition operators":
//! <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_condition_operators.html>).

use std::net::IpAddr;

use base64ct::{Base64, Encoding};
use serde_json::Value;

use super::pattern::Pattern;
use super::{ConditionKey, Facts};
use crate::Timestamp;

/// A condition on one key.
#[derive(Debug)]
pub(super) struct Condition {
    /// As the policy has it.
    key: String,
    operator: Operator,
    /// Whether the condition also holds for requests without the key.
    if_exists: bool,
    quantifier: Quantifier,
    values: Vec<String>,
    /// Whether values can have variables.
    has_variables: bool,
}

/// Which values of the request must fit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Quantifier {
    /// The only one.
    One,
    All,
    Any,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Operator {
    compare: Compare,
    /// Whether it holds if no value fits.
    is_negated: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Compare {
    Text,
    TextIgnoringCase,
    Pattern,
    Arn,
    Bytes,
    Number(Order),
    Date(Order),
    Boolean,
    Address,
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

/// Reads the conditions of a statement. All of them must hold.
pub(super) fn read_all(condition: &Value, has_variables: bool) -> Result<Vec<Condition>, String> {
    let shape = || "has a Condition that isn't {\"OPERATOR\": {\"KEY\": VALUE}}".to_owned();
    let mut conditions = Vec::new();
    for (operator, keys) in condition.as_object().ok_or_else(shape)? {
        for (key, values) in keys.as_object().ok_or_else(shape)? {
            conditions.push(read(operator, key, values, has_variables)?);
        }
    }
    Ok(conditions)
}

fn read(operator: &str, key: &str, values: &Value, has_variables: bool) -> Result<Condition, String> {
    let unknown =
        || format!("has the unknown operator {operator:?} in a Condition: use one such as StringEquals");
    let (quantifier, name) = match operator.split_once(':') {
        None => (Quantifier::One, operator),
        Some(("ForAllValues", name)) => (Quantifier::All, name),
        Some(("ForAnyValue", name)) => (Quantifier::Any, name),
        Some(_) => return Err(unknown()),
    };
    let (name, if_exists) = name.strip_suffix("IfExists").map_or((name, false), |name| (name, true));
    let operator = Operator::named(name).ok_or_else(unknown)?;
    let values = match values {
        Value::Array(values) => values.iter().map(text).collect::<Option<Vec<_>>>(),
        value => text(value).map(|value| vec![value]),
    };
    let values = values.ok_or_else(|| {
        format!("has a Condition on {key:?} whose value isn't a string or a list of strings")
    })?;
    if let Compare::Date(_) = operator.compare
        && let Some(wrong) =
            values.iter().find(|value| !value.contains("${") && Timestamp::read(value).is_none())
    {
        return Err(format!(
            "has the invalid time {wrong:?} in a Condition: write it as 2026-12-31T23:59:59Z"
        ));
    }
    Ok(Condition { key: key.to_owned(), operator, if_exists, quantifier, values, has_variables })
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        _ => None,
    }
}

impl Operator {
    fn named(name: &str) -> Option<Self> {
        let (compare, is_negated) = match name {
            "StringEquals" => (Compare::Text, false),
            "StringNotEquals" => (Compare::Text, true),
            "StringEqualsIgnoreCase" => (Compare::TextIgnoringCase, false),
            "StringNotEqualsIgnoreCase" => (Compare::TextIgnoringCase, true),
            "StringLike" => (Compare::Pattern, false),
            "StringNotLike" => (Compare::Pattern, true),
            "ArnLike" | "ArnEquals" => (Compare::Arn, false),
            "ArnNotLike" | "ArnNotEquals" => (Compare::Arn, true),
            "BinaryEquals" => (Compare::Bytes, false),
            "NumericEquals" => (Compare::Number(Order::Equal), false),
            "NumericNotEquals" => (Compare::Number(Order::Equal), true),
            "NumericLessThan" => (Compare::Number(Order::Less), false),
            "NumericLessThanEquals" => (Compare::Number(Order::LessOrEqual), false),
            "NumericGreaterThan" => (Compare::Number(Order::Greater), false),
            "NumericGreaterThanEquals" => (Compare::Number(Order::GreaterOrEqual), false),
            "DateEquals" => (Compare::Date(Order::Equal), false),
            "DateNotEquals" => (Compare::Date(Order::Equal), true),
            "DateLessThan" => (Compare::Date(Order::Less), false),
            "DateLessThanEquals" => (Compare::Date(Order::LessOrEqual), false),
            "DateGreaterThan" => (Compare::Date(Order::Greater), false),
            "DateGreaterThanEquals" => (Compare::Date(Order::GreaterOrEqual), false),
            "Bool" => (Compare::Boolean, false),
            "IpAddress" => (Compare::Address, false),
            "NotIpAddress" => (Compare::Address, true),
            "Null" => (Compare::Absent, false),
            _ => return None,
        };
        Some(Self { compare, is_negated })
    }

    /// Returns whether one value of the request fits the condition's values.
    fn fits(self, found: &str, values: &[Pattern]) -> bool {
        values.iter().any(|value| self.compare.holds(found, value)) != self.is_negated
    }
}

impl Compare {
    fn holds(self, found: &str, pattern: &Pattern) -> bool {
        let value = match self {
            Self::Pattern => return pattern.matches(found),
            Self::Arn => return pattern.matches_arn(found),
            _ => pattern.text(),
        };
        match self {
            Self::Text => found == value,
            Self::TextIgnoringCase | Self::Boolean => found.eq_ignore_ascii_case(&value),
            Self::Bytes => Base64::decode_vec(&value).is_ok_and(|bytes| bytes == found.as_bytes()),
            Self::Number(order) => match (found.parse::<f64>(), value.parse::<f64>()) {
                (Ok(found), Ok(value)) => order.holds(&found, &value),
                _ => false,
            },
            Self::Date(order) => match (Timestamp::read(found), Timestamp::read(&value)) {
                (Some(found), Some(value)) => order.holds(&found, &value),
                _ => false,
            },
            Self::Address => is_in(found, &value),
            Self::Pattern | Self::Arn | Self::Absent => false,
        }
    }
}

impl Order {
    fn holds<T: PartialOrd>(self, found: &T, value: &T) -> bool {
        match self {
            Self::Equal => found == value,
            Self::Less => found < value,
            Self::LessOrEqual => found <= value,
            Self::Greater => found > value,
            Self::GreaterOrEqual => found >= value,
        }
    }
}

impl Condition {
    /// Returns what the condition is about. `statement` names its statement.
    pub(super) fn key<'a>(&'a self, statement: &'a str) -> ConditionKey<'a> {
        ConditionKey { name: &self.key, statement, is_for_all: self.quantifier == Quantifier::All }
    }

    pub(super) fn holds(&self, facts: Facts<'_>) -> bool {
        let values_of = |key: &str| facts(&key.to_ascii_lowercase()).filter(|values| !values.is_empty());
        let found = values_of(&self.key);
        if self.operator.compare == Compare::Absent {
            let wants_absent = self.values.iter().any(|value| value.eq_ignore_ascii_case("true"));
            return found.is_none() == wants_absent;
        }
        let value_of = |name: &str| values_of(name)?.into_iter().next();
        // A value with a variable that the request doesn't have equals nothing.
        let values: Vec<_> = match self.has_variables {
            true => self.values.iter().filter_map(|value| Pattern::with_variables(value, value_of)).collect(),
            false => self.values.iter().map(|value| Pattern::new(value)).collect(),
        };
        match (found, self.quantifier) {
            (None, Quantifier::Any) => self.if_exists,
            (None, Quantifier::All) => true,
            (None, Quantifier::One) => self.if_exists || self.operator.is_negated,
            (Some(found), Quantifier::All) => found.iter().all(|found| self.operator.fits(found, &values)),
            (Some(found), _) => found.iter().any(|found| self.operator.fits(found, &values)),
        }
    }
}

/// Returns whether an address is in a range such as `10.0.0.0/8`.
fn is_in(address: &str, range: &str) -> bool {
    let (start, bits) = range.split_once('/').map_or((range, None), |(start, bits)| (start, Some(bits)));
    let (Ok(address), Ok(start)) = (address.parse::<IpAddr>(), start.parse::<IpAddr>()) else { return false };
    let (address, start, width) = match (address, start) {
        (IpAddr::V4(address), IpAddr::V4(start)) => {
            (u128::from(u32::from(address)), u128::from(u32::from(start)), 32)
        }
        (IpAddr::V6(address), IpAddr::V6(start)) => (u128::from(address), u128::from(start), 128),
        _ => return false,
    };
    match bits.map_or(Ok(width), str::parse::<u32>) {
        Ok(bits) if bits <= width => (address ^ start).checked_shr(width - bits).unwrap_or(0) == 0,
        _ => false,
    }
}
