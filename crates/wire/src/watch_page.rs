//! A file through which a daemon tells all local clients at once that it wants to know about their calls.
//!
//! Clients look at it before each call of a PKCS#11 function, so it's memory that they share, not a message. Its
//! first word has the flags below, and from [`NEXT_PLAN`] on the number of plans so far.

/// The name of the file, beside the sockets of the nodes.
pub const WATCH_FILE: &str = "watch";

/// A cluster of the daemon has a fault plan: clients announce calls ([`Request::Announce`](crate::Request::Announce)).
pub const HAS_PLAN: u32 = 1;
/// Calls are recorded: clients report them ([`Request::Record`](crate::Request::Record)).
pub const IS_RECORDED: u32 = 2;
/// The console runs: the module reports the calls that it refuses itself ([`CallRecord::refusal`](crate::CallRecord::refusal)).
pub const WANTS_REFUSALS: u32 = 4;

/// Added to the flags with each plan, so that clients notice a new one.
pub const NEXT_PLAN: u32 = 1 << 8;
