#![no_main]

mod certifying;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    certifying::read(input);
});
