//! Creates the clusters that a daemon lacks, and gives all of them the keys of the seed.

use strongroom_daemon_control::{BackupInfo, ClusterStatus, ControlRequest, Status, call};
use strongroom_daemon_home::Home;

use super::create::create;
use super::{DEFAULT_NODES, existing, find};
use crate::commands::fault::FaultPlanFile;
use crate::config::client_toml;
use crate::config::secrets::Secrets;
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::seed::loader::Loader;
use crate::seed::{Seed, Token};

/// The clusters of one command.
pub(super) struct Clusters<'a> {
    home: &'a Home,
    pub(super) secrets: Secrets,
    pub(super) warnings: Vec<String>,
    /// The names of the clusters that this command has created.
    pub(super) created: Vec<&'a str>,
    loaders: Vec<Loader<'a>>,
}

impl<'a> Clusters<'a> {
    /// Makes sure that the daemon has all tokens with all their keys. If the cluster refuses a key, this
    /// removes all that it has created.
    pub(super) fn provide(
        home: &'a Home,
        seed: &'a Seed,
        plan: Option<&FaultPlanFile>,
        status: &Status,
    ) -> Result<Self, CliError> {
        let secrets = Secrets::load(home)?;
        let mut clusters =
            Self { home, secrets, warnings: Vec::new(), created: Vec::new(), loaders: Vec::new() };

        // All clusters that exist are checked before anything is created.
        for token in &seed.tokens {
            // Its passwords are saved, and a new cluster would replace them.
            daemon::check_available(status, &token.new_cluster.cluster)?;
            if let Some(cluster) = find(status, &token.new_cluster.cluster) {
                clusters.check_existing(token, cluster)?;
            } else if let Some(plan) = plan {
                plan.check_for_new(
                    &token.new_cluster.cluster,
                    token.new_cluster.nodes.unwrap_or(DEFAULT_NODES),
                )?;
            }
        }
        if let Err(error) = clusters.fill(seed, status) {
            return Err(if seed.first().seed.is_some() { clusters.undo(error) } else { error });
        }

        // Dropping a loader closes its connections, which a fault plan must not see.
        for loader in std::mem::take(&mut clusters.loaders) {
            loader.write_public_files(&home.public_files(loader.session().cluster()))?;
            for (place, warning) in loader.warnings() {
                clusters.warnings.push(format!("{place}: {warning}"));
            }
        }
        Ok(clusters)
    }

    /// Fails if a cluster differs from its options, or has objects that are in the way of its entries.
    fn check_existing(&mut self, token: &'a Token, cluster: &ClusterStatus) -> Result<(), CliError> {
        let home = self.home;
        let new = &token.new_cluster;

        existing::check_same(new, home, cluster, self.secrets.of(&new.cluster))?;
        client_toml::assign_slot(home, &new.cluster)?;
        existing::check_quorum(new, home)?;
        self.warnings.extend(existing::check_passwords(new, home, &mut self.secrets)?);

        self.loaders.extend(token.open(home)?);
        Ok(())
    }

    fn fill(&mut self, seed: &'a Seed, status: &Status) -> Result<(), CliError> {
        for (index, token) in seed.tokens.iter().enumerate() {
            let name = &token.new_cluster.cluster;
            if find(status, name).is_none() {
                self.create(token)?;
            }
            if let Some(loader) = self.loaders.iter_mut().find(|loader| loader.session().cluster() == name) {
                loader.load()?;
            }

            // Clusters that get their slots at once would get them in the order of their names.
            if index + 1 < seed.tokens.len() {
                client_toml::assign_slot(self.home, name)?;
            }
        }
        Ok(())
    }

    fn create(&mut self, token: &'a Token) -> Result<(), CliError> {
        let name = &token.new_cluster.cluster;

        let Err(error) = create(&token.new_cluster, self.home, &mut self.secrets) else {
            self.created.push(name);
            self.loaders.extend(token.open(self.home)?);
            return Ok(());
        };

        // The daemon may have been creating the cluster for an `up` that was killed.
        if error.has_code(ErrorCode::ClusterExists)
            && let Ok(Some(status)) = daemon::status(self.home)
            && let Some(cluster) = find(&status, name)
        {
            return self.check_existing(token, cluster);
        }
        Err(error)
    }

    /// Removes the new objects and clusters, so that the user can repeat the command with other options.
    fn undo(mut self, mut error: CliError) -> CliError {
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
