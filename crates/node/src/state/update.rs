//! Messages that bring a replica from one revision to a later one.

use super::{Committed, Record, RecordKey, Replica, Revision};

/// A record at a revision.
#[derive(Clone, Debug)]
pub struct Written {
    /// The record's key.
    pub key: RecordKey,
    /// The revision that wrote or deleted it.
    pub version: Revision,
    /// Its content; `None` if it was deleted.
    pub record: Option<Record>,
}

/// The records that were written between two revisions, with their content at the later one. It brings a replica from any
/// revision in between to the later one, and applying it twice changes nothing.
#[derive(Clone, Debug)]
pub struct Update {
    /// The earliest revision that it can be applied to; `None` if it contains the whole state.
    pub base: Option<Revision>,
    /// The revision of the replica after the update.
    pub to: Revision,
    /// The records. If a key occurs more than once, the last one counts.
    pub writes: Vec<Written>,
}

impl Update {
    /// Returns whether it can be applied to a replica at this revision, and contains later changes.
    pub fn helps(&self, revision: Revision) -> bool {
        revision < self.to && self.base.is_none_or(|base| base <= revision)
    }

    /// Returns whether each record has the type of its key. Replicas ignore other updates, which only a bug can cause.
    pub fn is_sound(&self) -> bool {
        self.writes.iter().all(|write| write.record.as_ref().is_none_or(|record| record.fits(&write.key)))
    }
}

impl From<&Committed> for Update {
    fn from(change: &Committed) -> Self {
        let written = |(key, record): &(RecordKey, Option<Record>)| Written {
            key: key.clone(),
            version: change.revision,
            record: record.clone(),
        };
        let base = change.revision.saturating_sub(1);
        Self { base: Some(base), to: change.revision, writes: change.writes.iter().map(written).collect() }
    }
}

impl Replica {
    /// Applies an update. Returns `false` and changes nothing if the update is old, is for a later revision, or isn't sound.
    pub fn update(&mut self, update: &Update) -> bool {
        if !update.helps(self.revision) || !update.is_sound() {
            return false;
        }
        if update.base.is_none() {
            *self = Self::whole(update);
            return true;
        }
        for write in &update.writes {
            match &write.record {
                Some(record) => self.put(write.key.clone(), write.version, record.clone()),
                None => self.delete(&write.key),
            }
        }
        self.revision = update.to;
        true
    }

    /// Creates a replica from an update that contains the whole state.
    pub(crate) fn whole(update: &Update) -> Self {
        let records = update.writes.iter().filter_map(|write| {
            let record = write.record.clone().filter(|record| record.fits(&write.key))?;
            Some((write.key.clone(), write.version, record))
        });
        Self::load(update.to, records)
    }

    /// Applies the next change. Returns `false` and changes nothing if it isn't the next.
    pub fn apply(&mut self, change: &Committed) -> bool {
        self.update(&change.into())
    }
}
