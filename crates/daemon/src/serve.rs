//! The daemon from start to end.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use strongroom_aws::Credential;
use strongroom_crypto::password::HashCost;
use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_control::ControlServer;
use strongroom_daemon_home::{Home, HomeError, KeySource, default_home};
use strongroom_os::files::{remove_in_parallel, remove_tree_in_use};
use strongroom_os::process::on_stop_signals;

use crate::audited_requests::ACCEPT_STORE;
use crate::aws::{Aws, XksConfig};
use crate::config::{Config, ConfigError};
use crate::logging::LogFile;
use crate::manager::{ClusterManager, ConfiguredResources, FollowerState};
use crate::monitoring::{Monitors, update_timelines};
use crate::recovery::{maintain_archives, retry_unavailable, run_scheduled_backups};
use crate::requests::RequestHandler;
use crate::{ServeError, logging, process, temporary};

/// The variable for `allow_hsm1`. Users can't configure the daemons of `run`, `explore` and the test kits.
const ALLOW_HSM1: &str = "STRONGROOM_ALLOW_HSM1";
/// How often the daemon looks whether a backup is due.
const BACKUP_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the inventory gets the revisions of the stores. It also gets them with each backup, and at the
/// end.
const INVENTORY_INTERVAL: Duration = Duration::from_secs(10);
/// How often the daemon retries the clusters and APIs that it can't serve.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How often the timelines get the marks of what has happened without a request.
const TIMELINE_INTERVAL: Duration = Duration::from_secs(1);
/// How often the daemon looks whether it still has its home directory.
const HOME_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the daemon looks what the other machines have done.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// The delay before the first round of repeated work.
const FIRST_ROUND_DELAY: Duration = Duration::from_secs(1);
/// How often the daemon renews certificates and deletes old audit records.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(3600);

/// The options of `strongroom serve`.
#[derive(Clone, Debug, Default)]
pub struct ServeOptions {
    /// The home directory. By default the configuration's, else [`default_home`].
    pub home: Option<PathBuf>,
    /// The configuration file. By default `config.toml` in the home directory, if it exists.
    pub config: Option<PathBuf>,
    /// Whether to log to `daemon.log` in the home directory instead of standard error.
    pub log_to_file: bool,
    /// Whether to serve the AWS APIs even if the configuration doesn't say so, and the address if it isn't
    /// the configured one.
    pub aws: Option<Option<SocketAddr>>,
    /// Credentials that the AWS APIs accept, beside those of the configuration.
    pub aws_credential: Option<Credential>,
    /// Whether to stop and to delete the home directory when standard input ends. A line in it is the id of a
    /// process to kill then.
    pub is_temporary: bool,
    /// Whether to hash passwords at the lowest cost even if the configuration doesn't say so.
    pub insecure_fast_password_hashes: bool,
}

/// Serves a home directory until the process gets `SIGTERM` or `SIGINT`, or a request to stop by its control
/// socket. At `SIGHUP` it reopens its log file, so that the log can be rotated. Without a log file `SIGHUP`
/// stops it, because its terminal has gone.
///
/// This changes the whole process (no core dumps, locked memory, the umask), so call it in a process of its
/// own.
///
/// # Errors
///
/// See [`ServeError`]. Each message says what to do.
pub fn serve(options: &ServeOptions) -> Result<(), ServeError> {
    let (home, mut config) = configure(options)?;
    let log = logging::start(&home, options.log_to_file, config.log.as_deref())?;
    process::prepare();

    let (end, ended) = channel();
    if options.is_temporary {
        temporary::watch_input(end.clone())
            .map_err(|error| HomeError::io("start a thread for", home.path(), error))?;
    }
    watch_signals(end.clone(), log)
        .map_err(|error| HomeError::io("watch signals for", home.path(), error))?;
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
    let key_source = KeySource::choose(config.root_keys);
    let config_file = options.config.clone().unwrap_or_else(|| home.config());
    let accepted = strongroom_daemon_machines::accepted_clusters(&home);
    let manager = Arc::new(ClusterManager::start_configured(
        &home,
        config.backups,
        config.network,
        hash_cost,
        &key_source,
        config_file.clone(),
        config.aws.is_some() || options.aws.is_some(),
    )?);
    manager.configured.get_or_init(|| configured);
    for cluster in accepted {
        manager.audit(&cluster, &OwnerAction::Other(ACCEPT_STORE.to_owned()));
    }
    // `strongroom up` and `run` log to a file. They are for tests, `serve` is also for keys that matter.
    manager.allow_plans(options.log_to_file || config.fault_plans);
    let mut aws = config.aws;
    if let Some(address) = options.aws {
        let api = &mut aws.get_or_insert_default().api;
        api.listen = address.unwrap_or(api.listen);
        api.credentials.extend(options.aws_credential.clone());
    }
    if let Some(aws) = &mut aws {
        let value = std::env::var_os(ALLOW_HSM1).unwrap_or_default();
        aws.resources.allow_hsm1 |= value == "1";
        if !["", "0", "1"].iter().any(|known| value == *known) {
            tracing::warn!("{ALLOW_HSM1} is ignored, because it's neither 0 nor 1");
        }
    }
    let serves_https = aws.as_ref().is_some_and(|aws| aws.api.https);
    let aws = Aws::start(&manager, aws)?;
    let xks = config.xks.map(|xks| xks.start(&manager)).transpose()?;
    let monitors = Arc::new(Monitors::new(&manager));
    monitors.resume_console();
    let metrics = config.metrics.map(|metrics| metrics.listen);
    monitors
        .start(None, metrics)
        .map_err(|error| ServeError::Config { file: config_file, problem: ConfigError::Metrics(error) })?;
    let handler = RequestHandler {
        manager: Arc::clone(&manager),
        aws: Some(Arc::clone(&aws)),
        serves_https,
        monitors: Arc::clone(&monitors),
        end: end.clone(),
    };
    let control = ControlServer::start(&home, Arc::new(handler))?;
    tracing::info!("serving {}", home.path().display());
    // Images have their own thread, so that a slow bucket delays no backup. A backup that is being written
    // when the process ends is complete or doesn't exist.
    repeat("backups", BACKUP_CHECK_INTERVAL, &manager, run_scheduled_backups)
        .and_then(|()| repeat("images", BACKUP_CHECK_INTERVAL, &manager, maintain_archives))
        .and_then(|()| repeat("retry", RETRY_INTERVAL, &manager, retry_unavailable))
        .and_then(|()| {
            repeat("upkeep", UPKEEP_INTERVAL, &manager, move |manager| {
                let now = manager.confirmed_time().now();
                manager.renew_certificates(now);
                manager.logs().expire(config.audit.retention_days, now);
            })
        })
        .and_then(|()| repeat("inventory", INVENTORY_INTERVAL, &manager, ClusterManager::update_inventory))
        .and_then(|()| follow_machines(&manager))
        .and_then(|()| repeat("timelines", TIMELINE_INTERVAL, &manager, update_timelines))
        .and_then(|()| watch_home(&manager, end))
        .map_err(|error| HomeError::io("start a thread for", home.path(), error))?;
    // This fails only if the control socket has gone, which ends the daemon as well.
    let _ = ended.recv();

    tracing::info!("stopping");
    drop(control);
    monitors.stop();
    // KMS and Private CA would retry a canceled search until their timeout.
    strongroom_client::stop_reconnecting();
    strongroom_crypto::stop_prime_searches();
    // Calls of the API that are being answered need the clusters.
    aws.stop();
    drop(xks);
    manager.stop();
    tracing::info!("stopped");
    if options.is_temporary {
        // The process that started this one deletes it, too, if both live.
        let _ = remove_in_parallel(home.path(), remove_tree_in_use);
    }
    Ok(())
}

/// Returns where a daemon of this home directory gets its root keys, for commands that work without one.
///
/// # Errors
///
/// [`ServeError::Config`] if `config.toml` can't be used.
pub fn key_source(home: &Home) -> Result<KeySource, ServeError> {
    let config = own_config(home)?;
    Ok(KeySource::choose(config.root_keys))
}

/// Returns the prepared home directory, and the configuration from the given file or from that directory.
fn configure(options: &ServeOptions) -> Result<(Home, Config), ServeError> {
    if let Some(file) = &options.config {
        let mut config = Config::read(file)?;
        let home = Home::new(options.home.clone().or(config.home.take()).unwrap_or_else(default_home));
        home.prepare()?;
        return Ok((home, config));
    }
    let home = Home::new(options.home.clone().unwrap_or_else(default_home));
    // This comes first, because root must not even read the configuration in another user's home directory.
    home.prepare()?;
    let config = own_config(&home)?;
    Ok((home, config))
}

fn own_config(home: &Home) -> Result<Config, ServeError> {
    let file = home.config();
    if file.exists() { Config::read(&file) } else { Ok(Config::default()) }
}

fn watch_signals(end: Sender<()>, log: Option<LogFile>) -> std::io::Result<()> {
    on_stop_signals(move |signal| {
        if let Some(log) = log.as_ref().filter(|_| signal.is_hangup) {
            log.reopen();
            tracing::info!("reopened the log");
            return;
        }
        tracing::info!("got signal {signal}");
        let _ = end.send(());
    })
}

/// Stops the daemon when its home directory has been deleted: nothing that it accepts would last, and it
/// would write into the home directory of a later daemon.
fn watch_home(manager: &Arc<ClusterManager>, end: Sender<()>) -> std::io::Result<()> {
    let manager = Arc::clone(manager);
    std::thread::Builder::new().name("home".to_owned()).spawn(move || {
        while manager.has_home() {
            manager.end_idle_recording();
            std::thread::sleep(HOME_CHECK_INTERVAL);
        }
        tracing::error!("the home directory was deleted, so the daemon stops");
        let _ = end.send(());
    })?;
    Ok(())
}

/// Follows the other machines that serve the same clusters, until the process ends.
fn follow_machines(manager: &Arc<ClusterManager>) -> std::io::Result<()> {
    let manager = Arc::downgrade(manager);
    std::thread::Builder::new().name("machines".to_owned()).spawn(move || {
        let mut followed = FollowerState::default();
        let mut quick_rounds = 0;
        loop {
            std::thread::sleep(if quick_rounds > 0 { FOLLOW_INTERVAL / 20 } else { FOLLOW_INTERVAL });
            let Some(manager) = manager.upgrade() else { return };
            // The next request for a part of the same image follows soon.
            let is_copying = manager.follow_machines(&mut followed);
            quick_rounds = if is_copying { 20 } else { u32::saturating_sub(quick_rounds, 1) };
        }
    })?;
    Ok(())
}

/// Does some work in a thread of its own, first after a second and then at an interval, until the process
/// ends.
fn repeat(
    name: &str,
    interval: Duration,
    manager: &Arc<ClusterManager>,
    work: impl Fn(&ClusterManager) + Send + 'static,
) -> std::io::Result<()> {
    let manager = Arc::clone(manager);
    std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        std::thread::sleep(FIRST_ROUND_DELAY);
        loop {
            work(&manager);
            std::thread::sleep(interval);
        }
    })?;
    Ok(())
}
