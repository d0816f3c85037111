//! The speed of sealing. Unit tests can't measure it, because they aren't optimised.

use std::time::{Duration, Instant};

use strongroom_crypto::seal::SealingKey;

/// Every write to the store seals; it must not be what a write waits for. The limit is far above what
/// was measured (about 1 us) because machines that run tests are busy.
#[test]
fn sealing_is_fast() {
    let (key, plain) = (SealingKey::generate(), [0; 1024]);
    let least = (0..200)
        .map(|_| {
            let start = Instant::now();
            let sealed = key.seal(b"place", &plain);
            let sealing = start.elapsed();
            let start = Instant::now();
            key.open(b"place", &sealed).unwrap();
            (sealing, start.elapsed())
        })
        .reduce(|a, b| (a.0.min(b.0), a.1.min(b.1)))
        .unwrap();
    let limit = Duration::from_micros(50);
    assert!(least.0 < limit && least.1 < limit, "{least:?}");
}
