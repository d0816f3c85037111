//! Finds the options of `run` and `explore` that the command's own clusters lack.
//!
//! A test kit starts its clusters with another `run` or with `up`, and only passes the options of the test.
//! That inner command saves its options in the folder of the outer one, which compares them at the end.

use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs};

use serde::{Deserialize, Serialize};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::{Home, Setting};
use strongroom_model::{Hash, Profile, hex};
use strongroom_wire::token_gate::RUN_VARIABLE;

use crate::args::NewCluster;
use crate::commands::softhsm::run_directory::RunFolder;
use crate::commands::up::DEFAULT_NODES;

const EXTENSION: &str = "cluster";

/// The options that change how a cluster behaves in a test, as pairs of a name and a value. The set has no
/// default values and no passwords.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ClusterOptions(BTreeSet<(String, String)>);

impl ClusterOptions {
    /// Collects the options of a new cluster, and those of `--client`.
    pub(crate) fn of(new: &NewCluster, client: &[(String, Setting)]) -> Self {
        let profile = new.node_profile().filter(|profile| *profile != Profile::Standard);
        let single = [
            ("--profile", new.twin_file().map(absolute).or(profile.map(|profile| profile.to_string()))),
            ("--nodes", new.nodes.filter(|nodes| *nodes != DEFAULT_NODES).map(|nodes| nodes.to_string())),
            ("--hsm-type", new.hsm_type.map(|kind| kind.to_string())),
            ("--mode", new.mode.map(|mode| mode.to_string())),
            ("--weak-defaults", if new.weak_defaults { Some(String::new()) } else { None }),
            ("--capacity", new.capacity.map(|kind| kind.to_string())),
            ("--quorum", new.quorum.map(|quorum| quorum.to_string())),
            ("--faults", new.faults.as_deref().map(absolute)),
            ("--seed", new.seed.as_deref().map(absolute)),
        ];

        let single = single.into_iter().filter_map(|(name, value)| Some((name, value?)));
        let quirks = new.quirks.iter().map(|switch| ("--quirk", format!("{switch:?}")));
        let client = client.iter().map(|(name, value)| ("--client", format!("{name}={value}")));
        Self(single.chain(quirks).chain(client).map(|(name, value)| (name.to_owned(), value)).collect())
    }

    /// Reports a new cluster to the `run` or `explore` that has started this process, if there is one.
    pub(crate) fn report(&self, home: &Home) {
        let Some(outer) = env::var_os(RUN_VARIABLE).map(|path| RunFolder(path.into())) else { return };
        // `strongroom up --cluster` in the outer home directory is a script's choice, not a kit's.
        if outer.0.parent() == Some(home.path()) {
            return;
        }

        // Clusters with the same options share a file, so a large suite leaves only a few.
        let name = hex(&digest(Hash::Sha256, &[format!("{self:?}").as_bytes()]));
        // The outer command may have ended.
        let _ = outer.save(&format!("{name}.{EXTENSION}"), self);
    }
}

/// The options of the clusters that a command has started itself.
pub(crate) struct KitClusters(Vec<ClusterOptions>);

impl KitClusters {
    pub(crate) fn read(folder: &RunFolder) -> Self {
        Self(folder.files(EXTENSION).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a warning that names the outer command's options which one of the clusters lacks.
    pub(crate) fn warning(&self, outer: &ClusterOptions) -> Option<String> {
        let missing = self.0.iter().flat_map(|inner| outer.0.difference(&inner.0));
        let names: BTreeSet<&str> = missing.map(|(name, _)| name.as_str()).collect();
        if names.is_empty() {
            return None;
        }

        Some(format!(
            "{} had no effect on the tests that started their own clusters. Set options in the test kit \
             instead (docs/start/testing.md).",
            Vec::from_iter(names).join(", ")
        ))
    }
}

/// Returns a path that doesn't depend on the working directory, which a build tool changes for its tests.
fn absolute(path: &Path) -> String {
    fs::canonicalize(path).as_deref().unwrap_or(path).to_string_lossy().into_owned()
}
