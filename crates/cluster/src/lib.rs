//! A cluster: its committed state, and the replicas on its nodes.
//!
//! [`Cluster`] creates or opens a cluster in a store, and provides its nodes. Between the nodes and the store is the
//! commit coordinator. It orders changes, encrypts them, and writes those that wait together with one flush. Then it
//! sends them to all nodes. A change is durable before it's acknowledged, and applied completely or not at all.

#![forbid(unsafe_code)]

mod backup;
mod batch;
mod certificates;
mod cloudhsm_options;
mod cluster;
mod cluster_handle;
mod commit_coordinator;
mod create;
mod draft;
mod error;
mod external_state;
mod follower;
mod handle_allocator;
mod history;
mod key_cipher;
mod key_rotation;
mod keys;
mod load;
mod logouts;
mod masking_key;
mod members;
mod meta;
mod moving;
mod nodes;
mod other_machines;
mod passwords;
mod queue;
mod record_sealer;
mod registers;
mod replication;
mod replication_link;
mod sealed_store;
#[cfg(any(test, feature = "simulator"))]
pub mod simulator;
mod slow_commits;
mod stale_records;
mod stored;
mod system_clock;
#[cfg(test)]
mod tests;
mod transport;
mod visibility;

pub use backup::{
    Backup, BackupRoots, Header as BackupHeader, Image, ImageCluster, ImageWriter, Lineage, MAX_IMAGE,
    RestoreOptions, SealedImage, Summary as BackupSummary,
};
pub use certificates::{
    ApiChain, Authority, AuthorityKind, Certificates, HardwareRoots, Issue, RENEWAL_PERIOD, Renewal,
    TlsIdentity, TrustedClients,
};
pub use cluster::{Cluster, Info};
pub use create::{CreateOptions, MAX_NAME, Officers, check_label};
pub use error::ClusterError;
pub use key_cipher::RecordKeyCipher;
pub use keys::is_bookkeeping;
pub use nodes::{NodeStatus, OtherNode};
pub use sealed_store::SealedStore;
pub use slow_commits::SlowCommit;
pub use system_clock::SystemClock;
