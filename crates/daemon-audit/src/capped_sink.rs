//! A size limit for the audit log of a token in SoftHSM mode. Such a log is temporary, so it must neither
//! fill the disk nor make a call fail.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use strongroom_model::Result;
use strongroom_node::audit::{AuditSink, Event};

/// The maximum number of records in a capped log. That many records take about 2 MiB.
const MAX_RECORDS: usize = 5000;

/// A sink that discards events after [`MAX_RECORDS`] records, or after the first write error.
pub(crate) struct CappedSink {
    inner: Arc<dyn AuditSink>,
    /// The number of events so far. A write error sets it to [`MAX_RECORDS`], which ends the log.
    event_count: AtomicUsize,
    /// Whether a fault plan simulates a full disk. Unlike a real full disk, the fault must make calls fail.
    is_disk_full: Arc<AtomicBool>,
}

impl CappedSink {
    pub(crate) fn new(inner: Arc<dyn AuditSink>, is_disk_full: Arc<AtomicBool>) -> Self {
        Self { inner, event_count: AtomicUsize::new(0), is_disk_full }
    }
}

impl AuditSink for CappedSink {
    fn reserve(&self) -> Result<()> {
        if self.is_disk_full.load(Ordering::Relaxed) { self.inner.reserve() } else { Ok(()) }
    }

    fn write(&self, events: &[Event]) -> Result<()> {
        let previous_count = self.event_count.fetch_add(events.len(), Ordering::Relaxed);
        if previous_count >= MAX_RECORDS {
            return Ok(());
        }

        if let Err(error) = self.inner.write(events) {
            self.event_count.store(MAX_RECORDS, Ordering::Relaxed);
            tracing::warn!("the node's audit log ends here: {error}");
        } else if previous_count + events.len() >= MAX_RECORDS {
            tracing::warn!("the node's audit log ends here, with {MAX_RECORDS} records");
        }
        Ok(())
    }
}
