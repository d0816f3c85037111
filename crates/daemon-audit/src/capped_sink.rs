//! The audit log of a token in SoftHSM's place. It's temporary, so it neither fills the disk nor fails a
//! call.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use strongroom_model::Result;
use strongroom_node::audit::{AuditSink, Event};

/// The most records of a node. They take about 2 MiB.
const MAX_RECORDS: usize = 5000;

/// A log that ends after [`MAX_RECORDS`], or at the first error.
pub(crate) struct CappedSink {
    inner: Arc<dyn AuditSink>,
    written: AtomicUsize,
    /// Whether a fault simulates a full disk, which does fail calls.
    has_fault: Arc<AtomicBool>,
}

impl CappedSink {
    pub(crate) fn new(inner: Arc<dyn AuditSink>, has_fault: Arc<AtomicBool>) -> Self {
        Self { inner, written: AtomicUsize::new(0), has_fault }
    }
}

impl AuditSink for CappedSink {
    fn reserve(&self) -> Result<()> {
        if self.has_fault.load(Ordering::Relaxed) { self.inner.reserve() } else { Ok(()) }
    }

    fn write(&self, events: &[Event]) -> Result<()> {
        let before = self.written.fetch_add(events.len(), Ordering::Relaxed);
        if before >= MAX_RECORDS {
            return Ok(());
        }

        if let Err(error) = self.inner.write(events) {
            self.written.store(MAX_RECORDS, Ordering::Relaxed);
            tracing::warn!("the node's audit log ends here: {error}");
        } else if before + events.len() >= MAX_RECORDS {
            tracing::warn!("the node's audit log ends here, with {MAX_RECORDS} records");
        }
        Ok(())
    }
}
