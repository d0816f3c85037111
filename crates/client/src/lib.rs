//! Connects to the nodes of a cluster: configuration, choice of node, failover, login, fork.
//!
//! [`Config`] has the clusters and their nodes' addresses. A [`Client`] sends requests to one cluster
//! ([`Client::send`]). A [`CryptoUser`] adds a login that lasts, and typed calls.
//!
//! Applications load this crate through the PKCS#11 module or the libraries for OpenSSL and Java. So it
//! starts no threads, installs no signal handlers, and has no thread-local state and no exit handlers. A
//! client writes only to sockets that it opened itself. A forked child can go on using it.

#![forbid(unsafe_code)]

#[cfg(test)]
extern crate self as strongroom_client;

mod announce;
mod batching;
mod bulk;
mod call;
mod call_start;
mod channel;
mod choice;
mod client;
mod config;
mod conn;
mod crypto_user;
mod delivery_error;
mod descriptor;
mod dial;
mod failures;
mod fork_safe;
mod json;
mod log;
mod login;
mod node_pool;
mod output_file;
pub mod pin;
pub mod process_log;
mod removals;
mod resend;
mod search;
mod send;
mod state;
mod sync;
mod token_daemon;
pub mod trace_file;
mod view;
mod wait;
mod watch;

pub use announce::{Announced, Scope};
pub use call::Call;
pub use call_start::CallStart;
pub use client::{Client, NodeResponse, Patience, Route, SendOptions};
pub use config::{
    ADDRESS_PLACEHOLDER, AddressRecord, CLOUDHSM_CLI_FILE, CLOUDHSM_ENGINE_FILE, CLOUDHSM_FILE,
    CLOUDHSM_JCE_FILE, CLOUDHSM_KSP_FILE, CLOUDHSM_PROVIDER_FILE, CLOUDHSM_VARIABLE, CONFIG_VARIABLE, Caller,
    Choice, ClusterConfig, Config, ConfigError, EcPoint, Endpoint, HOME_VARIABLE, Logging, MAX_CONFIG_MIB,
    Resolver, Retry, STARTED_VARIABLE, Step, Tls, TlsFiles,
};
pub use crypto_user::{CallError, CryptoUser, KeyIdentifier, KeyQuery, UserOptions};
pub use failures::{Failure, begin_call};
pub use json::to_json;
pub use log::{Level, LogFn};
pub use output_file::{hold_output_files, release_output_files};
pub use search::Search;
pub use send::stop_reconnecting;
pub use token_daemon::{Admitted, TokenDaemon};
pub use watch::{is_watched, watch_always};
