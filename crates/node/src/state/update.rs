//! Messages that bring a replica, which is a node's copy of the cluster's state, from one revision to a later
//! one.

use super::{Committed, Record, RecordKey, Replica, Revision};

/// A write or a deletion of a record, and the revision in which it happened.
#[derive(Clone, Debug)]
pub struct Written {
    /// The record's key.
    pub key: RecordKey,
    /// The revision that wrote or deleted the record.
    pub version: Revision,
    /// The record's content, or `None` if the record was deleted.
    pub record: Option<Record>,
}

/// The records that were written between two revisions, with their content at the later revision.
///
/// An update brings a replica from any revision in that range to the later revision. Applying an update twice
/// changes nothing.
#[derive(Clone, Debug)]
pub struct Update {
    /// The earliest revision that the update can be applied to, or `None` if the update is a snapshot of the
    /// whole state.
    pub base: Option<Revision>,
    /// The revision of the replica after the update.
    pub to: Revision,
    /// The written records. If a key occurs more than once, its last write wins.
    pub writes: Vec<Written>,
}

impl Update {
    /// Returns whether the update can be applied to a replica at `revision`, and contains later changes.
    pub fn advances(&self, revision: Revision) -> bool {
        revision < self.to && self.base.is_none_or(|base| base <= revision)
    }

    /// Returns whether each record is of the kind that belongs under its key. Only a bug can produce a
    /// malformed update, and replicas ignore such an update.
    pub fn is_well_formed(&self) -> bool {
        self.writes.iter().all(|write| write.record.as_ref().is_none_or(|record| record.fits(&write.key)))
    }
}

impl From<&Committed> for Update {
    fn from(change: &Committed) -> Self {
        let writes = change.writes.iter().map(|(key, record)| Written {
            key: key.clone(),
            version: change.revision,
            record: record.clone(),
        });
        let base = change.revision.saturating_sub(1);
        Self { base: Some(base), to: change.revision, writes: writes.collect() }
    }
}

impl Replica {
    /// Applies an update. Returns `false` and changes nothing if the update is outdated, would leave a gap,
    /// or is malformed.
    pub fn update(&mut self, update: &Update) -> bool {
        if !update.advances(self.revision) || !update.is_well_formed() {
            return false;
        }

        if update.base.is_none() {
            *self = Self::from_snapshot(update);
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
    pub(crate) fn from_snapshot(update: &Update) -> Self {
        let records = update.writes.iter().filter_map(|write| {
            let record = write.record.clone().filter(|record| record.fits(&write.key))?;
            Some((write.key.clone(), write.version, record))
        });
        Self::load(update.to, records)
    }

    /// Applies a committed change. Returns `false` and changes nothing unless the change directly follows the
    /// replica's revision.
    pub fn apply(&mut self, change: &Committed) -> bool {
        self.update(&change.into())
    }
}
