#![no_main]

mod kms_inputs;

use std::path::Path;
use std::sync::LazyLock;

// The fuzzer ends its process without destructors, so the data directory stays until the next run.
static KEYS: LazyLock<kms_inputs::Keys> = LazyLock::new(|| {
    let home = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/home");
    let _ = std::fs::remove_dir_all(&home);
    kms_inputs::Keys::new(&home)
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| KEYS.open(input));
