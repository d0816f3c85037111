//! Backups: writes the state of clusters into an encrypted archive, and restores clusters from an archive.
//! Both directions stream, so an archive of the current format is never in memory as a whole.
//!
//! As in AWS CloudHSM, each archive is encrypted with its own key, and that key is stored in wrapped form
//! ("AWS CloudHSM cluster backups": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/backups.html>).
//! The wrapping key is derived from the data directory's two root keys. `docs/reference/backup-files.md`
//! specifies the format, and calls an archive an *image*.

mod archive;
mod chunks;
mod consistency;
mod envelope;
mod legacy;
mod restore;
mod snapshot;
mod writer;

pub use archive::{Archive, ArchivedCluster};
pub use envelope::{BackupRoots, Header, MAX_ARCHIVE_SIZE, SealedArchive};
pub use restore::RestoreOptions;
pub use snapshot::{Backup, Lineage, Summary};
pub use writer::ArchiveWriter;
