//! Notices a call that hangs, long before its question's timeout. That must allow for key generation.

use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const POLL: Duration = Duration::from_millis(200);

/// The function that the module is running, and its start. Only a child's main thread calls the module.
static RUNNING: Mutex<Option<(&str, Instant)>> = Mutex::new(None);

/// Runs code of the module.
pub(crate) fn watch<T>(function: &'static str, call: impl FnOnce() -> T) -> T {
    *RUNNING.lock() = Some((function, Instant::now()));
    let result = call();
    *RUNNING.lock() = None;
    result
}

/// Returns when a call that should be fast has run for longer than `limit`.
pub(crate) fn wait_for_hang(limit: Duration, may_use_pin_pad: bool) {
    let hangs = |(function, start): (&str, Instant)| {
        !may_be_slow(function, may_use_pin_pad) && start.elapsed() > limit
    };
    while !RUNNING.lock().is_some_and(hangs) {
        thread::sleep(POLL);
    }
}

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
            watch(function, || thread::sleep(POLL * 2));
            assert!(!watchdog.is_finished(), "{function}");
        }
        let began = Instant::now();
        watch("C_Sign", || {
            while !watchdog.is_finished() {
                assert!(began.elapsed() < Duration::from_secs(60), "the hang wasn't noticed");
                thread::sleep(POLL / 10);
            }
        });
    }
}
