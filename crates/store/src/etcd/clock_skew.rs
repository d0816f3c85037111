//! Compares a starting daemon's wall clock with the clocks of the other daemons.
//!
//! Logins expire by the wall clock, so a wrong clock would make them expire too early or too late.
//!
//! Each daemon publishes its time in its *presence*, the record in etcd that shows that it is running. The
//! other daemons rewrite their presences when they notice that a daemon has started.

use std::time::Duration;

use strongroom_formats::v2::Presence;

use super::EtcdStore;
use super::client::{EtcdRevision, Operation, Transaction, TxnResponse};
use super::keys::decode;
use crate::StoreError;

/// How long a starting daemon waits for the other daemons to publish their clocks.
const CLOCKS_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum delay between two reads of the other daemons' clocks.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The maximum difference between two clocks that is tolerated.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(60);

impl EtcdStore {
    /// Waits until the other daemons have published their clocks in reaction to this start, and checks them.
    pub(super) fn check_clock_skew(&self) -> Result<(), StoreError> {
        let deadline = self.client.now() + CLOCKS_TIMEOUT;
        let start_revision = self.state.lock().start_revision;

        loop {
            let seen_count = self.state.signal.count();
            let then = vec![Operation::GetAll(self.keys.presence_prefix.clone())];
            let response = self.transact(Transaction { then, ..Transaction::default() })?;
            // The other daemons publish their clocks when they see this daemon's presence (its status record
            // in etcd). If that record is missing, there is nothing to wait for.
            if response.record(&self.keys.own_presence).is_none() {
                return Ok(());
            }

            // Use only the presences that were written after this daemon started. The time in any other
            // presence is too old to be compared.
            let peers = self.active_peers(&response);
            let own_clock = self.client.unix_time().cast_signed();
            let skews: Vec<i64> = peers
                .iter()
                .filter(|(mod_revision, _)| *mod_revision > start_revision)
                .map(|(_, presence)| own_clock - presence.clock.cast_signed())
                .collect();

            if skews.len() == peers.len() || self.client.now() >= deadline {
                return check_skews(&skews);
            }
            self.wait_for_signal(seen_count, POLL_INTERVAL);
        }
    }

    /// Returns the presence of each other daemon, with the etcd revision that wrote it. Daemons that are
    /// marked as excluded are omitted, because they are unresponsive or still starting.
    fn active_peers(&self, response: &TxnResponse) -> Vec<(EtcdRevision, Presence)> {
        response
            .records
            .iter()
            .filter(|record| record.key != self.keys.own_presence)
            .filter_map(|record| Some((record.mod_revision, decode::<Presence>(&record.value).ok()?)))
            .filter(|(_, presence)| !presence.is_excluded)
            .collect()
    }
}

/// Fails if this machine's clock differs too much from all other clocks, and warns if it differs from only
/// some. Each of the `skews` is the number of seconds by which this clock is ahead of another one.
fn check_skews(skews: &[i64]) -> Result<(), StoreError> {
    let Some(skew) = skews.iter().copied().find(|skew| is_excessive(*skew)) else { return Ok(()) };
    let direction = if skew > 0 { "ahead of" } else { "behind" };
    let seconds = skew.unsigned_abs();

    if skews.iter().copied().all(is_excessive) {
        return Err(StoreError::Stopped(format!(
            "this machine's clock is {seconds} seconds {direction} those of the other machines, so logins \
             would expire too early or too late: set the clock, for example with an NTP service, and start \
             the daemon again"
        )));
    }

    tracing::warn!("this machine's clock is {seconds} seconds {direction} that of one of the other machines");
    Ok(())
}

fn is_excessive(skew: i64) -> bool {
    skew.unsigned_abs() > MAX_CLOCK_SKEW.as_secs()
}
