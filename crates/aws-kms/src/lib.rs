//! The AWS KMS API. Records of keys, policies and grants are kept in a database (the store), and key material
//! is kept in HSM clusters.
//!
//! [`Kms`] implements the service. `model.rs` describes the input of each operation, and `service.rs` maps
//! each operation to a method of [`Kms`]. The methods are grouped by subject:
//!
//! - `access/` finds the key that a request names, and authorizes the caller by key policy or grant.
//! - `keys/` creates, rotates, imports and deletes keys.
//! - `crypto/` encrypts, signs and derives with keys, and defines the format of ciphertexts.
//! - `stores/` manages custom key stores, and `xks/` speaks the protocol of external key stores.
//! - `declared/` creates keys with IDs and material that a test chooses.
//! - `trail/` writes CloudTrail events.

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

use clusters::own_cluster_password;
use records::KeyPlace;
use state::State;
use stores::connections::Connection;
use worker::NextScan;
use xks::client::ProxyClients;

pub use clusters::{Clusters, CustomerCluster, KMS_USER};
pub use declared::{Seed, SeedError};
pub use service::{API, OPERATIONS, unavailable};
pub use state::RECORD_KINDS;
pub use xks::client::ProxyAddress;
pub use xks::server::XksServer;

/// The configuration of KMS.
#[derive(Clone, Debug)]
pub struct KmsConfig {
    /// The regions that KMS serves. An empty list allows every region.
    pub regions: Vec<Region>,
    /// How long a key stays in the transient states `Creating` and `Updating`, in seconds.
    pub transition_delay_seconds: u32,
    /// The proxies of external key stores that KMS may call.
    pub proxies: Vec<ProxyAddress>,
    /// The file to which KMS writes its CloudTrail events.
    pub trail: PathBuf,
    /// Whether callers may choose the IDs and the material of keys.
    pub is_for_tests: bool,
}

/// The KMS service, with the keys, aliases, grants and key stores of all accounts and regions.
pub struct Kms {
    records: Records<State>,
    clusters: Arc<dyn Clusters>,
    clock: Arc<dyn Clock>,
    config: KmsConfig,
    /// The key that encrypts and authenticates grant tokens, import tokens and the credentials of key stores.
    sealer: SealingKey,
    /// The connection to KMS's own cluster.
    own_cluster: LazyHsm,
    /// The connections to the clusters of CloudHSM key stores, by key store ID.
    connections: Mutex<HashMap<String, Connection>>,
    proxy_clients: ProxyClients,
    trail: Arc<Trail>,
    /// The latest use of each key, by the key's account, region and ID.
    last_uses: Mutex<HashMap<KeyPlace, LastUse>>,
    /// Held while imported or declared key material is stored or deleted, so that the records and the
    /// cluster agree on which material exists.
    import_lock: Mutex<()>,
    started: Timestamp,
    next_scan: Mutex<NextScan>,
    worker: Worker,
    calls: CallCounts,
}

/// The latest cryptographic operation with a key, for `GetKeyLastUsage`.
///
/// The value is kept in memory only. Callers can't rely on a current value anyway, because on AWS it lags by
/// hours.
struct LastUse {
    operation: &'static str,
    time: Timestamp,
    event_id: String,
    request_id: String,
}

impl Kms {
    /// Loads the service from a store, which may be empty. `sealer` must be the same key each time the store
    /// is opened.
    ///
    /// # Errors
    ///
    /// Fails if the store or one of its records can't be read.
    pub fn open(
        store: Arc<dyn Store>,
        clusters: Arc<dyn Clusters>,
        clock: Arc<dyn Clock>,
        sealer: SealingKey,
        config: KmsConfig,
    ) -> Result<Self, RecordsError> {
        Ok(Self {
            records: Records::open(store, State::default())?,
            own_cluster: clusters.own(own_cluster_password(&sealer)),
            clusters,
            sealer,
            connections: Mutex::default(),
            proxy_clients: ProxyClients::new(&config.proxies),
            trail: Trail::at(&config.trail),
            last_uses: Mutex::default(),
            import_lock: Mutex::default(),
            started: clock.now(),
            next_scan: Mutex::default(),
            worker: Worker::default(),
            calls: CallCounts::default(),
            clock,
            config,
        })
    }

    /// Fails if this machine may have missed changes that other machines made to the records.
    fn check_records_are_current(&self) -> Result<(), Exception> {
        self.records.check_current().map_err(|error| errors::dependency_timeout(format!("{error}.")))
    }

    fn check_region(&self, region: &Region) -> Result<(), Exception> {
        region.check_among(&self.config.regions).map_err(|error| errors::validation(error.to_string()))
    }

    /// Returns when a transient key state that starts at `start` is over.
    fn transition_end(&self, start: Timestamp) -> Timestamp {
        start.plus_seconds(i64::from(self.config.transition_delay_seconds))
    }
}
