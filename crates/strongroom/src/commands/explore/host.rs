//! Implements the [`Host`] trait, through which `crates/explore-runner` gets its clusters.
//!
//! An exploration executes the user's command many times with different faults. Each execution is a *run*,
//! and gets its own copy of a cluster. A *job* is a worker that performs one run at a time. The cluster is
//! created by the same code as those of `strongroom up` and `strongroom run`.

use std::path::{Path, PathBuf};
use std::process::Child;

use serde_json::Value;
use strongroom_daemon_control::{ClusterStatus, ObjectSummary, Status};
use strongroom_daemon_home::{Home, Setting};
use strongroom_explore_runner::supervisor::{self, Daemons};
use strongroom_explore_runner::{Environment, Host, RunnerError, TokenDaemon};
use strongroom_softhsm_files::TokenDirectory;
use strongroom_wire::token_gate::RUN_VARIABLE;

use crate::commands::console::ANY_LOOPBACK_PORT;
use crate::commands::run::kit_clusters::{ClusterOptions, KitClusters};
use crate::commands::run::kms_seed::SeedFile;
use crate::commands::softhsm::homes;
use crate::commands::softhsm::run_directory::{Options, Report, RunDirectory, ignored_options_warning};
use crate::commands::{run, trace, up};
use crate::config::secrets::Secrets;
use crate::daemon::{self, StartOptions};
use crate::error::{CliError, ErrorCode};
use crate::seed::Seed;

/// Creates the cluster of each run, and the environment in which the explored command finds that cluster.
pub(super) struct ClusterHost {
    /// The path of the PKCS#11 module.
    pub(super) module: PathBuf,
    /// The tokens and keys to create.
    pub(super) seed: Seed,
    /// The values of `--client`, which are written to `client.toml`.
    pub(super) client_options: Vec<(String, Setting)>,
    /// Whether the command's environment is set up for OpenSSL (`--openssl`).
    pub(super) openssl: bool,
    /// Whether the command's environment has the login for the Java provider (`--jce`).
    pub(super) jce: bool,
    /// Whether the daemon serves the AWS APIs (`--aws`).
    pub(super) aws: bool,
    /// The KMS keys to create (`--kms-seed`).
    pub(super) kms_seed: Option<SeedFile>,
}

/// Runs this process as the supervisor of one job of an exploration (`strongroom run --supervise`).
pub(crate) fn supervise() {
    supervisor::serve(Daemons { launch: launch_daemon, clean_up_tokens: homes::remove_abandoned });
}

fn launch_daemon(home: &Home, serves_aws: bool, is_temporary: bool) -> Result<(Child, Status), RunnerError> {
    let mut options = StartOptions::default();
    if serves_aws {
        // Jobs run in parallel, so each daemon lets the system choose a free port.
        options.aws = Some(Some(ANY_LOOPBACK_PORT));
    }
    Ok(daemon::launch(home, options, is_temporary)?)
}

impl ClusterHost {
    /// Builds the environment variables for the explored command from the JSON description of its cluster.
    /// Files that the variables refer to are created in `directory`.
    fn environment(
        &self,
        home: &Home,
        directory: &Path,
        description: &Value,
    ) -> Result<Environment, RunnerError> {
        let mut variables = run::cluster_variables(home, description)?;
        if self.openssl {
            variables.extend(run::openssl::variables(directory, description)?);
        }
        if self.jce {
            variables.extend(run::jce_login_variables(description));
        }

        // If the command uses SoftHSM tokens, their daemons read these options from the run directory.
        let has_client_options = !self.client_options.is_empty();
        let token_options = Options {
            belongs_to_explore: true,
            ..Options::for_cluster(self.seed.first(), home, has_client_options)
        };
        let run_directory = RunDirectory::create(home, &token_options)?;

        let mut paths = vec![
            (RUN_VARIABLE, run_directory.path().into()),
            run::search_path::variable_with_siblings(directory),
        ];
        if self.aws {
            paths.push(run::python_path::variable(directory)?);
        }

        Ok(variables.into_iter().map(|(name, value)| (name, value.into())).chain(paths).collect())
    }
}

impl Host for ClusterHost {
    fn supervisor_arguments(&self) -> &[&str] {
        &["run", "--supervise"]
    }

    fn prepare_home(&self, home: &Home) -> Result<(), RunnerError> {
        daemon::configure_fast_password_hashes(home)?;
        if self.aws {
            let https = false;
            run::aws_settings::configure(home, https, &self.seed.first().quirks, self.kms_seed.as_ref())?;
        }
        Ok(())
    }

    fn create_cluster(
        &self,
        home: &Home,
        directory: &Path,
        status: Status,
    ) -> Result<Environment, RunnerError> {
        if let Some(kms_seed) = &self.kms_seed {
            kms_seed.load(home)?;
        }

        let description = up::provision(home, &self.module, &self.seed, None, &status)?;
        for cluster in self.seed.clusters() {
            run::set_client_options(home, cluster, &self.client_options)?;
        }

        self.environment(home, directory, &description)
    }

    fn open_cluster(
        &self,
        home: &Home,
        directory: &Path,
        status: Status,
    ) -> Result<Environment, RunnerError> {
        let secrets = Secrets::load(home)?;
        let mut descriptions = Vec::new();
        for token in &self.seed.tokens {
            let description = up::activate(home, &self.module, &token.new_cluster, &secrets, status.clone())?;
            descriptions.push(description);
        }

        // A seed file can have several tokens. As in `create_cluster`, the environment variables refer to the
        // first one.
        self.environment(home, directory, &descriptions[0])
    }

    fn stop_daemon(&self, home: &Home) -> Result<(), RunnerError> {
        daemon::stop(home)?;
        Ok(())
    }

    fn fingerprint(&self) -> String {
        let kms_seed = self.kms_seed.as_ref().map(SeedFile::fingerprint).unwrap_or_default();
        let options = (self.seed.first(), &self.client_options, self.openssl, self.jce);
        format!("{options:?}{kms_seed}{}", self.seed.fingerprint)
    }

    fn token_daemons(&self, environment: &Environment) -> Vec<TokenDaemon> {
        let Some(run_directory) = find_run_directory(environment) else { return Vec::new() };
        run_directory.reports().into_iter().map(token_daemon).collect()
    }

    fn token_objects(&self, directory: &TokenDirectory) -> Vec<ObjectSummary> {
        strongroom_daemon::token_objects(directory).unwrap_or_default()
    }

    fn ignored_options(&self, cluster: &ClusterStatus, environment: &Environment) -> Vec<String> {
        let Some(run_directory) = find_run_directory(environment) else { return Vec::new() };

        let options = ClusterOptions::new(self.seed.first(), &self.client_options);
        let mut warnings =
            Vec::from_iter(KitClusters::read(&run_directory).missing_options_warning(&options));
        // Each report comes from the daemon of a SoftHSM token that the command has used.
        if !run_directory.reports().is_empty() {
            warnings.extend(ignored_options_warning(cluster.profile, cluster.nodes.len()));
        }
        warnings
    }

    fn advice(&self, recording: &[u8]) -> Vec<String> {
        trace::advice_for_explore(recording)
    }
}

fn find_run_directory(environment: &Environment) -> Option<RunDirectory> {
    environment.get(RUN_VARIABLE).map(RunDirectory::at)
}

fn token_daemon(report: Report) -> TokenDaemon {
    // The daemon of a SoftHSM token adds the status of its fault plan to its report when it exits. So a
    // report with that status belongs to a daemon that is no longer running.
    let has_exited = report.plan.is_some();
    let home = if has_exited { None } else { Some(Home::new(report.home)) };
    TokenDaemon { directory: report.directory.into(), home }
}

impl From<CliError> for RunnerError {
    fn from(error: CliError) -> Self {
        Self::Host(error.to_string())
    }
}

impl From<RunnerError> for CliError {
    fn from(error: RunnerError) -> Self {
        match error {
            RunnerError::Rejected(message) => Self::new(ErrorCode::Explore, message),
            RunnerError::File(message) => Self::new(ErrorCode::File, message),
            RunnerError::FaultPlan(message) => Self::new(ErrorCode::FaultPlan, message),
            RunnerError::Control(error) => daemon::map_rejection(ErrorCode::Cluster)(error),
            RunnerError::Host(message) => Self::forwarded(message),
        }
    }
}
