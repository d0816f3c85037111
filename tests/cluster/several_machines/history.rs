//! What clients did, and the check that one order of it explains all answers.

use std::collections::BTreeMap;
use std::time::Duration;

use porcupine_rs::{CheckResult, Model, Operation, check_operations_timeout};
use serde::{Deserialize, Serialize};

/// How long the check may take.
const PATIENCE: Duration = Duration::from_secs(120);

/// An operation on a key, a user or a setting. Its value is the key's id or the setting's, and empty for a user.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Action {
    /// It was created, and wasn't there before.
    Create(String),
    /// It was changed.
    Change(String),
    /// It was created, changed or deleted, whatever was there before.
    Set(Option<String>),
    /// It was deleted.
    Delete,
    /// It was read; `None` if it wasn't there.
    Read(Option<String>),
    /// It was refused, because the object is there or isn't.
    Refused { is_there: bool },
    /// There was no clear answer, so it may have been carried out.
    Unclear(Box<Action>),
}

/// A call of a client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct HistoryEntry {
    pub(super) client: usize,
    /// What it's about.
    pub(super) object: String,
    pub(super) action: Action,
    /// When it began and ended, in nanoseconds of the monotonic clock.
    pub(super) began: i64,
    pub(super) ended: i64,
}

/// An object, with its value; `None` while it isn't there.
#[derive(Clone, Debug)]
struct Object;

impl Model for Object {
    type State = Option<String>;
    type Op = Action;
    type Metadata = ();

    fn init() -> Self::State {
        None
    }

    fn step(state: &Self::State, action: &Self::Op) -> (bool, Self::State) {
        match action {
            Action::Create(value) => (state.is_none(), Some(value.clone())),
            Action::Change(value) => (state.is_some(), Some(value.clone())),
            Action::Set(value) => (true, value.clone()),
            Action::Delete => (state.is_some(), None),
            Action::Read(value) => (value == state, state.clone()),
            Action::Refused { is_there } => (state.is_some() == *is_there, state.clone()),
            Action::Unclear(action) => match Self::step(state, action) {
                (true, after) => (true, after),
                (false, _) => (true, state.clone()),
            },
        }
    }
}

/// Checks that all answers are those of one sequence of calls, in which each call is between its beginning and its end.
pub(super) fn check(calls: &[HistoryEntry]) {
    let operation = |call: &HistoryEntry| Operation::<Object> {
        client_id: u32::try_from(call.client).ok(),
        call_time: call.began,
        // It may still be carried out after the client has given up.
        return_time: if matches!(call.action, Action::Unclear(_)) { i64::MAX } else { call.ended },
        op: call.action.clone(),
        metadata: None,
    };
    let mut objects = BTreeMap::<_, Vec<_>>::new();
    for call in calls {
        objects.entry(&call.object).or_default().push(call);
    }
    for (object, mut calls) in objects {
        let history: Vec<_> = calls.iter().map(|call| operation(call)).collect();
        let result = check_operations_timeout(&history, PATIENCE);
        if result != CheckResult::Ok {
            calls.sort_by_key(|call| call.began);
            let milliseconds = |time: i64| (time - calls[0].began) / 1_000_000;
            let line = |call: &&HistoryEntry| {
                let (began, ended) = (milliseconds(call.began), milliseconds(call.ended));
                format!("{began:7} to {ended:7} ms, client {}: {:?}\n", call.client, call.action)
            };
            let lines: String = calls.iter().map(line).collect();
            panic!("no order of the calls explains the answers about {object}: {result:?}\n{lines}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(began: i64, ended: i64, action: Action) -> HistoryEntry {
        HistoryEntry { client: 0, object: "user ben".to_owned(), action, began, ended }
    }

    #[test]
    fn a_deleted_user_who_returns_is_found() {
        let create = call(0, 1, Action::Create(String::new()));
        let lost = call(2, 3, Action::Unclear(Box::new(Action::Delete)));
        let gone = call(6, 7, Action::Read(None));
        check(&[create.clone(), lost.clone(), gone.clone()]);
        let there = call(8, 9, Action::Read(Some(String::new())));
        let found = std::panic::catch_unwind(|| check(&[create, lost, gone, there]));
        assert!(found.is_err());
    }
}
