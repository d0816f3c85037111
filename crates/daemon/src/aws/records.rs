//! Opens and reads the stores with the records of the AWS APIs.

use std::sync::Arc;

use strongroom_aws::stored::RecordKinds;
use strongroom_daemon_control::Part;
use strongroom_daemon_home::AwsApi;
use strongroom_daemon_machines::AdoptError;
use strongroom_store::{RecordsError, SledStore, Snapshot, Store};

use super::AwsError;
use super::error::ApiError;
use crate::manager::ClusterManager;
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::unavailable::{RecoveryHint, UnavailableError};

/// Why an API doesn't start.
pub(super) enum OpenError {
    /// Only this API is affected.
    Unavailable(UnavailableError),
    /// The configuration or the machine is at fault, so the daemon doesn't start.
    Fatal(AwsError),
}

impl OpenError {
    pub(super) fn new(manager: &ClusterManager, api: AwsApi, error: impl Into<ApiError>) -> Self {
        let part = Part::Api(api);
        let backups = manager.backups();
        let path = manager.home().records_of(api);
        match error.into() {
            ApiError::Store(error) | ApiError::Records(RecordsError::Store(error)) => {
                Self::Unavailable(UnavailableError::store(part, &error, backups))
            }
            ApiError::Records(error) => Self::Unavailable(UnavailableError::new(
                part,
                format!("{}: {error}", path.display()),
                RecoveryHint::InCause,
                backups,
            )),
            error => Self::Fatal(AwsError::at(&path, error)),
        }
    }
}

/// Opens the records of an API: in etcd if the clusters are there, else in the home directory.
pub(super) fn open_records(manager: &ClusterManager, api: AwsApi) -> Result<Arc<dyn Store>, OpenError> {
    let part = Part::Api(api);
    let unserved = |cause, hint| {
        Err(OpenError::Unavailable(UnavailableError::new(part.clone(), cause, hint, manager.backups())))
    };
    if let Err(marker) = RestoreMarker::check(manager.home(), Some(&part)) {
        return unserved(marker.to_string(), RecoveryHint::InCause);
    }
    let path = manager.home().records_of(api);
    if manager.has_lost_records(api) {
        let mut cause = format!("its store {} is missing", path.display());
        if let Some(cluster) = api.own_cluster() {
            cause += &format!(", so there are no records of the keys in the cluster {cluster}");
        }
        return unserved(cause, RecoveryHint::RestoreOrGiveUp);
    }

    let failed = |error| OpenError::new(manager, api, error);
    let Some(stores) = manager.stores() else {
        let store =
            manager.early_stores.take(api).unwrap_or_else(|| SledStore::open(&path)).map_err(failed)?;
        manager.local_stores.check_and_watch(part, &store).map_err(failed)?;
        manager.inventory().change(|inventory| {
            if inventory.apis.insert(api) {
                inventory.api_revisions.remove(&api);
            }
        });
        return Ok(Arc::new(store));
    };

    // The records move to etcd, where the acknowledged revision shows a loss.
    manager.inventory().change(|inventory| inventory.apis.remove(&api));
    stores.adopt_records(api).map_err(|error| match error {
        AdoptError::Copy(error) => failed(error),
        AdoptError::Setup(error) => OpenError::Fatal(AwsError::Start(error.into())),
    })
}

/// Reads the records of an API that doesn't run.
pub(super) fn read_records(manager: &ClusterManager, api: AwsApi) -> Result<Snapshot, OpenError> {
    let store = open_records(manager, api)?;
    let snapshot = store.load();
    if let Some(shared) = store.shared() {
        shared.leave();
    }
    snapshot.map_err(|error| OpenError::new(manager, api, error))
}

/// Returns the kinds of an API's records that users create.
pub(super) const fn record_kinds(api: AwsApi) -> RecordKinds {
    match api {
        AwsApi::CloudHsm => strongroom_aws_cloudhsm::RECORD_KINDS,
        AwsApi::Kms => strongroom_aws_kms::RECORD_KINDS,
        AwsApi::PrivateCa => strongroom_aws_private_ca::RECORD_KINDS,
    }
}
