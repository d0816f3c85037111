//! The daemon, which serves the clusters of a home directory.
//!
//! [`serve`] implements `strongroom serve`. Other commands call a running daemon by [`control::call`]. [`Home`] has the paths
//! in a home directory.

#![forbid(unsafe_code)]

pub mod audit;
mod authorities;
mod aws;
mod backups;
mod budget;
mod channel;
mod cluster_service;
mod config;
mod connections;
pub mod control;
mod conversation;
mod daemon;
mod data_plane;
mod disk_space;
mod error;
mod expiry;
mod fault_plans;
mod faults;
mod files;
mod home;
mod home_format;
mod home_lock;
mod hsm_clock;
mod https;
mod interceptor;
mod kms;
mod listener;
mod logging;
mod machines;
mod monitoring;
mod network;
mod process;
mod reader;
mod recorder;
mod root_key;
mod serve;
mod service_clusters;
mod shared_memory;
mod socket_file;
mod statistics;
mod temporary;
mod throttle;
mod tls;
mod tls_policy;
mod wait;
mod xks;

pub use backups::{BackupPolicy, BucketConfig};
pub use config::METRICS_PORT;
pub use daemon::{Daemon, DaemonError, accept_older, use_etcd};
pub use data_plane::is_managed;
pub use error::ServeError;
pub use home::{Home, default_home};
pub use machines::{Invited, JoinError, StoreSettings, join};
pub use network::{Network, PORT};
pub use serve::{ServeOptions, serve};
pub use service_clusters::is_of_service;
