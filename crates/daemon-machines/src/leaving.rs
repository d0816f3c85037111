//! Leaving etcd: after the last cluster has moved into the home directory, the next start takes the other
//! records there, too.

use std::fs;
use std::path::PathBuf;

use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{AwsApi, Home, HomeError};
use strongroom_store::SledStore;
use strongroom_store::etcd::{Operation, Transaction};

use super::records::{copy_missing, forget_acknowledged};
use super::{MachinesError, SetupError, SharedStores};

/// Exists while the next start is to leave etcd.
fn mark(home: &Home) -> PathBuf {
    home.shared().join("leaving")
}

/// Makes the next start leave etcd.
pub fn leave_at_next_start(home: &Home) -> Result<(), FileError> {
    fs::write(mark(home), "").map_err(|error| FileError::Change { path: mark(home), error })
}

/// Leaves etcd if [`leave_at_next_start`] was called and no cluster is there.
pub fn leave(home: &Home, root: &SealingKey) -> Result<(), SetupError> {
    let mark = mark(home);
    if !mark.exists() {
        return Ok(());
    }
    if let Some(stores) = SharedStores::open(home, root)?
        && stores.look()?.clusters.is_empty()
    {
        for api in AwsApi::ALL {
            let (name, path) = (api.name(), home.records_of(api));
            let failed = |error| MachinesError::Records { name, error };
            let store = stores.records(name).map_err(failed)?;
            if !store.load().map_err(failed)?.records.is_empty() {
                let local = SledStore::open(&path).map_err(failed)?;
                copy_missing(&*store, &local).map_err(failed)?;
            }
        }
        forget_acknowledged(home)?;
        let settings = home.store_settings();
        fs::remove_file(&settings).map_err(|error| HomeError::io("remove", &settings, error))?;
        // Nobody needs what is left there.
        let then = vec![Operation::DeleteAll(stores.key("", &[]))];
        if let Err(problem) = stores.transact(Transaction { then, ..Transaction::default() }) {
            tracing::warn!("the rest of this installation can't be deleted from etcd: {problem}");
        }
        tracing::info!("{} no longer uses etcd", home.path().display());
    }
    Ok(fs::remove_file(&mark).map_err(|error| HomeError::io("remove", &mark, error))?)
}
