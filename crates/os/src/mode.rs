//! Portable mode, which avoids Linux-specific features. macOS and Windows always run in this mode. Linux can
//! select it too, so that tests on Linux cover the code for the other systems.

use std::sync::atomic::{AtomicU8, Ordering};

/// The environment variable that selects portable mode on Linux. It's meant for Strongroom's own tests.
pub const PORTABLE_VARIABLE: &str = "STRONGROOM_TEST_PORTABLE";

const UNKNOWN: u8 = 0;
const NATIVE: u8 = 1;
const PORTABLE: u8 = 2;

/// Returns whether this process avoids Linux-specific features: shared memory between client and node,
/// futexes, pidfds, `/proc`, loopback addresses other than `127.0.0.1`, and 64-bit handles. Always true on
/// macOS and Windows.
#[inline]
pub fn is_portable() -> bool {
    // This isn't a `OnceLock`, which would hang in a child that was forked while another thread was
    // initializing it.
    static MODE: AtomicU8 = AtomicU8::new(UNKNOWN);

    if cfg!(not(target_os = "linux")) {
        return true;
    }

    let mut mode = MODE.load(Ordering::Relaxed);
    if mode == UNKNOWN {
        let is_set = std::env::var_os(PORTABLE_VARIABLE).is_some_and(|value| !value.is_empty());
        // A setuid program ignores the variable, because a less privileged caller controls it.
        mode = if is_set && !crate::application::is_privileged() { PORTABLE } else { NATIVE };
        MODE.store(mode, Ordering::Relaxed);
    }
    mode == PORTABLE
}
