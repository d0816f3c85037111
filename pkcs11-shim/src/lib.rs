//! The PKCS#11 module: C ABI, sessions and operations.
//!
//! `abi` defines the `C_*` functions, catches panics and converts errors. Only it follows the application's
//! pointers: all other code gets them in types that are safe to use. A call then passes `watched` (fault
//! plans and recordings) and its slot's `device` (CloudHSM, SoftHSM or a twin), before its body runs in
//! `slots`, `login`, `objects` or `operations`. `state` has the state after `C_Initialize`, and describes
//! what happens in a fork.
//!
//! The module runs inside applications. So it starts no threads, changes no signal handlers, prints nothing unless
//! the log is on, has no exit handlers, and works also after `main` has returned.

mod abi;
mod configuration;
mod device;
mod library_name;
// Its layouts assume that numbers and pointers have the same size.
#[cfg(all(any(test, fuzzing), not(windows)))]
pub mod fuzzing;
mod handles;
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
