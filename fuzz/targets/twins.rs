#![no_main]

mod twinning;

libfuzzer_sys::fuzz_target!(|input: &[u8]| twinning::file(input));
