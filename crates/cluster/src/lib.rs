//! A cluster of HSM nodes: its committed state, and the replica of that state on each node.
//!
//! [`Cluster`] creates or opens a cluster in a store, and runs its nodes. The *commit coordinator* sits
//! between the nodes and the store. It orders the nodes' changes, encrypts them, writes all waiting changes
//! with one flush, and replicates them to every node. A change is durable before it is acknowledged, and is
//! applied completely or not at all.
//!
//! To follow a change through the crate, read `commit/`, then `records/`, then `replication/`.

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
    Archive, ArchiveWriter, ArchivedCluster, Backup, BackupRoots, Header as BackupHeader, Lineage,
    MAX_ARCHIVE_SIZE, RestoreOptions, SealedArchive, Summary as BackupSummary,
};
pub use certificates::{
    ApiChain, Authority, AuthorityKind, CertificateSource, Certificates, HardwareRoots, RENEWAL_PERIOD,
    Renewal, TlsIdentity, TrustedClients,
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
