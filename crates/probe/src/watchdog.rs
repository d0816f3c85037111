//! Detects a hanging call into the probed PKCS#11 module.
//!
//! The probe's general timeout must be long enough for key generation. Most calls are fast, so the watchdog
//! applies a much shorter timeout to them.

use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The function that the module is running, and when it started. One entry suffices, because only the main
/// thread calls the module.
static CURRENT_CALL: Mutex<Option<(&str, Instant)>> = Mutex::new(None);

/// Runs `call`, which calls the module's `function`, and lets [`wait_for_hang`] see how long it's been
/// running.
pub(crate) fn watch<T>(function: &'static str, call: impl FnOnce() -> T) -> T {
    *CURRENT_CALL.lock() = Some((function, Instant::now()));
    let result = call();
    *CURRENT_CALL.lock() = None;
    result
}

/// Blocks until a call that should be fast has run for longer than `timeout`.
pub(crate) fn wait_for_hang(timeout: Duration, may_use_pin_pad: bool) {
    while !is_hanging(timeout, may_use_pin_pad) {
        thread::sleep(POLL_INTERVAL);
    }
}

fn is_hanging(timeout: Duration, may_use_pin_pad: bool) -> bool {
    CURRENT_CALL
        .lock()
        .is_some_and(|(function, start)| !may_be_slow(function, may_use_pin_pad) && start.elapsed() > timeout)
}

/// Returns whether a function generates a key or waits for a person at a PIN pad.
fn may_be_slow(function: &str, may_use_pin_pad: bool) -> bool {
    matches!(function, "C_GenerateKey" | "C_GenerateKeyPair") || (function == "C_Login" && may_use_pin_pad)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watchdog_waits_for_key_generation_but_not_for_a_signature() {
        let watchdog = thread::spawn(|| wait_for_hang(Duration::ZERO, true));
        for function in ["C_GenerateKeyPair", "C_Login"] {
            watch(function, || thread::sleep(POLL_INTERVAL * 2));
            assert!(!watchdog.is_finished(), "{function}");
        }
        let began = Instant::now();
        watch("C_Sign", || {
            while !watchdog.is_finished() {
                assert!(began.elapsed() < Duration::from_secs(60), "the hang wasn't noticed");
                thread::sleep(POLL_INTERVAL / 10);
            }
        });
    }
}
