//! Fixtures that the unit tests of this crate share.

use std::path::PathBuf;
use std::sync::Arc;

use strongroom_aws::hsm::{ConnectError, LazyHsm};
use strongroom_aws::{AccountId, Region, SystemClock};
use strongroom_crypto::seal::SealingKey;
use strongroom_model::Blob;
use strongroom_store::MemoryStore;

use crate::keys::specs::{KeySpec, KeyUsage};
use crate::records::{KeyPlace, SharedProperties};
use crate::{Clusters, CustomerCluster, Kms, KmsConfig};

/// The account that owns the keys.
pub(crate) const OWNER: &str = "111111111111";
/// An account that owns no keys, for tests of cross-account access.
pub(crate) const OTHER: &str = "222222222222";

struct NoClusters;

impl Clusters for NoClusters {
    fn own(&self, _password: Blob) -> LazyHsm {
        LazyHsm::new(|| Err(ConnectError::new("these tests have no cluster")), || None)
    }

    fn find(&self, _account: &AccountId, _region: &Region, _id: &str) -> Option<CustomerCluster> {
        None
    }
}

/// Returns a KMS without keys and without clusters.
pub(crate) fn empty_kms() -> Kms {
    let config = KmsConfig {
        is_for_tests: true,
        regions: Vec::new(),
        transition_delay_seconds: 0,
        proxies: Vec::new(),
        // An empty path can't be opened, so no CloudTrail events are written. A device such as `/dev/null`
        // would be unsafe, because the event log renames its file when the file is full.
        trail: PathBuf::new(),
    };

    let store = Arc::new(MemoryStore::new());
    Kms::open(store, Arc::new(NoClusters), Arc::new(SystemClock), SealingKey::generate(), config).unwrap()
}

/// Returns the shared properties of a key in the account [`OWNER`], without key material.
pub(crate) fn properties(spec: KeySpec, usage: KeyUsage) -> SharedProperties {
    let id = "1234abcd-12ab-34cd-56ef-1234567890ab";
    let place = KeyPlace::new(&OWNER.parse().unwrap(), &"us-east-1".parse().unwrap(), id);
    SharedProperties::new(&place, spec, usage)
}
