//! The audit log, end to end: each node records what clients do as CloudHSM's HSMs do, what was
//! acknowledged is told whatever happens to the daemon, and what somebody changes is found.

mod failing;
mod kill;
mod origins;
mod patterns;
mod stream;
mod tampering;
