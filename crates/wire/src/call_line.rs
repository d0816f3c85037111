//! The form of a call's record in a recording: an object with members that people and programs can read.

use serde::ser::{Serialize, SerializeMap, Serializer};
use strongroom_model::DateTime;

use crate::calls::{Argument, CallRecord, HANDLES, INHERITED, NO_FORECAST, TWIN, TemplateValue};

/// A record and the name of its stack, to be written as a line of JSON.
#[derive(Clone, Copy, Debug)]
pub struct CallLine<'a>(pub &'a CallRecord, pub Option<&'a str>);

impl Serialize for CallLine<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let CallRecord { time, duration, process, thread, function, arguments, result, facts, .. } = self.0;
        let mut line = to.serialize_map(None)?;
        line.serialize_entry("time", &recorded_time(*time))?;
        line.serialize_entry("process", process)?;
        line.serialize_entry("thread", thread)?;
        line.serialize_entry("function", function)?;
        line.serialize_entry("arguments", &Arguments(arguments))?;
        line.serialize_entry("result", &result.to_string())?;
        line.serialize_entry("duration_us", duration)?;
        if_known(&mut line, "node", self.0.node.map(|node| node.0))?;
        if_known(&mut line, "cloudhsm", self.0.cloudhsm.map(|code| code.to_string()))?;
        let reason = arguments.iter().find(|(name, _)| name == NO_FORECAST);
        if_known(&mut line, NO_FORECAST, reason.map(|(_, text)| Value(text)))?;
        for list in [TWIN, HANDLES] {
            let items = arguments.iter().filter(|(name, _)| name == list);
            let items: Vec<_> = items.map(|(_, item)| Value(item)).collect();
            if_known(&mut line, list, Some(items).filter(|items| !items.is_empty()))?;
        }
        if_known(&mut line, INHERITED, arguments.iter().any(|(name, _)| name == INHERITED).then_some(true))?;
        if_known(&mut line, "program", self.0.program.as_ref())?;
        if_known(&mut line, "nth", facts.nth)?;
        if_known(&mut line, "process_number", facts.process)?;
        if_known(&mut line, "session_number", facts.session)?;
        if_known(&mut line, "mechanism", self.0.mechanism.map(|mechanism| mechanism.to_string()))?;
        if_known(&mut line, "key", facts.key.as_ref())?;
        if_known(&mut line, "plan", facts.plan.as_ref())?;
        if_known(&mut line, "fault", facts.fault)?;
        if_known(&mut line, "stack", self.1)?;
        line.end()
    }
}

fn if_known<M: SerializeMap>(
    line: &mut M,
    name: &str,
    value: Option<impl Serialize>,
) -> Result<(), M::Error> {
    value.map_or(Ok(()), |value| line.serialize_entry(name, &value))
}

struct Arguments<'a>(&'a [(String, Argument)]);

impl Serialize for Arguments<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(
            self.0
                .iter()
                .filter(|(name, _)| ![TWIN, NO_FORECAST, HANDLES, INHERITED].contains(&name.as_str()))
                .map(|(name, value)| (name, Value(value))),
        )
    }
}

struct Value<'a>(&'a Argument);

impl Serialize for Value<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Argument::Number(number) => to.serialize_u64(*number),
            Argument::Text(text) => to.serialize_str(text),
            Argument::Null => to.serialize_none(),
            Argument::Template(attributes) => {
                to.collect_map(attributes.iter().map(|(name, value)| (name, Attribute(value.as_ref()))))
            }
        }
    }
}

struct Attribute<'a>(Option<&'a TemplateValue>);

impl Serialize for Attribute<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            None => to.serialize_none(),
            Some(TemplateValue::Bool(value)) => to.serialize_bool(*value),
            Some(TemplateValue::Number(value)) => to.serialize_u64(*value),
            Some(TemplateValue::Text(value)) => to.serialize_str(value),
        }
    }
}

/// Writes microseconds since 1970 as RFC 3339 does.
pub fn recorded_time(time: u64) -> String {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(time / 1_000_000);
    format!("{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:06}Z", time % 1_000_000)
}
