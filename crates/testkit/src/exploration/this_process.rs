//! What the runs of exploring tests share: the environment and the loaded module.

use std::ffi::OsString;
use std::os::raw::c_int;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{env, ptr};

use cryptoki_sys::CK_C_Finalize;
use libloading::os::unix::{Library, RTLD_NOW};

use crate::cluster::{Cluster, FOREIGN};

/// Linux's flag with which `dlopen` only finds a library that is loaded.
const RTLD_NOLOAD: c_int = 4;

static IN_USE: Mutex<()> = Mutex::new(());

/// The right to change the environment and to finalise the module. One exploration has it at a time.
pub(super) struct ThisProcess {
    _in_use: MutexGuard<'static, ()>,
}

/// The process while it uses a cluster. Dropping it finalises the module, and restores the environment.
pub(super) struct Configured<'a> {
    module: &'a Path,
    variables: Vec<(&'static str, Option<OsString>)>,
}

impl ThisProcess {
    /// Waits until other explorations have ended.
    pub(super) fn take() -> Self {
        // An exploration that panics has restored everything, too.
        Self { _in_use: IN_USE.lock().unwrap_or_else(PoisonError::into_inner) }
    }

    /// Makes the next `C_Initialize` find the cluster.
    pub(super) fn configure<'a>(&'a self, cluster: &'a Cluster) -> Configured<'a> {
        finalize(cluster.module());
        let variables = FOREIGN.iter().map(|name| (*name, env::var_os(name))).collect();
        cluster.configure_this_process();
        Configured { module: cluster.module(), variables }
    }
}

impl Drop for Configured<'_> {
    fn drop(&mut self) {
        finalize(self.module);
        for (name, value) in &self.variables {
            match value {
                // SAFETY: the documentation of `explore` requires that no other thread reads the environment.
                Some(value) => unsafe { env::set_var(name, value) },
                // SAFETY: as above.
                None => unsafe { env::remove_var(name) },
            }
        }
    }
}

/// Ends the module's sessions and logins, and makes it forget its configuration. Does nothing if it isn't loaded.
fn finalize(module: &Path) {
    // SAFETY: with this flag, no library is loaded, so no initialiser runs.
    let Ok(library) = (unsafe { Library::open(Some(module), RTLD_NOLOAD | RTLD_NOW) }) else { return };
    // SAFETY: the standard gives the symbol this type.
    let function = unsafe { library.get::<CK_C_Finalize>(b"C_Finalize\0") };
    if let Some(function) = function.ok().and_then(|function| *function) {
        // SAFETY: the argument must be null. A module that isn't initialised returns an error, which doesn't matter.
        unsafe { function(ptr::null_mut()) };
    }
}
