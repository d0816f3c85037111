//! How a commit waits for the other daemons.
//!
//! A daemon that doesn't tell in time is marked as *out*. Its questions then don't count until it has told what it has. So after
//! [`SILENT_AFTER`], later commits needn't wait for it.

use std::time::Duration;

use strongroom_formats::v2::Presence;

use super::client::*;
use super::heartbeat::SILENT_AFTER;
use super::keys::encode;
use super::state::{Inner, Seen};
use super::{DaemonId, EtcdStore, ProgramId};
use crate::Revision;

/// How long a commit waits for another daemon before it marks it as out.
const MARK_OUT_AFTER: Duration = Duration::from_secs(1);
/// How long a logout waits for all daemons, before it asks etcd which of them may serve its ticket. Those that work are faster.
const PROMPT: Duration = Duration::from_millis(50);

impl EtcdStore {
    /// Waits until the daemons that may serve a program's ticket have a revision, or don't answer without it.
    pub(super) fn settle_for_program(&self, revision: Revision, program: ProgramId, issuer: DaemonId) {
        let committed = self.client.now();
        if self.settles_until(revision, committed + PROMPT) {
            return;
        }
        self.state.lock().unawaited.get_or_insert((revision, committed + MARK_OUT_AFTER));
        let mut strangers = self.strangers_to(program, revision);
        strangers.retain(|id| *id != issuer);
        self.settle_without(&strangers, revision, committed);
    }

    /// Waits for the daemons that aren't out, until a deadline. Returns whether none may answer from before a revision any more.
    fn settles_until(&self, revision: Revision, deadline: Duration) -> bool {
        loop {
            let (seen, now) = (self.state.signal.count(), self.client.now());
            let inner = self.state.lock();
            if now >= deadline || inner.missing(revision, now).all(|(_, seen)| seen.presence.is_out) {
                return inner.missing(revision, now).next().is_none();
            }
            drop(inner);
            self.client.rest(&self.state.signal, seen, deadline - now);
        }
    }

    /// Waits until each daemon but `ignored` has a revision that was committed by that time, or doesn't answer without it.
    pub(super) fn settle_without(&self, ignored: &[DaemonId], revision: Revision, committed: Duration) {
        let mut has_marked = false;
        loop {
            let seen = self.state.signal.count();
            let now = self.client.now();
            let (silent, out_since): (Vec<_>, Vec<_>) = {
                let inner = self.state.lock();
                let missing = inner.missing(revision, now).filter(|(id, _)| !ignored.contains(id));
                missing.map(|(id, seen)| ((*id, seen.changed, seen.presence.clone()), seen.out_since)).unzip()
            };
            if silent.is_empty() || now >= committed + SILENT_AFTER {
                return;
            }
            if !has_marked && now >= committed + MARK_OUT_AFTER {
                has_marked = true;
                self.mark_out(silent.into_iter().filter(|(.., presence)| !presence.is_out).collect());
                continue;
            }
            let next = committed + if has_marked { SILENT_AFTER } else { MARK_OUT_AFTER };
            // No signal comes when a daemon that is out has certainly stopped answering.
            let next =
                out_since.into_iter().flatten().fold(next, |next, since| next.min(since + SILENT_AFTER));
            self.client.rest(&self.state.signal, seen, next.saturating_sub(now));
        }
    }

    /// Marks the daemons as out that still lack a logout which didn't wait for them, so that later commits needn't wait either.
    pub(super) fn mark_unawaited(&self) {
        let now = self.client.now();
        let silent = {
            let mut inner = self.state.lock();
            let Some((revision, _)) = inner.unawaited.take_if(|(_, due)| now >= *due) else { return };
            let silent = inner.missing(revision, now).filter(|(_, seen)| !seen.presence.is_out);
            silent.map(|(id, seen)| (*id, seen.changed, seen.presence.clone())).collect()
        };
        self.mark_out(silent);
    }

    /// Marks daemons as out.
    fn mark_out(&self, silent: Vec<(DaemonId, EtcdRevision, Presence)>) {
        for (id, changed, presence) in silent {
            let key = self.keys.daemon(id);
            let transaction = Transaction {
                when: vec![(key.clone(), changed)],
                then: vec![
                    Operation::Put(key, encode(&Presence { is_out: true, ..presence })),
                    Operation::GetAll(self.keys.daemons.clone()),
                ],
                // It may have told meanwhile, and this daemon's watch is slow.
                otherwise: vec![Operation::GetAll(self.keys.daemons.clone())],
                ..Transaction::default()
            };
            // Without an answer, the commit waits as long as the daemon may answer.
            let Ok(answer) = self.client.transact(&transaction) else { continue };
            if answer.succeeded {
                tracing::warn!(
                    "daemon {id} doesn't report whether it has the latest changes: commits no longer wait for it"
                );
            }
            let now = self.client.now();
            self.state.note_daemons(&mut self.state.lock(), &answer.records, now);
        }
    }
}

impl Inner {
    /// Returns the daemons that may answer from a state before this revision.
    fn missing(&self, revision: Revision, now: Duration) -> impl Iterator<Item = (&DaemonId, &Seen)> {
        self.others.iter().filter(move |(_, Seen { presence, out_since, .. })| {
            let is_silent =
                presence.is_starting || out_since.is_some_and(|since| now >= since + SILENT_AFTER);
            presence.applied < revision && !is_silent
        })
    }
}
