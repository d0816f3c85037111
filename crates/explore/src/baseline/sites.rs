//! The call sites of a program, as seen in a run without a fault. They don't depend on which plans run, so
//! finding IDs can be built from them.
//!
//! A *call site* is a function together with the stack that calls it. An operation can take several calls,
//! and its *completion* is the last of them: for a `C_SignInit`, that is the following `C_Sign`.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use strongroom_model::function::Stage;

use crate::recording::RecordedCall;
use crate::stack::Depth;
use crate::{Frame, Recording, functions};

/// The call sites of a program, and the work that each of its processes does.
#[derive(Clone, Debug)]
pub(crate) struct Sites {
    /// For each call site, the call that completes its operation.
    completions: BTreeMap<String, RecordedCall>,
    /// Like `completions`, but for the sites at [`Depth::Inner`].
    inner_completions: BTreeMap<String, RecordedCall>,
    /// For each process, the operations that yield a product (such as a signature) or change state. Processes
    /// are in the order of their first calls.
    work: Vec<BTreeSet<String>>,
}

impl Sites {
    pub(super) fn new(recording: &Recording) -> Self {
        let mut completions = BTreeMap::new();
        let mut inner_completions = BTreeMap::new();

        // Only the first call from each site is kept, in the form of the call that completes its operation.
        for (call, completion) in recording.calls.iter().zip(find_completions(recording)) {
            let site = call.site();
            if completions.contains_key(&site) {
                continue;
            }
            completions.insert(site, completion.clone());
            inner_completions.entry(call.site_at(Depth::Inner)).or_insert_with(|| completion.clone());
        }

        Self { completions, inner_completions, work: work_by_process(recording) }
    }

    /// Returns the call that completes a call's operation, or the call itself if its site is unknown.
    ///
    /// An error in any step ends the operation, so one check at the last step would catch all of them. The
    /// steps therefore count as one place in the program.
    pub(crate) fn completion<'a>(&'a self, call: &'a RecordedCall, depth: Depth) -> &'a RecordedCall {
        self.at_depth(depth).get(&call.site_at(depth)).unwrap_or(call)
    }

    /// Returns the completing call of every call site.
    pub(crate) fn completions(&self, depth: Depth) -> impl Iterator<Item = &RecordedCall> {
        self.at_depth(depth).values()
    }

    /// Reports whether a frame's function, directly or indirectly, makes any call that completes an
    /// operation.
    pub(crate) fn makes_calls(&self, frame: &Frame) -> bool {
        let name = frame.stable_name();
        self.completions.values().any(|call| call.stack().find_function(&name).is_some())
    }

    /// Lists the operations of the process with this index. The list identifies the process in finding IDs.
    pub(crate) fn work_of(&self, process_index: usize) -> String {
        self.work.get(process_index).into_iter().flatten().cloned().collect::<Vec<_>>().join(" ")
    }

    const fn at_depth(&self, depth: Depth) -> &BTreeMap<String, RecordedCall> {
        match depth {
            Depth::Whole => &self.completions,
            Depth::Inner => &self.inner_completions,
        }
    }
}

/// Returns, for each call of a recording, the call that completes its operation. That can be the call itself.
fn find_completions(recording: &Recording) -> Vec<&RecordedCall> {
    let mut completions: Vec<_> = recording.calls.iter().collect();
    // The calls are visited from last to first. This map has the last step of each operation whose `Init`
    // hasn't been visited yet.
    let mut last_steps = HashMap::new();

    for (index, call) in recording.calls.iter().enumerate().rev() {
        let operation = functions::operation(&call.function);
        // A call that isn't part of a multi-step operation completes itself. So does `C_FindObjectsFinal`,
        // which is only a cleanup step: the search has its result before that call.
        if !functions::has_init_function(operation) || call.is_cleanup() {
            continue;
        }

        // Only steps in the same session belong together.
        let key = (call.session_id(), operation);
        // A call that obtains the product is a last step itself, so any later step belongs to another
        // operation.
        if call.is_counted() && call.is_ok() && call.product().is_some() {
            last_steps.remove(&key);
        }

        completions[index] = *last_steps.entry(key).or_insert(call);

        // Earlier calls belong to another operation if this call starts one, or has no session to continue
        // in.
        if functions::stage(&call.function) == Stage::Init || call.arguments.session.is_none() {
            last_steps.remove(&key);
        }
    }
    completions
}

fn work_by_process(recording: &Recording) -> Vec<BTreeSet<String>> {
    let mut work = HashMap::<_, BTreeSet<_>>::new();
    for call in &recording.calls {
        let operation = functions::operation(&call.function);
        if functions::product_of(operation).is_some() || functions::changes_state(operation) {
            work.entry(call.process).or_default().insert(operation.to_owned());
        }
    }

    recording.processes().iter().map(|process| work.remove(process).unwrap_or_default()).collect()
}
