//! The events of the audit log.
//!
//! A node records logins, changes of users and quorums, and keys that are created, moved or destroyed. Like AWS CloudHSM it
//! doesn't record uses of keys, searches or random bytes. An [`AuditSink`] stores the events; a node without one records
//! nothing.
//!
//! `request_table.rs` assigns opcodes to requests, and `table` makes events of them. `opcode` lists the opcodes, and
//! `hsm_return` names results. `replicated` makes events of changes that other nodes committed.

mod event;
mod hsm_return;
mod journal;
pub mod opcode;
mod owner;
mod replicated;
mod table;

pub use event::{
    AuditSink, Beginning, Event, NODE_SESSION, beginning, end, log_damaged, log_expired, user_type,
};
pub use hsm_return::{HsmReturn, is_failed_login};
pub use opcode::{CommandType, LogType, Opcode};
pub use owner::OwnerAction;

pub(crate) use journal::Journal;
pub(crate) use table::{AuditedRequest, Entry, Target};
