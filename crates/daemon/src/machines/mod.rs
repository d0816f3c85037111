//! Clusters that several machines serve. Their stores are in etcd.
//!
//! All machines have the same root keys, so each of them can read all clusters and backups. A new machine gets them with an
//! invitation ([`invitation`]).

mod error;
mod images;
mod invitation;
mod joining;
mod leaving;
mod records;
mod settings;
mod stores;

pub(crate) use error::MachinesError;
pub use invitation::Invited;
pub use joining::{JoinError, join};
pub(crate) use leaving::{leave, leave_at_next_start};
pub(crate) use records::{KMS, MANAGED, PRIVATE_CA, forget_acknowledged};
pub use settings::StoreSettings;
pub(crate) use stores::{Messages, SharedStores, own_address};
