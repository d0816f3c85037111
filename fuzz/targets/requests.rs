#![no_main]

mod aws_requests;

libfuzzer_sys::fuzz_target!(|input: &[u8]| aws_requests::request(input));
