//! Clusters that several machines serve. Their stores are in etcd.
//!
//! All machines have the same root keys, so each of them can read all clusters and backups. A new machine
//! gets them with an invitation (`invitation`).

#![forbid(unsafe_code)]

mod archive_transfer;
mod clusters;
mod error;
mod history;
mod invitation;
mod joining;
mod layout;
mod leaving;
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
