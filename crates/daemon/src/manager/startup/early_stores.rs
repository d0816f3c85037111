//! Opens the stores of the AWS APIs in the background, while a starting daemon opens its clusters.

use std::thread::{self, JoinHandle};

use parking_lot::Mutex;
use strongroom_daemon_home::{AwsApi, Home};
use strongroom_store::{SledStore, StoreError};

use crate::manager::restore_marker::RestoreMarker;

type Opening = JoinHandle<Result<SledStore, StoreError>>;

/// The stores that are being opened.
#[derive(Default)]
pub(crate) struct EarlyStores(Mutex<Vec<(AwsApi, Opening)>>);

impl EarlyStores {
    /// Begins to open the stores that can be large. The caller has locked the home directory.
    pub(in crate::manager) fn open(home: &Home) -> Self {
        // Opening would create a lost store, and one that a restore has left unfinished must stay as it is.
        let is_intact = |api: &AwsApi| {
            home.records_of(*api).join("db").exists() && RestoreMarker::check(home, None).is_ok()
        };
        let openings = [AwsApi::Kms, AwsApi::PrivateCa].into_iter().filter(is_intact).filter_map(|api| {
            let path = home.records_of(api);
            Some((
                api,
                thread::Builder::new().name("open".to_owned()).spawn(move || SledStore::open(&path)).ok()?,
            ))
        });
        Self(Mutex::new(openings.collect()))
    }

    /// Waits for the store of an API. Returns `None` if the caller has to open it.
    pub(crate) fn take(&self, api: AwsApi) -> Option<Result<SledStore, StoreError>> {
        let (_, opening) = self.0.lock().extract_if(.., |(of, _)| *of == api).next()?;
        opening.join().ok()
    }

    /// Closes the stores that no API has taken, so that a restore can replace them.
    pub(crate) fn close(&self) {
        for (_, opening) in self.0.lock().drain(..) {
            drop(opening.join());
        }
    }
}

impl Drop for EarlyStores {
    fn drop(&mut self) {
        self.close();
    }
}
