//! The AWS Private CA API. Records of certificate authorities (CAs) and their certificates are kept in a
//! database (the store), and the CAs' private keys are kept in an HSM cluster.
//!
//! [`PrivateCa`] implements the service. `model.rs` describes the input of each operation, and `service.rs`
//! maps each operation to a method of [`PrivateCa`], which is in the file for its subject. `access.rs` finds
//! the CA that a request names, and authorizes the caller. `publishing/` serves CRLs and OCSP over HTTP. The
//! crate `strongroom-aws-pki` builds and validates all X.509 structures.

#![forbid(unsafe_code)]

mod access;
mod activation;
mod arn;
mod authorities;
mod certificates;
mod errors;
mod keys;
mod model;
mod paging;
mod publishing;
mod records;
mod replicas;
mod reports;
mod restoration;
mod revocation;
mod serials;
mod service;
mod sharing;
mod state;
mod status;
mod tags;
mod view;
mod worker;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use strongroom_aws::hsm::LazyHsm;
use strongroom_aws::trail::Trail;
use strongroom_aws::{CallCounts, Clock, Region, Timestamp, Worker};
use strongroom_store::{Records, RecordsError, Store};

use keys::AuthorityKeys;
use publishing::Publisher;
use reports::ReportCache;
use state::State;

pub use keys::CA_USER;
pub use restoration::Restoration;
pub use revocation::{RevocationUrl, RevocationUrlError};
pub use service::{API, OPERATIONS, unavailable};
pub use state::RECORD_KINDS;

/// The configuration of Private CA.
#[derive(Clone, Debug, Default)]
pub struct PrivateCaConfig {
    /// The regions that Private CA serves. An empty list allows every region.
    pub regions: Vec<Region>,
    /// How long a new CA, certificate or audit report is reported as still in progress, in seconds.
    pub transition_delay_seconds: u32,
    /// The base of the CRL and OCSP URLs in certificates. The default is the address of the API server.
    pub revocation_url: Option<RevocationUrl>,
}

/// The Private CA service, with the CAs and certificates of all accounts and regions.
pub struct PrivateCa {
    records: Records<State>,
    keys: AuthorityKeys,
    clock: Arc<dyn Clock>,
    config: PrivateCaConfig,
    /// The base of the CRL and OCSP URLs in certificates. It's unset until [`Self::listens_at`] is called.
    revocation_url: OnceLock<RevocationUrl>,
    publisher: Publisher,
    report_cache: ReportCache,
    trail: Arc<Trail>,
    worker: Worker,
    calls: CallCounts,
}

impl PrivateCa {
    /// Loads the service from a store, which may be empty. `hsm` is the cluster that holds the CAs' keys.
    ///
    /// # Errors
    ///
    /// Fails if the store or one of its records can't be read.
    pub fn open(
        store: Arc<dyn Store>,
        hsm: LazyHsm,
        clock: Arc<dyn Clock>,
        trail: Arc<Trail>,
        config: PrivateCaConfig,
    ) -> Result<Self, RecordsError> {
        Ok(Self {
            records: Records::open(store, State::default())?,
            keys: AuthorityKeys::new(hsm),
            clock,
            trail,
            config,
            revocation_url: OnceLock::new(),
            publisher: Publisher::default(),
            report_cache: ReportCache::default(),
            worker: Worker::default(),
            calls: CallCounts::default(),
        })
    }

    /// Sets the address of the API server. `IssueCertificate` blocks until this method has been called,
    /// because the CRL and OCSP URLs in a certificate can contain the address.
    pub fn listens_at(&self, address: SocketAddr) {
        let configured = self.config.revocation_url.clone();
        self.revocation_url.get_or_init(|| configured.unwrap_or_else(|| RevocationUrl::from(address)));
    }

    /// Returns whether a CA, certificate or audit report is still within the transition delay after its
    /// creation.
    fn is_in_progress(&self, created: Timestamp, now: Timestamp) -> bool {
        let ready = created.plus_seconds(i64::from(self.config.transition_delay_seconds));
        (created..ready).contains(&now)
    }
}
