//! The daemon's clusters, by name. Creating or removing a cluster takes seconds. During that time its name is
//! reserved, and only the callers that need this cluster have to wait.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex, MutexGuard};
use strongroom_daemon_control::UnavailableCluster;
use strongroom_os::places::{is_device_name, is_same_name};

use crate::cluster::ClusterService;
use crate::manager::ManagerError;
use crate::manager::unavailable::UnavailableError;

/// Maps the name of each cluster to its state: served, unavailable, or being created or removed.
pub(crate) struct Registry {
    list: Mutex<List>,
    /// Signals that a cluster was created or removed.
    changed: Condvar,
}

struct List {
    entries: BTreeMap<String, Entry>,
    /// Whether the daemon is stopping.
    is_closed: bool,
}

enum Entry {
    /// The cluster is being created. If it replaces an unavailable cluster, this variant holds that cluster's
    /// error, which `strongroom status` shows until the new cluster is served.
    Creating(Option<Arc<UnavailableError>>),
    Served(Arc<ClusterService>),
    /// The cluster can't be served, but its name stays taken.
    Unavailable(Arc<UnavailableError>),
    Removing,
}

/// Reserves the name of a cluster that is being created. If the reservation is dropped without
/// [`register`](Self::register), the name is freed, or goes back to the unavailable cluster that had it.
pub(crate) struct NameReservation<'a> {
    clusters: &'a Registry,
    name: &'a str,
    /// The error of the unavailable cluster that keeps the name if no new cluster is registered.
    unavailable: Option<Arc<UnavailableError>>,
}

impl Registry {
    pub(crate) fn new(
        served: BTreeMap<String, ClusterService>,
        unavailable: BTreeMap<String, UnavailableError>,
    ) -> Self {
        let served = served.into_iter().map(|(name, service)| (name, Entry::Served(Arc::new(service))));
        let unavailable =
            unavailable.into_iter().map(|(name, problem)| (name, Entry::Unavailable(Arc::new(problem))));
        let entries = served.chain(unavailable).collect();
        Self { list: Mutex::new(List { entries, is_closed: false }), changed: Condvar::new() }
    }

    /// Returns all clusters that are served.
    pub(crate) fn all(&self) -> Vec<Arc<ClusterService>> {
        self.list.lock().served().map(|(_, service)| Arc::clone(service)).collect()
    }

    /// Returns the clusters that can't be served.
    pub(crate) fn unavailable_clusters(&self) -> Vec<UnavailableCluster> {
        let problems = self.problems().into_iter();
        problems.map(|(name, problem)| UnavailableCluster { name, problem: problem.to_string() }).collect()
    }

    /// Returns the error of each unavailable cluster, by name.
    pub(crate) fn problems(&self) -> BTreeMap<String, Arc<UnavailableError>> {
        let list = self.list.lock();
        let problems = list.entries.iter().filter_map(|(name, entry)| match entry {
            Entry::Unavailable(problem) | Entry::Creating(Some(problem)) => {
                Some((name.clone(), Arc::clone(problem)))
            }
            _ => None,
        });
        problems.collect()
    }

    /// Registers each of `names` that isn't taken yet as an unavailable cluster. `names` is called under the
    /// lock, so that a deletion can't finish between listing a name and registering it.
    pub(crate) fn add_unavailable(
        &self,
        names: impl FnOnce() -> Vec<String>,
        problem: impl Fn(&str) -> UnavailableError,
    ) {
        let mut list = self.list.lock();
        for name in names() {
            list.entries.entry(name).or_insert_with_key(|name| Entry::Unavailable(Arc::new(problem(name))));
        }
    }

    /// Returns whether any cluster is served, or is being created or removed.
    pub(crate) fn has_any_served(&self) -> bool {
        self.list.lock().entries.values().any(|entry| !matches!(entry, Entry::Unavailable(_)))
    }

    /// Returns whether there is a cluster with this name, in any state.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.list.lock().entries.contains_key(name)
    }

    /// Returns whether there is no cluster in any state.
    pub(crate) fn is_empty(&self) -> bool {
        self.list.lock().entries.is_empty()
    }

    /// Returns a served cluster, without waiting for one that is being created or removed.
    pub(crate) fn served(&self, name: &str) -> Option<Arc<ClusterService>> {
        self.list.lock().find(name)
    }

    /// Returns a served cluster. Waits while the cluster is being created or removed.
    pub(crate) fn find(&self, name: &str) -> Option<Arc<ClusterService>> {
        self.wait_for(name).find(name)
    }

    /// Like [`Self::find`], but returns an error that says why the cluster is unavailable, or which clusters
    /// exist.
    pub(crate) fn get(&self, name: &str) -> Result<Arc<ClusterService>, ManagerError> {
        let list = self.wait_for(name);
        match list.entries.get(name) {
            Some(Entry::Served(service)) => Ok(Arc::clone(service)),
            Some(Entry::Unavailable(problem)) => Err(ManagerError::Unavailable(Arc::clone(problem))),
            _ => {
                let served = list.served().map(|(name, _)| name.clone()).collect();
                Err(ManagerError::NoCluster { name: name.to_owned(), served })
            }
        }
    }

    /// Reserves the name of a new cluster.
    pub(crate) fn reserve<'a>(&'a self, name: &'a str) -> Result<NameReservation<'a>, ManagerError> {
        let reservation = self.reserve_or_take_over(name)?;
        match &reservation.unavailable {
            Some(problem) => Err(ManagerError::Unavailable(Arc::clone(problem))),
            None => Ok(reservation),
        }
    }

    /// Reserves the name of a new cluster, even if the name belongs to an unavailable cluster.
    pub(crate) fn reserve_or_take_over<'a>(
        &'a self,
        name: &'a str,
    ) -> Result<NameReservation<'a>, ManagerError> {
        let mut list = self.wait_for(name);
        if list.is_closed {
            return Err(ManagerError::Stopping);
        }

        let unavailable = match list.entries.get(name) {
            Some(Entry::Served(_)) => return Err(ManagerError::Exists),
            Some(Entry::Unavailable(problem)) => Some(Arc::clone(problem)),
            _ => {
                list.check_new_name(name)?;
                None
            }
        };

        list.entries.insert(name.to_owned(), Entry::Creating(unavailable.clone()));
        Ok(NameReservation { clusters: self, name, unavailable })
    }

    /// Unregisters a cluster that was shut down, and reserves its name for a replacement. If no replacement
    /// is registered, the name becomes unavailable with the error `on_failure`.
    pub(crate) fn replace<'a>(&'a self, name: &'a str, on_failure: UnavailableError) -> NameReservation<'a> {
        // Drop the cluster after releasing the lock, because closing its store takes time.
        let previous = self.list.lock().entries.insert(name.to_owned(), Entry::Creating(None));
        drop(previous);

        let unavailable = Some(Arc::new(on_failure));
        NameReservation { clusters: self, name, unavailable }
    }

    /// Unregisters a cluster, and calls `delete_files`. The name stays reserved until that call returns.
    pub(crate) fn remove_with(&self, name: &str, delete_files: impl FnOnce()) {
        // Drop the cluster after releasing the lock, because closing its store takes time.
        let previous = self.list.lock().entries.insert(name.to_owned(), Entry::Removing);
        drop(previous);

        delete_files();
        self.list.lock().entries.remove(name);
        self.changed.notify_all();
    }

    /// Unregisters all clusters, and rejects new ones. Returns the clusters that were served.
    pub(crate) fn close(&self) -> Vec<Arc<ClusterService>> {
        let mut list = self.list.lock();
        list.is_closed = true;
        std::mem::take(&mut list.entries)
            .into_values()
            .filter_map(|entry| match entry {
                Entry::Served(service) => Some(service),
                Entry::Creating(_) | Entry::Unavailable(_) | Entry::Removing => None,
            })
            .collect()
    }

    /// Waits until no thread is creating or removing the cluster `name`, and returns the locked list.
    fn wait_for(&self, name: &str) -> MutexGuard<'_, List> {
        let mut list = self.list.lock();
        while matches!(list.entries.get(name), Some(Entry::Creating(_) | Entry::Removing)) {
            self.changed.wait(&mut list);
        }
        list
    }
}

impl List {
    fn find(&self, name: &str) -> Option<Arc<ClusterService>> {
        match self.entries.get(name) {
            Some(Entry::Served(service)) => Some(Arc::clone(service)),
            _ => None,
        }
    }

    /// Checks that the file system can keep the files of a new cluster `name` apart from everything else.
    fn check_new_name(&self, name: &str) -> Result<(), ManagerError> {
        if is_device_name(name) {
            return Err(ManagerError::DeviceName(name.to_owned()));
        }

        // Clusters whose names differ only in case would share their files, which a failed creation deletes.
        match self.entries.keys().find(|other| *other != name && is_same_name(other, name)) {
            Some(other) => Err(ManagerError::SimilarName(other.clone())),
            None => Ok(()),
        }
    }

    fn served(&self) -> impl Iterator<Item = (&String, &Arc<ClusterService>)> {
        self.entries.iter().filter_map(|(name, entry)| match entry {
            Entry::Served(service) => Some((name, service)),
            Entry::Creating(_) | Entry::Unavailable(_) | Entry::Removing => None,
        })
    }
}

impl<'a> NameReservation<'a> {
    /// Returns the reserved name.
    pub(crate) const fn name(&self) -> &'a str {
        self.name
    }

    /// Returns whether the name belongs to an unavailable cluster whose files still exist.
    pub(crate) const fn replaces_unavailable(&self) -> bool {
        self.unavailable.is_some()
    }

    /// Makes dropping the reservation free the name, because the files of the unavailable cluster are gone.
    pub(crate) fn clear_unavailable(&mut self) {
        self.unavailable = None;
    }

    /// Makes dropping the reservation leave the name to an unavailable cluster with this error.
    pub(crate) fn set_unavailable(&mut self, problem: UnavailableError) {
        self.unavailable = Some(Arc::new(problem));
    }

    /// Registers the new cluster under the reserved name. If the daemon has stopped in the meantime, drops
    /// the cluster instead, which stops its nodes.
    pub(crate) fn register(&self, service: ClusterService) {
        let mut list = self.clusters.list.lock();
        if !list.is_closed {
            list.entries.insert(self.name.to_owned(), Entry::Served(Arc::new(service)));
        }
    }
}

impl Drop for NameReservation<'_> {
    fn drop(&mut self) {
        let mut list = self.clusters.list.lock();
        if matches!(list.entries.get(self.name), Some(Entry::Creating(_))) {
            match self.unavailable.take() {
                Some(problem) => list.entries.insert(self.name.to_owned(), Entry::Unavailable(problem)),
                None => list.entries.remove(self.name),
            };
        }

        drop(list);
        self.clusters.changed.notify_all();
    }
}
