//! The PKCS#11 module: the shared library that applications load.
//!
//! A call passes through these layers:
//!
//! 1. `abi` defines the `C_*` functions, catches panics and converts errors to return codes. Only `abi`
//!    dereferences the application's pointers. All other code receives them in safe wrappers.
//! 2. `watched` applies fault plans and records calls.
//! 3. `device` imitates the library of CloudHSM, SoftHSM or a twin.
//! 4. `slot`, `login`, `objects` and `operations` implement the functions.
//!
//! `state` owns what `C_Initialize` creates, and explains how a forked child inherits it.
//!
//! Because the module runs inside other programs, it starts no threads, changes no signal handlers, prints
//! nothing unless the log is on, has no exit handlers, and keeps working after `main` has returned.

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
