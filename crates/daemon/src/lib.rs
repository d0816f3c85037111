//! The daemon, which serves the clusters of a data directory.
//!
//! [`serve`] implements `strongroom serve`. [`TokenService`] serves a single token in SoftHSM mode, in which
//! Strongroom is a drop-in replacement for SoftHSM. Both assemble the following layers, each of which depends
//! only on those listed after it:
//!
//! - `token`: the storage of a token in SoftHSM mode
//! - `aws` and `monitoring`: the AWS APIs, the console and the metrics
//! - `recovery`: backups, restores, repairs and the rotation of root keys
//! - `manager`: all clusters of a data directory
//! - `cluster`: one cluster, with its nodes and their addresses
//!
//! `docs/ARCHITECTURE.md` shows how these layers relate to the other crates.

#![forbid(unsafe_code)]

mod audited_requests;
mod aws;
mod cluster;
mod config;
mod error;
mod logging;
mod manager;
mod monitoring;
mod process;
mod recovery;
mod requests;
mod serve;
mod temporary;
mod token;
mod token_control;
mod token_service;

pub use aws::AwsError;
pub use cluster::addresses::Network;
pub use error::ServeError;
pub use manager::{ClusterManager, ManagerError, StartError};
pub use recovery::{RecoveryError, backup_command, plan_for_new_home, run_scheduled_backups};
pub use serve::{ServeOptions, key_source, serve};
pub use token::{TokenServiceError, token_objects};
pub use token_service::{TokenService, TokenState};
