//! The AWS Private CA API. Records of authorities and certificates are in a store; the authorities' keys are
//! in a cluster.
//!
//! [`PrivateCa`] is a service of the AWS API. `model.rs` has the inputs of its operations, and `service.rs`
//! the table of them. Each operation is a method in the file of its subject. `access.rs` finds the authority
//! that a call names, and decides whether the caller may use it. `publishing/` serves CRLs and OCSP. The
//! crate `strongroom-aws-pki` makes and checks everything that is X.509.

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

use keys::Keys;
use publishing::Published;
use reports::LastReport;
use state::State;

pub use keys::CA_USER;
pub use restoration::Restoration;
pub use revocation::RevocationUrl;
pub use service::{API, OPERATIONS, unserved};
pub use state::RECORD_KINDS;

/// The configuration of Private CA.
#[derive(Clone, Debug, Default)]
pub struct PrivateCaConfig {
    /// The regions that exist. If there are none, all.
    pub regions: Vec<Region>,
    /// How long a new authority, certificate or audit report isn't ready, in seconds.
    pub transition_delay_seconds: u32,
    /// How the URLs of CRLs and OCSP in certificates begin. By default with the address of the API.
    pub revocation_url: Option<RevocationUrl>,
}

/// The authorities of all accounts and regions, with their certificates.
pub struct PrivateCa {
    records: Records<State>,
    keys: Keys,
    clock: Arc<dyn Clock>,
    config: PrivateCaConfig,
    /// Set by [`Self::listens_at`].
    revocation_url: OnceLock<RevocationUrl>,
    published: Published,
    last_report: LastReport,
    trail: Arc<Trail>,
    worker: Worker,
    calls: CallCounts,
}

impl PrivateCa {
    /// Reads the records of a store, which may be empty.
    ///
    /// # Errors
    ///
    /// [`RecordsError`].
    pub fn open(
        store: Arc<dyn Store>,
        hsm: LazyHsm,
        clock: Arc<dyn Clock>,
        trail: Arc<Trail>,
        config: PrivateCaConfig,
    ) -> Result<Self, RecordsError> {
        Ok(Self {
            records: Records::open(store, State::default())?,
            keys: Keys::new(hsm),
            clock,
            trail,
            config,
            revocation_url: OnceLock::new(),
            published: Published::default(),
            last_report: LastReport::default(),
            worker: Worker::default(),
            calls: CallCounts::default(),
        })
    }

    /// Tells the service the address of its server. No certificate is issued before, because certificates can
    /// name that address.
    pub fn listens_at(&self, address: SocketAddr) {
        let configured = self.config.revocation_url.clone();
        self.revocation_url.get_or_init(|| configured.unwrap_or_else(|| RevocationUrl::from(address)));
    }

    /// Returns whether something that was created at a time isn't ready yet.
    fn is_in_progress(&self, created: Timestamp, now: Timestamp) -> bool {
        (created..created.plus_seconds(i64::from(self.config.transition_delay_seconds))).contains(&now)
    }
}
