//! The JSON form of a [`CallRecord`]. A recording of calls is a file with one such object on each line.
//!
//! A record stores some of its details as *pseudo-arguments*, which are entries with reserved names in its
//! list of arguments. In JSON, they become members of the line itself instead of members of `arguments`.

use serde::ser::{Serialize, SerializeMap, Serializer};
use strongroom_model::DateTime;

use crate::calls::{Argument, CallRecord, HANDLES, INHERITED, NO_FORECAST, TWIN, TemplateValue};

/// The names of the pseudo-arguments.
const PSEUDO_ARGUMENTS: [&str; 4] = [TWIN, NO_FORECAST, HANDLES, INHERITED];

/// One line of a recording: a call's record, and the name under which the call's stack trace was saved, if
/// any.
#[derive(Clone, Copy, Debug)]
pub struct CallLine<'a>(pub &'a CallRecord, pub Option<&'a str>);

impl Serialize for CallLine<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(record, stack) = *self;
        let mut line = serializer.serialize_map(None)?;

        line.serialize_entry("time", &recorded_time(record.time))?;
        line.serialize_entry("process", &record.process)?;
        line.serialize_entry("thread", &record.thread)?;
        line.serialize_entry("function", &record.function)?;
        line.serialize_entry("arguments", &JsonArguments(&record.arguments))?;
        line.serialize_entry("result", &record.result.to_string())?;
        line.serialize_entry("duration_us", &record.duration)?;

        serialize_optional(&mut line, "node", record.node.map(|node| node.0))?;
        serialize_optional(&mut line, "cloudhsm", record.cloudhsm.map(|code| code.to_string()))?;
        serialize_pseudo_arguments(&mut line, record)?;
        serialize_optional(&mut line, "program", record.program.as_ref())?;

        let context = &record.context;
        serialize_optional(&mut line, "nth", context.nth)?;
        serialize_optional(&mut line, "process_number", context.process)?;
        serialize_optional(&mut line, "session_number", context.session)?;
        serialize_optional(&mut line, "mechanism", record.mechanism.map(|mechanism| mechanism.to_string()))?;
        serialize_optional(&mut line, "key", context.key.as_ref())?;
        serialize_optional(&mut line, "plan", context.plan.as_ref())?;
        serialize_optional(&mut line, "fault", context.fault)?;
        serialize_optional(&mut line, "stack", stack)?;
        line.end()
    }
}

/// Adds a member to the line, unless `value` is `None`.
fn serialize_optional<M: SerializeMap>(
    line: &mut M,
    name: &str,
    value: Option<impl Serialize>,
) -> Result<(), M::Error> {
    match value {
        Some(value) => line.serialize_entry(name, &value),
        None => Ok(()),
    }
}

/// Adds a member to the line for each of the [`PSEUDO_ARGUMENTS`] that the record has.
fn serialize_pseudo_arguments<M: SerializeMap>(line: &mut M, record: &CallRecord) -> Result<(), M::Error> {
    serialize_optional(line, NO_FORECAST, arguments_named(record, NO_FORECAST).next())?;

    // These two can occur several times, so they become arrays.
    for name in [TWIN, HANDLES] {
        let values: Vec<_> = arguments_named(record, name).collect();
        if !values.is_empty() {
            line.serialize_entry(name, &values)?;
        }
    }

    if arguments_named(record, INHERITED).next().is_some() {
        line.serialize_entry(INHERITED, &true)?;
    }
    Ok(())
}

fn arguments_named<'a>(record: &'a CallRecord, name: &str) -> impl Iterator<Item = JsonArgument<'a>> {
    let matching = record.arguments.iter().filter(move |(argument_name, _)| argument_name == name);
    matching.map(|(_, value)| JsonArgument(value))
}

/// Serializes a call's real arguments as a map from name to value.
struct JsonArguments<'a>(&'a [(String, Argument)]);

impl Serialize for JsonArguments<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let real_arguments = self.0.iter().filter(|(name, _)| !PSEUDO_ARGUMENTS.contains(&name.as_str()));
        serializer.collect_map(real_arguments.map(|(name, value)| (name, JsonArgument(value))))
    }
}

/// Serializes an argument as a bare value, without the name of its variant.
struct JsonArgument<'a>(&'a Argument);

impl Serialize for JsonArgument<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Argument::Number(number) => serializer.serialize_u64(*number),
            Argument::Text(text) => serializer.serialize_str(text),
            Argument::Null => serializer.serialize_none(),
            Argument::Template(attributes) => {
                let entries = attributes.iter().map(|(name, value)| (name, JsonAttribute(value.as_ref())));
                serializer.collect_map(entries)
            }
        }
    }
}

/// Serializes a template's attribute as a bare value. An attribute whose value was withheld becomes `null`.
struct JsonAttribute<'a>(Option<&'a TemplateValue>);

impl Serialize for JsonAttribute<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            None => serializer.serialize_none(),
            Some(TemplateValue::Bool(value)) => serializer.serialize_bool(*value),
            Some(TemplateValue::Number(value)) => serializer.serialize_u64(*value),
            Some(TemplateValue::Text(value)) => serializer.serialize_str(value),
        }
    }
}

/// Formats microseconds since the Unix epoch as an RFC 3339 timestamp in UTC.
pub fn recorded_time(micros: u64) -> String {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(micros / 1_000_000);
    format!("{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:06}Z", micros % 1_000_000)
}
