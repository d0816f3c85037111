//! Makes an application's calls visible to the daemon, for fault plans,
//! recordings and the list of failed calls.

pub(crate) mod call;
pub(crate) mod call_start;
pub(crate) mod failures;
pub(crate) mod notification;
pub(crate) mod removals;
pub(crate) mod watch;
