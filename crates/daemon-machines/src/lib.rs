//! Installations that span several machines, with their stores in etcd.
//!
//! [`SharedStores`] is a daemon's connection to etcd, and opens the stores of clusters and of other records.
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
pub use leaving::{leave, leave_at_next_start};
pub use offline::{accept_older, accepted_clusters, accepted_marker, acknowledged_clusters, use_etcd};
pub use records::{AdoptError, BACKUPS, DamagedRecords};
pub use root_keys::published_keys;
pub use stores::{Messages, SharedStores, own_address};
