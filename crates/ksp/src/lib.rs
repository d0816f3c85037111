//! The key storage provider (KSP) for Windows, which registers under the same names as AWS CloudHSM's
//! provider. `docs/guides/windows-ksp.md` describes its use.
//!
//! Windows calls the functions in `abi/`, which read the arguments and look up the [`handles`]. A
//! [`provider::Provider`] opens or creates a [`key::Key`], and `hsm.rs` sends the requests of both to the
//! cluster.
//!
//! Everything outside `abi/` compiles on every system. The modules that `abi/` uses are public, because
//! `abi/` exists only on Windows, and elsewhere the compiler would report private items as unused.

#![deny(unsafe_code)]

#[allow(unsafe_code, reason = "the only module of this crate that Windows calls")]
mod abi;
pub mod algorithm;
mod blob;
pub mod credentials;
pub mod error;
pub mod flags;
pub mod handles;
mod hsm;
pub mod key;
mod key_properties;
pub mod padding;
mod property;
pub mod provider;
