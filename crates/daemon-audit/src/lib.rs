//! Stores audit logs: one stream of records for each node, chained and authenticated.
//!
//! A stream is a directory, `audit/CLUSTER/NODE/` in the home directory. It has numbered files with records
//! ([`Record`], one JSON object in each line), and the file `head` with the end of the stream. Each record
//! has the SHA-256 of the previous line, and a MAC with a key that is derived from the root key.
//! `docs/reference/audit-log.md` lists the changes that this detects.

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
pub use record::{Record, stored};
pub use strongroom_node::audit::OwnerAction;
pub use verify::{Anchor, Finding, Report, verify, verify_export};

/// The size at which a new file begins, in bytes. The last group of records can exceed it.
pub const MAX_FILE: u64 = 4 * 1024 * 1024;
/// The greatest number of files of a stream, 4 TiB in all. After that, the node refuses operations that need
/// a record.
pub const MAX_FILES: u32 = 1 << 20;
/// The greatest number of records before the head is written again. If more records follow a head, the daemon
/// didn't write it.
pub const MAX_GROUP: usize = 16;
/// The greatest number of events in memory while the log can't be written. Further ones are only counted.
pub const MAX_PENDING: usize = limits::MAX_CONNECTIONS;

#[cfg(test)]
mod tests;
