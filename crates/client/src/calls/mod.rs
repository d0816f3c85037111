//! Makes an application's calls visible to the daemon. The daemon needs them to inject the failures of a
//! *fault plan*, to record calls, and to list the calls that have failed.

pub(crate) mod call;
pub(crate) mod call_start;
pub(crate) mod failures;
pub(crate) mod notification;
pub(crate) mod removals;
pub(crate) mod watch;
