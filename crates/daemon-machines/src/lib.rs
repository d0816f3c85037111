//! Lets several machines share their clusters, AWS API records and backups through etcd. Such a group of
//! machines is an *installation*.
//!
//! [`SharedStores`] is a daemon's connection to etcd. It opens the *stores* in etcd: one for each cluster,
//! one for each AWS API, and one for the list of backups.
//!
//! All machines have the same root keys, so each machine can read all clusters and backups. A new machine
//! gets those keys by calling [`join`] with an invitation.

#![forbid(unsafe_code)]

mod archive_transfer;
mod clusters;
mod error;
mod history;
mod invitation;
mod joining;
mod layout;
mod leaving;
mod message;
mod offline;
mod records;
mod root_keys;
mod settings;
mod stores;

pub use clusters::Fate;
pub use error::{MachinesError, SetupError};
pub use history::StoppedStores;
pub use joining::{JoinError, join};
pub use layout::{Layout, MachineLayout};
pub use leaving::{leave_at_next_start, leave_if_requested};
pub use offline::{accept_older, accepted_clusters, accepted_marker, acknowledged_clusters, use_etcd};
pub use records::{AdoptError, BACKUPS, DamagedRecords};
pub use root_keys::published_keys;
pub use stores::{Messages, SharedStores, own_address};
