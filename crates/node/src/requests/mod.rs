//! The path of a request, from a client's connection to the request's handler.
//!
//! `connection` authenticates the client and dispatches the request, after the checks that `request_table`
//! lists for its kind. `staleness` decides what a disconnected node may serve, and `dry_run` evaluates a
//! request without executing it. `notification` supports the daemon's fault plans, and `mechanism_list`
//! builds the list of mechanisms.

pub(crate) mod connection;
mod dry_run;
mod mechanism_list;
mod notification;
mod request_table;
pub(crate) mod staleness;
