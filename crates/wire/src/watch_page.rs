//! A file through which a daemon tells all local clients at once that it wants to know about their calls.
//!
//! Clients look at it before each call of a PKCS#11 function, so it's memory that they share, not a message.

/// The name of the file, beside the sockets of the nodes.
pub const WATCH_FILE: &str = "watch";

/// The index of the word with the flags below, and from [`NEXT_PLAN`] on the number of plans so far.
pub const FLAGS_WORD: usize = 0;
/// The index of the word that counts the removals of tokens. When it changes, modules send
/// [`Request::LastRemoval`](crate::Request::LastRemoval). The count continues after the daemon's restart.
pub const REMOVALS_WORD: usize = 1;

/// A cluster of the daemon has a fault plan: clients announce calls ([`Request::Announce`](crate::Request::Announce)).
pub const HAS_PLAN: u32 = 1;
/// Calls are recorded: clients report them ([`Request::Record`](crate::Request::Record)).
pub const IS_RECORDED: u32 = 2;
/// Always set. Modules from before protocol 18 report the calls that they refuse only if they see this flag
/// ([`CallRecord::refusal`](crate::CallRecord::refusal)).
pub const ACCEPTS_REFUSALS: u32 = 4;

/// Added to the flags with each plan, so that clients notice a new one.
pub const NEXT_PLAN: u32 = 1 << 8;
