//! The call sites of a baseline. They are the same whichever plans run, so the IDs of findings can use them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use strongroom_model::function::Stage;

use crate::recording::RecordedCall;
use crate::stack::Depth;
use crate::{Frame, Recording, functions};

/// Where a command makes its calls.
#[derive(Clone, Debug)]
pub(crate) struct Sites {
    /// For each site, the call that completes its operation.
    completions: BTreeMap<String, RecordedCall>,
    /// The same for the sites at [`Depth::Inner`].
    inner_completions: BTreeMap<String, RecordedCall>,
    /// For each process in order, the operations that give it a result or change something.
    work: Vec<BTreeSet<String>>,
}

impl Sites {
    pub(super) fn new(recording: &Recording) -> Self {
        let mut completions = HashMap::new();
        let mut running = HashMap::new();
        let mut work = HashMap::<_, BTreeSet<_>>::new();
        for (at, call) in recording.calls.iter().enumerate().rev() {
            let operation = functions::operation(&call.function);
            let key = (call.process, call.arguments.session, operation);
            let mut last = call;
            // Only steps within a session belong together. A search has its result before its last step.
            if functions::has_steps(operation) && !functions::closes(&call.function) {
                if call.nth.is_some() && call.is_ok() && functions::result_of(&call.function).is_some() {
                    running.remove(&key);
                }
                last = *running.entry(key).or_insert(call);
                if functions::stage(&call.function) == Stage::Init || call.arguments.session.is_none() {
                    running.remove(&key);
                }
            }
            completions.insert(call.site(), (at, call, last));
            if functions::result_of(operation).is_some() || functions::changes(operation) {
                work.entry(call.process).or_default().insert(operation.to_owned());
            }
        }

        // The first call from a site decides, so it's collected last.
        let mut completions: Vec<_> = completions.into_values().collect();
        completions.sort_by_key(|(at, ..)| Reverse(*at));
        let by_site = |depth| {
            let mut sites = BTreeMap::new();
            for (_, call, last) in &completions {
                sites.insert(call.site_at(depth), RecordedCall::clone(last));
            }
            sites
        };

        Self {
            completions: by_site(Depth::Whole),
            inner_completions: by_site(Depth::Inner),
            work: recording
                .processes()
                .iter()
                .map(|process| work.remove(process).unwrap_or_default())
                .collect(),
        }
    }

    /// Returns the call that completes a call's operation. An error ends the operation, so one check there
    /// covers all of its steps.
    pub(crate) fn completion<'a>(&'a self, call: &'a RecordedCall, depth: Depth) -> &'a RecordedCall {
        self.at(depth).get(&call.site_at(depth)).unwrap_or(call)
    }

    /// Returns the calls that complete operations.
    pub(crate) fn completions(&self, depth: Depth) -> impl Iterator<Item = &RecordedCall> {
        self.at(depth).values()
    }

    /// Reports whether a frame's function is on the way to any call.
    pub(crate) fn makes_calls(&self, frame: &Frame) -> bool {
        let name = frame.stable_name();
        self.completions.values().any(|call| call.stack().0.iter().any(|other| other.stable_name() == name))
    }

    /// Names the work of the process with this index.
    pub(crate) fn work_of(&self, process: usize) -> String {
        self.work.get(process).into_iter().flatten().cloned().collect::<Vec<_>>().join(" ")
    }

    const fn at(&self, depth: Depth) -> &BTreeMap<String, RecordedCall> {
        match depth {
            Depth::Whole => &self.completions,
            Depth::Inner => &self.inner_completions,
        }
    }
}
