//! Compares every public-key mechanism with a second implementation (the
//! RustCrypto crates, or the `openssl` command for what they lack), and checks round trips and bad input.

mod common;
mod dsa;
mod ec;
mod ecdh;
mod keys;
mod macs;
mod mechanisms;
mod pkcs8;
mod rsa_encryption;
mod rsa_signatures;
mod rsa_timing;
mod seal_timing;
mod streams;
mod symmetric;
