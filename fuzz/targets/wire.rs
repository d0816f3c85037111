#![no_main]

mod messages;

libfuzzer_sys::fuzz_target!(|input: &[u8]| messages::wire(input));
