//! Binds a copy of the PKCS#11 module to one cluster, so that a process can use several clusters.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use super::Cluster;

/// A module with this file name reads the `client.toml` in its own directory, and ignores the environment
/// (`pkcs11-shim/src/library_name.rs`).
const BOUND_FILE_NAME: &str = "strongroom-bound.so";

/// Keeps one thread from loading a copy of the module while another thread is still writing that copy.
static COPY_LOCK: Mutex<()> = Mutex::new(());

impl Cluster {
    /// Returns the path of a copy of the module that uses this cluster, regardless of the environment. Unlike
    /// [`Self::module`], the copy can be used alongside other clusters, and in parallel tests.
    ///
    /// # Panics
    ///
    /// Panics if the module can't be copied.
    #[track_caller]
    pub fn bound_module(&self) -> PathBuf {
        let directory = self.folder().join("bound");
        let copy = directory.join(BOUND_FILE_NAME);

        let _guard = COPY_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        if !copy.exists() {
            fs::create_dir(&directory)
                .and_then(|()| symlink(self.config(), directory.join("client.toml")))
                .and_then(|()| fs::copy(self.module(), &copy))
                .unwrap_or_else(|error| panic!("the module can't be copied to {}: {error}", copy.display()));
        }
        copy
    }
}
