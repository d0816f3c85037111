#![no_main]

mod ca_inputs;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    ca_inputs::read(input);
});
