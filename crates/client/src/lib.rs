//! The client library of a Strongroom cluster: configuration, node selection, failover,
//! login and fork safety.
//!
//! A cluster consists of *nodes*, which are emulated HSMs with the same users and keys. [`Config`] lists the
//! clusters and their nodes' addresses. A [`Client`] sends requests to one cluster, and [`Client::send`] is
//! the place to start reading. A [`CryptoUser`] wraps a client with a persistent login and typed calls.
//!
//! This crate runs inside applications, which load it through the PKCS#11 module or the libraries for OpenSSL
//! and Java. It therefore starts no threads, and installs no signal handlers, exit handlers or thread-local
//! destructors. A client writes only to sockets that it opened itself, and remains usable in a forked child.

#![forbid(unsafe_code)]

// The unit tests share `tests/common/mod.rs` with the integration tests. That file imports this crate by its
// external name, so the name must also resolve inside the crate.
#[cfg(test)]
extern crate self as strongroom_client;

mod calls;
mod client;
mod config;
mod connection;
mod crypto_user;
mod descriptor;
mod fork_safe;
mod nodes;
mod output;
pub mod pin;
mod search;
mod send;
mod sync;
mod token_daemon;

pub use calls::call::Call;
pub use calls::call_start::CallStart;
pub use calls::failures::{Failure, begin_call};
pub use calls::notification::{NotificationResult, Scope};
pub use calls::watch::{is_watched, watch_always};
pub use client::Client;
pub use config::{
    ADDRESS_PLACEHOLDER, AddressRecord, CLOUDHSM_CLI_FILE, CLOUDHSM_ENGINE_FILE, CLOUDHSM_FILE,
    CLOUDHSM_JCE_FILE, CLOUDHSM_KSP_FILE, CLOUDHSM_PROVIDER_FILE, CLOUDHSM_VARIABLE, CONFIG_VARIABLE, Caller,
    Choice, ClusterConfig, Config, ConfigError, EcPoint, Endpoint, HOME_VARIABLE, Logging, MAX_CONFIG_MIB,
    ParseEndpointError, Resolver, Retry, STARTED_VARIABLE, Step, Tls, TlsFiles,
};
pub use crypto_user::{CallError, CryptoUser, KeyIdentifier, KeyQuery, UserOptions};
pub use nodes::selection::Route;
pub use output::json::to_json;
pub use output::log::{Level, LogFn};
pub use output::output_file::{hold_output_files, release_output_files};
pub use output::{process_log, trace_file};
pub use search::Search;
pub use send::{NodeResponse, ReconnectPolicy, SendOptions, stop_reconnecting};
pub use token_daemon::{RunningDaemon, TokenDaemon};
