//! The daemon's clusters, by name. Creating or removing a cluster takes seconds. During that time its name is
//! reserved, and only the callers that need this cluster have to wait.
//!
//! A cluster is *unavailable* if it exists or should exist, but can't be served, for example because its
//! store is corrupt.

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
    state: Mutex<State>,
    /// Signals that a cluster was created or removed.
    changed: Condvar,
}

struct State {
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
/// [`register`](Self::register), the name is freed. If an unavailable cluster had the name, that cluster's
/// entry is restored instead.
pub(crate) struct NameReservation<'a> {
    registry: &'a Registry,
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
        Self { state: Mutex::new(State { entries, is_closed: false }), changed: Condvar::new() }
    }

    /// Returns all clusters that are served.
    pub(crate) fn all(&self) -> Vec<Arc<ClusterService>> {
        self.state.lock().served().map(|(_, service)| Arc::clone(service)).collect()
    }

    /// Returns the clusters that can't be served.
    pub(crate) fn unavailable_clusters(&self) -> Vec<UnavailableCluster> {
        let problems = self.problems().into_iter();
        problems.map(|(name, problem)| UnavailableCluster { name, problem: problem.to_string() }).collect()
    }

    /// Returns the error of each unavailable cluster, by name.
    pub(crate) fn problems(&self) -> BTreeMap<String, Arc<UnavailableError>> {
        let state = self.state.lock();
        let problems = state.entries.iter().filter_map(|(name, entry)| match entry {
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
        let mut state = self.state.lock();
        for name in names() {
            state.entries.entry(name).or_insert_with_key(|name| Entry::Unavailable(Arc::new(problem(name))));
        }
    }

    /// Returns whether any cluster is served, or is being created or removed.
    pub(crate) fn has_any_active(&self) -> bool {
        self.state.lock().entries.values().any(|entry| !matches!(entry, Entry::Unavailable(_)))
    }

    /// Returns whether there is a cluster with this name, in any state.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.state.lock().entries.contains_key(name)
    }

    /// Returns whether there is no cluster in any state.
    pub(crate) fn is_empty(&self) -> bool {
        self.state.lock().entries.is_empty()
    }

    /// Returns a served cluster, without waiting for one that is being created or removed.
    pub(crate) fn served(&self, name: &str) -> Option<Arc<ClusterService>> {
        self.state.lock().find(name)
    }

    /// Like [`Self::served`], but waits while the cluster is being created or removed.
    pub(crate) fn wait_and_find(&self, name: &str) -> Option<Arc<ClusterService>> {
        self.wait_for(name).find(name)
    }

    /// Like [`Self::wait_and_find`], but returns an error that says why the cluster is unavailable, or which
    /// clusters exist.
    pub(crate) fn get(&self, name: &str) -> Result<Arc<ClusterService>, ManagerError> {
        let state = self.wait_for(name);
        match state.entries.get(name) {
            Some(Entry::Served(service)) => Ok(Arc::clone(service)),
            Some(Entry::Unavailable(problem)) => Err(ManagerError::Unavailable(Arc::clone(problem))),
            _ => {
                let served = state.served().map(|(name, _)| name.clone()).collect();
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
        let mut state = self.wait_for(name);
        if state.is_closed {
            return Err(ManagerError::Stopping);
        }

        let unavailable = match state.entries.get(name) {
            Some(Entry::Served(_)) => return Err(ManagerError::Exists),
            Some(Entry::Unavailable(problem)) => Some(Arc::clone(problem)),
            _ => {
                state.check_new_name(name)?;
                None
            }
        };

        state.entries.insert(name.to_owned(), Entry::Creating(unavailable.clone()));
        Ok(NameReservation { registry: self, name, unavailable })
    }

    /// Unregisters a cluster that was shut down, and reserves its name for a replacement. If no replacement
    /// is registered, the name becomes unavailable with the error `on_failure`.
    pub(crate) fn replace<'a>(&'a self, name: &'a str, on_failure: UnavailableError) -> NameReservation<'a> {
        // Drop the cluster after releasing the lock, because closing its store takes time.
        let previous = self.state.lock().entries.insert(name.to_owned(), Entry::Creating(None));
        drop(previous);

        let unavailable = Some(Arc::new(on_failure));
        NameReservation { registry: self, name, unavailable }
    }

    /// Unregisters a cluster, and calls `delete_files`. The name stays reserved until that call returns.
    pub(crate) fn remove_with(&self, name: &str, delete_files: impl FnOnce()) {
        // Drop the cluster after releasing the lock, because closing its store takes time.
        let previous = self.state.lock().entries.insert(name.to_owned(), Entry::Removing);
        drop(previous);

        delete_files();
        self.state.lock().entries.remove(name);
        self.changed.notify_all();
    }

    /// Unregisters all clusters, and rejects new ones. Returns the clusters that were served.
    pub(crate) fn close(&self) -> Vec<Arc<ClusterService>> {
        let mut state = self.state.lock();
        state.is_closed = true;
        std::mem::take(&mut state.entries)
            .into_values()
            .filter_map(|entry| match entry {
                Entry::Served(service) => Some(service),
                Entry::Creating(_) | Entry::Unavailable(_) | Entry::Removing => None,
            })
            .collect()
    }

    /// Waits until no thread is creating or removing the cluster `name`, and returns the locked state.
    fn wait_for(&self, name: &str) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        while matches!(state.entries.get(name), Some(Entry::Creating(_) | Entry::Removing)) {
            self.changed.wait(&mut state);
        }
        state
    }
}

impl State {
    fn find(&self, name: &str) -> Option<Arc<ClusterService>> {
        match self.entries.get(name) {
            Some(Entry::Served(service)) => Some(Arc::clone(service)),
            _ => None,
        }
    }

    /// Checks that the file system can store a new cluster `name` without a conflict.
    fn check_new_name(&self, name: &str) -> Result<(), ManagerError> {
        if is_device_name(name) {
            return Err(ManagerError::DeviceName(name.to_owned()));
        }

        // If file names ignore case, two such clusters would share their files. The new cluster's creation
        // would then fail, and its cleanup would delete the files of the existing cluster.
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

    /// Returns whether an unavailable cluster has the name, and keeps it if no new cluster is registered.
    pub(crate) const fn replaces_unavailable(&self) -> bool {
        self.unavailable.is_some()
    }

    /// Discards the unavailable cluster's error, so that dropping the reservation frees the name. Call this
    /// once that cluster's files are gone.
    pub(crate) fn clear_unavailable(&mut self) {
        self.unavailable = None;
    }

    /// Sets the error with which the name becomes unavailable if no new cluster is registered.
    pub(crate) fn set_unavailable(&mut self, problem: UnavailableError) {
        self.unavailable = Some(Arc::new(problem));
    }

    /// Registers the new cluster under the reserved name. If the daemon has stopped in the meantime, drops
    /// the cluster instead, which stops its nodes.
    pub(crate) fn register(&self, service: ClusterService) {
        let mut state = self.registry.state.lock();
        if !state.is_closed {
            state.entries.insert(self.name.to_owned(), Entry::Served(Arc::new(service)));
        }
    }
}

impl Drop for NameReservation<'_> {
    fn drop(&mut self) {
        let mut state = self.registry.state.lock();
        if matches!(state.entries.get(self.name), Some(Entry::Creating(_))) {
            match self.unavailable.take() {
                Some(problem) => state.entries.insert(self.name.to_owned(), Entry::Unavailable(problem)),
                None => state.entries.remove(self.name),
            };
        }

        drop(state);
        self.registry.changed.notify_all();
    }
}
