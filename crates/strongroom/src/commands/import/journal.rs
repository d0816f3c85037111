//! `import.json`: the tokens that an import has begun, until it has finished all. If it's interrupted, the
//! next one skips those that are finished, and still reports the objects that were refused.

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

/// The tokens, by the names of their clusters. Its user holds the lock of the secrets.
pub(super) struct Journal {
    path: PathBuf,
    entries: BTreeMap<String, Entry>,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    token_checksum: u64,
    cluster_serial: String,
    report: Value,
}

impl Journal {
    /// Reads the journal. A damaged one counts as empty, so the import refuses to touch its clusters.
    pub(super) fn load(home: &Home) -> Result<Self, CliError> {
        let path = home.path().join("import.json");
        let entries = files::read(&path)?.and_then(|content| serde_json::from_slice(&content).ok());
        Ok(Self { path, entries: entries.unwrap_or_default() })
    }

    /// Returns the report of a finished token, unless it has changed since, or the cluster has another
    /// number of objects.
    pub(super) fn report(&self, source: &Source, cluster: &ClusterStatus) -> Option<Value> {
        let entry = self.entries.get(&source.cluster)?;
        let is_same = entry.token_checksum == source.checksum
            && entry.cluster_serial == cluster.serial
            && entry.report["imported"] == cluster.objects;
        is_same.then(|| entry.report.clone())
    }

    /// Returns whether an import has begun to fill this very cluster.
    pub(super) fn has_begun(&self, cluster: &ClusterStatus) -> bool {
        self.entries.get(&cluster.name).is_some_and(|entry| entry.cluster_serial == cluster.serial)
    }

    /// Records that an import fills a cluster.
    pub(super) fn begin(&mut self, source: &Source, cluster_serial: String) -> Result<(), CliError> {
        self.add(source, cluster_serial, Value::Null)
    }

    /// Records that a cluster has all objects of its token.
    pub(super) fn add(
        &mut self,
        source: &Source,
        cluster_serial: String,
        report: Value,
    ) -> Result<(), CliError> {
        let entry = Entry { token_checksum: source.checksum, cluster_serial, report };
        self.entries.insert(source.cluster.clone(), entry);
        self.save()
    }

    /// Forgets the tokens of an import that has ended.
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
