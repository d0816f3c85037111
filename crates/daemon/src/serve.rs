//! Runs the daemon: reads the configuration, starts the servers and the background threads, and shuts
//! everything down in order.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;
use std::{io, mem, thread};

use strongroom_aws::Credential;
use strongroom_crypto::password::HashCost;
use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_control::ControlServer;
use strongroom_daemon_home::{Home, HomeError, KeySource, default_home};
use strongroom_os::files::{remove_in_parallel, remove_tree_in_use};
use strongroom_os::process::on_stop_signals;

use crate::audited_requests::ACCEPT_STORE;
use crate::aws::{Aws, AwsConfig, XksConfig};
use crate::config::{Config, ConfigError};
use crate::logging::LogFile;
use crate::manager::startup::StartOptions;
use crate::manager::{ClusterManager, ConfiguredResources, FollowerState};
use crate::monitoring::{Monitors, update_timelines};
use crate::recovery::{maintain_archives, retry_unavailable, run_scheduled_backups};
use crate::requests::RequestHandler;
use crate::{ServeError, logging, process, temporary};

/// The environment variable that sets `allow_hsm1` in `[aws]`. It exists because users can't write a
/// configuration file for the temporary daemons of `run`, `explore` and the test kits.
const ALLOW_HSM1: &str = "STRONGROOM_ALLOW_HSM1";
/// How often the daemon checks whether the schedule calls for a backup.
const BACKUP_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the stores' revisions are saved in the inventory, where they reveal a later rollback. They are
/// also saved with each backup, and at shutdown.
const INVENTORY_INTERVAL: Duration = Duration::from_secs(10);
/// How often the daemon retries the clusters and APIs that are unavailable.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How often events that no request has caused, such as a clock jump, are added to the console's timelines.
const TIMELINE_INTERVAL: Duration = Duration::from_secs(1);
/// How often the daemon checks that its data directory still exists.
const HOME_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the daemon polls etcd for the changes and requests of other machines.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// While another machine copies a backup, etcd is polled this many times in each [`FOLLOW_INTERVAL`].
const QUICK_POLLS: u32 = 20;
/// The delay before a periodic task runs for the first time.
const FIRST_ROUND_DELAY: Duration = Duration::from_secs(1);
/// How often the daemon renews certificates and deletes old audit records.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(3600);

/// The options of `strongroom serve`.
#[derive(Clone, Debug, Default)]
pub struct ServeOptions {
    /// The data directory. The default is the one in the configuration, or else [`default_home`].
    pub home: Option<PathBuf>,
    /// The configuration file. By default `config.toml` in the data directory, if it exists.
    pub config: Option<PathBuf>,
    /// Whether to log to `daemon.log` in the data directory instead of standard error.
    pub log_to_file: bool,
    /// `Some` serves the AWS APIs even if the configuration doesn't enable them. An inner address overrides
    /// the configured one.
    pub aws: Option<Option<SocketAddr>>,
    /// Credentials that the AWS APIs accept in addition to the configured ones.
    pub aws_credential: Option<Credential>,
    /// Whether to stop, and delete the data directory, when standard input is closed. Each line of input is
    /// the ID of a process to kill at that point.
    pub is_temporary: bool,
    /// Whether to hash passwords at the lowest cost even if the configuration doesn't say so.
    pub insecure_fast_password_hashes: bool,
}

/// Serves a data directory until the process receives `SIGTERM` or `SIGINT`, or a shutdown request on its
/// control socket.
///
/// `SIGHUP` reopens the log file, so that the log can be rotated. Without a log file, `SIGHUP` stops the
/// daemon, because its terminal has closed.
///
/// This function changes settings of the whole process (core dumps, memory locking, the umask), so call it in
/// a dedicated process.
///
/// # Errors
///
/// See [`ServeError`]. Each message says what to do.
pub fn serve(options: &ServeOptions) -> Result<(), ServeError> {
    let (home, mut config) = configure(options)?;
    let log = logging::start(&home, options.log_to_file, config.log.as_deref())?;
    process::prepare();

    let (stop_sender, stop_receiver) = channel();
    if options.is_temporary {
        temporary::watch_input(stop_sender.clone())
            .map_err(|error| HomeError::io("start a thread for", home.path(), error))?;
    }
    watch_signals(stop_sender.clone(), log)
        .map_err(|error| HomeError::io("watch signals for", home.path(), error))?;

    let config_file = options.config.clone().unwrap_or_else(|| home.config());
    let manager = start_manager(&home, options, &mut config, config_file.clone())?;

    let aws_config = override_aws_config(config.aws, options);
    let serves_https = aws_config.as_ref().is_some_and(|aws| aws.api.https);
    let aws = Aws::start(&manager, aws_config)?;
    let xks = config.xks.map(|xks| xks.start(&manager)).transpose()?;

    let monitors = Arc::new(Monitors::new(&manager));
    monitors.resume_console();
    monitors
        .start(None, config.metrics.map(|metrics| metrics.listen))
        .map_err(|error| ServeError::Config { file: config_file, problem: ConfigError::Metrics(error) })?;

    let handler = RequestHandler {
        manager: Arc::clone(&manager),
        aws: Some(Arc::clone(&aws)),
        serves_https,
        monitors: Arc::clone(&monitors),
        stop: stop_sender.clone(),
    };
    let control = ControlServer::start(&home, Arc::new(handler))?;
    tracing::info!("serving {}", home.path().display());

    start_background_threads(&manager, config.audit.retention_days, stop_sender)
        .map_err(|error| HomeError::io("start a thread for", home.path(), error))?;

    // Wait for a reason to stop. Receiving fails only if all senders are gone, which is such a reason too.
    let _ = stop_receiver.recv();
    tracing::info!("stopping");
    drop(control);
    monitors.stop();

    // Cancel the prime searches of RSA key generation. Clients must stop reconnecting first, or KMS and
    // Private CA would retry the canceled calls until their timeout.
    strongroom_client::stop_reconnecting();
    strongroom_crypto::stop_prime_searches();

    // Stop the clusters last, because API calls in progress need them.
    aws.stop();
    drop(xks);
    manager.stop();
    tracing::info!("stopped");

    if options.is_temporary {
        // Errors are ignored, because the parent process may be deleting the directory at the same time.
        let _ = remove_in_parallel(home.path(), remove_tree_in_use);
    }
    Ok(())
}

/// Returns where a daemon of this data directory gets its root keys, for commands that work without a daemon.
///
/// # Errors
///
/// [`ServeError::Config`] if `config.toml` can't be used.
pub fn key_source(home: &Home) -> Result<KeySource, ServeError> {
    let config = read_home_config(home)?;
    Ok(KeySource::choose(config.root_keys))
}

/// Prepares the data directory, and reads the configuration from the given file or else from that directory.
fn configure(options: &ServeOptions) -> Result<(Home, Config), ServeError> {
    if let Some(file) = &options.config {
        let mut config = Config::read(file)?;
        let home = Home::new(options.home.clone().or(config.home.take()).unwrap_or_else(default_home));
        home.prepare()?;
        return Ok((home, config));
    }

    let home = Home::new(options.home.clone().unwrap_or_else(default_home));
    // Preparing checks the directory's owner. That check must come first, because root must not even read the
    // configuration in another user's data directory.
    home.prepare()?;
    let config = read_home_config(&home)?;
    Ok((home, config))
}

/// Reads the data directory's `config.toml`, or returns the defaults if the file doesn't exist.
fn read_home_config(home: &Home) -> Result<Config, ServeError> {
    let file = home.config();
    if file.exists() { Config::read(&file) } else { Ok(Config::default()) }
}

/// Opens the clusters of the data directory. Takes the settings that only the manager needs out of `config`.
fn start_manager(
    home: &Home,
    options: &ServeOptions,
    config: &mut Config,
    config_file: PathBuf,
) -> Result<Arc<ClusterManager>, ServeError> {
    let hash_cost = if options.insecure_fast_password_hashes || config.insecure_fast_password_hashes {
        tracing::info!("password hashes are fast and insecure, so use this daemon only for tests");
        HashCost::Fast
    } else {
        HashCost::Secure
    };
    if options.is_temporary || hash_cost == HashCost::Fast {
        strongroom_crypto::enable_prepared_keys();
    }

    let configured = ConfiguredResources {
        files: config.files_mut().map(|path| path.clone()).collect(),
        xks_login: config.xks.as_ref().map(XksConfig::login),
    };
    let start_options = StartOptions {
        backup_policy: mem::take(&mut config.backups),
        network: mem::take(&mut config.network),
        hash_cost,
        key_source: KeySource::choose(config.root_keys.take()),
        config_file,
        serves_aws: config.aws.is_some() || options.aws.is_some(),
    };

    // Starting removes the markers that `strongroom store accept` has left, so read them first.
    let accepted = strongroom_daemon_machines::accepted_clusters(home);
    let manager = Arc::new(ClusterManager::start_configured(home, start_options)?);
    manager.configured.get_or_init(|| configured);
    for cluster in accepted {
        manager.audit(&cluster, &OwnerAction::Other(ACCEPT_STORE.to_owned()));
    }

    // The daemons that `strongroom up` and `run` start log to a file. They are for tests, so they always
    // allow fault plans. `serve` may hold keys that matter, so its configuration must opt in.
    manager.allow_plans(options.log_to_file || config.fault_plans);
    Ok(manager)
}

/// Applies the command line and the environment to the configuration of the AWS APIs.
fn override_aws_config(mut config: Option<AwsConfig>, options: &ServeOptions) -> Option<AwsConfig> {
    if let Some(address) = options.aws {
        let api = &mut config.get_or_insert_default().api;
        api.listen = address.unwrap_or(api.listen);
        api.credentials.extend(options.aws_credential.clone());
    }

    let mut config = config?;
    match std::env::var_os(ALLOW_HSM1).unwrap_or_default().to_str() {
        Some("1") => config.resources.allow_hsm1 = true,
        Some("" | "0") => {}
        _ => tracing::warn!("{ALLOW_HSM1} is ignored, because it's neither 0 nor 1"),
    }
    Some(config)
}

/// Starts the threads for periodic work. They aren't joined at shutdown: a backup that is being written when
/// the process exits is either complete or doesn't exist.
fn start_background_threads(
    manager: &Arc<ClusterManager>,
    audit_retention_days: u32,
    stop: Sender<()>,
) -> io::Result<()> {
    // Maintain the archives in a separate thread, so that a slow S3 bucket doesn't delay new backups.
    spawn_periodic("backups", BACKUP_CHECK_INTERVAL, manager, run_scheduled_backups)?;
    spawn_periodic("images", BACKUP_CHECK_INTERVAL, manager, maintain_archives)?;

    spawn_periodic("retry", RETRY_INTERVAL, manager, retry_unavailable)?;
    spawn_periodic("upkeep", UPKEEP_INTERVAL, manager, move |manager| {
        let now = manager.confirmed_time().now();
        manager.renew_certificates(now);
        manager.logs().expire(audit_retention_days, now);
    })?;
    spawn_periodic("inventory", INVENTORY_INTERVAL, manager, ClusterManager::update_inventory)?;
    follow_machines(manager)?;
    spawn_periodic("timelines", TIMELINE_INTERVAL, manager, update_timelines)?;
    watch_home(manager, stop)
}

/// Stops the daemon on a signal, except that `SIGHUP` reopens the log file if there is one.
fn watch_signals(stop: Sender<()>, log: Option<LogFile>) -> io::Result<()> {
    on_stop_signals(move |signal| {
        if signal.is_hangup
            && let Some(log) = &log
        {
            log.reopen();
            tracing::info!("reopened the log");
            return;
        }

        tracing::info!("got signal {signal}");
        let _ = stop.send(());
    })
}

/// Starts a thread that stops the daemon when its data directory is deleted. Without that directory, no
/// change would be durable, and the daemon would write into the data directory of a later daemon.
fn watch_home(manager: &Arc<ClusterManager>, stop: Sender<()>) -> io::Result<()> {
    let manager = Arc::clone(manager);
    thread::Builder::new().name("home".to_owned()).spawn(move || {
        while manager.has_home() {
            manager.end_idle_recording();
            thread::sleep(HOME_CHECK_INTERVAL);
        }

        tracing::error!("the data directory was deleted, so the daemon stops");
        let _ = stop.send(());
    })?;
    Ok(())
}

/// Starts a thread that follows the other machines that serve the same clusters.
fn follow_machines(manager: &Arc<ClusterManager>) -> io::Result<()> {
    let manager = Arc::downgrade(manager);
    thread::Builder::new().name("machines".to_owned()).spawn(move || {
        let mut state = FollowerState::default();
        let mut quick_polls_left: u32 = 0;
        loop {
            thread::sleep(if quick_polls_left > 0 { FOLLOW_INTERVAL / QUICK_POLLS } else { FOLLOW_INTERVAL });
            let Some(manager) = manager.upgrade() else { return };

            // Poll faster after sending a piece of an archive, because the other machine will soon request
            // the next piece.
            let is_copying = manager.follow_machines(&mut state);
            quick_polls_left = if is_copying { QUICK_POLLS } else { quick_polls_left.saturating_sub(1) };
        }
    })?;
    Ok(())
}

/// Starts a thread that runs `task` after [`FIRST_ROUND_DELAY`], and then at `interval` until the process
/// exits.
fn spawn_periodic(
    name: &str,
    interval: Duration,
    manager: &Arc<ClusterManager>,
    task: impl Fn(&ClusterManager) + Send + 'static,
) -> io::Result<()> {
    let manager = Arc::clone(manager);
    thread::Builder::new().name(name.to_owned()).spawn(move || {
        thread::sleep(FIRST_ROUND_DELAY);
        loop {
            run_if_home_exists(&manager, &task);
            thread::sleep(interval);
        }
    })?;
    Ok(())
}

/// Runs `task` unless the data directory was deleted. [`watch_home`] needs up to a second to notice a
/// deletion, and by then the path may belong to another data directory, whose files `task` would overwrite.
fn run_if_home_exists(manager: &ClusterManager, task: impl Fn(&ClusterManager)) {
    if manager.has_home() {
        task(manager);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn periodic_task_does_not_write_into_a_replaced_data_directory() {
        let directory = tempfile::tempdir().unwrap();
        let home = Home::new(directory.path().join("home"));
        let manager = ClusterManager::start(&home).unwrap();
        let output = home.path().join("output");
        let task = |_: &ClusterManager| fs::write(&output, "").unwrap();

        run_if_home_exists(&manager, task);
        assert!(output.exists());

        fs::remove_dir_all(home.path()).unwrap();
        home.prepare().unwrap();
        let _lock_of_next_daemon = home.acquire_lock().unwrap();

        run_if_home_exists(&manager, task);
        assert!(!output.exists());
    }
}
