//! The AWS KMS API. Records of keys, policies and grants are in a store; key material is in clusters.
//!
//! [`Kms`] is a service of the AWS API. `model.rs` has the inputs of its operations, and `service.rs` the
//! table of them. Each operation is a method in the file of its subject. `access.rs` finds the key that a
//! call names, and decides whether the caller may use it. `connections.rs` reaches the clusters, and
//! `ciphertext.rs` has the format of ciphertexts.

#![forbid(unsafe_code)]

mod access;
mod call;
mod clusters;
mod crypto;
mod declared;
mod errors;
mod health;
mod keys;
mod model;
mod records;
mod service;
mod state;
mod stores;
#[cfg(test)]
mod testing;
mod trail;
mod values;
mod worker;
mod xks;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_aws::hsm::LazyHsm;
use strongroom_aws::trail::Trail;
use strongroom_aws::{CallCounts, Clock, Exception, Region, Timestamp, Worker};
use strongroom_crypto::seal::SealingKey;
use strongroom_store::{Records, RecordsError, Store};

use records::KeyPlace;
use state::State;
use stores::connections::{Connection, own_password};
use worker::NextCheck;
use xks::client::Proxies;

pub use clusters::{Clusters, CustomerCluster, KMS_USER};
pub use declared::{Seed, SeedError};
pub use service::{API, OPERATIONS, unserved};
pub use state::RECORD_KINDS;
pub use xks::client::ProxyAddress;
pub use xks::server::XksServer;

/// The configuration of KMS.
#[derive(Clone, Debug)]
pub struct KmsConfig {
    /// The regions that exist. If there are none, all.
    pub regions: Vec<Region>,
    /// How long passing states last, such as that of a new replica, in seconds.
    pub transition_delay_seconds: u32,
    /// The proxies of external key stores that KMS may call.
    pub proxies: Vec<ProxyAddress>,
    /// The file for the records of calls.
    pub trail: PathBuf,
    /// Whether callers may choose the IDs and the material of keys.
    pub is_for_tests: bool,
}

/// The keys, aliases, grants and key stores of all accounts and regions.
pub struct Kms {
    records: Records<State>,
    clusters: Arc<dyn Clusters>,
    clock: Arc<dyn Clock>,
    config: KmsConfig,
    /// Seals passwords and tokens.
    sealer: SealingKey,
    /// The connection to KMS's own cluster.
    own: LazyHsm,
    /// The connections to the clusters of key stores, by the stores' ids.
    connections: Mutex<HashMap<String, Connection>>,
    proxies: Proxies,
    trail: Arc<Trail>,
    last_uses: Mutex<HashMap<KeyPlace, LastUse>>,
    /// Held while supplied key material is stored or deleted, so that its record and its cluster agree.
    imports: Mutex<()>,
    started: Timestamp,
    next_check: Mutex<NextCheck>,
    worker: Worker,
    calls: CallCounts,
}

/// The latest use of a key. It's in memory only, and AWS's is hours old, too.
struct LastUse {
    operation: &'static str,
    time: Timestamp,
    event_id: String,
    request_id: String,
}

impl Kms {
    /// Reads the records of a store, which may be empty. `sealer` must be the same each time.
    ///
    /// # Errors
    ///
    /// [`RecordsError`].
    pub fn open(
        store: Arc<dyn Store>,
        clusters: Arc<dyn Clusters>,
        clock: Arc<dyn Clock>,
        sealer: SealingKey,
        config: KmsConfig,
    ) -> Result<Self, RecordsError> {
        Ok(Self {
            records: Records::open(store, State::default())?,
            own: clusters.own(own_password(&sealer)),
            clusters,
            sealer,
            connections: Mutex::default(),
            proxies: Proxies::new(&config.proxies),
            trail: Trail::at(&config.trail),
            last_uses: Mutex::default(),
            imports: Mutex::default(),
            started: clock.now(),
            next_check: Mutex::default(),
            worker: Worker::default(),
            calls: CallCounts::default(),
            clock,
            config,
        })
    }

    /// Checks that the records are those of all machines.
    fn check_current(&self) -> Result<(), Exception> {
        self.records.check_current().map_err(|error| errors::dependency_timeout(format!("{error}.")))
    }

    fn check_region(&self, region: &Region) -> Result<(), Exception> {
        region.check_among(&self.config.regions).map_err(errors::validation)
    }

    /// Returns the end of a state that begins now.
    fn end_of(&self, now: Timestamp) -> Timestamp {
        now.plus_seconds(i64::from(self.config.transition_delay_seconds))
    }
}
