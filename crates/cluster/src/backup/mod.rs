//! Writes a cluster's state as an encrypted image, and creates clusters from images.
//!
//! `docs/guides/backups.md` has the format. As in AWS CloudHSM, each image is encrypted with a key of its own, which is itself
//! encrypted ("AWS CloudHSM cluster backups": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/backups.html>).
//! The key for that is derived from two root keys.

mod consistency;
mod content;
mod image;

use std::sync::Arc;
use std::time::Duration;

use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_formats::v2;
use strongroom_model::{CloudHsmOptions, NodeId};
use strongroom_node::Clock;
use strongroom_node::state::Record;
use strongroom_store::Store;

pub use content::Summary;
pub use image::{BackupRoots, Header, IMAGE_START, Image, MAX_IMAGE, SealedImage};

use crate::create::check_shape;
use crate::members::{Members, check_numbers};
use crate::{Cluster, ClusterError};
use content::Content;

/// A cluster in an image.
pub struct Backup {
    /// Its name and nodes. Formats 1 and 2 have neither.
    pub layout: v2::ClusterLayout,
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
    /// Returns the cluster's state at one revision: users, keys, certificates and policy, with owners, sharing,
    /// quorum values and second factors. It doesn't have logins, quorum tokens or session objects.
    ///
    /// # Errors
    ///
    /// [`ClusterError`] if the state can't be read.
    pub fn snapshot(&self) -> Result<Backup, ClusterError> {
        let revision = self.info().revision;
        let members = self.coordinator.registers.read().members.clone();
        let nodes = members.nodes.iter().map(|node| (node.0, None)).collect();
        let layout =
            v2::ClusterLayout { name: self.name().to_owned(), nodes, next_node: members.next, revision };
        Ok(Backup { layout, content: Content::of(self)? })
    }

    /// Returns an image with only this cluster.
    #[cfg(test)]
    pub(crate) fn back_up(&self, roots: &BackupRoots, id: &str, now: u64) -> Result<Vec<u8>, ClusterError> {
        let header = Header { id: id.to_owned(), created: now, serial: self.info().serial };
        Image { header, clusters: vec![self.snapshot()?], installation: Default::default() }.seal(roots)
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
        let next = options.first_node + options.nodes;
        let members = Members { nodes: (options.first_node..next).map(NodeId).collect(), next, epoch: 1 };
        content::restore(&*store, &backup.content, &options.name, &members, options.cloudhsm_options, root)?;
        Self::open(store, root, clock, hash_cost)
    }

    /// Restores a cluster as [`Self::restore`] does, with the name and the nodes that it had.
    ///
    /// # Errors
    ///
    /// As [`Cluster::create`].
    pub fn restore_layout(
        store: Arc<dyn Store>,
        backup: &Backup,
        root: &SealingKey,
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        backup.check_layout()?;
        let v2::ClusterLayout { name, nodes, next_node, .. } = &backup.layout;
        let nodes = nodes.iter().map(|(node, _)| NodeId(*node)).collect();
        let members = Members { nodes, next: *next_node, epoch: 1 };
        content::restore(&*store, &backup.content, name, &members, None, root)?;
        Self::open(store, root, clock, hash_cost)
    }
}

impl Backup {
    /// Reads the first cluster of an image.
    #[cfg(test)]
    pub(crate) fn read(roots: &BackupRoots, image: &[u8]) -> Result<Self, ClusterError> {
        Ok(Image::read(roots, image)?.clusters.remove(0))
    }

    /// Checks that a cluster can have this name and these nodes. The name becomes a path.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Options`].
    pub fn check_layout(&self) -> Result<(), ClusterError> {
        let v2::ClusterLayout { name, nodes, .. } = &self.layout;
        check_shape(name, nodes.len().try_into().unwrap_or(u16::MAX))?;
        nodes.iter().try_for_each(|(node, _)| check_numbers(name, *node, 1))
    }

    /// Returns the serial number of the cluster that was backed up.
    pub fn serial(&self) -> &str {
        &self.content.serial
    }

    /// Returns whether two backups are of one cluster, or of clones.
    pub fn is_related(&self, other: &Self) -> bool {
        self.content.is_related(&other.content)
    }

    /// Adds the objects of an earlier snapshot that were destroyed since.
    pub fn keep_objects_of(&mut self, earlier: Self) {
        self.content.keep_objects_of(earlier.content);
    }

    /// Makes a restored cluster skip all handles that lost objects may have had. `now` counts from 1970.
    pub fn skip_handles(&mut self, now: Duration) {
        self.content.skip_handles(now);
    }

    /// Returns the cluster's certificate as PEM, if it had one.
    pub fn certificate(&self) -> Option<String> {
        self.content.identity()?.cluster.as_ref().map(|der| to_pem(PemKind::Certificate, der))
    }

    /// Returns the number of users whose password hashes are cheaper than those of this cost.
    pub fn cheaper_hashes(&self, cost: HashCost) -> usize {
        let is_cheaper =
            |record: &&Record| matches!(record, Record::User(user) if cost.exceeds(&user.password));
        self.content.records.iter().map(|(_, record)| record).filter(is_cheaper).count()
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
