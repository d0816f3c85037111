//! Stops using etcd. After the last cluster has moved into the data directory, the daemon's next start also
//! moves the records of the AWS APIs there, and deletes all of the daemon's data from etcd.

use std::fs;
use std::path::PathBuf;

use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{AwsApi, Home, HomeError};
use strongroom_store::{SledStore, StoreError};

use super::records::{copy_missing, remove_commit_markers};
use super::{MachinesError, SetupError, SharedStores};

/// Creates the marker that makes the daemon's next start leave etcd.
pub fn leave_at_next_start(home: &Home) -> Result<(), FileError> {
    let marker = leaving_marker(home);
    fs::write(&marker, "").map_err(|error| FileError::Change { path: marker, error })
}

/// Leaves etcd if [`leave_at_next_start`] was called, and otherwise does nothing. If a cluster was created in
/// etcd after that call, cancels the request instead.
pub fn leave_if_requested(home: &Home, root_key: &SealingKey) -> Result<(), SetupError> {
    let marker = leaving_marker(home);
    if !marker.exists() {
        return Ok(());
    }

    if let Some(stores) = SharedStores::open(home, root_key)?
        && stores.poll()?.clusters.is_empty()
    {
        move_to_home(home, &stores)?;
    }

    fs::remove_file(&marker).map_err(|error| HomeError::io("remove", &marker, error))?;
    Ok(())
}

/// Copies the APIs' records into the data directory, and then detaches the data directory from etcd.
fn move_to_home(home: &Home, stores: &SharedStores) -> Result<(), SetupError> {
    for api in AwsApi::ALL {
        copy_api_records(home, stores, api)
            .map_err(|error| MachinesError::Records { name: api.name(), error })?;
    }

    remove_commit_markers(home)?;
    let settings = home.store_settings();
    fs::remove_file(&settings).map_err(|error| HomeError::io("remove", &settings, error))?;

    // Only log a failure, because the data directory no longer depends on the data in etcd.
    if let Err(error) = stores.delete_all_data() {
        tracing::warn!("the rest of this installation can't be deleted from etcd: {error}");
    }

    tracing::info!("{} no longer uses etcd", home.path().display());
    Ok(())
}

/// Copies an API's records from etcd to a local store. Doesn't create that store if the API has no records.
fn copy_api_records(home: &Home, stores: &SharedStores, api: AwsApi) -> Result<(), StoreError> {
    let shared = stores.records(api.name())?;
    if shared.load()?.records.is_empty() {
        return Ok(());
    }

    let local = SledStore::open(&home.records_of(api))?;
    copy_missing(&*shared, &local)?;
    Ok(())
}

fn leaving_marker(home: &Home) -> PathBuf {
    home.shared().join("leaving")
}
