//! Opens and reads the stores with the records of the AWS APIs.

use std::sync::Arc;

use strongroom_daemon_control::Part;
use strongroom_daemon_home::AwsApi;
use strongroom_daemon_machines::AdoptError;
use strongroom_formats::v2::{ApiRecords, RawRecord};
use strongroom_store::{RecordsError, SledStore, Snapshot, Store};

use super::AwsError;
use super::error::ApiError;
use crate::manager::ClusterManager;
use crate::manager::unserved::{Remedy, Unserved};

/// Why an API doesn't start.
pub(super) enum OpenError {
    /// Only this API is affected.
    Unserved(Unserved),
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
                Self::Unserved(Unserved::store(part, &error, backups))
            }
            ApiError::Records(error) => Self::Unserved(Unserved::new(
                part,
                format!("{}: {error}", path.display()),
                Remedy::InCause,
                backups,
            )),
            error => Self::Fatal(AwsError::at(&path, error)),
        }
    }
}

/// Returns whether an API has a store, or has had one.
pub(super) fn has_records(manager: &ClusterManager, api: AwsApi) -> bool {
    let path = manager.home().records_of(api);
    manager.stores().is_some() || path.exists() || path.with_extension("witness").exists()
}

/// Opens the records of an API: in etcd if the clusters are there, else in the home directory.
pub(super) fn open_records(manager: &ClusterManager, api: AwsApi) -> Result<Arc<dyn Store>, OpenError> {
    let part = Part::Api(api);
    if let Err(error) = manager.check_restored(Some(&part)) {
        return Err(OpenError::Unserved(Unserved::new(
            part,
            error.to_string(),
            Remedy::InCause,
            manager.backups(),
        )));
    }
    let failed = |error| OpenError::new(manager, api, error);
    match manager.stores() {
        Some(stores) => stores.adopt_records(api).map_err(|error| match error {
            AdoptError::Copy(error) => failed(error),
            AdoptError::Setup(error) => OpenError::Fatal(AwsError::Start(error.into())),
        }),
        None => Ok(Arc::new(SledStore::open(&manager.home().records_of(api)).map_err(failed)?)),
    }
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

/// Returns the records of an API as a backup has them.
pub(super) fn for_backup(api: AwsApi, Snapshot { revision, records }: Snapshot) -> ApiRecords {
    let inventory = match api {
        AwsApi::CloudHsm => strongroom_aws_cloudhsm::inventory(&records),
        AwsApi::Kms => strongroom_aws_kms::inventory(&records),
        AwsApi::PrivateCa => strongroom_aws_private_ca::inventory(&records),
    };
    ApiRecords {
        name: api.name().to_owned(),
        revision,
        inventory: inventory.into_iter().map(|(kind, count)| (kind.to_owned(), count)).collect(),
        records: records.into_iter().map(|(key, value)| RawRecord { key, value }).collect(),
    }
}
