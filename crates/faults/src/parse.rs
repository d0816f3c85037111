//! Reads a plan. A plan with a mistake is refused as a whole.

use std::time::Duration;

use strongroom_model::{AwsService, NodeId, ReturnCode, UnusualAnswer, UserName};
use toml::de::{DeTable, DeValue};

use crate::consistency::{PKCS11_CONDITIONS, check};
use crate::names;
use crate::plan::{
    Action, Break, Conditions, Delay, Event, Fault, Forgotten, MAX_FAULTS, MAX_PLAN, Nodes, Place, Plan,
    Resource,
};
use crate::source::{Found, InvalidPlan, Text, duration};

/// The members of a plan.
const OF_PLAN: [&str; 2] = ["seed", "fault"];
/// The members that say when a fault happens.
const CONDITIONS: [&str; 14] = [
    "function",
    "mechanism",
    "user",
    "key",
    "node",
    "process",
    "session",
    "idle",
    "nth",
    "every",
    "probability",
    "times",
    "from",
    "until",
];
/// The members that say what happens. A fault has one of them.
pub const ACTIONS: [&str; 13] = [
    "return",
    "hang",
    "drop",
    "rate",
    "forget",
    "full",
    "answer",
    "stop",
    "disconnect",
    "clock",
    "remove_token",
    "damage",
    "delay",
];
/// The length of an event.
pub(crate) const LASTS: &str = "for";
/// Makes a fault happen to all later calls, too.
pub(crate) const ONWARDS: &str = "onwards";
/// Makes a fault happen to several calls in a row.
pub(crate) const BURST: &str = "burst";
/// Limits a fault to the first attempts of an AWS call.
pub(crate) const ATTEMPTS: &str = "attempts";
/// The message of an AWS exception.
pub(crate) const MESSAGE: &str = "message";

/// What [`Action::Full`] can name. The last two are events.
const RESOURCES: [&str; 4] = ["sessions", "keys", "disk", "audit-log"];

impl Plan {
    /// Reads a plan.
    ///
    /// # Errors
    ///
    /// The first mistake, with its line and column.
    pub fn parse(bytes: &[u8]) -> Result<Self, InvalidPlan> {
        let start = Place { line: 1, column: 1 };
        let at_start = |message: String| InvalidPlan { place: start, message };
        if bytes.len() > MAX_PLAN {
            return Err(at_start(format!("the plan has {} bytes; {MAX_PLAN} are allowed", bytes.len())));
        }
        let text = strongroom_text::decode(bytes).map_err(|why| at_start(format!("the plan {why}")))?;
        let text = Text::new(&text);
        let parsed = DeTable::parse(text.text).map_err(|error| {
            text.problem(&error.span().unwrap_or_default(), error.message().replace('\n', ", "))
        })?;
        let table = parsed.get_ref();
        let of_fault = |name: &str| fault_members().any(|known| known == name);
        if let Some((name, _)) = table.iter().find(|(name, _)| of_fault(name.get_ref())) {
            let message =
                format!("`{}` belongs to a fault: write [[fault]] on the line above", name.get_ref());
            return Err(text.problem(&name.span(), message));
        }
        text.check_members(table, &OF_PLAN)?;
        let seed = table.get("seed").map_or(Ok(0), |value| text.integer("seed", value, 0))?;
        let Some(faults) = table.get("fault") else {
            return Ok(Self { seed, faults: Vec::new() });
        };
        let DeValue::Array(entries) = faults.get_ref() else {
            return Err(text.problem(&faults.span(), "write [[fault]] with two brackets on each side"));
        };
        if entries.len() > MAX_FAULTS {
            let message = format!("the plan has {} faults; {MAX_FAULTS} are allowed", entries.len());
            return Err(text.problem(&faults.span(), message));
        }
        let faults = entries
            .iter()
            .zip(1..)
            .map(|(entry, number)| fault(&text, entry, number))
            .collect::<Result<_, _>>()?;
        Ok(Self { seed, faults })
    }
}

fn fault_members() -> impl Iterator<Item = &'static str> {
    CONDITIONS.into_iter().chain(ACTIONS).chain([LASTS, ONWARDS, BURST, ATTEMPTS, MESSAGE])
}

fn fault(text: &Text<'_>, entry: Found<'_, '_>, number: usize) -> Result<Fault, InvalidPlan> {
    let DeValue::Table(table) = entry.get_ref() else {
        return Err(text.problem(&entry.span(), "a fault is a table"));
    };
    let known: Vec<_> = fault_members().collect();
    text.check_members(table, &known)?;
    let mut when = conditions(text, table)?;
    let delay = table.get("delay").map(|value| delay(text, value)).transpose()?;
    let mut given = ACTIONS.iter().filter(|name| **name != "delay" && table.contains_key(**name));
    let action = match (given.next(), given.next()) {
        (Some(name), None) => Some(action(text, table, name, &when)?),
        (None, _) => None,
        (Some(one), Some(other)) => {
            let span = table.get(*other).map_or(entry.span(), |value| value.span());
            let message = format!("`{one}` and `{other}` can't be in one fault: write two [[fault]]");
            return Err(text.problem(&span, message));
        }
    };
    if let Some(Action::Answer(answer)) = action {
        when.functions = answering_functions(answer, when.functions, table);
    }

    let onwards = table.get(ONWARDS).map_or(Ok(false), |value| text.boolean(ONWARDS, value))?;
    let burst = table.get(BURST).map(|value| text.integer(BURST, value, 1)).transpose()?;
    let attempts = table.get(ATTEMPTS).map(|value| text.integer(ATTEMPTS, value, 1)).transpose()?;
    let message = table.get(MESSAGE).map(|value| text.string(MESSAGE, value)).transpose()?;

    let line = text.place(entry.span().start).line;
    let places =
        table.iter().map(|(name, value)| (name.get_ref().to_string(), text.place(value.span().start)));
    let fault = Fault {
        number,
        line,
        text: members(text, table),
        places: places.collect(),
        when,
        delay,
        action,
        onwards,
        burst,
        attempts,
        exception_message: message.map(str::to_owned),
    };
    check(&fault, table).map_err(|(name, message)| {
        let span = table.get(name).map_or(entry.span(), |value| value.span());
        text.problem(&span, message)
    })?;
    Ok(fault)
}

/// Returns the functions for an answer: those of the named ones that can give it, or without names all that
/// can. If no named one can, they stay for [`check`] to refuse.
fn answering_functions(
    answer: UnusualAnswer,
    named: Vec<&'static str>,
    table: &DeTable<'_>,
) -> Vec<&'static str> {
    let mut suitable: Vec<_> = names::failing().filter(|function| answer.suits_function(function)).collect();
    if !named.is_empty() {
        suitable.retain(|function| named.contains(function));
    } else if PKCS11_CONDITIONS.iter().any(|name| table.contains_key(*name)) {
        suitable.retain(|function| AwsService::of(function).is_none());
    }

    if suitable.is_empty() { named } else { suitable }
}

/// Returns the members as the plan has them, on one line.
fn members(text: &Text<'_>, table: &DeTable<'_>) -> String {
    let mut members: Vec<_> = table.iter().map(|(name, value)| (name.span().start, name, value)).collect();
    members.sort_by_key(|(start, ..)| *start);
    let written = |value: Found<'_, '_>| {
        text.text.get(value.span()).unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let members =
        members.into_iter().map(|(_, name, value)| format!("{} = {}", name.get_ref(), written(value)));
    members.collect::<Vec<_>>().join(", ")
}

fn conditions(text: &Text<'_>, table: &DeTable<'_>) -> Result<Conditions, InvalidPlan> {
    let word =
        |name: &'static str, value: Found<'_, '_>| Ok((text.string(name, value)?.to_owned(), value.span()));
    let words = |name: &'static str| -> Result<Vec<_>, InvalidPlan> {
        table.get(name).map_or(Ok(Vec::new()), |value| text.each(value, |value| word(name, value)))
    };
    let integer =
        |name: &str, least| table.get(name).map(|value| text.integer(name, value, least)).transpose();
    let time = |name: &str| table.get(name).map(|value| text.duration(name, value)).transpose();
    let functions = words("function")?.into_iter();
    let functions =
        functions.map(|(name, span)| names::functions(&name).map_err(|message| text.problem(&span, message)));
    let mechanisms = words("mechanism")?.into_iter();
    let mechanisms = mechanisms
        .map(|(name, span)| names::mechanism(&name).map_err(|message| text.problem(&span, message)));
    let user = table.get("user").map(|value| {
        let name: Result<UserName, _> = text.string("user", value)?.trim().parse();
        name.map(|name| name.to_string()).map_err(|error| text.problem(&value.span(), error.message))
    });
    let key = table.get("key").map(|value| text.string("key", value).map(str::to_owned));
    let nth = table.get("nth").map(|value| text.each(value, |value| text.integer("nth", value, 1)));
    let probability = table.get("probability").map(|value| text.number("probability", value, 1.0));
    Ok(Conditions {
        functions: functions.collect::<Result<Vec<_>, _>>()?.concat(),
        mechanisms: mechanisms.collect::<Result<_, _>>()?,
        user: user.transpose()?,
        key: key.transpose()?,
        node: table.get("node").map(|value| node(text, "node", value)).transpose()?,
        process: integer("process", 1)?,
        session: integer("session", 1)?,
        idle: time("idle")?,
        nth: nth.transpose()?.unwrap_or_default(),
        every: integer("every", 1)?,
        probability: probability.transpose()?,
        times: integer("times", 1)?,
        from: time("from")?,
        until: time("until")?,
    })
}

fn node(text: &Text<'_>, name: &str, value: Found<'_, '_>) -> Result<NodeId, InvalidPlan> {
    let number = text.integer(name, value, 0)?;
    u16::try_from(number)
        .map(NodeId)
        .map_err(|_| text.problem(&value.span(), format!("there is no node {number}")))
}

/// Reads the nodes of an event: one, a list, or "all".
fn nodes(text: &Text<'_>, name: &str, value: Found<'_, '_>) -> Result<Nodes, InvalidPlan> {
    match value.get_ref() {
        DeValue::String(word) if word.trim().eq_ignore_ascii_case("all") => Ok(Nodes::All),
        DeValue::String(_) => {
            let message = format!("`{name}` must be the number of a node, a list such as [0, 1], or \"all\"");
            Err(text.problem(&value.span(), message))
        }
        _ => {
            let mut nodes = text.each(value, |value| node(text, name, value))?;
            nodes.sort_unstable();
            nodes.dedup();
            Ok(Nodes::Listed(nodes))
        }
    }
}

fn delay(text: &Text<'_>, value: Found<'_, '_>) -> Result<Delay, InvalidPlan> {
    let wrong = |message: &str| Err(text.problem(&value.span(), message));
    match value.get_ref() {
        DeValue::Array(ends) => match ends.iter().collect::<Vec<_>>()[..] {
            [from, to] => match (text.duration("delay", from)?, text.duration("delay", to)?) {
                (from, to) if from <= to => Ok(Delay::Uniform(from, to)),
                _ => wrong("the first time of `delay` must be the shorter one"),
            },
            _ => wrong("a list of delays has the shortest and the longest: [\"10ms\", \"100ms\"]"),
        },
        DeValue::Table(table) => {
            text.check_members(table, &["median", "p99"])?;
            let (Some(median), Some(p99)) = (table.get("median"), table.get("p99")) else {
                return wrong("a distribution has both: { median = \"20ms\", p99 = \"500ms\" }");
            };
            match (text.duration("median", median)?, text.duration("p99", p99)?) {
                (median, p99) if Duration::ZERO < median && median <= p99 => {
                    Ok(Delay::LongTail { median, p99 })
                }
                _ => wrong("`median` must be above 0 and at most `p99`"),
            }
        }
        _ => Ok(Delay::Fixed(text.duration("delay", value)?)),
    }
}

fn action(
    text: &Text<'_>,
    table: &DeTable<'_>,
    name: &str,
    when: &Conditions,
) -> Result<Action, InvalidPlan> {
    let Some(value) = table.get(name) else { return Err(text.problem(&(0..0), "there is no action")) };
    let lasts = table.get(LASTS).map(|value| text.duration(LASTS, value)).transpose()?;
    let event = |event| Ok(Action::Event { event, lasts });
    match name {
        "return" => returned(text, value, when),
        "hang" => text.duration(name, value).map(Action::Hang),
        "drop" => {
            text.choice(name, value, &[("before", Break::Before), ("after", Break::After)]).map(Action::Drop)
        }
        "rate" => text.number(name, value, 1e9).map(Action::Rate),
        "forget" => {
            let choices = [
                ("key", Forgotten::Key),
                ("handles", Forgotten::Handles),
                ("user", Forgotten::User),
                ("login", Forgotten::Login),
                ("session-keys", Forgotten::SessionKeys),
                ("sessions", if when.idle.is_some() { Forgotten::IdleSession } else { Forgotten::Sessions }),
                ("clients", Forgotten::Clients),
            ];
            text.choice(name, value, &choices).map(Action::Forget)
        }
        "full" => match text.choice(name, value, &RESOURCES.map(|name| (name, name)))? {
            "sessions" => Ok(Action::Full(Resource::Sessions)),
            "keys" => Ok(Action::Full(Resource::Keys)),
            "disk" => event(Event::FullDisk),
            _ => event(Event::FullAuditLog),
        },
        "answer" => text
            .choice(name, value, &UnusualAnswer::ALL.map(|answer| (answer.name(), answer)))
            .map(Action::Answer),
        "stop" => event(Event::Stop(nodes(text, name, value)?)),
        "disconnect" => event(Event::Disconnect(nodes(text, name, value)?)),
        "clock" => event(Event::Clock(shift(text, value)?)),
        "remove_token" => match value.get_ref() {
            DeValue::Boolean(true) => event(Event::RemoveToken),
            _ => Err(text.problem(&value.span(), "`remove_token` must be true; leave it out otherwise")),
        },
        _ => text.choice(name, value, &[("backup", ())]).and_then(|()| event(Event::DamageBackup)),
    }
}

/// Reads a return code or an exception. A misspelled one gets a suggestion that fits the functions.
fn returned(text: &Text<'_>, value: Found<'_, '_>, when: &Conditions) -> Result<Action, InvalidPlan> {
    // The codes of other manufacturers have no names here.
    if matches!(value.get_ref(), DeValue::Integer(_)) {
        return text.integer("return", value, 1).map(|code| Action::Return(ReturnCode(code)));
    }
    let name = text.string("return", value)?;
    let code = || names::return_code(name).map(Action::Return);
    let exception = || names::exception(name).map(Action::Throw);
    let found = match when.aws_function() {
        Some(_) => exception().or_else(|message| code().or(Err(message))),
        None => code().or_else(|message| exception().or(Err(message))),
    };
    found.map_err(|message| text.problem(&value.span(), message))
}

/// Reads by how many seconds to move a clock: "+10m" or "-1h".
fn shift(text: &Text<'_>, value: Found<'_, '_>) -> Result<i64, InvalidPlan> {
    let given = text.string("clock", value)?.trim();
    let (sign, length) = match given.strip_prefix('-') {
        Some(length) => (-1, length),
        None => (1, given.strip_prefix('+').unwrap_or(given)),
    };
    let seconds = duration(length).and_then(|length| i64::try_from(length.as_secs()).ok());
    // A century, so that no sum of times overflows.
    match seconds.filter(|seconds| (1..=100 * 366 * 86_400).contains(seconds)) {
        Some(seconds) => Ok(sign * seconds),
        None => Err(text.problem(
            &value.span(),
            "`clock` must be an offset of at least 1 s: \"+10m\", \"-1h\" or \"+8d\"",
        )),
    }
}
