#![no_main]

mod fault_plans;

libfuzzer_sys::fuzz_target!(|input: &[u8]| fault_plans::plan(input));
