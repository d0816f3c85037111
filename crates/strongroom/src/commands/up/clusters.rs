//! Creates the clusters and keys that a [`Seed`] declares, unless they exist.
//!
//! The seed combines the command line with the file from `--seed`, if there is one. It has a [`Token`] for
//! each cluster.

use strongroom_daemon_control::{BackupInfo, ClusterStatus, ControlRequest, Status, call};
use strongroom_daemon_home::Home;

use super::create::create;
use super::{DEFAULT_NODES, existing, find_cluster};
use crate::commands::fault::FaultPlanFile;
use crate::config::client_toml;
use crate::config::secrets::Secrets;
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::seed::loader::Loader;
use crate::seed::{Seed, Token};

/// The state of a command while it creates or checks its clusters.
pub(super) struct Clusters<'a> {
    home: &'a Home,
    pub(super) secrets: Secrets,
    pub(super) warnings: Vec<String>,
    /// The names of the clusters that this command has created.
    pub(super) created: Vec<&'a str>,
    /// The loaders that create the seed's keys and certificates, at most one for each cluster.
    loaders: Vec<Loader<'a>>,
}

impl<'a> Clusters<'a> {
    /// Creates the clusters and keys of `seed` that are missing.
    ///
    /// If the command has a seed file and creating something fails, everything that was created up to that
    /// point is removed again.
    pub(super) fn ensure(
        home: &'a Home,
        seed: &'a Seed,
        plan: Option<&FaultPlanFile>,
        status: &Status,
    ) -> Result<Self, CliError> {
        let secrets = Secrets::load(home)?;
        let mut clusters =
            Self { home, secrets, warnings: Vec::new(), created: Vec::new(), loaders: Vec::new() };

        // All tokens are checked before anything is created.
        for token in &seed.tokens {
            let name = &token.new_cluster.cluster;

            // Fail if the cluster exists but is unavailable. It would otherwise be treated as missing, and
            // creating it anew would overwrite its saved passwords.
            daemon::check_available(status, name)?;
            if let Some(cluster) = find_cluster(status, name) {
                clusters.reuse_existing(token, cluster)?;
            } else if let Some(plan) = plan {
                plan.check_for_new_cluster(name, token.new_cluster.nodes.unwrap_or(DEFAULT_NODES))?;
            }
        }

        if let Err(error) = clusters.create_missing(seed, status) {
            let has_seed_file = seed.first().seed.is_some();
            return Err(if has_seed_file { clusters.roll_back(error) } else { error });
        }

        // The loaders are dropped here. That closes their connections before the caller loads a fault plan,
        // which must see only the application's calls.
        for loader in std::mem::take(&mut clusters.loaders) {
            loader.write_public_files(&home.public_files(loader.session().cluster()))?;
            for (location, warning) in loader.warnings() {
                clusters.warnings.push(format!("{location}: {warning}"));
            }
        }
        Ok(clusters)
    }

    /// Prepares to reuse an existing cluster: assigns its slot, updates its saved passwords, and opens a
    /// loader for the token's keys.
    ///
    /// Fails if the cluster differs from the token's options, or has objects that conflict with the token's
    /// entries in the seed file.
    fn reuse_existing(&mut self, token: &'a Token, cluster: &ClusterStatus) -> Result<(), CliError> {
        let home = self.home;
        let options = &token.new_cluster;

        existing::check_settings(options, home, cluster, self.secrets.get(&options.cluster))?;
        client_toml::assign_slot(home, &options.cluster)?;
        existing::check_quorum(options, home)?;
        self.warnings.extend(existing::sync_passwords(options, home, &mut self.secrets)?);

        self.loaders.extend(token.open(home)?);
        Ok(())
    }

    fn create_missing(&mut self, seed: &'a Seed, status: &Status) -> Result<(), CliError> {
        for (index, token) in seed.tokens.iter().enumerate() {
            let name = &token.new_cluster.cluster;
            if find_cluster(status, name).is_none() {
                self.create_cluster(token)?;
            }
            if let Some(loader) = self.loaders.iter_mut().find(|loader| loader.session().cluster() == name) {
                loader.load()?;
            }

            // Assign each cluster's slot before creating the next cluster, so that the slots are in the order
            // of the seed file. Slots that are assigned together would be sorted by the clusters' names.
            if index + 1 < seed.tokens.len() {
                client_toml::assign_slot(self.home, name)?;
            }
        }
        Ok(())
    }

    fn create_cluster(&mut self, token: &'a Token) -> Result<(), CliError> {
        let name = &token.new_cluster.cluster;

        if let Err(error) = create(&token.new_cluster, self.home, &mut self.secrets) {
            // The daemon may have just finished creating the cluster for an earlier `up` that was killed. If
            // so, treat it like any other existing cluster.
            if error.has_code(ErrorCode::ClusterExists)
                && let Ok(Some(status)) = daemon::status(self.home)
                && let Some(cluster) = find_cluster(&status, name)
            {
                return self.reuse_existing(token, cluster);
            }
            return Err(error);
        }

        self.created.push(name);
        self.loaders.extend(token.open(self.home)?);
        Ok(())
    }

    /// Removes the objects and clusters that this command has created, so that the user can retry with other
    /// options. Returns `error`, with a note about anything that couldn't be removed.
    fn roll_back(mut self, mut error: CliError) -> CliError {
        for mut loader in std::mem::take(&mut self.loaders) {
            error = loader.undo(error);
        }

        for name in self.created {
            let request = ControlRequest::DeleteCluster { cluster: name.to_owned() };
            if call::<BackupInfo>(self.home, request).is_err() {
                error =
                    error.with_advice(&format!("The new cluster {name} is incomplete, and can't be deleted"));
            }
        }
        error
    }
}
