//! A watch that resumes after errors, and follows the connection when it fails over to another member.

use std::sync::Arc;
use std::time::Duration;

use etcd_client::{Client, Error, WatchOptions};
use strongroom_store::etcd::{EtcdRevision, Watcher};
use tokio::sync::watch::Receiver;
use tokio::task::JoinHandle;

use crate::convert::{prefix_end, to_event};

/// The delay before a failed watch is restarted.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A watch on all keys with a prefix.
pub(crate) struct ResumableWatch {
    pub(crate) prefix: Vec<u8>,
    /// The revision at which the watch starts, or resumes.
    pub(crate) from: EtcdRevision,
    pub(crate) watcher: Arc<dyn Watcher>,
}

/// Cancels a task when it is dropped.
pub(crate) struct AbortOnDrop(pub(crate) JoinHandle<()>);

impl ResumableWatch {
    /// Delivers events from the currently active member, and switches members when `active_member` changes.
    /// Returns when the connection is dropped, or when etcd has compacted events that weren't delivered.
    pub(crate) async fn run(mut self, members: Arc<Vec<Client>>, mut active_member: Receiver<usize>) {
        loop {
            let index = *active_member.borrow_and_update();
            tokio::select! {
                result = self.watch_member(&members[index]) => match result {
                    Ok(()) => return self.watcher.on_compacted(),
                    Err(error) => {
                        tracing::debug!("etcd: {error}");
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                },
                // After a failover, loop to watch the new member. An error means that the connection, which
                // holds the sender, has been dropped.
                result = active_member.changed() => if result.is_err() { return },
            }
        }
    }

    /// Delivers the events of one member until the watch ends. `Ok` means that etcd has compacted events that
    /// weren't delivered, so the watch can't be resumed. After an error, it can.
    async fn watch_member(&mut self, member: &Client) -> Result<(), Error> {
        let options = WatchOptions::new()
            .with_range(prefix_end(&self.prefix))
            .with_start_revision(self.from)
            .with_fragment();
        let mut client = member.watch_client().max_decoding_message_size(usize::MAX);
        let mut stream = client.watch(&self.prefix[..], Some(options)).await?;

        while let Some(response) = stream.message().await? {
            if response.compact_revision() > 0 {
                return Ok(());
            }
            if response.canceled() {
                return Err(Error::WatchError(response.cancel_reason().to_owned()));
            }

            let events: Vec<_> = response.events().iter().filter_map(to_event).collect();
            if let Some(last) = events.last() {
                // Resume at this revision, not the next one, because more fragments of it may follow. The
                // watcher tolerates the resulting duplicate events.
                self.from = last.mod_revision;
                self.watcher.on_events(events);
            }
        }
        Err(Error::WatchError("it ended".to_owned()))
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
