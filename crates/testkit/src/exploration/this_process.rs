//! Resets the process-wide state between the runs of [`explore`](crate::explore): the environment, and the
//! loaded PKCS#11 module.

use std::ffi::OsString;
use std::os::raw::c_int;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{env, ptr};

use cryptoki_sys::CK_C_Finalize;
use libloading::os::unix::{Library, RTLD_NOW};

use crate::cluster::{CLEARED_VARIABLES, Cluster};

/// The Linux flag with which `dlopen` returns a library only if that library is already loaded.
const RTLD_NOLOAD: c_int = 4;

static PROCESS_LOCK: Mutex<()> = Mutex::new(());

/// A lock guard that grants the exclusive right to change the environment and to finalize the module. Only
/// one exploration holds it at a time.
pub(super) struct ThisProcess {
    _guard: MutexGuard<'static, ()>,
}

/// A guard that exists while the process is configured for a cluster. Dropping it finalizes the module, and
/// restores the environment.
pub(super) struct Configured<'a> {
    module: &'a Path,
    /// The name and the original value of each changed variable.
    saved_variables: Vec<(&'static str, Option<OsString>)>,
}

impl ThisProcess {
    /// Waits until no other exploration is running.
    pub(super) fn lock() -> Self {
        // Ignore poisoning, because an exploration that panics still restores the process's state.
        Self { _guard: PROCESS_LOCK.lock().unwrap_or_else(PoisonError::into_inner) }
    }

    /// Finalizes the module and sets the environment, so that the next `C_Initialize` connects to `cluster`.
    pub(super) fn configure<'a>(&'a self, cluster: &'a Cluster) -> Configured<'a> {
        finalize(cluster.module());

        let saved_variables = CLEARED_VARIABLES.iter().map(|name| (*name, env::var_os(name))).collect();
        cluster.configure_this_process();
        Configured { module: cluster.module(), saved_variables }
    }
}

impl Drop for Configured<'_> {
    fn drop(&mut self) {
        finalize(self.module);

        for (name, value) in &self.saved_variables {
            match value {
                // SAFETY: `PROCESS_LOCK` excludes other explorations, and the caller of `explore` ensures
                // that no other thread accesses the environment, as that function's documentation requires.
                Some(value) => unsafe { env::set_var(name, value) },
                // SAFETY: `PROCESS_LOCK` excludes other explorations, and the caller of `explore` ensures
                // that no other thread accesses the environment, as that function's documentation requires.
                None => unsafe { env::remove_var(name) },
            }
        }
    }
}

/// Calls `C_Finalize`, which closes the module's sessions and logins, and discards its configuration. Does
/// nothing if the module isn't loaded.
fn finalize(module: &Path) {
    // SAFETY: `RTLD_NOLOAD` keeps `dlopen` from loading a library, so no initializer runs.
    let Ok(library) = (unsafe { Library::open(Some(module), RTLD_NOLOAD | RTLD_NOW) }) else { return };

    // SAFETY: the library is Strongroom's module, and PKCS#11 defines `CK_C_Finalize` as this symbol's type.
    let symbol = unsafe { library.get::<CK_C_Finalize>(b"C_Finalize\0") };
    if let Ok(symbol) = symbol
        && let Some(c_finalize) = *symbol
    {
        // The result is ignored, because an error only means that the module wasn't initialized.
        // SAFETY: PKCS#11 requires a null argument, and `library` keeps the function loaded during the call.
        unsafe { c_finalize(ptr::null_mut()) };
    }
}
