//! The events of the audit log.
//!
//! A node records logins, changes of users and quorums, and keys that are created, moved or destroyed. Like
//! AWS CloudHSM, the node doesn't record uses of keys, searches or requests for random bytes. An
//! [`AuditSink`] stores the events, and a node without a sink records nothing.
//!
//! - `audited_request` turns a request into events, with the opcode from `requests/request_table.rs`.
//! - `replicated` creates the events for changes that other nodes committed.
//! - `owner` creates the events for actions of the daemon's owner.
//! - `opcode` lists the opcodes, and `hsm_return` the result codes.
//! - `journal` passes all events to the sink.

mod audited_request;
mod event;
mod hsm_return;
mod journal;
pub mod opcode;
mod owner;
mod replicated;

pub use event::{
    AuditSink, Beginning, Event, NODE_SESSION, beginning, end, log_damaged, log_expired, user_type,
};
pub use hsm_return::{HsmReturn, is_failed_login};
pub use opcode::{CommandType, LogType, Opcode};
pub use owner::OwnerAction;

pub(crate) use audited_request::{AuditRule, AuditedRequest, Target};
pub(crate) use journal::Journal;
