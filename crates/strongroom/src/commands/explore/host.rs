//! Gives the runner its clusters, as `up` and `run` create them.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde_json::Value;
use strongroom_daemon_control::{ClusterStatus, ObjectSummary, Status};
use strongroom_daemon_home::Home;
use strongroom_explore_runner::supervisor::{self, Daemons};
use strongroom_explore_runner::{Environment, Host, RunnerError, TokenDaemon};
use strongroom_softhsm_files::TokenDirectory;
use strongroom_wire::token_gate::RUN_VARIABLE;

use crate::commands::run::kit_clusters::{ClusterOptions, KitClusters};
use crate::commands::run::kms_seed::SeedFile;
use crate::commands::softhsm::homes;
use crate::commands::softhsm::run_directory::{Options, Report, RunFolder, ignored_options};
use crate::commands::{run, trace, up};
use crate::config::secrets::Secrets;
use crate::daemon::{self, StartOptions};
use crate::error::{CliError, ErrorCode};
use crate::seed::Seed;

/// The options for the cluster of each run, and for its clients.
pub(super) struct Clusters {
    pub(super) module: PathBuf,
    pub(super) seed: Seed,
    pub(super) client: Vec<(String, strongroom_daemon_home::Setting)>,
    pub(super) openssl: bool,
    pub(super) jce: bool,
    pub(super) aws: bool,
    pub(super) kms_seed: Option<SeedFile>,
}

/// Supervises the runs of a job.
pub(crate) fn supervise() {
    supervisor::serve(Daemons {
        launch: |home, serves_aws, is_temporary| {
            let aws = serves_aws.then(|| Some(SocketAddr::from(([127, 0, 0, 1], 0))));
            Ok(daemon::launch(home, StartOptions { aws, ..StartOptions::default() }, is_temporary)?)
        },
        clean_up_tokens: homes::remove_abandoned,
    });
}

impl Clusters {
    /// Returns the variables for a cluster that `up` has described.
    fn environment(&self, home: &Home, folder: &Path, described: &Value) -> Result<Environment, RunnerError> {
        let mut variables = run::environment(home, described)?;
        if self.openssl {
            variables.extend(run::openssl::environment(folder, described)?);
        }
        if self.jce {
            variables.extend(run::implicit_login(described));
        }
        let options =
            Options { is_of_explore: true, ..Options::of(self.seed.first(), home, !self.client.is_empty()) };
        let tokens = RunFolder::create(home, &options)?;
        let variables = variables.into_iter().map(|(name, value)| (name, value.into()));
        let path = run::search_path::variable_with_siblings(folder);
        let python_path = self.aws.then(|| run::python_path::variable(folder)).transpose()?;
        Ok(variables.chain([(RUN_VARIABLE, tokens.0.into()), path]).chain(python_path).collect())
    }
}

impl Host for Clusters {
    fn supervisor_arguments(&self) -> &[&str] {
        &["run", "--supervise"]
    }

    fn prepare_home(&self, home: &Home) -> Result<(), RunnerError> {
        daemon::configure_fast_password_hashes(home)?;
        if self.aws {
            run::aws_settings::configure(home, false, &self.seed.first().quirks, self.kms_seed.as_ref())?;
        }
        Ok(())
    }

    fn create_cluster(&self, home: &Home, folder: &Path, status: Status) -> Result<Environment, RunnerError> {
        if let Some(file) = &self.kms_seed {
            file.load(home)?;
        }
        let described = up::bring_up(home, &self.module, &self.seed, None, &status)?;
        for name in self.seed.clusters() {
            run::configure(home, name, &self.client)?;
        }
        self.environment(home, folder, &described)
    }

    fn open_cluster(&self, home: &Home, folder: &Path, status: Status) -> Result<Environment, RunnerError> {
        let secrets = Secrets::load(home)?;
        let mut described = Vec::new();
        for token in &self.seed.tokens {
            described.push(up::activate(home, &self.module, &token.new_cluster, &secrets, status.clone())?);
        }
        self.environment(home, folder, &described[0])
    }

    fn stop_daemon(&self, home: &Home) -> Result<(), RunnerError> {
        Ok(daemon::stop(home).map(drop)?)
    }

    fn fingerprint(&self) -> String {
        let kms_seed = self.kms_seed.as_ref().map(SeedFile::fingerprint).unwrap_or_default();
        let options = (self.seed.first(), &self.client, self.openssl, self.jce);
        format!("{options:?}{kms_seed}{}", self.seed.fingerprint)
    }

    fn token_daemons(&self, environment: &Environment) -> Vec<TokenDaemon> {
        let reports = environment.get(RUN_VARIABLE).map(|folder| RunFolder(folder.into()).reports());
        let daemon = |report: Report| TokenDaemon {
            directory: report.directory.into(),
            home: report.plan.is_none().then(|| Home::new(report.home)),
        };
        reports.into_iter().flatten().map(daemon).collect()
    }

    fn token_objects(&self, directory: &TokenDirectory) -> Vec<ObjectSummary> {
        strongroom_daemon::token_objects(directory).unwrap_or_default()
    }

    fn ignored_options(&self, cluster: &ClusterStatus, environment: &Environment) -> Vec<String> {
        let Some(folder) = environment.get(RUN_VARIABLE).map(|folder| RunFolder(folder.into())) else {
            return Vec::new();
        };

        let options = ClusterOptions::of(self.seed.first(), &self.client);
        let mut warnings = Vec::from_iter(KitClusters::read(&folder).warning(&options));
        if !folder.reports().is_empty() {
            warnings.extend(ignored_options(cluster.profile, cluster.nodes.len()).map(str::to_owned));
        }
        warnings
    }

    fn advice(&self, recording: &[u8]) -> Vec<String> {
        trace::advice_for(recording)
    }
}

impl From<CliError> for RunnerError {
    fn from(error: CliError) -> Self {
        Self::Host(error.to_string())
    }
}

impl From<RunnerError> for CliError {
    fn from(error: RunnerError) -> Self {
        match error {
            RunnerError::Refused(message) => Self::new(ErrorCode::Explore, message),
            RunnerError::File(message) => Self::new(ErrorCode::File, message),
            RunnerError::FaultPlan(message) => Self::new(ErrorCode::FaultPlan, message),
            RunnerError::Control(error) => daemon::map_rejection(ErrorCode::Cluster)(error),
            RunnerError::Host(message) => Self::forwarded(message),
        }
    }
}
