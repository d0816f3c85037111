//! Runs that are written down instead of observed.

use std::collections::HashMap;

use serde_json::json;
use strongroom_explore::{
    Exit, FailureKind, FileState, Frame, Object, Observation, Plan, ProgramResult, Recording, SecondRun,
    Stack, State,
};

/// The length of each line of a recording, so that tests can name the bytes of a request.
pub(crate) const LINE: u64 = 500;

/// Makes a recording from calls such as `C_Sign`, with a tenth of a second between them.
///
/// `!` before a call marks the fault, and `=CODE` after it is its result. Words with `:` set members for it,
/// as in `key:tls` or `arguments.flags:2`.
pub(crate) fn recording(calls: &str) -> Recording {
    let mut counts = HashMap::<&str, u64>::new();
    let mut lines = String::new();
    for (at, call) in calls.split_whitespace().enumerate() {
        let mut parts = call.split(',');
        let head = parts.next().expect("a function");
        let (function, result) =
            head.trim_start_matches('!').split_once('=').unwrap_or((head.trim_start_matches('!'), "OK"));
        let nth = *counts.entry(function).and_modify(|count| *count += 1).or_insert(1);
        let mut line = json!({
            "time": format!("2026-01-01T23:59:{:09.6}Z", at as f64 / 10.0), "duration_us": 10, "process": 7, "thread": 7,
            "function": function, "arguments": { "session": 1 }, "result": format!("CKR_{result}"), "node": 0, "nth": nth,
            "process_number": 1, "session_number": 1, "plan": "explore-0", "fault": head.starts_with('!').then_some(1),
        });
        for (name, value) in parts.filter_map(|part| part.split_once(':')) {
            let value = serde_json::from_str(value).unwrap_or_else(|_| json!(value));
            match name.strip_prefix("arguments.") {
                Some(argument) => line["arguments"][argument] = value,
                None => line[name] = value,
            }
        }
        line["arguments"]["session"] = line["session_number"].clone();
        lines += &format!("{:<width$}\n", line.to_string(), width = LINE as usize - 1);
    }
    let mut recording = Recording::parse(lines.as_bytes());
    recording.attach_stacks(|name| Some(stack(name).into()));
    recording
}

/// Makes a stack from functions with their lines, the innermost first: `sign@7<main@20`.
pub(crate) fn stack(frames: &str) -> Stack {
    let frame = |text: &str| {
        let (function, line) = text.split_once('@').unwrap_or((text, "1"));
        Frame { function: Some(function.to_owned()), file: "app.c".to_owned(), line: line.parse().ok() }
    };
    Stack(frames.split('<').map(frame).collect())
}

pub(crate) fn ended(code: i32, stdout: &str) -> ProgramResult {
    let (stdout, stderr) = (stdout.to_owned(), String::new());
    ProgramResult {
        exit: Exit::Code(code),
        seconds: 0.1,
        stdout,
        stderr,
        is_truncated: false,
        survivors: Vec::new(),
    }
}

/// Makes a state from the labels of private keys, and from files with their sizes and contents.
pub(crate) fn state(keys: &[&str], files: &[(&str, u64, u64)]) -> State {
    let file = |(path, size, content): &(&str, u64, u64)| {
        ((*path).to_owned(), FileState::new(*size, Some(&content.to_le_bytes())))
    };
    let key =
        |label: &&str| Object { class: "private key".to_owned(), is_aws: false, label: (*label).to_owned() };
    State {
        objects: keys.iter().map(key).collect(),
        files: files.iter().map(file).collect(),
        ..State::default()
    }
}

pub(crate) fn run(code: i32, calls: &str) -> Observation {
    Observation {
        ended: ended(code, ""),
        recording: recording(calls),
        fault_line: 1,
        fault_fired: false,
        state: State::default(),
        failed_tests: None,
        check: None,
        second: None,
        crashes: Vec::new(),
        server: None,
    }
}

pub(crate) fn second(code: i32, state: State) -> Option<SecondRun> {
    Some(SecondRun { ended: ended(code, ""), state, check: None })
}

pub(crate) fn plan(function: &str, failure: FailureKind) -> Plan {
    Plan {
        name: format!("{function} #1: {failure}"),
        call: format!("{function} #1"),
        place: 0,
        function: function.to_owned(),
        mechanism: None,
        key: None,
        caller: None,
        at_start: false,
        failure,
        code: None,
        test: None,
        cluster: 0,
        text: "[[fault]]\n".to_owned(),
    }
}
