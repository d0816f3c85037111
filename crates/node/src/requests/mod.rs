//! The path of a request, from a client's connection to its handler.

pub(crate) mod connection;
mod dry_run;
mod notification;
mod request_table;
pub(crate) mod staleness;
