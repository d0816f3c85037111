//! The journal of an import, `import.json` in the data directory.
//!
//! An import copies each SoftHSM token into a new cluster. It adds an entry to the journal when it starts on
//! a token, and removes its entries when all tokens are finished. After an interruption, the next import uses
//! the entries to skip the finished tokens, and to report which of their objects were rejected.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use strongroom_daemon_control::ClusterStatus;
use strongroom_daemon_home::Home;
use strongroom_daemon_home::files::PRIVATE;

use super::source::Source;
use crate::error::{CliError, ErrorCode};
use crate::system::files;

/// The content of the journal. The caller must hold the lock from [`crate::config::secrets::lock`] while it
/// uses a journal.
pub(super) struct Journal {
    path: PathBuf,
    /// The entries, by the name of the cluster that the token is imported into.
    entries: BTreeMap<String, Entry>,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    /// The token's checksum, which reveals whether the token has changed since it was imported.
    token_checksum: u64,
    /// The cluster's serial number, which distinguishes the cluster from a later one with the same name.
    cluster_serial: String,
    /// The JSON report about the token, or null while the token is still being imported.
    report: Value,
}

impl Journal {
    /// Reads the journal. A corrupt journal is treated as empty, which is safe: without an entry, an import
    /// never overwrites a cluster that has objects.
    pub(super) fn load(home: &Home) -> Result<Self, CliError> {
        let path = home.path().join("import.json");
        let entries = files::read(&path)?.and_then(|content| serde_json::from_slice(&content).ok());
        Ok(Self { path, entries: entries.unwrap_or_default() })
    }

    /// Returns the saved report if a previous import has finished this token.
    ///
    /// Returns `None` if the report is outdated: the token has changed, the cluster has been replaced, or the
    /// cluster has a different number of objects.
    pub(super) fn finished_report(&self, source: &Source, cluster: &ClusterStatus) -> Option<Value> {
        let entry = self.entries.get(&source.cluster)?;
        let is_current = entry.token_checksum == source.checksum
            && entry.cluster_serial == cluster.serial
            && entry.report["imported"] == cluster.objects;
        if is_current { Some(entry.report.clone()) } else { None }
    }

    /// Returns whether an import has started to fill this cluster. An earlier cluster with the same name
    /// doesn't count.
    pub(super) fn has_started(&self, cluster: &ClusterStatus) -> bool {
        self.entries.get(&cluster.name).is_some_and(|entry| entry.cluster_serial == cluster.serial)
    }

    /// Records that the import is about to copy a token's objects into its cluster.
    pub(super) fn record_start(&mut self, source: &Source, cluster_serial: String) -> Result<(), CliError> {
        self.record_report(source, cluster_serial, Value::Null)
    }

    /// Records the report about a token whose objects have all been copied or rejected.
    pub(super) fn record_report(
        &mut self,
        source: &Source,
        cluster_serial: String,
        report: Value,
    ) -> Result<(), CliError> {
        let entry = Entry { token_checksum: source.checksum, cluster_serial, report };
        self.entries.insert(source.cluster.clone(), entry);
        self.save()
    }

    /// Removes the entries of a completed import, and deletes the file if no other entries remain.
    pub(super) fn close(mut self, sources: &[Source]) -> Result<(), CliError> {
        self.entries.retain(|cluster, _| sources.iter().all(|source| source.cluster != *cluster));

        if self.entries.is_empty() && fs::remove_file(&self.path).is_ok() {
            return Ok(());
        }
        self.save()
    }

    fn save(&self) -> Result<(), CliError> {
        let content = serde_json::to_vec(&self.entries).map_err(|error| {
            CliError::new(ErrorCode::Internal, format!("the import's journal can't be encoded: {error}"))
        })?;
        files::replace(&self.path, PRIVATE, &content)
    }
}
