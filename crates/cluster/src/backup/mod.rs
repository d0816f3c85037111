//! Writes clusters' states as an encrypted image, and creates clusters from images. Both go piece by piece,
//! so no image is ever in memory as a whole.
//!
//! `docs/reference/backup-images.md` has the format.
//! As in AWS CloudHSM, each image is encrypted with a key of its own, which is itself
//! encrypted ("AWS CloudHSM cluster backups": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/backups.html>).
//! The key for that is derived from two root keys.

mod archive;
mod chunks;
mod consistency;
mod envelope;
mod legacy;
mod restore;
mod snapshot;
mod writer;

pub use archive::{Image, ImageCluster};
pub use envelope::{BackupRoots, Header, MAX_IMAGE, SealedImage};
pub use restore::RestoreOptions;
pub use snapshot::{Backup, Lineage, Summary};
pub use writer::ImageWriter;
