//! The clusters that the daemon serves, by name. Creating or removing one takes seconds. Meanwhile its name
//! is reserved, and only callers that need this cluster wait.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex, MutexGuard};
use strongroom_daemon_control::UnservedCluster;
use strongroom_os::places::{is_device_name, is_same_name};

use crate::cluster::ClusterService;
use crate::manager::ManagerError;
use crate::manager::unavailable::UnavailableError;

/// The clusters of a daemon.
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
    /// It has the problem of the cluster that had the name, which `status` shows until another is served.
    Creating(Option<Arc<UnavailableError>>),
    Served(Arc<ClusterService>),
    /// It can't be served, for this reason. Its name stays taken.
    Unavailable(Arc<UnavailableError>),
    Removing,
}

/// The name of a cluster that is being created. Dropping it frees the name, or returns it to the cluster that
/// had it.
pub(crate) struct NameReservation<'a> {
    clusters: &'a Registry,
    name: &'a str,
    /// Why the cluster that had the name can't be served.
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
        self.list.lock().service().map(|(_, service)| Arc::clone(service)).collect()
    }

    /// Returns the clusters that can't be served.
    pub(crate) fn unavailable_clusters(&self) -> Vec<UnservedCluster> {
        let problems = self.problems().into_iter();
        problems.map(|(name, problem)| UnservedCluster { name, problem: problem.to_string() }).collect()
    }

    /// Returns why clusters can't be served, by their names.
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

    /// Takes those of the names that are free for clusters that can't be served. `names` is called under the
    /// lock, so that no deletion can end in between.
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

    /// Returns whether there is a cluster that works.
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

    /// Returns a cluster, without waiting for one that is being created or removed.
    pub(crate) fn served(&self, name: &str) -> Option<Arc<ClusterService>> {
        self.list.lock().find(name)
    }

    /// Returns a cluster. Waits while it's being created or removed.
    pub(crate) fn find(&self, name: &str) -> Option<Arc<ClusterService>> {
        self.wait_for(name).find(name)
    }

    /// Returns a cluster as [`Self::find`] does, or an error that says why it can't be served, or lists the
    /// clusters.
    pub(crate) fn get(&self, name: &str) -> Result<Arc<ClusterService>, ManagerError> {
        let list = self.wait_for(name);
        match list.entries.get(name) {
            Some(Entry::Served(service)) => Ok(Arc::clone(service)),
            Some(Entry::Unavailable(problem)) => Err(ManagerError::Unavailable(Arc::clone(problem))),
            _ => {
                let served = list.service().map(|(name, _)| name.clone()).collect();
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

    /// Reserves the name of a new cluster, also if it belongs to one that can't be served.
    pub(crate) fn reserve_or_take_over<'a>(
        &'a self,
        name: &'a str,
    ) -> Result<NameReservation<'a>, ManagerError> {
        let mut list = self.wait_for(name);
        if list.is_closed {
            return Err(ManagerError::Stopping);
        }
        if let Some(Entry::Served(_)) = list.entries.get(name) {
            return Err(ManagerError::Exists);
        }
        let unavailable = match list.entries.get(name) {
            Some(Entry::Unavailable(problem)) => Some(Arc::clone(problem)),
            _ if is_device_name(name) => return Err(ManagerError::DeviceName(name.to_owned())),
            // Both would have the same files, which a failed creation deletes.
            _ => match list.entries.keys().find(|other| *other != name && is_same_name(other, name)) {
                Some(other) => return Err(ManagerError::SimilarName(other.clone())),
                None => None,
            },
        };
        list.entries.insert(name.to_owned(), Entry::Creating(unavailable.clone()));
        Ok(NameReservation { clusters: self, name, unavailable })
    }

    /// Takes a cluster that has ended off the list, and reserves its name for another.
    pub(crate) fn replace<'a>(&'a self, name: &'a str, on_failure: UnavailableError) -> NameReservation<'a> {
        // Closing its store takes time, so it's done without the lock.
        let ended = self.list.lock().entries.insert(name.to_owned(), Entry::Creating(None));
        drop(ended);
        let unavailable = Some(Arc::new(on_failure));
        NameReservation { clusters: self, name, unavailable }
    }

    /// Takes a cluster off the list, and calls `clear` to delete its files. Its name stays reserved until
    /// then.
    pub(crate) fn remove_with<T>(&self, name: &str, clear: impl FnOnce() -> T) -> T {
        // Closing its store takes time, so it's done without the lock.
        let ended = self.list.lock().entries.insert(name.to_owned(), Entry::Removing);
        drop(ended);
        let cleared = clear();
        self.forget(name);
        cleared
    }

    /// Takes all clusters off the list, and accepts no more.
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

    /// Locks the list when nobody is creating or removing this cluster.
    fn wait_for(&self, name: &str) -> MutexGuard<'_, List> {
        let mut list = self.list.lock();
        while matches!(list.entries.get(name), Some(Entry::Creating(_) | Entry::Removing)) {
            self.changed.wait(&mut list);
        }
        list
    }

    fn forget(&self, name: &str) {
        self.list.lock().entries.remove(name);
        self.changed.notify_all();
    }
}

impl List {
    fn find(&self, name: &str) -> Option<Arc<ClusterService>> {
        match self.entries.get(name) {
            Some(Entry::Served(service)) => Some(Arc::clone(service)),
            _ => None,
        }
    }

    fn service(&self) -> impl Iterator<Item = (&String, &Arc<ClusterService>)> {
        self.entries.iter().filter_map(|(name, entry)| match entry {
            Entry::Served(service) => Some((name, service)),
            Entry::Creating(_) | Entry::Unavailable(_) | Entry::Removing => None,
        })
    }
}

impl<'a> NameReservation<'a> {
    /// Returns the name.
    pub(crate) const fn name(&self) -> &'a str {
        self.name
    }

    /// Returns whether the name belongs to a cluster that can't be served, whose files are still there.
    pub(crate) const fn replaces_unavailable(&self) -> bool {
        self.unavailable.is_some()
    }

    /// Frees the name when this is dropped, because the files of the cluster that had it are gone.
    pub(crate) fn clear_unavailable(&mut self) {
        self.unavailable = None;
    }

    /// Keeps the name when this is dropped, for a cluster that can't be served.
    pub(crate) fn set_unavailable(&mut self, problem: UnavailableError) {
        self.unavailable = Some(Arc::new(problem));
    }

    /// Puts the cluster on the list. If the daemon has stopped meanwhile, the cluster is dropped, which stops
    /// its nodes.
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
