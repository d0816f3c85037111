//! Numbers calls, processes and sessions. Plans name calls by these numbers, and recordings have them.

use std::collections::{BTreeMap, HashMap};

use crate::evaluator::InterceptedCall;
use crate::names;

/// The most processes, and the most sessions, that are numbered. Later ones have no number.
const MAX_NUMBERED: usize = 100_000;

/// The numbers of a call, each from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Numbers {
    /// Which call of its function it is; `None` if it isn't counted.
    pub nth: Option<u64>,
    /// Its process, in the order of their first calls.
    pub process: Option<u64>,
    /// Its session within the process, in the order of their first calls.
    pub session: Option<u64>,
}

/// The numbers that have been given so far.
#[derive(Debug, Default)]
pub(crate) struct Counter {
    /// The keys are the standard's names, so a client can't add others.
    calls: HashMap<&'static str, u64>,
    processes: HashMap<[u8; 16], Process>,
    /// By the number of the process, and its handle of the session.
    sessions: HashMap<(u64, u64), u64>,
    /// How many processes have a number, including those of other daemons with the same plan.
    numbered: usize,
}

#[derive(Debug)]
struct Process {
    number: u64,
    sessions: u64,
}

impl Counter {
    /// Returns the numbers that the process and the session of a call have already.
    pub(crate) fn look_up(&self, call: &InterceptedCall<'_>) -> Numbers {
        let process = self.processes.get(&call.process).map(|process| process.number);
        let session = process.and_then(|process| self.sessions.get(&(process, call.session)).copied());
        Numbers { nth: None, process, session }
    }

    /// Numbers the process and the session of a call if they are new, and returns their numbers.
    pub(crate) fn number(&mut self, call: &InterceptedCall<'_>) -> Numbers {
        if call.service().is_some() {
            return Numbers::default();
        }
        if self.numbered < MAX_NUMBERED {
            self.processes.entry(call.process).or_insert_with(|| {
                self.numbered += 1;
                Process { number: self.numbered as u64, sessions: 0 }
            });
        }
        if call.session != 0
            && self.sessions.len() < MAX_NUMBERED
            && let Some(process) = self.processes.get_mut(&call.process)
        {
            self.sessions.entry((process.number, call.session)).or_insert_with(|| {
                process.sessions += 1;
                process.sessions
            });
        }
        self.look_up(call)
    }

    /// Returns the numbers of all processes.
    pub(crate) fn processes(&self) -> impl Iterator<Item = u64> + use<> {
        1..=self.numbered as u64
    }

    /// Returns the number of processes, and the calls of each function.
    pub(crate) fn totals(&self) -> (usize, BTreeMap<String, u64>) {
        (self.numbered, self.calls.iter().map(|(name, calls)| ((*name).to_owned(), *calls)).collect())
    }

    /// Continues from a result of [`Self::totals`].
    pub(crate) fn resume(&mut self, (numbered, calls): &(usize, BTreeMap<String, u64>)) {
        self.numbered = self.numbered.max(*numbered).min(MAX_NUMBERED);
        self.calls.extend(names::failing().filter_map(|name| Some((name, *calls.get(name)?))));
    }

    /// Counts a call of a function, and returns which one it is.
    pub(crate) fn count(&mut self, function: &str) -> Option<u64> {
        let calls = self.calls.entry(names::failing().find(|name| *name == function)?).or_default();
        *calls += 1;
        Some(*calls)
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
        (0..MAX_NUMBERED as u128).for_each(|process| _ = counter.number(&call(process)));
        assert_eq!(counter.number(&call(u128::MAX)), Numbers::default());
        let late = counter.number(&InterceptedCall { session: 8, ..call(1) });
        assert_eq!((late.process, late.session), (Some(2), None));
        assert_eq!(counter.number(&call(1)).session, Some(1));
        assert_eq!((counter.count("C_Other"), counter.calls.len()), (None, 0));
    }
}
