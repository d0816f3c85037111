//! Parses a fault plan from TOML. A single error makes the whole plan invalid.
//!
//! A plan has an optional `seed` and a list of `[[fault]]` tables. The members (TOML keys) of a fault are its
//! conditions, one action, and options. `docs/reference/fault-plans.md` describes each member.

use std::ops::Range;
use std::time::Duration;

use strongroom_model::{AwsService, MechanismType, NodeId, ReturnCode, UnusualAnswer, UserName};
use toml::de::{DeTable, DeValue};

use crate::consistency;
use crate::members::{
    ACTIONS, ATTEMPTS, BURST, DURATION, MESSAGE, ONWARDS, PKCS11_CONDITIONS, PLAN_MEMBERS, fault_members,
};
use crate::names::{self, NameError};
use crate::plan::{
    Action, Conditions, Delay, DropPoint, Event, Fault, Forgotten, MAX_FAULTS, MAX_PLAN, Nodes, Place, Plan,
    Resource,
};
use crate::source::{InvalidPlan, Source, Value, parse_duration};

/// The seed of a plan that doesn't set one.
const DEFAULT_SEED: u64 = 0;
/// The maximum value of `probability`.
const MAX_PROBABILITY: f64 = 1.0;
/// The maximum value of `rate`, in calls per second.
const MAX_RATE: f64 = 1e9;
/// The maximum offset of a `clock` event, about a century. The limit keeps sums of times from overflowing.
const MAX_CLOCK_OFFSET_SECONDS: i64 = 100 * 366 * 86_400;

/// A string from a plan, with its byte range for error messages.
type SpannedString = (String, Range<usize>);

/// One `[[fault]]` table of a plan. The methods that read a member return `None` if the member is missing.
struct FaultTable<'a, 't> {
    source: &'a Source<'t>,
    table: &'a DeTable<'t>,
}

impl Plan {
    /// Parses a plan from the content of a TOML file.
    ///
    /// # Errors
    ///
    /// Returns the first error in the plan, with its line and column.
    pub fn parse(bytes: &[u8]) -> Result<Self, InvalidPlan> {
        if bytes.len() > MAX_PLAN {
            let message = format!("the plan has {} bytes; the limit is {MAX_PLAN}", bytes.len());
            return Err(error_at_start(message));
        }

        let text =
            strongroom_text::decode(bytes).map_err(|error| error_at_start(format!("the plan {error}")))?;
        let source = Source::new(&text);
        let document = DeTable::parse(&text).map_err(|error| {
            source.error(&error.span().unwrap_or_default(), error.message().replace('\n', ", "))
        })?;
        let table = document.get_ref();
        check_top_level(&source, table)?;

        let seed =
            table.get("seed").map_or(Ok(DEFAULT_SEED), |value| source.non_negative_integer("seed", value))?;
        let faults = match table.get("fault") {
            Some(value) => parse_faults(&source, value)?,
            None => Vec::new(),
        };
        Ok(Self { seed, faults })
    }
}

/// Returns an error about the file as a whole.
fn error_at_start(message: String) -> InvalidPlan {
    InvalidPlan { place: Place { line: 1, column: 1 }, message }
}

/// Checks the top-level members of a plan. A fault's member at that level gets its own hint, because the user
/// has most likely omitted the `[[fault]]` header.
fn check_top_level(source: &Source<'_>, table: &DeTable<'_>) -> Result<(), InvalidPlan> {
    for (name, _) in table {
        if fault_members().any(|member| member == name.get_ref()) {
            let message =
                format!("`{}` belongs to a fault: write [[fault]] on the line above", name.get_ref());
            return Err(source.error(&name.span(), message));
        }
    }

    source.check_members(table, &PLAN_MEMBERS)
}

fn parse_faults<'t>(source: &Source<'t>, value: Value<'_, 't>) -> Result<Vec<Fault>, InvalidPlan> {
    let DeValue::Array(entries) = value.get_ref() else {
        return Err(source.error(&value.span(), "write [[fault]] with two brackets on each side"));
    };
    if entries.len() > MAX_FAULTS {
        let message = format!("the plan has {} faults; the limit is {MAX_FAULTS}", entries.len());
        return Err(source.error(&value.span(), message));
    }

    entries.iter().zip(1..).map(|(entry, number)| parse_fault(source, entry, number)).collect()
}

fn parse_fault<'t>(source: &Source<'t>, entry: Value<'_, 't>, number: usize) -> Result<Fault, InvalidPlan> {
    let DeValue::Table(table) = entry.get_ref() else {
        return Err(source.error(&entry.span(), "a fault must be a table"));
    };
    source.check_members(table, &fault_members().collect::<Vec<_>>())?;

    let members = FaultTable { source, table };
    let mut when = members.conditions()?;
    let delay = table.get("delay").map(|value| parse_delay(source, value)).transpose()?;
    let action = members.action(&when)?;
    if let Some(Action::Answer(answer)) = action {
        when.functions = members.functions_for_answer(answer, when.functions);
    }

    let fault = Fault {
        number,
        line: source.place(entry.span().start).line,
        text: members.to_single_line(),
        places: members.places(),
        when,
        delay,
        action,
        onwards: table.get(ONWARDS).map_or(Ok(false), |value| source.boolean(ONWARDS, value))?,
        burst: members.positive_integer(BURST)?,
        attempts: members.positive_integer(ATTEMPTS)?,
        exception_message: members.string(MESSAGE)?,
    };

    consistency::check(&fault, table).map_err(|conflict| {
        let member = conflict.member.and_then(|name| table.get(name));
        source.error(&member.unwrap_or(entry).span(), conflict.message)
    })?;
    Ok(fault)
}

impl FaultTable<'_, '_> {
    fn conditions(&self) -> Result<Conditions, InvalidPlan> {
        let Self { source, table } = self;
        let function_names = self.strings("function")?;
        let mechanism_names = self.strings("mechanism")?;

        Ok(Conditions {
            functions: resolve_functions(source, &function_names)?,
            mechanisms: resolve_mechanisms(source, &mechanism_names)?,
            user: table.get("user").map(|value| parse_user(source, value)).transpose()?,
            key: self.string("key")?,
            node: table.get("node").map(|value| parse_node(source, "node", value)).transpose()?,
            process: self.positive_integer("process")?,
            session: self.positive_integer("session")?,
            idle: self.duration("idle")?,
            nth: self.positive_integers("nth")?,
            every: self.positive_integer("every")?,
            probability: table
                .get("probability")
                .map(|value| source.number("probability", value, MAX_PROBABILITY))
                .transpose()?,
            times: self.positive_integer("times")?,
            from: self.duration("from")?,
            until: self.duration("until")?,
        })
    }

    /// Reads the fault's action, not counting `delay`. Fails if the fault has more than one action.
    fn action(&self, when: &Conditions) -> Result<Option<Action>, InvalidPlan> {
        let mut actions = ACTIONS
            .into_iter()
            .filter(|name| *name != "delay")
            .filter_map(|name| Some((name, self.table.get(name)?)));

        let Some((name, value)) = actions.next() else { return Ok(None) };
        if let Some((second_name, second_value)) = actions.next() {
            let message =
                format!("`{name}` and `{second_name}` can't be in one fault: write two [[fault]] tables");
            return Err(self.source.error(&second_value.span(), message));
        }

        let lasts = self.duration(DURATION)?;
        parse_action(self.source, name, value, when, lasts).map(Some)
    }

    /// Narrows the `named` functions of a fault to those that can produce `answer`. If the fault names no
    /// function, returns all that can, except for AWS operations if the fault has a PKCS#11-only condition.
    ///
    /// If none of the named functions can produce the answer, the list is returned unchanged, so that
    /// [`consistency::check`] reports the error.
    fn functions_for_answer(&self, answer: UnusualAnswer, named: Vec<&'static str>) -> Vec<&'static str> {
        let mut suitable = names::functions_with_answer(answer);
        if !named.is_empty() {
            suitable.retain(|function| named.contains(function));
        } else if PKCS11_CONDITIONS.iter().any(|name| self.table.contains_key(*name)) {
            suitable.retain(|function| AwsService::of(function).is_none());
        }

        if suitable.is_empty() { named } else { suitable }
    }

    /// Returns the members in their original order and spelling, joined into one line.
    fn to_single_line(&self) -> String {
        let mut members: Vec<_> = self.table.iter().collect();
        members.sort_by_key(|(name, _)| name.span().start);

        let mut assignments = Vec::new();
        for (name, value) in members {
            let words: Vec<_> = self.source.slice(value.span()).split_whitespace().collect();
            assignments.push(format!("{} = {}", name.get_ref(), words.join(" ")));
        }
        assignments.join(", ")
    }

    /// Returns the name of each member with the position of its value.
    fn places(&self) -> Vec<(String, Place)> {
        self.table
            .iter()
            .map(|(name, value)| (name.get_ref().to_string(), self.source.place(value.span().start)))
            .collect()
    }

    fn string(&self, name: &str) -> Result<Option<String>, InvalidPlan> {
        self.table.get(name).map(|value| self.source.string(name, value).map(str::to_owned)).transpose()
    }

    /// Reads a member that is a string or a list of strings. A missing member is an empty list.
    fn strings(&self, name: &str) -> Result<Vec<SpannedString>, InvalidPlan> {
        let Some(value) = self.table.get(name) else { return Ok(Vec::new()) };
        self.source.one_or_many(value, |item| Ok((self.source.string(name, item)?.to_owned(), item.span())))
    }

    fn positive_integer(&self, name: &str) -> Result<Option<u64>, InvalidPlan> {
        self.table.get(name).map(|value| self.source.positive_integer(name, value)).transpose()
    }

    /// Reads a member that is a positive integer or a list of such integers. A missing member is an empty
    /// list.
    fn positive_integers(&self, name: &str) -> Result<Vec<u64>, InvalidPlan> {
        let Some(value) = self.table.get(name) else { return Ok(Vec::new()) };
        self.source.one_or_many(value, |item| self.source.positive_integer(name, item))
    }

    fn duration(&self, name: &str) -> Result<Option<Duration>, InvalidPlan> {
        self.table.get(name).map(|value| self.source.duration(name, value)).transpose()
    }
}

/// Looks up function names, and expands patterns such as `C_Sign*`.
fn resolve_functions(
    source: &Source<'_>,
    patterns: &[SpannedString],
) -> Result<Vec<&'static str>, InvalidPlan> {
    let mut functions = Vec::new();
    for (pattern, span) in patterns {
        functions.extend(names::find_functions(pattern).map_err(|error| source.error(span, error))?);
    }
    Ok(functions)
}

fn resolve_mechanisms(
    source: &Source<'_>,
    mechanisms: &[SpannedString],
) -> Result<Vec<MechanismType>, InvalidPlan> {
    mechanisms
        .iter()
        .map(|(name, span)| names::find_mechanism(name).map_err(|error| source.error(span, error)))
        .collect()
}

fn parse_user(source: &Source<'_>, value: Value<'_, '_>) -> Result<String, InvalidPlan> {
    match source.string("user", value)?.trim().parse::<UserName>() {
        Ok(name) => Ok(name.to_string()),
        Err(error) => Err(source.error(&value.span(), error.message)),
    }
}

fn parse_node(source: &Source<'_>, name: &str, value: Value<'_, '_>) -> Result<NodeId, InvalidPlan> {
    let number = source.non_negative_integer(name, value)?;
    u16::try_from(number)
        .map(NodeId)
        .map_err(|_| source.error(&value.span(), format!("there is no node {number}")))
}

/// Parses the nodes that an event affects: one node number, a list of numbers, or `"all"`.
fn parse_nodes(source: &Source<'_>, name: &str, value: Value<'_, '_>) -> Result<Nodes, InvalidPlan> {
    if let DeValue::String(keyword) = value.get_ref() {
        if keyword.trim().eq_ignore_ascii_case("all") {
            return Ok(Nodes::All);
        }
        let message = format!("`{name}` must be the number of a node, a list such as [0, 1], or \"all\"");
        return Err(source.error(&value.span(), message));
    }

    let mut nodes = source.one_or_many(value, |item| parse_node(source, name, item))?;
    nodes.sort_unstable();
    nodes.dedup();
    Ok(Nodes::Listed(nodes))
}

/// Parses a delay: a fixed duration, a range such as `["10ms", "100ms"]`, or a table with `median` and `p99`.
fn parse_delay(source: &Source<'_>, value: Value<'_, '_>) -> Result<Delay, InvalidPlan> {
    let span = value.span();
    match value.get_ref() {
        DeValue::Array(bounds) => {
            let [min, max] = &bounds[..] else {
                let message = "a range of delays needs a minimum and a maximum: [\"10ms\", \"100ms\"]";
                return Err(source.error(&span, message));
            };

            let min = source.duration("delay", min)?;
            let max = source.duration("delay", max)?;
            if min > max {
                return Err(source.error(&span, "the first duration in `delay` must be the shorter one"));
            }
            Ok(Delay::Uniform(min, max))
        }
        DeValue::Table(table) => {
            source.check_members(table, &["median", "p99"])?;
            let Some((median, p99)) = table.get("median").zip(table.get("p99")) else {
                let message =
                    "a distribution needs both `median` and `p99`: { median = \"20ms\", p99 = \"500ms\" }";
                return Err(source.error(&span, message));
            };

            let median = source.duration("median", median)?;
            let p99 = source.duration("p99", p99)?;
            if median.is_zero() || median > p99 {
                return Err(source.error(&span, "`median` must be above 0 and at most `p99`"));
            }
            Ok(Delay::LongTail { median, p99 })
        }
        _ => source.duration("delay", value).map(Delay::Fixed),
    }
}

/// Parses the value of the action member `name`. `lasts` is the value of the fault's `for` member, which only
/// events use.
fn parse_action(
    source: &Source<'_>,
    name: &str,
    value: Value<'_, '_>,
    when: &Conditions,
    lasts: Option<Duration>,
) -> Result<Action, InvalidPlan> {
    match name {
        "return" => parse_return(source, value, when),
        "hang" => source.duration(name, value).map(Action::Hang),
        "drop" => source
            .keyword(name, value, &[("before", DropPoint::Before), ("after", DropPoint::After)])
            .map(Action::Drop),
        "rate" => source.number(name, value, MAX_RATE).map(Action::Rate),
        "forget" => {
            let keywords = [
                ("key", Forgotten::Key),
                ("handles", Forgotten::Handles),
                ("user", Forgotten::User),
                ("login", Forgotten::Login),
                ("session-keys", Forgotten::SessionKeys),
                ("sessions", if when.idle.is_some() { Forgotten::IdleSession } else { Forgotten::Sessions }),
                ("clients", Forgotten::Clients),
            ];
            source.keyword(name, value, &keywords).map(Action::Forget)
        }
        "full" => {
            let keywords = [
                ("sessions", Action::Full(Resource::Sessions)),
                ("keys", Action::Full(Resource::Keys)),
                ("disk", Action::Event { event: Event::FullDisk, lasts }),
                ("audit-log", Action::Event { event: Event::FullAuditLog, lasts }),
            ];
            source.keyword(name, value, &keywords)
        }
        "answer" => {
            let keywords = UnusualAnswer::ALL.map(|answer| (answer.name(), answer));
            source.keyword(name, value, &keywords).map(Action::Answer)
        }
        _ => parse_event(source, name, value).map(|event| Action::Event { event, lasts }),
    }
}

/// Parses the value of an action member that always defines an event.
fn parse_event(source: &Source<'_>, name: &str, value: Value<'_, '_>) -> Result<Event, InvalidPlan> {
    match name {
        "stop" => parse_nodes(source, name, value).map(Event::Stop),
        "disconnect" => parse_nodes(source, name, value).map(Event::Disconnect),
        "clock" => parse_clock_offset(source, value).map(Event::Clock),
        "remove_token" => match value.get_ref() {
            DeValue::Boolean(true) => Ok(Event::RemoveToken),
            _ => Err(source.error(&value.span(), "`remove_token` must be true; otherwise, remove it")),
        },
        // The only remaining action is `damage`.
        _ => source.keyword(name, value, &[("backup", Event::DamageBackup)]),
    }
}

/// Parses the value of `return`: a PKCS#11 return code, by name or number, or the name of an AWS exception.
fn parse_return(source: &Source<'_>, value: Value<'_, '_>, when: &Conditions) -> Result<Action, InvalidPlan> {
    // Vendor-defined return codes have no names in Strongroom, so a plan gives them as numbers.
    if matches!(value.get_ref(), DeValue::Integer(_)) {
        return source.positive_integer("return", value).map(|code| Action::Return(ReturnCode(code)));
    }

    let name = source.string("return", value)?;

    // The name may be a PKCS#11 return code or an AWS exception, so try both. `consistency::check` later
    // rejects a kind that doesn't fit the fault's functions. The fitting kind is tried first, and its error
    // is kept, because that error suggests a usable name.
    let action = if when.aws_function().is_some() {
        throw_action(name).or_else(|error| return_action(name).or(Err(error)))
    } else {
        return_action(name).or_else(|error| throw_action(name).or(Err(error)))
    };
    action.map_err(|error| source.error(&value.span(), error))
}

fn return_action(code: &str) -> Result<Action, NameError> {
    names::find_return_code(code).map(Action::Return)
}

fn throw_action(exception: &str) -> Result<Action, NameError> {
    names::find_exception(exception).map(Action::Throw)
}

/// Parses the offset of a `clock` event, such as `"+10m"` or `"-1h"`, into seconds.
fn parse_clock_offset(source: &Source<'_>, value: Value<'_, '_>) -> Result<i64, InvalidPlan> {
    let text = source.string("clock", value)?.trim();
    let (sign, magnitude) = match text.strip_prefix('-') {
        Some(magnitude) => (-1, magnitude),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };

    if let Some(magnitude) = parse_duration(magnitude)
        && let Ok(seconds @ 1..=MAX_CLOCK_OFFSET_SECONDS) = i64::try_from(magnitude.as_secs())
    {
        return Ok(sign * seconds);
    }

    let message = "`clock` must be an offset of at least 1 s: \"+10m\", \"-1h\" or \"+8d\"";
    Err(source.error(&value.span(), message))
}
