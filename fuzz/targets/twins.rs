#![no_main]

mod twin_files;

libfuzzer_sys::fuzz_target!(|input: &[u8]| twin_files::file(input));
