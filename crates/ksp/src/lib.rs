//! The key storage provider (KSP) for Windows, under the names of AWS CloudHSM's.
//! `docs/guides/windows-ksp.md` describes it.
//!
//! Windows calls the functions in `abi/`, which read the arguments and look up the [`handles`]. A
//! [`provider::Provider`] opens and creates a [`key::Key`], and `hsm.rs` sends their requests to the cluster.
//! Everything outside `abi/` compiles on every system. Only Windows has its caller, so it's public.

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
