//! Assigns ordinal numbers to calls, processes and sessions.
//!
//! A plan selects calls by these numbers, through the conditions `nth`, `process` and `session`. A recording
//! shows the same numbers, so that a user can copy them into a plan.

use std::collections::{BTreeMap, HashMap};

use crate::call::InterceptedCall;
use crate::names;

/// The maximum number of processes, and separately of sessions, that get a number. Any further processes and
/// sessions stay unnumbered, which bounds the counter's memory.
const MAX_NUMBERED: usize = 100_000;

/// The ordinal numbers that identify a call. Each number starts at 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallNumbers {
    /// The number of the call among all calls of its function, or `None` if the call isn't counted.
    pub nth: Option<u64>,
    /// The number of the calling process. Processes are numbered in the order of their first calls.
    pub process: Option<u64>,
    /// The number of the session within its process. Sessions are numbered in the order of their first calls.
    pub session: Option<u64>,
}

/// The numbers that have been assigned since a plan was loaded.
#[derive(Debug, Default)]
pub(crate) struct Counter {
    /// The number of calls of each function. Only known functions become keys, so a client can't grow the
    /// map.
    calls: HashMap<&'static str, u64>,
    /// The numbered processes, keyed by the IDs with which they identify themselves to the daemon.
    processes: HashMap<[u8; 16], Process>,
    /// The ordinal number of each session, keyed by its process's ordinal number and its session handle.
    sessions: HashMap<(u64, u64), u64>,
    /// How many processes have a number, including the clients of other daemons that share the plan.
    process_count: usize,
}

/// The number of processes, and the number of calls of each function. This is a tuple because daemons
/// exchange it as a JSON array.
pub(crate) type Totals = (usize, BTreeMap<String, u64>);

#[derive(Debug)]
struct Process {
    number: u64,
    session_count: u64,
}

impl Counter {
    /// Returns the existing numbers of a call's process and session, without assigning new numbers.
    pub(crate) fn look_up(&self, call: &InterceptedCall<'_>) -> CallNumbers {
        let process = self.processes.get(&call.process).map(|process| process.number);
        let session = process.and_then(|process| self.sessions.get(&(process, call.session)).copied());
        CallNumbers { nth: None, process, session }
    }

    /// Assigns numbers to a call's process and session if they have none yet, and returns their numbers.
    pub(crate) fn assign_numbers(&mut self, call: &InterceptedCall<'_>) -> CallNumbers {
        // AWS calls have neither a process nor a session.
        if call.service().is_some() {
            return CallNumbers::default();
        }

        if self.process_count < MAX_NUMBERED {
            self.processes.entry(call.process).or_insert_with(|| {
                self.process_count += 1;
                Process { number: self.process_count as u64, session_count: 0 }
            });
        }

        let has_session = call.session != 0;
        if has_session
            && self.sessions.len() < MAX_NUMBERED
            && let Some(process) = self.processes.get_mut(&call.process)
        {
            self.sessions.entry((process.number, call.session)).or_insert_with(|| {
                process.session_count += 1;
                process.session_count
            });
        }

        self.look_up(call)
    }

    /// Counts a call of `function`, and returns the call's ordinal number. Returns `None` for a function that
    /// plans can't name.
    pub(crate) fn count(&mut self, function: &str) -> Option<u64> {
        let function = names::fallible_functions().find(|name| *name == function)?;
        let calls = self.calls.entry(function).or_default();
        *calls += 1;
        Some(*calls)
    }

    /// Returns the numbers of all processes that have made a call so far.
    pub(crate) fn processes(&self) -> impl Iterator<Item = u64> + use<> {
        1..=self.process_count as u64
    }

    pub(crate) fn totals(&self) -> Totals {
        let calls = self.calls.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect();
        (self.process_count, calls)
    }

    /// Continues counting from the [`Self::totals`] of another counter.
    pub(crate) fn resume(&mut self, (process_count, calls): &Totals) {
        self.process_count = self.process_count.max(*process_count).min(MAX_NUMBERED);

        for function in names::fallible_functions() {
            if let Some(&count) = calls.get(function) {
                self.calls.insert(function, count);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::NodeId;

    use super::*;

    #[test]
    fn no_client_makes_the_tables_grow_without_a_limit() {
        let mut counter = Counter::default();
        let call = |process: u128| InterceptedCall {
            function: "C_Sign",
            mechanism: None,
            user: None,
            key: None,
            key_names: &[],
            node: NodeId(0),
            process: process.to_le_bytes(),
            session: 7,
            idle: None,
        };
        for process in 0..MAX_NUMBERED as u128 {
            counter.assign_numbers(&call(process));
        }
        assert_eq!(counter.assign_numbers(&call(u128::MAX)), CallNumbers::default());
        let late = counter.assign_numbers(&InterceptedCall { session: 8, ..call(1) });
        assert_eq!((late.process, late.session), (Some(2), None));
        assert_eq!(counter.assign_numbers(&call(1)).session, Some(1));
        assert_eq!((counter.count("C_Other"), counter.calls.len()), (None, 0));
    }
}
