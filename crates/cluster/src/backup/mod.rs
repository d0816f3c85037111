//! Writes a cluster's state as an encrypted image, and creates clusters from images.
//!
//! `docs/backups.md` has the format. As in AWS CloudHSM, each image is encrypted with a key of its own, which is itself
//! encrypted ("AWS CloudHSM cluster backups": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/backups.html>).
//! The key for that is derived from two root keys.

mod content;
mod image;

use std::sync::Arc;

use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_model::CloudHsmOptions;
use strongroom_node::Clock;
use strongroom_store::Store;

pub use content::Summary;
pub use image::{BackupRoots, Header, MAX_IMAGE};

use crate::create::check_shape;
use crate::members::check_numbers;
use crate::{Cluster, ClusterError};
use content::Content;

/// An image that was read and verified completely.
pub struct Backup {
    header: Header,
    content: Content,
}

/// The options of a restored cluster.
pub struct RestoreOptions {
    /// The name, as in [`CreateOptions`](crate::CreateOptions). The token keeps its label.
    pub name: String,
    /// The number of nodes, 1 to [`MAX_NODES`](strongroom_model::limits::MAX_NODES).
    pub nodes: u16,
    /// The number of the first node, as in [`CreateOptions`](crate::CreateOptions).
    pub first_node: u16,
    /// The emulated HSM type, its mode and the quirks; `None` for those in the backup.
    pub cloudhsm_options: Option<CloudHsmOptions>,
}

impl Cluster {
    /// Returns an image of the cluster's state at one revision: users, keys, certificates and policy, with owners,
    /// sharing, quorum values and second factors. It doesn't have logins, quorum tokens or session objects.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Backup`] if the state is larger than [`MAX_IMAGE`].
    pub fn back_up(&self, roots: &BackupRoots, id: &str, now: u64) -> Result<Vec<u8>, ClusterError> {
        let content = Content::of(self)?;
        image::write(roots, &content, id, now)
    }

    /// Creates a cluster from a backup in an empty store, and opens it. The new cluster has another serial number, and
    /// nobody is logged in.
    ///
    /// # Errors
    ///
    /// As [`Cluster::create`].
    pub fn restore(
        store: Arc<dyn Store>,
        backup: &Backup,
        options: &RestoreOptions,
        root: &SealingKey,
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        options.check()?;
        content::restore(&*store, &backup.content, options, root)?;
        Self::open(store, root, clock, hash_cost)
    }
}

impl Backup {
    /// Reads and verifies an image.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Backup`] if it was changed or cut short, has a later format, or belongs to another installation.
    pub fn read(roots: &BackupRoots, image: &[u8]) -> Result<Self, ClusterError> {
        let (header, content) = image::open(roots, image)?;
        Ok(Self { header, content })
    }

    /// Returns the unencrypted part of the image.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Returns the cluster's certificate as PEM, if it had one.
    pub fn certificate(&self) -> Option<String> {
        self.content.identity()?.cluster.as_ref().map(|der| to_pem(PemKind::Certificate, der))
    }

    /// Returns the number of users and objects.
    pub fn summary(&self) -> Summary {
        self.content.summary()
    }
}

impl RestoreOptions {
    /// Checks the options.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Options`] with a message for users.
    pub fn check(&self) -> Result<(), ClusterError> {
        check_shape(&self.name, self.nodes)?;
        check_numbers(&self.name, self.first_node, self.nodes)
    }
}
