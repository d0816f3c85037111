//! The list of calls. Equal calls of one second are one line.

use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use strongroom_model::{AWS_OK, Handle, MechanismType, NodeId, ReturnCode};

use crate::{Epoch, Moment, Search};

/// The most lines of a second that have all details, for errors and for other calls each.
const MAX_DETAILED: usize = 100;
/// The most lines of a second. Clients choose some names of functions, and codes.
const MAX_LINES: usize = 500;
/// The most values that a filter offers.
const MAX_CHOICES: usize = 200;

/// A call that has ended. It has no secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedCall {
    // Calls are compared in this order, so the cheap fields come first.
    /// The node that got it; `None` if the module refused it.
    pub node: Option<NodeId>,
    /// The key or object that it used or created.
    pub handle: Option<Handle>,
    /// What it returned.
    pub result: ReturnCode,
    /// The exception of an AWS call, or [`AWS_OK`]. It takes the place of `result`.
    pub aws_result: Option<&'static str>,
    /// Its mechanism.
    pub mechanism: Option<MechanismType>,
    /// The process that made it, if the call has failed and that is known.
    pub process: Option<u32>,
    /// The line of the plan whose fault happened to it.
    pub fault: Option<usize>,
    /// Its PKCS#11 function, or its command.
    pub function: Cow<'static, str>,
    /// The user who was logged in, or tried to log in.
    pub user: Option<String>,
    /// The program that made it, if the call has failed and that is known.
    pub program: Option<String>,
    /// The label of the key, or else `id:` and the key's ID.
    pub key: Option<String>,
    /// Why it failed.
    pub message: Option<String>,
}

impl ListedCall {
    /// Returns a call that succeeded, without any details.
    pub fn of(function: impl Into<Cow<'static, str>>, node: Option<NodeId>) -> Self {
        Self {
            node,
            handle: None,
            result: ReturnCode::OK,
            aws_result: None,
            mechanism: None,
            process: None,
            fault: None,
            function: function.into(),
            user: None,
            program: None,
            key: None,
            message: None,
        }
    }

    /// Reports whether it failed in a way that its application doesn't expect.
    pub fn is_error(&self) -> bool {
        match self.aws_result {
            Some(result) => result != AWS_OK,
            None => {
                self.result != ReturnCode::OK
                    && (self.fault.is_some() || !self.result.is_expected(self.message.is_some()))
            }
        }
    }

    /// Returns whether the call is listed with the errors. A call that has succeeded is, if it has a warning.
    pub fn needs_attention(&self) -> bool {
        self.is_error()
            || (self.result == ReturnCode::OK && self.aws_result.is_none() && self.message.is_some())
    }

    /// Returns the name of its return code or exception.
    pub fn result_name(&self) -> Cow<'static, str> {
        self.aws_result.or(self.result.name()).map_or_else(|| self.result.to_string().into(), Cow::Borrowed)
    }
}

/// Which calls to list.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CallFilter {
    /// The name of a code, or `errors` for all errors.
    pub result: Option<String>,
    /// The function.
    pub function: Option<String>,
    /// The key's label or handle.
    pub key: Search,
    /// The key's handle.
    pub handle: Option<Handle>,
    /// The user.
    pub user: Option<String>,
    /// The node.
    pub node: Option<NodeId>,
    /// Only calls before this time, in milliseconds since 1970.
    pub until: Option<f64>,
    /// The most lines.
    pub limit: usize,
}

impl CallFilter {
    fn admits(&self, call: &ListedCall) -> bool {
        self.node.is_none_or(|node| call.node == Some(node))
            && self.handle.is_none_or(|handle| call.handle == Some(handle))
            && self.function.as_ref().is_none_or(|function| *function == call.function)
            && (self.user.is_none() || self.user == call.user)
            && self.result.as_ref().is_none_or(|result| match result.as_str() {
                "errors" => call.is_error(),
                name => name == call.result_name(),
            })
            && self.key.finds(call.handle, call.key.as_deref().unwrap_or_default())
    }
}

/// Equal calls of one second.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) call: ListedCall,
    /// When the first of them ended.
    pub(super) moment: Moment,
    pub(super) count: u64,
    longest: Option<Duration>,
}

/// The lines of each second, the oldest first. Readers share those of past seconds, so that they don't make calls wait.
#[derive(Clone, Debug, Default)]
pub(super) struct Lines {
    past: VecDeque<Arc<[Line]>>,
    /// The number of lines in `past`.
    len: usize,
    present: Vec<Line>,
}

impl Lines {
    pub(super) fn add(&mut self, mut call: ListedCall, moment: Moment, took: Option<Duration>) {
        let mut place = self.present.iter().position(|line| line.call == call);
        if place.is_none() && self.present.len() >= MAX_DETAILED {
            call = ListedCall {
                result: call.result,
                aws_result: call.aws_result,
                fault: call.fault,
                ..ListedCall::of(call.function, call.node)
            };
            place = self.present.iter().position(|line| line.call == call);
        }
        match place {
            Some(place) => {
                let line = &mut self.present[place];
                line.count += 1;
                line.longest = line.longest.max(took);
            }
            None if self.present.len() < MAX_LINES => {
                self.present.push(Line { call, moment, count: 1, longest: took });
            }
            None => {}
        }
    }

    /// Ends a second. Forgets the lines before a moment, and the oldest ones if there are more than `most`.
    pub(super) fn end_second(&mut self, first: Moment, most: usize) {
        if !self.present.is_empty() {
            // Threads read the clock before they get the lock.
            self.present.sort_by_key(|line| line.moment);
            self.len += self.present.len();
            self.past.push_back(self.present.drain(..).collect());
        }
        while let Some(oldest) =
            self.past.front().filter(|oldest| self.len > most || oldest[0].moment < first)
        {
            self.len -= oldest.len();
            self.past.pop_front();
        }
    }

    pub(super) fn newest_first(&self) -> impl Iterator<Item = &Line> {
        self.past.iter().flat_map(|lines| lines.iter()).chain(&self.present).rev()
    }
}

/// Lists the newest lines that a filter admits, and the values by which all lines can be filtered.
pub(super) fn list(all: &[Lines], filter: &CallFilter, epoch: Epoch, now: Moment) -> Value {
    let until = filter.until.map(|until| epoch.moment(until));
    let admits = |line: &&Line| until.is_none_or(|until| line.moment < until) && filter.admits(&line.call);
    let mut found: Vec<_> =
        all.iter().flat_map(|lines| lines.newest_first().filter(admits).take(filter.limit + 1)).collect();
    found.sort_by_key(|line| std::cmp::Reverse(line.moment));
    let calls: Vec<_> = found.iter().take(filter.limit).map(|line| describe(line, epoch)).collect();

    let every = || all.iter().flat_map(Lines::newest_first).map(|line| &line.call);
    json!({
        "now": epoch.time(now),
        "more": found.len() > calls.len(),
        "calls": calls,
        "choices": {
            "results": choices(every().map(ListedCall::result_name)),
            "functions": choices(every().map(|call| &*call.function)),
            "users": choices(every().filter_map(|call| call.user.as_deref())),
        },
    })
}

fn choices<T: Ord>(values: impl Iterator<Item = T>) -> BTreeSet<T> {
    let mut choices = BTreeSet::new();
    for value in values {
        choices.insert(value);
        if choices.len() == MAX_CHOICES {
            break;
        }
    }
    choices
}

fn describe(Line { call, moment, count, longest }: &Line, epoch: Epoch) -> Value {
    json!({
        "time": epoch.time(*moment),
        "count": count,
        "function": call.function,
        "mechanism": call.mechanism.map(|mechanism| mechanism.to_string()),
        "result": call.result_name(),
        "is_error": call.is_error(),
        "message": call.message,
        "fault": call.fault,
        "node": call.node.map(|node| node.0),
        "program": call.program,
        "process": call.process,
        "user": call.user,
        "key": call.key,
        "handle": call.handle.map(Handle::reference),
        "duration": longest.map(|longest| longest.as_secs_f64() * 1e3),
    })
}
