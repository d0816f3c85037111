//! The daemon, which serves the clusters of a home directory.
//!
//! [`serve`] implements `strongroom serve`. Other commands call a running daemon by [`control::call`]. [`Home`] has the paths
//! in a home directory.

#![forbid(unsafe_code)]

pub mod audit;
mod aws;
mod backups;
mod cluster;
mod config;
pub mod control;
mod error;
mod home;
mod listener;
mod logging;
mod machines;
mod manager;
mod monitoring;
mod process;
mod serve;
mod temporary;

pub use aws::data_plane::is_managed;
pub use aws::service_clusters::is_of_service;
pub use backups::{BackupPolicy, BucketConfig};
pub use cluster::addresses::{Network, PORT};
pub use config::METRICS_PORT;
pub use error::ServeError;
pub use home::{Home, default_home};
pub use machines::{Invited, JoinError, StoreSettings, join};
pub use manager::{Daemon, DaemonError, accept_older, use_etcd};
pub use serve::{ServeOptions, serve};
