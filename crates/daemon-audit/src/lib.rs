//! Stores audit logs. Each node's log is a *stream* of records that are chained and authenticated.
//!
//! A stream is the directory `audit/CLUSTER/NODE/` in the data directory. It contains numbered files with one
//! [`Record`] per line, as JSON, and the file `head`, which identifies the last record. Each record contains
//! the SHA-256 of the previous line, and a MAC under a key that is derived from the root key.
//! `docs/reference/audit-log.md` lists the kinds of tampering that verification detects.
//!
//! The daemon writes streams through [`Logs`]. Commands read them with [`streams`] or [`Tail`], and check
//! them with [`verify()`].

#![forbid(unsafe_code)]

mod capped_sink;
mod chain;
mod ended_streams;
mod files;
mod head_syncer;
mod line;
mod logs;
mod record;
mod retention;
mod sink;
mod verify;
mod verify_error;

use strongroom_model::limits;

pub use chain::ChainKey;
pub use files::{LogFile, Stream, Tail, clusters, nodes, size, streams};
pub use logs::{LogProblem, Logs};
pub use record::{Record, parse_unverified};
pub use strongroom_node::audit::OwnerAction;
pub use verify::{Anchor, Finding, Report, verify, verify_export};

/// The file size in bytes at which a stream continues in a new file. The size is checked between writes, so
/// the last write can take a file beyond it.
pub const MAX_FILE_SIZE: u64 = 4 * 1024 * 1024;

/// The maximum number of files in a stream, 4 TiB in total. At this limit, the node rejects operations that
/// need a record.
pub const MAX_FILES: u32 = 1 << 20;

/// The maximum number of records that the daemon appends before it updates the head. Verification reports a
/// head as outdated if more records follow it.
pub const MAX_GROUP: usize = 16;

/// The maximum number of events that are kept in memory while the log can't be written. Further events are
/// only counted.
pub const MAX_PENDING: usize = limits::MAX_CONNECTIONS;

#[cfg(test)]
mod tests;
