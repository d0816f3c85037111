//! The daemon, which serves the clusters of a home directory.
//!
//! [`serve`] implements `strongroom serve`. It assembles the parts, which `docs/ARCHITECTURE.md` shows in
//! their order.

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
