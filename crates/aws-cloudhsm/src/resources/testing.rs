//! Test doubles: clusters in memory, and a clock that a test sets.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use strongroom_model::{BackupInfo, BackupOrigin, BackupReason, BackupState, CloudHsmOptions, NodeId};

use super::records::Kind;
use super::work::seconds;
use super::{Clock, DataPlane, DataPlaneError, PlacedNode};
use crate::shapes::{Certificates, Timestamp};

/// A clock that stands still until a test moves it.
#[derive(Debug)]
pub(super) struct HandClock {
    millis: AtomicI64,
    jump: AtomicI64,
}

impl HandClock {
    /// Creates a clock that shows a time, in seconds since 1970.
    pub(super) fn at(seconds: i64) -> Self {
        Self { millis: AtomicI64::new(seconds * 1000), jump: AtomicI64::new(0) }
    }

    /// Sets by how many seconds the clock is ahead of its confirmed time.
    pub(super) fn jump(&self, seconds: i64) {
        self.jump.store(seconds, Ordering::Relaxed);
    }

    /// Moves the clock forward.
    pub(super) fn pass(&self, seconds: i64) {
        self.millis.fetch_add(seconds * 1000, Ordering::Relaxed);
    }
}

impl Clock for HandClock {
    fn now(&self) -> Timestamp {
        self.confirmed().plus_seconds(self.jump.load(Ordering::Relaxed))
    }

    fn confirmed(&self) -> Timestamp {
        Timestamp::from_millis(self.millis.load(Ordering::Relaxed))
    }
}

/// Clusters in memory. A cluster's content is a set of words; any text serves as a certificate.
#[derive(Debug)]
pub(super) struct MemoryPlane {
    clock: Arc<HandClock>,
    world: Mutex<World>,
    /// Held while a node is made or removed.
    nodes: Mutex<()>,
    /// Held while an image is copied.
    copies: Mutex<()>,
    /// Taken after a certificate is installed.
    certificates: Mutex<()>,
}

#[derive(Debug, Default)]
struct World {
    clusters: BTreeMap<String, Cluster>,
    images: Vec<(BackupInfo, Content)>,
    made: u64,
    failing: bool,
    unserved: bool,
    degraded: BTreeSet<(String, NodeId)>,
}

#[derive(Debug)]
struct Cluster {
    options: CloudHsmOptions,
    nodes: Vec<PlacedNode>,
    next: u16,
    content: Content,
}

#[derive(Clone, Debug, Default)]
struct Content {
    certificate: Option<String>,
    is_activated: bool,
    words: BTreeSet<String>,
    csr: u64,
}

impl MemoryPlane {
    /// Creates a data plane without clusters. Its backups are made at the time of `clock`.
    pub(super) fn new(clock: &Arc<HandClock>) -> Self {
        Self {
            clock: Arc::clone(clock),
            world: Mutex::default(),
            nodes: Mutex::default(),
            copies: Mutex::default(),
            certificates: Mutex::default(),
        }
    }

    /// Makes every call that makes or removes a node wait until the guard is dropped.
    pub(super) fn hold_nodes(&self) -> MutexGuard<'_, ()> {
        self.nodes.lock()
    }

    /// Makes every call that copies an image wait until the guard is dropped.
    pub(super) fn hold_copies(&self) -> MutexGuard<'_, ()> {
        self.copies.lock()
    }

    /// Makes every call that has installed a certificate wait until the guard is dropped.
    pub(super) fn hold_certificates(&self) -> MutexGuard<'_, ()> {
        self.certificates.lock()
    }

    /// Gives a cluster its first officer.
    pub(super) fn activate(&self, cluster: &str) {
        self.change(cluster, |content| content.is_activated = true);
    }

    /// Puts a word into a cluster.
    pub(super) fn put(&self, cluster: &str, word: &str) {
        self.change(cluster, |content| {
            content.words.insert(word.to_owned());
        });
    }

    /// Returns the words in a cluster, or `None` if it has no nodes.
    pub(super) fn words(&self, cluster: &str) -> Option<Vec<String>> {
        let world = self.world.lock();
        Some(world.clusters.get(cluster)?.content.words.iter().cloned().collect())
    }

    /// Returns the kind of a cluster that has nodes.
    pub(super) fn kind(&self, cluster: &str) -> Option<Kind> {
        self.world.lock().clusters.get(cluster).map(|cluster| Kind::of(cluster.options))
    }

    /// Stops serving all clusters, or serves them again.
    pub(super) fn set_unserved(&self, unserved: bool) {
        self.world.lock().unserved = unserved;
    }

    /// Makes all changes fail from now on, or succeed again.
    pub(super) fn set_failing(&self, failing: bool) {
        self.world.lock().failing = failing;
    }

    /// Makes a node fail, or work again.
    pub(super) fn set_degraded(&self, cluster: &str, node: NodeId, degraded: bool) {
        let mut world = self.world.lock();
        let key = (cluster.to_owned(), node);
        if degraded {
            world.degraded.insert(key);
        } else {
            world.degraded.remove(&key);
        }
    }

    fn change(&self, cluster: &str, change: impl FnOnce(&mut Content)) {
        if let Some(cluster) = self.world.lock().clusters.get_mut(cluster) {
            change(&mut cluster.content);
        }
    }

    fn make(
        &self,
        name: &str,
        options: CloudHsmOptions,
        content: impl FnOnce(&World) -> Result<Content, DataPlaneError>,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        let _nodes = self.nodes.lock();
        let mut world = self.world.lock();
        world.check()?;
        let content = content(&world)?;
        let csr = world.made + 1;
        let node = world.place(0, address);
        let content = Content { csr, ..content };
        let cluster = Cluster { options, nodes: vec![node], next: 1, content };
        world.clusters.insert(name.to_owned(), cluster);
        Ok(node)
    }

    fn image(&self, id: &str, change: impl FnOnce(&mut BackupInfo)) -> Result<BackupInfo, DataPlaneError> {
        let mut world = self.world.lock();
        world.check()?;
        let found = world.images.iter_mut().find(|(image, _)| image.id == id);
        let (image, _) = found.ok_or_else(|| DataPlaneError::Refused(format!("there is no image {id}")))?;
        change(image);
        Ok(image.clone())
    }
}

impl World {
    fn check(&self) -> Result<(), DataPlaneError> {
        if self.failing {
            Err(DataPlaneError::Failed("the data plane is out of order".to_owned()))
        } else {
            Ok(())
        }
    }

    fn place(&mut self, node: u16, address: Option<Ipv4Addr>) -> PlacedNode {
        self.made += 1;
        let [.., high, low] = self.made.to_be_bytes();
        let address = address.unwrap_or(Ipv4Addr::new(127, 7, high, low));
        PlacedNode { node: NodeId(node), address, is_well: true, is_here: true }
    }

    fn add_image(&mut self, image: BackupInfo, content: Content) -> BackupInfo {
        self.made += 1;
        // As with real images, the order of the ids isn't the order of creation.
        let digits = format!("{:08o}", self.made)
            .bytes()
            .rev()
            .map(|digit| char::from(digit - b'0' + b'a'))
            .collect::<String>();
        let image = BackupInfo { id: format!("backup-mem{digits}"), number: self.made, ..image };
        self.images.push((image.clone(), content));
        image
    }
}

impl DataPlane for MemoryPlane {
    fn nodes(&self, cluster: &str) -> Option<Vec<PlacedNode>> {
        let world = self.world.lock();
        let nodes = &world.clusters.get(cluster).filter(|_| !world.unserved)?.nodes;
        let is_well = |node: &PlacedNode| !world.degraded.contains(&(cluster.to_owned(), node.node));
        Some(nodes.iter().map(|node| PlacedNode { is_well: is_well(node), ..*node }).collect())
    }

    fn is_unserved(&self, _cluster: &str) -> bool {
        self.world.lock().unserved
    }

    fn find_address(
        &self,
        _cluster: &str,
        requested: Option<Ipv4Addr>,
        _promised: &[Ipv4Addr],
    ) -> Result<Ipv4Addr, DataPlaneError> {
        Ok(self.world.lock().place(0, requested).address)
    }

    fn create(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        self.make(cluster, options, |_| Ok(Content::default()), address)
    }

    fn restore(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        image: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        let content = |world: &World| {
            let found = world.images.iter().find(|(other, _)| other.id == image);
            found
                .map(|(_, content)| content.clone())
                .ok_or_else(|| DataPlaneError::Refused(format!("there is no image {image}")))
        };
        self.make(cluster, options, content, address)
    }

    fn add_node(&self, cluster: &str, address: Option<Ipv4Addr>) -> Result<PlacedNode, DataPlaneError> {
        let _nodes = self.nodes.lock();
        let mut world = self.world.lock();
        world.check()?;
        let next = world.clusters.get(cluster).map(|cluster| cluster.next);
        let next = next.ok_or_else(|| DataPlaneError::Refused(format!("there is no cluster {cluster}")))?;
        let node = world.place(next, address);
        if let Some(cluster) = world.clusters.get_mut(cluster) {
            cluster.next += 1;
            cluster.nodes.push(node);
        }
        Ok(node)
    }

    fn remove_node(&self, cluster: &str, node: NodeId) -> Result<(), DataPlaneError> {
        let _nodes = self.nodes.lock();
        let mut world = self.world.lock();
        world.check()?;
        let found = world.clusters.get_mut(cluster);
        let found = found.ok_or_else(|| DataPlaneError::Refused(format!("there is no cluster {cluster}")))?;
        found.nodes.retain(|other| other.node != node);
        Ok(())
    }

    fn close(&self, cluster: &str, keep: bool) -> Result<(), DataPlaneError> {
        let _nodes = self.nodes.lock();
        if keep {
            self.back_up(cluster, BackupReason::NodeRemoved)?;
        }
        let mut world = self.world.lock();
        world.check()?;
        world.clusters.remove(cluster);
        Ok(())
    }

    fn certificates(&self, cluster: &str) -> Result<Certificates, DataPlaneError> {
        let world = self.world.lock();
        let found = world.clusters.get(cluster);
        let content =
            &found.ok_or_else(|| DataPlaneError::Refused(format!("there is no cluster {cluster}")))?.content;
        Ok(Certificates {
            cluster_csr: content.certificate.is_none().then(|| format!("CSR {}", content.csr)),
            hsm_certificate: Some("HSM".to_owned()),
            aws_hardware_certificate: Some("SERVICE".to_owned()),
            manufacturer_hardware_certificate: Some("MAKER".to_owned()),
            cluster_certificate: content.certificate.clone(),
        })
    }

    fn initialize(&self, cluster: &str, signed: &str, anchor: &str) -> Result<(), DataPlaneError> {
        self.world.lock().check()?;
        if signed == anchor {
            return Err(DataPlaneError::Refused("SignedCert and TrustAnchor are the same".to_owned()));
        }
        self.change(cluster, |content| content.certificate = Some(signed.to_owned()));
        drop(self.certificates.lock());
        Ok(())
    }

    fn is_activated(&self, cluster: &str) -> bool {
        self.world.lock().clusters.get(cluster).is_some_and(|cluster| cluster.content.is_activated)
    }

    fn change_kind(&self, cluster: &str, options: CloudHsmOptions) -> Result<(), DataPlaneError> {
        let mut world = self.world.lock();
        world.check()?;
        if let Some(cluster) = world.clusters.get_mut(cluster) {
            cluster.options = options;
        }
        Ok(())
    }

    fn back_up(&self, cluster: &str, reason: BackupReason) -> Result<BackupInfo, DataPlaneError> {
        let mut world = self.world.lock();
        world.check()?;
        let found = world.clusters.get(cluster);
        let found = found.ok_or_else(|| DataPlaneError::Refused(format!("there is no cluster {cluster}")))?;
        let (options, content) = (found.options, found.content.clone());
        let image = BackupInfo {
            id: String::new(),
            state: BackupState::Ready,
            cluster: cluster.to_owned(),
            serial: String::new(),
            created: seconds(self.clock.now()),
            millis: 0,
            reason,
            never_expires: false,
            delete_at: None,
            source: None,
            bytes: 0,
            users: content.is_activated.into(),
            objects: 0,
            number: 0,
            cloudhsm_options: Some(options),
            origin: None,
            parts: Default::default(),
        };
        Ok(world.add_image(image, content))
    }

    fn images(&self) -> Vec<Arc<BackupInfo>> {
        self.world.lock().images.iter().map(|(image, _)| Arc::new(image.clone())).collect()
    }

    fn certificate_in(&self, image: &str) -> Result<Option<String>, DataPlaneError> {
        let world = self.world.lock();
        let found = world.images.iter().find(|(other, _)| other.id == image);
        found
            .map(|(_, content)| content.certificate.clone())
            .ok_or_else(|| DataPlaneError::Refused(format!("there is no image {image}")))
    }

    fn copy_image(&self, image: &str, origin: BackupOrigin) -> Result<BackupInfo, DataPlaneError> {
        let _copies = self.copies.lock();
        let mut world = self.world.lock();
        world.check()?;
        let found = world.images.iter().find(|(other, _)| other.id == image).cloned();
        let (of, content) =
            found.ok_or_else(|| DataPlaneError::Refused(format!("there is no image {image}")))?;
        let copy =
            BackupInfo { source: Some(of.id.clone()), origin: Some(origin), never_expires: false, ..of };
        Ok(world.add_image(copy, content))
    }

    fn delete_image(&self, image: &str, at: u64) -> Result<BackupInfo, DataPlaneError> {
        self.image(image, |image| image.delete_at = Some(at))
    }

    fn undelete_image(&self, image: &str) -> Result<BackupInfo, DataPlaneError> {
        self.image(image, |image| image.delete_at = None)
    }

    fn keep_image(&self, image: &str, forever: bool) -> Result<BackupInfo, DataPlaneError> {
        self.image(image, |image| image.never_expires = forever)
    }

    fn govern(&self, _clusters: &[String]) {}
}
