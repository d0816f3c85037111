//! Opens the stores of the AWS APIs in the background, while a starting daemon opens its clusters.

use std::thread::{self, JoinHandle};

use parking_lot::Mutex;
use strongroom_daemon_home::{AwsApi, Home};
use strongroom_store::{SledStore, StoreError};

use crate::manager::restore_marker::RestoreMarker;

type Opening = JoinHandle<Result<SledStore, StoreError>>;

/// The threads that are opening stores, one for each API.
#[derive(Default)]
pub(crate) struct EarlyStores(Mutex<Vec<(AwsApi, Opening)>>);

impl EarlyStores {
    /// Starts opening the stores that can be large. The caller must have locked the data directory.
    pub(in crate::manager) fn open(home: &Home) -> Self {
        let mut openings = Vec::new();
        for api in [AwsApi::Kms, AwsApi::PrivateCa] {
            // Skip a store whose data file is missing, because opening it would create an empty store and
            // hide the loss. Also skip all stores during an unfinished restore, when they may be incomplete.
            let path = home.records_of(api);
            if !path.join("db").exists() || RestoreMarker::check_any(home).is_err() {
                continue;
            }

            // If no thread can be started, the API opens its store itself later.
            let builder = thread::Builder::new().name("open".to_owned());
            if let Ok(opening) = builder.spawn(move || SledStore::open(&path)) {
                openings.push((api, opening));
            }
        }
        Self(Mutex::new(openings))
    }

    /// Waits until the store of an API is open, and returns it. Returns `None` if the store wasn't opened
    /// early or was already taken, so that the caller has to open it.
    pub(crate) fn take(&self, api: AwsApi) -> Option<Result<SledStore, StoreError>> {
        let (_, opening) = self.0.lock().extract_if(.., |(other, _)| *other == api).next()?;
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
