//! How daemons agree on what each of them may answer.
//!
//! Every second, a daemon asks etcd for the last revision. If its nodes have that, they may answer for [`CURRENT_FOR`], counted
//! from the question. So after a commit, an old answer is possible for that time at most. The committing daemon waits until the
//! others have told that they have the commit, or for that time (`settling.rs`).

use std::time::Duration;

use strongroom_formats::v2::{Fence, Head, Presence};

use super::client::*;
use super::keys::{decode, encode};
use super::state::{Inner, Seen};
use super::{CURRENT_FOR, Commit, DaemonId, EtcdStore, Guest, News, OtherDaemon, ProgramId, SharedStore};
use crate::{Revision, StoreError, Write};

/// How often a daemon asks etcd for the last revision.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// How often it writes its presence, at least.
pub(super) const WRITE_EVERY: Duration = Duration::from_secs(5);
/// After how long without a new presence another daemon counts as dead, also if no commit has waited for it.
const DEAD_AFTER: Duration = WRITE_EVERY.saturating_mul(3);
/// How long clocks may count a second differently, summed up over [`CURRENT_FOR`].
const DRIFT: Duration = Duration::from_millis(250);
/// The time after which a daemon that was asked last certainly doesn't answer any more.
pub(super) const SILENT_AFTER: Duration = CURRENT_FOR.saturating_add(DRIFT);
/// How long etcd's answers can be older than earlier ones, by a known fault of some versions. After that, it was restored.
const OLDER_FOR: Duration = Duration::from_secs(3);
/// How long a daemon that starts waits for an answer of the others.
const GREETING: Duration = Duration::from_secs(3);
/// The greatest difference of clocks with which a daemon starts.
const CLOCK_DIFFERENCE: Duration = Duration::from_secs(60);
/// How long the watch may take to report a commit.
const WATCH_LATENCY: Duration = Duration::from_secs(2);

/// Why a daemon stops whose checkpoint is intact. Its watch and its conditions rely on etcd's revisions.
pub(super) const WENT_BACK: &str = "etcd has lost records of this daemon, probably because it was restored from a recent \
     snapshot. Run `strongroom down` and `strongroom up`, which checks whether any change is missing";

/// What this daemon knew when it asked a question: revisions of the store, and of etcd.
#[derive(Clone, Copy)]
struct Known {
    commit: Revision,
    applied: Revision,
    checkpointed: Revision,
    checkpoint: EtcdRevision,
    fence: EtcdRevision,
    presence: EtcdRevision,
    newest: EtcdRevision,
}

impl Known {
    /// Returns whether a presence confirms commits that are newer than the checkpoint.
    const fn needs_checkpoint(self) -> bool {
        self.applied > self.checkpointed
    }
}

impl EtcdStore {
    /// Returns whether an answer shows that the others wait for this daemon.
    pub(super) fn is_awaited(&self, answer: &TxnResponse) -> bool {
        let own = answer.record(&self.keys.own).and_then(|record| decode::<Presence>(&record.value).ok());
        own.is_some_and(|own| !own.is_out && own.start == self.start)
    }

    pub(super) fn presence(&self, applied: Revision, is_starting: bool) -> Presence {
        Presence {
            start: self.start,
            applied,
            is_out: is_starting,
            is_starting,
            clock: self.client.clock(),
            place: self.place.clone(),
            nodes: self.state.lock().nodes.clone(),
        }
    }

    /// Returns the question. With the revision of this daemon's presence in etcd, it also replaces that presence.
    fn question(&self, known: Known, replaced: Option<EtcdRevision>) -> Transaction {
        let mut reads = vec![
            Operation::Get(self.keys.head.clone()),
            Operation::Get(self.keys.fence.clone()),
            Operation::GetAll(self.keys.daemons.clone()),
        ];
        reads.extend(self.history_reads());
        let Some(replaced) = replaced else { return Transaction { then: reads, ..Transaction::default() } };

        let own = self.keys.own.clone();
        let mut writes = vec![Operation::Put(own.clone(), encode(&self.presence(known.applied, false)))];
        if known.needs_checkpoint() {
            writes.push(self.put_checkpoint());
        }
        Transaction {
            // A request can reach etcd after later ones. Then it must not replace their presence.
            when: vec![(own, replaced)],
            not_before: vec![(self.checkpoint.clone(), known.checkpoint)],
            then: [writes, reads.clone()].concat(),
            otherwise: reads,
        }
    }

    /// Asks the question. With `writes`, it also writes a new presence.
    fn ask_for_head(&self, known: Known, writes: bool) -> Result<TxnResponse, EtcdError> {
        let replaced = if writes { Some(known.presence) } else { None };
        let answer = self.client.transact(&self.question(known, replaced))?;
        let present = answer.changed(&self.keys.own);
        // An earlier presence is evidence of a restored etcd.
        if answer.succeeded || present <= known.presence {
            return Ok(answer);
        }
        // Another daemon has marked this one as out, or a request was carried out whose answer was lost.
        self.client.transact(&self.question(known, Some(present)))
    }

    /// Notes that etcd has a presence that tells the others what this daemon has applied.
    fn note_presence(&self, answer: &TxnResponse, known: Known) {
        {
            let mut inner = self.state.lock();
            inner.told = inner.told.max(known.applied);
        }
        if known.needs_checkpoint()
            && let Err(error) = self.note_checkpoint(answer.revision, known.applied)
        {
            tracing::warn!("{error}");
        }
    }

    /// Evaluates the answer to a question that was asked at `sent`, with what was known then.
    fn note_answer(&self, answer: &TxnResponse, sent: Duration, known: Known) {
        let now = self.client.now();
        let head = answer.record(&self.keys.head).and_then(|record| decode::<Head>(&record.value).ok());
        let revision = head.map_or(0, |head| head.revision);
        let own = answer.changed(&self.keys.own);

        let mut inner = self.state.lock();
        if revision < known.commit.max(known.applied)
            || answer.revision < known.newest
            || answer.changed(&self.keys.fence) < known.fence
            || own < known.presence
        {
            let since = *inner.older_since.get_or_insert(now);
            if now >= since + OLDER_FOR {
                self.state.stop(&mut inner, WENT_BACK.to_owned());
            }
            return;
        }

        inner.older_since = None;
        inner.loss = answer.changed(&self.keys.loss);
        inner.newest = inner.newest.max(answer.revision);
        inner.presence = own;
        self.state.note_daemons(&mut inner, &answer.records, now);
        inner.is_awaited = self.is_awaited(answer);
        if inner.is_awaited {
            inner.asked = Some((sent, revision));
            self.state.update_current(&inner);
        }

        // A watch can stay silent for ever.
        if inner.is_behind(revision) {
            let since = *inner.behind_since.get_or_insert(now);
            inner.must_reload |= now >= since + WATCH_LATENCY;
        }
        drop(inner);
        self.state.signal.notify();
    }

    /// Records whether etcd is full. Until it has space, nobody can write a presence.
    fn note_full(&self, is_full: bool) {
        let now = self.client.now();
        let mut inner = self.state.lock();
        if inner.is_full && !is_full {
            inner.others.values_mut().for_each(|seen| seen.written = now);
        }
        inner.is_full = is_full;
    }
}

impl SharedStore for EtcdStore {
    fn daemon(&self) -> DaemonId {
        self.daemon
    }

    fn machine(&self) -> &str {
        &self.machine
    }

    fn has_news(&self) -> bool {
        let inner = self.state.lock();
        inner.must_reload || !inner.news.is_empty()
    }

    fn wait_for(&self, revision: Revision, limit: Duration) {
        let deadline = self.client.now() + limit;
        loop {
            let (seen, now) = (self.state.signal.count(), self.client.now());
            let inner = self.state.lock();
            if now >= deadline || inner.must_reload || !inner.is_behind(revision) {
                return;
            }
            drop(inner);
            self.client.rest(&self.state.signal, seen, deadline - now);
        }
    }

    fn news(&self) -> Result<News, StoreError> {
        let news = {
            let mut inner = self.state.lock();
            if inner.must_reload || inner.news.iter().any(|commit| commit.writes.is_none()) {
                return Ok(News::Reload);
            }
            let news = std::mem::take(&mut inner.news);
            if let Some(last) = news.back() {
                inner.head = last.position;
            }
            news
        };
        let mut commits = Vec::with_capacity(news.len());
        for commit in news {
            let mut writes = Vec::new();
            for (encrypted, value) in commit.writes.into_iter().flatten() {
                writes.push(Write { key: self.plain_key(&self.keys.record(&encrypted))?, value });
            }
            commits.push(Commit { revision: commit.position.revision, writes });
        }
        Ok(News::Commits(commits))
    }

    fn wait(&self, limit: Duration) {
        let seen = self.state.signal.count();
        let now = self.client.now();
        let limit = {
            let inner = self.state.lock();
            if !inner.news.is_empty() || inner.must_reload || inner.must_tell(now) {
                return;
            }
            limit.min(inner.next_pulse.saturating_sub(now))
        };
        self.client.rest(&self.state.signal, seen, limit);
    }

    fn applied(&self, revision: Revision) {
        let mut inner = self.state.lock();
        inner.applied = inner.applied.max(revision);
        self.state.update_current(&inner);
        let must_tell = inner.must_tell(self.client.now());
        drop(inner);
        if must_tell {
            self.state.signal.notify();
        }
    }

    fn pulse(&self, at_once: bool) {
        let now = self.client.now();
        let (writes, known, has_new_nodes) = {
            let mut inner = self.state.lock();
            let must_tell = inner.must_tell(now);
            if inner.stopped.is_some() || !(at_once || must_tell || now >= inner.next_pulse) {
                return;
            }
            inner.next_pulse = now + ASK_EVERY;
            let writes = must_tell || (now >= inner.next_write && inner.may_tell());
            let has_new_nodes = writes && std::mem::take(&mut inner.has_new_nodes);
            if writes {
                inner.next_write = now + WRITE_EVERY;
            }
            let Inner { known: commit, applied, checkpointed, checkpoint, fence, presence, newest, .. } =
                *inner;
            (
                writes,
                Known { commit, applied, checkpointed, checkpoint, fence, presence, newest },
                has_new_nodes,
            )
        };

        let mut answer = self.ask_for_head(known, writes);
        let is_full = matches!(answer, Err(EtcdError::Full));
        if !answer.as_ref().is_ok_and(|answer| answer.succeeded) {
            let mut inner = self.state.lock();
            // Soon again, so that a short failure does no harm.
            inner.retry = self.client.now() + ASK_EVERY / 4;
            (inner.next_pulse, inner.next_write) = (inner.retry, now);
            inner.has_new_nodes |= has_new_nodes;
        }
        self.note_full(is_full);
        if is_full {
            // Nobody can commit now, so what is known here is current.
            answer = self.ask_for_head(known, false);
        }

        match answer {
            Ok(answer) => {
                // A restored snapshot can also have the fence of an earlier start, so this check comes first.
                if !matches!(self.continues_history(&answer, known.checkpoint), Ok(true)) {
                    return;
                }

                let fence = answer.record(&self.keys.fence);
                let is_own = |fence: &EtcdRecord| {
                    decode::<Fence>(&fence.value).is_ok_and(|fence| fence.start == self.start)
                };
                // A missing one is evidence of an older state, which is judged below.
                if fence.is_some_and(|fence| !is_own(fence)) && self.check_fence(fence).is_err() {
                    return;
                }

                if writes && answer.succeeded && !is_full {
                    self.note_presence(&answer, known);
                }
                self.note_answer(&answer, now, known);
                self.mark_unawaited();
            }
            Err(error) => tracing::debug!("etcd: {error}"),
        }
    }

    fn compare_clocks(&self) -> Result<(), StoreError> {
        let (deadline, began) = (self.client.now() + GREETING, self.state.lock().began);
        loop {
            let seen = self.state.signal.count();
            let then = vec![Operation::GetAll(self.keys.daemons.clone())];
            let transaction = Transaction { then, ..Transaction::default() };
            let answer = self.client.transact(&transaction).map_err(|error| Self::unreachable(&error))?;
            let Some(own) = answer.record(&self.keys.own) else { return Ok(()) };
            let others = answer.records.iter().filter(|record| record.key != own.key);
            let others =
                others.filter_map(|record| Some((record.changed, decode::<Presence>(&record.value).ok()?)));
            let others: Vec<_> = others.filter(|(_, presence)| !presence.is_out).collect();
            // These have answered this start, just now.
            let fresh = others.iter().filter(|(changed, _)| *changed > began);
            let clock = self.client.clock().cast_signed();
            let differences: Vec<_> =
                fresh.map(|(_, presence)| clock - presence.clock.cast_signed()).collect();
            if differences.len() == others.len() || self.client.now() >= deadline {
                let is_wrong = |difference: &i64| difference.unsigned_abs() > CLOCK_DIFFERENCE.as_secs();
                let Some(difference) = differences.iter().find(|difference| is_wrong(difference)) else {
                    return Ok(());
                };
                let word = if *difference > 0 { "ahead of" } else { "behind" };
                let seconds = difference.unsigned_abs();
                if differences.iter().all(is_wrong) {
                    return Err(StoreError::Stopped(format!(
                        "this machine's clock is {seconds} seconds {word} those of the other machines, so logins would end too \
                         early or too late: set it, for example with an NTP service, and start the daemon again"
                    )));
                }
                tracing::warn!(
                    "this machine's clock is {seconds} seconds {word} that of one of the other machines"
                );
                return Ok(());
            }
            self.client.rest(&self.state.signal, seen, Duration::from_millis(50));
        }
    }

    fn is_current(&self) -> bool {
        self.state.is_current(self.client.now())
    }

    fn settle(&self, revision: Revision) {
        self.settle_without(&[], revision, self.client.now());
    }

    fn admit(&self, program: ProgramId) -> Result<Guest, StoreError> {
        self.add_guest(program)
    }

    fn settle_logout(&self, revision: Revision, program: ProgramId, issuer: DaemonId) {
        self.settle_for_program(revision, program, issuer);
    }

    fn others(&self) -> Vec<OtherDaemon> {
        let now = self.client.now();
        let inner = self.state.lock();
        let is_dead = |seen: &Seen| !inner.is_full && now >= seen.written + DEAD_AFTER;
        let other = |(id, seen): (&DaemonId, &Seen)| OtherDaemon {
            id: *id,
            is_reachable: !seen.presence.is_out && !is_dead(seen),
            nodes: seen.presence.nodes.clone(),
        };
        inner.others.iter().map(other).collect()
    }

    fn set_nodes(&self, nodes: Vec<u8>) {
        let mut inner = self.state.lock();
        inner.nodes = nodes;
        inner.has_new_nodes = true;
        drop(inner);
        self.state.signal.notify();
    }

    fn leave(&self) {
        let mut inner = self.state.lock();
        let known = inner.presence;
        // Nothing is answered from here on.
        self.state.stop_quietly(&mut inner);
        drop(inner);
        let transaction = Transaction {
            when: vec![(self.keys.own.clone(), known)],
            then: vec![
                Operation::Delete(self.keys.own.clone()),
                Operation::Delete(self.keys.guests(self.daemon)),
            ],
            ..Transaction::default()
        };
        // Without an answer, the others wait for this daemon once.
        let _ = self.client.transact(&transaction);
    }

    fn stopped(&self) -> Option<StoreError> {
        self.state.lock().stopped.clone()
    }
}
