//! OpenSSL's `cloudhsm` engine and `cloudhsm` provider, in one library.
//!
//! Both let a program use a private key in a cluster through a *reference PEM*: a key file with a real public
//! key, whose private number is a placeholder that contains the key's handle. Ordinary keys, called *software
//! keys*, are left to OpenSSL.
//!
//! | module | job |
//! |---|---|
//! | `engine/` | replaces the private operations of RSA and EC keys, in OpenSSL 1.1.1 to 3 |
//! | `provider/` | loads reference PEMs as keys of its own, in OpenSSL 3 and later |
//! | `ec_method.rs` | signs with EC reference PEMs that OpenSSL itself has parsed, for engine and provider |
//! | `hsm/` | reads the settings, logs in, and sends requests to the cluster |
//! | `libcrypto/` | calls the program's copy of OpenSSL, which this library doesn't link against |
//!
//! The library starts no threads, changes no signal handlers, catches panics (`entry_point.rs`), and runs no
//! code at exit. On systems other than Linux the crate is empty, so that `cargo build` works there.

#![cfg(target_os = "linux")]

mod ec_method;
mod engine;
mod entry_point;
mod error;
mod hsm;
mod libcrypto;
mod provider;
