//! The path of a request, from a client's connection to the request's handler.
//!
//! - `connection` authenticates the client, runs the checks that `request_table` lists, and calls the
//!   handler.
//! - `staleness` decides what a node may serve while it's disconnected from its cluster.
//! - `dry_run` evaluates a request without executing it.
//! - `notification` supports the daemon's fault injection.
//! - `mechanism_list` builds the list of mechanisms.

pub(crate) mod connection;
mod dry_run;
mod mechanism_list;
mod notification;
mod request_table;
pub(crate) mod staleness;
