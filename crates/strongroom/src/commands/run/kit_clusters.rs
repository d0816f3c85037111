//! Detects options of `run` or `explore` that had no effect because the tests started their own clusters.
//!
//! The *test kits* are Strongroom's libraries for test frameworks such as JUnit and pytest. A kit starts its
//! clusters with a nested `strongroom run` or `strongroom up`, and passes only the options that the test
//! specifies. The nested command saves those options in the outer command's [`RunDirectory`]. At the end, the
//! outer command compares them with its own options.

use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs};

use serde::{Deserialize, Serialize};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::{Home, Setting};
use strongroom_model::{Hash, Profile, hex};
use strongroom_wire::token_gate::RUN_VARIABLE;

use crate::args::NewCluster;
use crate::commands::softhsm::run_directory::RunDirectory;
use crate::commands::up::DEFAULT_NODES;

/// The extension of the files in which nested commands save their options.
const EXTENSION: &str = "cluster";

/// The options that change how a cluster behaves in a test, as `(name, value)` pairs. Passwords are omitted,
/// and so are options that have their default values.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ClusterOptions(BTreeSet<(String, String)>);

impl ClusterOptions {
    /// Collects the options of a new cluster, and the values of `--client`.
    pub(crate) fn new(cluster: &NewCluster, client_options: &[(String, Setting)]) -> Self {
        let profile = cluster.node_profile().filter(|profile| *profile != Profile::Standard);
        let nodes = cluster.nodes.filter(|nodes| *nodes != DEFAULT_NODES);
        let single_valued = [
            (
                "--profile",
                cluster.twin_file().map(comparable_path).or(profile.map(|profile| profile.to_string())),
            ),
            ("--nodes", nodes.map(|nodes| nodes.to_string())),
            ("--hsm-type", cluster.hsm_type.map(|hsm_type| hsm_type.to_string())),
            ("--mode", cluster.mode.map(|mode| mode.to_string())),
            ("--weak-defaults", if cluster.weak_defaults { Some(String::new()) } else { None }),
            ("--capacity", cluster.capacity.map(|hsm_type| hsm_type.to_string())),
            ("--quorum", cluster.quorum.map(|quorum| quorum.to_string())),
            ("--faults", cluster.faults.as_deref().map(comparable_path)),
            ("--seed", cluster.seed.as_deref().map(comparable_path)),
        ];

        let single_valued = single_valued.into_iter().filter_map(|(name, value)| Some((name, value?)));
        let quirks = cluster.quirks.iter().map(|switch| ("--quirk", format!("{switch:?}")));
        let client = client_options.iter().map(|(name, value)| ("--client", format!("{name}={value}")));

        let options = single_valued.chain(quirks).chain(client);
        Self(options.map(|(name, value)| (name.to_owned(), value)).collect())
    }

    /// Saves the options for the `run` or `explore` that has started this process, if there is one.
    pub(crate) fn report_to_outer_run(&self, home: &Home) {
        let Some(outer) = env::var_os(RUN_VARIABLE).map(RunDirectory::at) else { return };

        // Test kits use their own data directories. A cluster in the outer run's data directory was added
        // deliberately by a script, with `strongroom up --cluster`, so it isn't reported.
        if outer.path().parent() == Some(home.path()) {
            return;
        }

        // The file is named after the options' hash, so a large test suite leaves only a few files. Saving
        // fails harmlessly if the outer command has already exited.
        let name = hex(&digest(Hash::Sha256, &[format!("{self:?}").as_bytes()]));
        let _ = outer.save(&format!("{name}.{EXTENSION}"), self);
    }
}

/// The options of each cluster that was started by the command under `run` or `explore`.
pub(crate) struct KitClusters(Vec<ClusterOptions>);

impl KitClusters {
    /// Reads the options that nested commands have saved.
    pub(crate) fn read(run_directory: &RunDirectory) -> Self {
        Self(run_directory.read_all(EXTENSION).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a warning that lists each `outer` option that at least one of these clusters didn't use.
    pub(crate) fn missing_options_warning(&self, outer: &ClusterOptions) -> Option<String> {
        let missing = self.0.iter().flat_map(|inner| outer.0.difference(&inner.0));
        let names: BTreeSet<&str> = missing.map(|(name, _)| name.as_str()).collect();
        if names.is_empty() {
            return None;
        }

        Some(format!(
            "{} had no effect on the tests that started their own clusters. Set options in the test fixture \
             instead (docs/start/testing.md).",
            Vec::from_iter(names).join(", ")
        ))
    }
}

/// Returns a canonical path, or the unchanged path if it can't be resolved. Relative paths can't be compared
/// across processes, because build tools often run their tests in a different working directory.
fn comparable_path(path: &Path) -> String {
    fs::canonicalize(path).as_deref().unwrap_or(path).to_string_lossy().into_owned()
}
