//! The lists of individual calls in a cluster's timeline. Identical calls within one second are merged into
//! one row.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use strongroom_model::{AWS_OK, Handle, MechanismType, NodeId, ReturnCode};

use crate::clock::{Epoch, Moment};
use crate::request::Search;

/// How many rows a list can add in one second before it drops the details of new calls. Further calls are
/// distinguished only by function, node, result and fault.
const MAX_DETAILED_ROWS_PER_SECOND: usize = 100;
/// The maximum number of rows that a list can add in one second. Dropping the details isn't enough to bound
/// the rows, because clients can report arbitrary function names and return codes.
const MAX_ROWS_PER_SECOND: usize = 500;
/// The maximum number of values that the console offers in the menu of one filter.
const MAX_FILTER_CHOICES: usize = 200;

/// A completed call, as the console lists it. It contains no secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedCall {
    // The derived `PartialEq` compares the fields in this order, so the fields that are cheap to compare come
    // first.
    /// The node that received the call, or `None` if the client library rejected the call itself.
    pub node: Option<NodeId>,
    /// The handle of the key or object that the call used or created.
    pub handle: Option<Handle>,
    /// The return code of a PKCS#11 call.
    pub result: ReturnCode,
    /// For an AWS call, the name of its exception or [`AWS_OK`]. If this field is set, `result` is unused.
    pub aws_result: Option<&'static str>,
    /// The mechanism that the call used.
    pub mechanism: Option<MechanismType>,
    /// The ID of the calling process. It's recorded only for failed calls, and only if it's known.
    pub process: Option<u32>,
    /// The line number, in the fault plan, of the fault that fired on the call.
    pub fault: Option<usize>,
    /// The name of the PKCS#11 function, AWS operation or command.
    pub function: Cow<'static, str>,
    /// The user who was logged in, or who tried to log in.
    pub user: Option<String>,
    /// The name of the calling program. It's recorded only for failed calls, and only if it's known.
    pub program: Option<String>,
    /// The label of the call's key. A key without a label is named by `id:` and its ID.
    pub key: Option<String>,
    /// The reason why the call failed, or a warning about a successful call.
    pub message: Option<String>,
}

impl ListedCall {
    /// Creates a successful call without any details, for use with struct update syntax.
    pub fn new(function: impl Into<Cow<'static, str>>, node: Option<NodeId>) -> Self {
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

    /// Returns whether the call failed unexpectedly. Codes that correct applications expect, such as
    /// `CKR_BUFFER_TOO_SMALL`, count as errors only if a fault has injected them.
    pub fn is_error(&self) -> bool {
        if let Some(result) = self.aws_result {
            return result != AWS_OK;
        }

        let has_reason = self.message.is_some();
        let is_expected = self.fault.is_none() && self.result.is_expected(has_reason);
        self.result != ReturnCode::OK && !is_expected
    }

    /// Returns whether the call belongs in the list of errors: it either failed, or succeeded with a warning.
    pub fn needs_attention(&self) -> bool {
        let has_warning =
            self.result == ReturnCode::OK && self.aws_result.is_none() && self.message.is_some();
        self.is_error() || has_warning
    }

    /// Returns the name of the call's return code or AWS exception. A code without a name is shown as a
    /// number.
    pub fn result_name(&self) -> Cow<'static, str> {
        match self.aws_result.or(self.result.name()) {
            Some(name) => Cow::Borrowed(name),
            None => Cow::Owned(self.result.to_string()),
        }
    }

    /// Reduces the call to its function, node, result and fault, so that it can share a row with similar
    /// calls.
    fn without_details(self) -> Self {
        let Self { function, node, result, aws_result, fault, .. } = self;
        Self { result, aws_result, fault, ..Self::new(function, node) }
    }
}

/// The criteria for listing calls. A field that is `None` matches every call.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CallFilter {
    /// The name of a return code or exception, or `errors` to match all failed calls.
    pub result: Option<String>,
    /// The exact name of the function.
    pub function: Option<String>,
    /// A search for the label or the handle of the call's key.
    pub key: Search,
    /// The exact handle of the call's key.
    pub handle: Option<Handle>,
    /// The exact name of the user.
    pub user: Option<String>,
    /// The node that received the call.
    pub node: Option<NodeId>,
    /// The time before which the call must have completed, in milliseconds since 1970.
    pub until: Option<f64>,
    /// The maximum number of rows to return.
    pub limit: usize,
}

impl CallFilter {
    /// Returns whether a call meets all criteria other than `until`.
    fn matches(&self, call: &ListedCall) -> bool {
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

/// One or more identical calls that completed within the same second.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) call: ListedCall,
    /// When the first of the calls completed.
    pub(super) moment: Moment,
    pub(super) count: u64,
    /// The duration of the slowest call, if any of the calls was timed.
    max_duration: Option<Duration>,
}

/// A list of calls, oldest first.
///
/// The rows of completed seconds are reference-counted, so that cloning the list is cheap. A reader filters a
/// clone, and so doesn't hold the lock that new calls need.
#[derive(Clone, Debug, Default)]
pub(super) struct CallList {
    /// The rows of each completed second that had calls.
    past: VecDeque<Arc<[Row]>>,
    /// The total number of rows in `past`.
    past_len: usize,
    /// The rows of the second that is in progress.
    current: Vec<Row>,
}

impl CallList {
    /// Adds a call to the current second. The call is dropped if it needs a new row and the second already
    /// has [`MAX_ROWS_PER_SECOND`] rows.
    pub(super) fn add(&mut self, mut call: ListedCall, moment: Moment, duration: Option<Duration>) {
        let mut index = self.find_current_row(&call);
        if index.is_none() && self.current.len() >= MAX_DETAILED_ROWS_PER_SECOND {
            call = call.without_details();
            index = self.find_current_row(&call);
        }

        if let Some(index) = index {
            let row = &mut self.current[index];
            row.count += 1;
            row.max_duration = row.max_duration.max(duration);
        } else if self.current.len() < MAX_ROWS_PER_SECOND {
            self.current.push(Row { call, moment, count: 1, max_duration: duration });
        }
    }

    fn find_current_row(&self, call: &ListedCall) -> Option<usize> {
        self.current.iter().position(|row| row.call == *call)
    }

    /// Completes the current second. Then evicts the seconds before `oldest`, and as many further seconds as
    /// necessary to keep at most `max_rows` rows.
    pub(super) fn complete_second(&mut self, oldest: Moment, max_rows: usize) {
        if !self.current.is_empty() {
            // Threads read the clock before they acquire the timeline's lock, so rows can arrive out of order
            // and have to be sorted.
            self.current.sort_by_key(|row| row.moment);
            self.past_len += self.current.len();
            self.past.push_back(self.current.drain(..).collect());
        }

        while let Some(rows) = self.past.front()
            && (self.past_len > max_rows || rows[0].moment < oldest)
        {
            self.past_len -= rows.len();
            self.past.pop_front();
        }
    }

    pub(super) fn newest_first(&self) -> impl Iterator<Item = &Row> {
        self.past.iter().flat_map(|rows| rows.iter()).chain(&self.current).rev()
    }
}

impl Row {
    fn to_json(&self, epoch: Epoch) -> Value {
        let Self { call, moment, count, max_duration } = self;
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
            "duration": max_duration.map(|duration| duration.as_secs_f64() * 1e3),
        })
    }
}

/// Returns the JSON for the console's list of calls: the newest rows that match `filter`, and the values that
/// the page offers in its filter menus.
pub(super) fn to_json(lists: &[CallList], filter: &CallFilter, epoch: Epoch, now: Moment) -> Value {
    let until = filter.until.map(|until| epoch.moment(until));

    // Take one row more than the limit, to find out whether the page should offer more rows.
    let mut rows = Vec::new();
    for list in lists {
        let matching = list
            .newest_first()
            .filter(|row| until.is_none_or(|until| row.moment < until) && filter.matches(&row.call));
        rows.extend(matching.take(filter.limit + 1));
    }
    rows.sort_by_key(|row| Reverse(row.moment));
    let calls: Vec<_> = rows.iter().take(filter.limit).map(|row| row.to_json(epoch)).collect();

    json!({
        "now": epoch.time(now),
        "more": rows.len() > calls.len(),
        "calls": calls,
        "choices": {
            "results": filter_choices(all_calls(lists).map(ListedCall::result_name)),
            "functions": filter_choices(all_calls(lists).map(|call| &*call.function)),
            "users": filter_choices(all_calls(lists).filter_map(|call| call.user.as_deref())),
        },
    })
}

fn all_calls(lists: &[CallList]) -> impl Iterator<Item = &ListedCall> {
    lists.iter().flat_map(CallList::newest_first).map(|row| &row.call)
}

/// Collects the first [`MAX_FILTER_CHOICES`] distinct values.
fn filter_choices<T: Ord>(values: impl Iterator<Item = T>) -> BTreeSet<T> {
    let mut choices = BTreeSet::new();
    for value in values {
        choices.insert(value);
        if choices.len() == MAX_FILTER_CHOICES {
            break;
        }
    }
    choices
}
