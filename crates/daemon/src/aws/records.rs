//! Opens the stores with the records of the AWS APIs.

use std::path::Path;
use std::sync::Arc;

use strongroom_daemon_home::AwsApi;
use strongroom_daemon_machines::AdoptError;
use strongroom_store::{SledStore, Store, StoreError};

use super::AwsError;
use crate::manager::ClusterManager;

/// Opens records of the API: in etcd if the clusters are there, else in the home directory.
pub(super) fn open_records(manager: &ClusterManager, api: AwsApi) -> Result<Arc<dyn Store>, AwsError> {
    let path = &manager.home().records_of(api);
    match manager.stores() {
        Some(stores) => stores.adopt_records(api).map_err(|error| match error {
            AdoptError::Copy(error) => AwsError::at(path, error),
            AdoptError::Setup(error) => AwsError::Start(error.into()),
        }),
        None => {
            let store = SledStore::open(path);
            let store = store.map_err(|error| AwsError::at(path, with_remedy(error, path)))?;
            Ok(Arc::new(store))
        }
    }
}

/// Replaces the advice for damaged clusters by one for these records, which no backup has.
fn with_remedy(error: StoreError, path: &Path) -> StoreError {
    let remedy = format!(
        "restore {0} and {0}.witness from a copy of the home directory, or move both away to begin without records",
        path.display()
    );
    match error {
        StoreError::Damaged { file, what, .. } => StoreError::Damaged { file, what, remedy },
        StoreError::Behind { file, have, acknowledged, .. } => {
            StoreError::Behind { file, have, acknowledged, remedy }
        }
        error => error,
    }
}
