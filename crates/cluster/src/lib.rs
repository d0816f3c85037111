//! A cluster: its committed state, and the replicas on its nodes.
//!
//! [`Cluster`] creates or opens a cluster in a store, and provides its nodes. Between the nodes and the store is the
//! commit coordinator. It orders changes, encrypts them, and writes those that wait together with one flush. Then it
//! sends them to all nodes. A change is durable before it's acknowledged, and applied completely or not at all.

#![forbid(unsafe_code)]

mod admin;
mod backup;
mod certificates;
mod cluster;
mod commit;
mod create;
mod error;
mod machines;
mod nodes;
mod records;
mod replication;
mod rotation;
#[cfg(any(test, feature = "simulator"))]
pub mod simulator;
mod system_clock;
#[cfg(test)]
mod tests;

pub use backup::{
    Backup, BackupRoots, Header as BackupHeader, Image, ImageCluster, ImageWriter, Lineage, MAX_IMAGE,
    RestoreOptions, SealedImage, Summary as BackupSummary,
};
pub use certificates::{
    ApiChain, Authority, AuthorityKind, Certificates, HardwareRoots, Issue, RENEWAL_PERIOD, Renewal,
    TlsIdentity, TrustedClients,
};
pub use cluster::{Cluster, Info};
pub use commit::slow_commits::SlowCommit;
pub use create::{CreateOptions, MAX_NAME, Officers, check_label};
pub use error::ClusterError;
pub use machines::key_cipher::RecordKeyCipher;
pub use machines::sealed_store::SealedStore;
pub use nodes::{NodeStatus, OtherNode};
pub use records::keys::is_bookkeeping;
pub use system_clock::SystemClock;
