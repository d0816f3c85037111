//! The PKCS#11 module: the shared library that applications load.
//!
//! A call passes through these layers:
//!
//! 1. `abi` defines the `C_*` functions, catches panics and converts errors to return codes. Only `abi`
//!    dereferences the application's pointers. All other code receives them in safe wrappers.
//! 2. `watched` injects the errors of fault plans, and records calls.
//! 3. `device` imitates the PKCS#11 library of AWS CloudHSM, of SoftHSM, or of an HSM that has been probed.
//! 4. `slot`, `login`, `objects` and `operations` implement the functions. Most of them send requests to the
//!    nodes of the slot's cluster, which hold the keys.
//!
//! `state` owns what `C_Initialize` creates, and explains how a forked child inherits it.
//!
//! The module runs inside other programs. It therefore starts no threads, changes no signal handlers, has no
//! exit handlers, and keeps working after `main` has returned. `log` explains what it may print.

mod abi;
mod configuration;
mod device;
// The fuzzer's structure layouts assume that `CK_ULONG` is as wide as a pointer, which is false on Windows.
#[cfg(all(any(test, fuzzing), not(windows)))]
pub mod fuzzing;
mod handles;
mod library_name;
mod log;
mod login;
mod lost_sessions;
mod module;
mod objects;
mod operations;
mod session;
mod slot;
mod state;
mod sync;
mod token_directory;
mod watched;
