#![no_main]

mod user_files;

libfuzzer_sys::fuzz_target!(|input: &[u8]| user_files::seed(input));
