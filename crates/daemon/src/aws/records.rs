//! Opens and reads the stores in which the AWS APIs keep their resources as records.
//!
//! The inventory (`inventory.json`) lists each store in the data directory, so that a missing store is
//! reported as lost instead of being created again.

use std::sync::Arc;

use strongroom_aws::stored::RecordKinds;
use strongroom_daemon_control::Part;
use strongroom_daemon_home::AwsApi;
use strongroom_daemon_machines::AdoptError;
use strongroom_store::{RecordsError, SledStore, Snapshot, Store, StoreError};

use super::AwsError;
use super::error::ApiError;
use crate::manager::ClusterManager;
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::unavailable::{RecoveryHint, UnavailableError};

/// Why an API doesn't start.
pub(super) enum OpenError {
    /// Only this API is affected, and the daemon runs without it.
    Unavailable(UnavailableError),
    /// The configuration or the machine is at fault, so the daemon doesn't start.
    Fatal(AwsError),
}

impl OpenError {
    /// Classifies an error. Errors of the store or its records affect only this API; all others are fatal.
    pub(super) fn new(manager: &ClusterManager, api: AwsApi, error: impl Into<ApiError>) -> Self {
        let path = manager.home().records_of(api);
        match error.into() {
            ApiError::Store(error) | ApiError::Records(RecordsError::Store(error)) => {
                Self::Unavailable(UnavailableError::store(Part::Api(api), &error, manager.backups()))
            }
            ApiError::Records(error) => {
                Self::unavailable(manager, api, format!("{}: {error}", path.display()), RecoveryHint::InCause)
            }
            error => Self::Fatal(AwsError::new(&path, error)),
        }
    }

    pub(super) fn unavailable(
        manager: &ClusterManager,
        api: AwsApi,
        cause: String,
        hint: RecoveryHint,
    ) -> Self {
        Self::Unavailable(UnavailableError::new(Part::Api(api), cause, hint, manager.backups()))
    }
}

/// Opens the records of an API: in etcd if the daemon uses etcd, and otherwise in the data directory.
pub(super) fn open_records(manager: &ClusterManager, api: AwsApi) -> Result<Arc<dyn Store>, OpenError> {
    if let Err(marker) = RestoreMarker::check_part(manager.home(), &Part::Api(api)) {
        return Err(OpenError::unavailable(manager, api, marker.to_string(), RecoveryHint::InCause));
    }

    if manager.has_lost_records(api) {
        let mut cause = format!("its store {} is missing", manager.home().records_of(api).display());
        if let Some(cluster) = api.own_cluster() {
            cause += &format!(", so there are no records of the keys in the cluster {cluster}");
        }
        return Err(OpenError::unavailable(manager, api, cause, RecoveryHint::RestoreOrGiveUp));
    }

    let Some(stores) = manager.stores() else {
        let store = open_local_store(manager, api).map_err(|error| OpenError::new(manager, api, error))?;
        return Ok(Arc::new(store));
    };

    // Remove the API from the inventory, because its records move to etcd. A loss in etcd is detected by
    // comparing the last acknowledged revision instead.
    manager.inventory().change(|inventory| inventory.apis.remove(&api));
    stores.adopt_records(api).map_err(|error| match error {
        AdoptError::Copy(error) => OpenError::new(manager, api, error),
        AdoptError::Setup(error) => OpenError::Fatal(AwsError::Start(error.into())),
    })
}

/// Opens an API's store in the data directory, and adds the store to the inventory.
fn open_local_store(manager: &ClusterManager, api: AwsApi) -> Result<SledStore, StoreError> {
    let store = match manager.early_stores.take(api) {
        Some(opened) => opened?,
        None => SledStore::open(&manager.home().records_of(api))?,
    };
    manager.local_stores.check_and_watch(Part::Api(api), &store)?;

    manager.inventory().change(|inventory| {
        // `insert` returns true if the inventory didn't list the API yet. Any revision that it has for the
        // API then belongs to an earlier store.
        if inventory.apis.insert(api) {
            inventory.api_revisions.remove(&api);
        }
    });
    Ok(store)
}

/// Reads the records of an API that isn't running, and closes the store again.
pub(super) fn read_records(manager: &ClusterManager, api: AwsApi) -> Result<Snapshot, OpenError> {
    let store = open_records(manager, api)?;
    let snapshot = store.load();

    // Deregister from a store in etcd, so that other machines don't wait for this one to apply their commits.
    if let Some(shared) = store.shared() {
        shared.leave();
    }
    snapshot.map_err(|error| OpenError::new(manager, api, error))
}

/// Returns the kinds of records that hold what users have created in an API.
pub(super) const fn record_kinds(api: AwsApi) -> RecordKinds {
    match api {
        AwsApi::CloudHsm => strongroom_aws_cloudhsm::RECORD_KINDS,
        AwsApi::Kms => strongroom_aws_kms::RECORD_KINDS,
        AwsApi::PrivateCa => strongroom_aws_private_ca::RECORD_KINDS,
    }
}
