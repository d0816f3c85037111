//! Test doubles for the resource manager: a data plane in memory, and a clock that tests control.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use strongroom_model::{BackupInfo, BackupOrigin, BackupReason, BackupState, CloudHsmOptions, NodeId};

use super::data_plane::to_unix_seconds;
use super::records::Kind;
use super::{Clock, DataPlane, DataPlaneError, PlacedNode};
use crate::shapes::{Certificates, Timestamp};

/// A clock that stands still until a test moves it.
#[derive(Debug)]
pub(super) struct ManualClock {
    millis: AtomicI64,
    /// How many seconds [`Clock::now`] is ahead of [`Clock::confirmed`], as after a jump of the system clock.
    jump: AtomicI64,
}

impl ManualClock {
    /// Creates a clock that shows the given time, in seconds since 1970.
    pub(super) fn at(seconds: i64) -> Self {
        Self { millis: AtomicI64::new(seconds * 1000), jump: AtomicI64::new(0) }
    }

    /// Sets by how many seconds [`Clock::now`] is ahead of [`Clock::confirmed`].
    pub(super) fn jump(&self, seconds: i64) {
        self.jump.store(seconds, Ordering::Relaxed);
    }

    /// Moves the clock forward.
    pub(super) fn pass(&self, seconds: i64) {
        self.millis.fetch_add(seconds * 1000, Ordering::Relaxed);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Timestamp {
        self.confirmed().plus_seconds(self.jump.load(Ordering::Relaxed))
    }

    fn confirmed(&self) -> Timestamp {
        Timestamp::from_millis(self.millis.load(Ordering::Relaxed))
    }
}

/// A data plane that keeps its clusters in memory. A set of strings stands in for a cluster's keys, and any
/// string is accepted as a certificate.
#[derive(Debug)]
pub(super) struct MemoryPlane {
    clock: Arc<ManualClock>,
    world: Mutex<World>,
    /// Held while a node is created or removed.
    nodes: Mutex<()>,
    /// Held while an archive is copied.
    copies: Mutex<()>,
    /// Locked briefly after a certificate is installed, so that a test can pause the call at that point.
    certificates: Mutex<()>,
}

#[derive(Debug, Default)]
struct World {
    clusters: BTreeMap<String, Cluster>,
    archives: Vec<(BackupInfo, Content)>,
    /// The number of addresses and archives created so far, from which unique values are derived.
    counter: u64,
    is_failing: bool,
    is_unavailable: bool,
    degraded: BTreeSet<(String, NodeId)>,
}

#[derive(Debug)]
struct Cluster {
    options: CloudHsmOptions,
    nodes: Vec<PlacedNode>,
    next_node: u16,
    content: Content,
}

#[derive(Clone, Debug, Default)]
struct Content {
    certificate: Option<String>,
    is_activated: bool,
    /// The strings that stand in for the cluster's keys.
    words: BTreeSet<String>,
    /// A number that makes the cluster's CSR unique.
    csr: u64,
}

impl MemoryPlane {
    /// Creates a data plane without clusters. Backups get their creation times from `clock`.
    pub(super) fn new(clock: &Arc<ManualClock>) -> Self {
        Self {
            clock: Arc::clone(clock),
            world: Mutex::default(),
            nodes: Mutex::default(),
            copies: Mutex::default(),
            certificates: Mutex::default(),
        }
    }

    /// Blocks every call that creates or removes a node until the guard is dropped.
    pub(super) fn hold_nodes(&self) -> MutexGuard<'_, ()> {
        self.nodes.lock()
    }

    /// Blocks every call that copies an archive until the guard is dropped.
    pub(super) fn hold_copies(&self) -> MutexGuard<'_, ()> {
        self.copies.lock()
    }

    /// Blocks every call that has just installed a certificate until the guard is dropped.
    pub(super) fn hold_certificates(&self) -> MutexGuard<'_, ()> {
        self.certificates.lock()
    }

    /// Activates a cluster, as setting the first officer's password does.
    pub(super) fn activate(&self, cluster: &str) {
        self.change(cluster, |content| content.is_activated = true);
    }

    /// Stores a string in a cluster, by which a test can follow the cluster's content through backups.
    pub(super) fn put(&self, cluster: &str, word: &str) {
        self.change(cluster, |content| {
            content.words.insert(word.to_owned());
        });
    }

    /// Returns the strings in a cluster, or `None` if the cluster has no nodes.
    pub(super) fn words(&self, cluster: &str) -> Option<Vec<String>> {
        let world = self.world.lock();
        Some(world.clusters.get(cluster)?.content.words.iter().cloned().collect())
    }

    /// Returns the kind of a cluster that has nodes.
    pub(super) fn kind(&self, cluster: &str) -> Option<Kind> {
        self.world.lock().clusters.get(cluster).map(|cluster| Kind::from(cluster.options))
    }

    /// Makes all clusters unavailable, or available again.
    pub(super) fn set_unavailable(&self, unavailable: bool) {
        self.world.lock().is_unavailable = unavailable;
    }

    /// Makes all changes fail from now on, or succeed again.
    pub(super) fn set_failing(&self, failing: bool) {
        self.world.lock().is_failing = failing;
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

    fn create_with_content(
        &self,
        name: &str,
        options: CloudHsmOptions,
        content: impl FnOnce(&World) -> Result<Content, DataPlaneError>,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        let _nodes = self.nodes.lock();
        let mut world = self.world.lock();
        world.fail_if_requested()?;

        let content = Content { csr: world.counter + 1, ..content(&world)? };
        let node = world.place(0, address);
        world.clusters.insert(name.to_owned(), Cluster { options, nodes: vec![node], next_node: 1, content });
        Ok(node)
    }

    fn change_archive(
        &self,
        id: &str,
        change: impl FnOnce(&mut BackupInfo),
    ) -> Result<BackupInfo, DataPlaneError> {
        let mut world = self.world.lock();
        world.fail_if_requested()?;

        let found = world.archives.iter_mut().find(|(archive, _)| archive.id == id);
        let (archive, _) = found.ok_or_else(|| no_archive(id))?;
        change(archive);
        Ok(archive.clone())
    }
}

impl World {
    fn fail_if_requested(&self) -> Result<(), DataPlaneError> {
        if self.is_failing {
            Err(DataPlaneError::Failed("the data plane is out of order".to_owned()))
        } else {
            Ok(())
        }
    }

    fn cluster(&mut self, name: &str) -> Result<&mut Cluster, DataPlaneError> {
        self.clusters
            .get_mut(name)
            .ok_or_else(|| DataPlaneError::Rejected(format!("there is no cluster {name}")))
    }

    fn archive(&self, id: &str) -> Result<(BackupInfo, Content), DataPlaneError> {
        self.archives.iter().find(|(archive, _)| archive.id == id).cloned().ok_or_else(|| no_archive(id))
    }

    fn place(&mut self, node: u16, address: Option<Ipv4Addr>) -> PlacedNode {
        self.counter += 1;
        let [.., high, low] = self.counter.to_be_bytes();
        let address = address.unwrap_or(Ipv4Addr::new(127, 7, high, low));
        PlacedNode { node: NodeId(node), address, is_healthy: true, is_local: true }
    }

    fn add_archive(&mut self, archive: BackupInfo, content: Content) -> BackupInfo {
        self.counter += 1;

        // IDs are in base 32, which lacks some digits, so each octal digit becomes a letter. The digits are
        // reversed so that, as with real archives, IDs don't sort in the order of creation.
        let digits: String = format!("{:08o}", self.counter)
            .bytes()
            .rev()
            .map(|digit| char::from(digit - b'0' + b'a'))
            .collect();
        let archive = BackupInfo { id: format!("backup-mem{digits}"), number: self.counter, ..archive };

        self.archives.push((archive.clone(), content));
        archive
    }
}

fn no_archive(id: &str) -> DataPlaneError {
    DataPlaneError::Rejected(format!("there is no image {id}"))
}

impl DataPlane for MemoryPlane {
    fn nodes(&self, cluster: &str) -> Option<Vec<PlacedNode>> {
        let world = self.world.lock();
        if world.is_unavailable {
            return None;
        }

        let mut nodes = world.clusters.get(cluster)?.nodes.clone();
        for placed in &mut nodes {
            placed.is_healthy = !world.degraded.contains(&(cluster.to_owned(), placed.node));
        }
        Some(nodes)
    }

    fn is_unavailable(&self, _cluster: &str) -> bool {
        self.world.lock().is_unavailable
    }

    fn find_address(
        &self,
        _cluster: &str,
        requested: Option<Ipv4Addr>,
        _reserved: &[Ipv4Addr],
    ) -> Result<Ipv4Addr, DataPlaneError> {
        Ok(self.world.lock().place(0, requested).address)
    }

    fn create(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        self.create_with_content(cluster, options, |_| Ok(Content::default()), address)
    }

    fn restore(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        archive: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        self.create_with_content(
            cluster,
            options,
            |world| world.archive(archive).map(|(_, content)| content),
            address,
        )
    }

    fn add_node(&self, cluster: &str, address: Option<Ipv4Addr>) -> Result<PlacedNode, DataPlaneError> {
        let _nodes = self.nodes.lock();
        let mut world = self.world.lock();
        world.fail_if_requested()?;

        let node_id = world.cluster(cluster)?.next_node;
        let node = world.place(node_id, address);

        let cluster = world.cluster(cluster)?;
        cluster.next_node += 1;
        cluster.nodes.push(node);
        Ok(node)
    }

    fn remove_node(&self, cluster: &str, node: NodeId) -> Result<(), DataPlaneError> {
        let _nodes = self.nodes.lock();
        let mut world = self.world.lock();
        world.fail_if_requested()?;

        world.cluster(cluster)?.nodes.retain(|placed| placed.node != node);
        Ok(())
    }

    fn close(&self, cluster: &str, back_up: bool) -> Result<(), DataPlaneError> {
        let _nodes = self.nodes.lock();
        if back_up {
            self.back_up(cluster, BackupReason::NodeRemoved)?;
        }

        let mut world = self.world.lock();
        world.fail_if_requested()?;
        world.clusters.remove(cluster);
        Ok(())
    }

    fn certificates(&self, cluster: &str) -> Result<Certificates, DataPlaneError> {
        let mut world = self.world.lock();
        let content = &world.cluster(cluster)?.content;

        Ok(Certificates {
            cluster_csr: if content.certificate.is_none() {
                Some(format!("CSR {}", content.csr))
            } else {
                None
            },
            hsm_certificate: Some("HSM".to_owned()),
            aws_hardware_certificate: Some("SERVICE".to_owned()),
            manufacturer_hardware_certificate: Some("MAKER".to_owned()),
            cluster_certificate: content.certificate.clone(),
        })
    }

    fn initialize(&self, cluster: &str, signed: &str, anchor: &str) -> Result<(), DataPlaneError> {
        self.world.lock().fail_if_requested()?;
        if signed == anchor {
            return Err(DataPlaneError::Rejected("SignedCert and TrustAnchor are the same".to_owned()));
        }

        self.change(cluster, |content| content.certificate = Some(signed.to_owned()));
        // Block here while a test holds the guard from `hold_certificates`.
        drop(self.certificates.lock());
        Ok(())
    }

    fn is_activated(&self, cluster: &str) -> bool {
        self.world.lock().clusters.get(cluster).is_some_and(|cluster| cluster.content.is_activated)
    }

    fn change_kind(&self, cluster: &str, options: CloudHsmOptions) -> Result<(), DataPlaneError> {
        let mut world = self.world.lock();
        world.fail_if_requested()?;
        if let Some(cluster) = world.clusters.get_mut(cluster) {
            cluster.options = options;
        }
        Ok(())
    }

    fn back_up(&self, cluster: &str, reason: BackupReason) -> Result<BackupInfo, DataPlaneError> {
        let mut world = self.world.lock();
        world.fail_if_requested()?;
        let source = world.cluster(cluster)?;
        let content = source.content.clone();

        let archive = BackupInfo {
            id: String::new(),
            state: BackupState::Ready,
            cluster: cluster.to_owned(),
            serial: String::new(),
            created: to_unix_seconds(self.clock.now()),
            millis: 0,
            reason,
            never_expires: false,
            delete_at: None,
            source: None,
            bytes: 0,
            users: content.is_activated.into(),
            objects: 0,
            number: 0,
            cloudhsm_options: Some(source.options),
            origin: None,
            parts: Default::default(),
        };
        Ok(world.add_archive(archive, content))
    }

    fn archives(&self) -> Vec<Arc<BackupInfo>> {
        self.world.lock().archives.iter().map(|(archive, _)| Arc::new(archive.clone())).collect()
    }

    fn certificate_in(&self, archive: &str) -> Result<Option<String>, DataPlaneError> {
        let (_, content) = self.world.lock().archive(archive)?;
        Ok(content.certificate)
    }

    fn copy_archive(&self, archive: &str, origin: BackupOrigin) -> Result<BackupInfo, DataPlaneError> {
        let _copies = self.copies.lock();
        let mut world = self.world.lock();
        world.fail_if_requested()?;

        let (source, content) = world.archive(archive)?;
        let copy = BackupInfo {
            source: Some(source.id.clone()),
            origin: Some(origin),
            never_expires: false,
            ..source
        };
        Ok(world.add_archive(copy, content))
    }

    fn delete_archive(&self, archive: &str, at: u64) -> Result<BackupInfo, DataPlaneError> {
        self.change_archive(archive, |archive| archive.delete_at = Some(at))
    }

    fn undelete_archive(&self, archive: &str) -> Result<BackupInfo, DataPlaneError> {
        self.change_archive(archive, |archive| archive.delete_at = None)
    }

    fn keep_archive(&self, archive: &str, forever: bool) -> Result<BackupInfo, DataPlaneError> {
        self.change_archive(archive, |archive| archive.never_expires = forever)
    }

    fn manage_retention(&self, _clusters: &[String]) {}
}
