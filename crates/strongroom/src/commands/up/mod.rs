//! `strongroom up`: starts the daemon, creates a cluster, and prints how to use it.
//!
//! The command is idempotent: it leaves a running daemon and an existing cluster unchanged. `run` and
//! `explore` create their clusters with the same functions, [`provision`] and [`activate`].
//!
//! A [`Seed`] lists the clusters and keys to create. It combines the command line with the file from
//! `--seed`, if there is one. A cluster's *description* is the JSON that `up` prints; see [`description`].

mod clusters;
mod create;
mod description;
mod existing;
pub(super) mod text;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use serde_json::{Value, json};
use strongroom_daemon_control::{ClusterStatus, ControlError, ControlRequest, FAULT_PORT, Status, call};
use strongroom_daemon_home::Home;
use strongroom_daemon_machines::use_etcd;
use strongroom_os::process;
use strongroom_text::CommandTarget;

use self::clusters::Clusters;
pub(super) use self::create::request_cluster;
use self::description::add_warnings;
pub(super) use self::description::redact_hidden_pins;
use super::explore::own_clusters;
use super::fault::FaultPlanFile;
use super::run::kit_clusters::ClusterOptions;
use super::run::kms_seed::SeedFile;
use super::status::{aws_ca_bundle, aws_endpoint, inactive_apis_warning, name_conflict_warning};
use super::{console, serve};
use crate::args::{self, NewCluster};
use crate::config::secrets::{self, Secrets};
use crate::config::twin::{self, TwinFile};
use crate::config::{client_toml, lookup};
use crate::daemon::{self, StartOptions, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer};
use crate::seed::Seed;
use crate::system::libraries;

/// The number of nodes in a new cluster without `--nodes`.
pub(super) const DEFAULT_NODES: u16 = 2;
/// How often `--foreground` checks whether the daemon has exited.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Starts the daemon and creates a cluster, unless they exist, and describes the cluster.
pub(crate) fn run(arguments: &args::Up, printer: Printer) -> Result<Output, CliError> {
    let module = libraries::find_module()?;
    let seed = Seed::read(&arguments.new_cluster)?;
    let kms_seed = arguments.kms_seed.as_deref().map(SeedFile::read).transpose()?;
    let home = super::enter_home(&arguments.home)?;

    let description = start(arguments, &seed, kms_seed.as_ref(), &home, &module)?;
    let mut description = redact_hidden_pins(&home, description)?;

    // If a test under `run` or `explore` has started this command, report the cluster's options to that outer
    // command, which warns about any of its own options that this cluster doesn't use.
    let client_options = [];
    ClusterOptions::new(seed.first(), &client_options).report_to_outer_run(&home);

    for (name, url) in start_monitoring(&home, arguments.console, arguments.metrics)? {
        description[name] = url;
    }

    let cluster = &arguments.new_cluster.cluster;
    add_warnings(&mut description, lookup::mismatch_warning(&home.client_config(), Some(cluster)));
    add_warnings(&mut description, inactive_apis_warning(&home));

    let mut text = text::describe(&description);
    let awaits_certificate =
        arguments.new_cluster.own_ca && client_toml::anchor_file(&home, cluster)?.is_none();
    if awaits_certificate {
        text = text::add_certificate_step(text, cluster);
    }

    let output = text.with_json(description);
    if arguments.foreground { wait_in_foreground(&home, output, printer) } else { Ok(output) }
}

/// Starts the daemon unless it's running, creates what is missing, and returns the cluster's description.
fn start(
    arguments: &args::Up,
    seed: &Seed,
    kms_seed: Option<&SeedFile>,
    home: &Home,
    module: &Path,
) -> Result<Value, CliError> {
    home.prepare()?;

    // Without the lock, two concurrent commands would both generate passwords, and one would save passwords
    // that the cluster doesn't have.
    let _lock = secrets::lock(home)?;

    let options = StartOptions {
        // `--kms-seed` implies `--aws` at the default address.
        aws: if kms_seed.is_some() { Some(arguments.aws.flatten()) } else { arguments.aws },
        aws_env_credentials: arguments.aws_env_credentials,
        insecure_fast_password_hashes: arguments.insecure_fast_password_hashes,
    };

    if let Some(mut status) = daemon::status(home)? {
        check_daemon_options(options, &status, home)?;
        if let Some(address) = &arguments.store {
            let request = ControlRequest::UseEtcd(arguments.certificates.settings(address));
            call::<()>(home, request).map_err(map_rejection(ErrorCode::Store))?;
        }

        // Retry opening unavailable clusters. The user may have just removed the cause, such as a full disk.
        if !status.unserved.is_empty() {
            status = call(home, ControlRequest::RetryUnserved)?;
        }
        return populate(arguments, seed, kms_seed, home, module, &status);
    }

    if let Some(address) = &arguments.store {
        use_etcd(home, &serve::key_source(home)?, &arguments.certificates.settings(address))
            .map_err(|error| CliError::new(ErrorCode::Store, error.to_string()))?;
    }

    let after_start = |status| {
        // Check the options of the daemon that has responded: another daemon may have been starting already,
        // or the systemd unit may not pass the options on. `aws_env_credentials` is left out, because it
        // fails the check for any running daemon.
        check_daemon_options(StartOptions { aws_env_credentials: false, ..options }, &status, home)?;
        populate(arguments, seed, kms_seed, home, module, &status)
    };

    // With `--foreground`, the caller supervises the daemon, so the systemd service isn't used.
    if arguments.foreground {
        daemon::launch_and_run(home, options, after_start)
    } else {
        daemon::start_and_run(home, options, after_start)
    }
}

/// Creates the missing KMS keys and clusters in a running daemon, and returns the cluster's description.
fn populate(
    arguments: &args::Up,
    seed: &Seed,
    kms_seed: Option<&SeedFile>,
    home: &Home,
    module: &Path,
    status: &Status,
) -> Result<Value, CliError> {
    // The KMS keys are created first, so that a health check that waits for the cluster also waits for them.
    let seeded_kms = kms_seed.map(|file| file.load(home)).transpose()?;

    let plan = arguments.new_cluster.faults.as_deref().map(FaultPlanFile::read).transpose()?;
    let mut description = provision(home, module, seed, plan.as_ref(), status)?;
    if let Some(seeded_kms) = seeded_kms {
        description["kms_seed"] = json!(seeded_kms);
    }
    Ok(description)
}

/// Prints `output`, and waits until the daemon exits. A stop signal to this process stops the daemon.
fn wait_in_foreground(home: &Home, output: Output, printer: Printer) -> Result<Output, CliError> {
    // A supervisor may send a signal as soon as it has read the output, so the handlers are installed first.
    let (sender, signals) = mpsc::channel();
    process::on_stop_signals(move |signal| _ = sender.send(signal))
        .map_err(|error| CliError::new(ErrorCode::Internal, format!("signals can't be watched: {error}")))?;
    printer.print(Ok(output));

    while home.is_taken() {
        if signals.recv_timeout(EXIT_POLL_INTERVAL).is_ok() {
            daemon::stop(home)?;
        }
    }
    Ok(Output::Nothing)
}

/// Starts the servers for `--console` and `--metrics`, and returns their URLs as `(name, URL)` members for
/// the cluster's description. Returns an empty list if neither option is set.
pub(super) fn start_monitoring(
    home: &Home,
    has_console: bool,
    metrics_address: Option<SocketAddr>,
) -> Result<Vec<(&'static str, Value)>, CliError> {
    if !has_console && metrics_address.is_none() {
        return Ok(Vec::new());
    }

    let console_address = if has_console { Some(console::ANY_LOOPBACK_PORT) } else { None };
    let status = console::start(home, console_address, metrics_address)?;
    Ok(vec![("console", console::url(&status)), ("metrics", console::metrics_url(&status))])
}

/// Creates or checks the clusters of a seed in a running daemon. Installs the fault plan in each, and the
/// *twin file* if `--profile` names one, which makes the cluster imitate another device.
///
/// Returns the JSON description of the first cluster. Those of the other clusters are in its member
/// `other_tokens`.
pub(super) fn provision(
    home: &Home,
    module: &Path,
    seed: &Seed,
    plan: Option<&FaultPlanFile>,
    status: &Status,
) -> Result<Value, CliError> {
    let twin_file = TwinFile::read(seed.first())?;
    let Clusters { secrets, mut warnings, created, .. } = Clusters::ensure(home, seed, plan, status)?;
    // Under `explore`, new clusters become part of the current run.
    for name in created {
        own_clusters::adopt(home, name)?;
    }

    let mut descriptions = Vec::new();
    for options in seed.tokens.iter().map(|token| &token.new_cluster) {
        if let Some(twin_file) = &twin_file {
            client_toml::assign_slot(home, &options.cluster)?;
            twin_file.install(home, options)?;
        }
        if let Some(plan) = plan {
            warnings.extend(plan.load(home, &options.cluster)?);
        }
        descriptions.push(activate(home, module, options, &secrets, daemon::running_status(home)?)?);
    }

    let mut description = descriptions.remove(0);
    if let Some(mut twin) = twin::describe_all(home).remove(&seed.first().cluster) {
        twin["overridden"] = json!(twin::load_described(&twin)?.overridden());
        description["twin"] = twin;
    }
    if seed.first().seed.is_some() {
        description["other_tokens"] = descriptions.into();
    }

    warnings.dedup();
    add_warnings(&mut description, warnings);
    Ok(description)
}

/// Applies `--capacity`, `--listen` and `--remote-faults` to an existing cluster, assigns its slot in
/// `client.toml`, and returns its description. The three options last only until the daemon exits.
pub(super) fn activate(
    home: &Home,
    module: &Path,
    options: &NewCluster,
    secrets: &Secrets,
    mut status: Status,
) -> Result<Value, CliError> {
    let name = &options.cluster;
    if options.capacity.is_some() {
        let request = ControlRequest::LimitCapacity { cluster: name.clone(), hsm_type: options.capacity };
        call::<()>(home, request).map_err(map_rejection(ErrorCode::FaultPlan))?;
    }
    if options.listen {
        call::<()>(home, ControlRequest::Listen { cluster: name.clone() })
            .map_err(map_rejection(ErrorCode::Cluster))?;
        status = daemon::running_status(home)?;
    }

    let slot_index = client_toml::assign_slot(home, name)?;
    let cluster = find_cluster(&status, name).ok_or(ControlError::UnexpectedResponse)?;
    let saved = secrets.get(name);
    let mut description = description::describe(home, module, slot_index, cluster, saved, status.pid);
    description["saved_quorum"] = saved.is_some_and(|saved| secrets::has_quorum(home, name, saved)).into();

    description["warnings"] = json!(description::warnings(options, &status, cluster, saved));
    if status.etcd.is_some() {
        add_warnings(&mut description, name_conflict_warning(home, name));
    }

    if cluster.nodes.iter().any(|node| node.address.is_some()) {
        description["hsm_ca_cert"] = json!(client_toml::anchor_file(home, name)?);
    }
    if let Some(port) = options.remote_faults {
        let port = allow_remote_faults(home, options, port.unwrap_or(FAULT_PORT))?;
        description["remote_faults"] = json!({ "port": port });
    }
    if options.seed.is_some() {
        description["public_files"] = json!(home.public_files(name));
    }

    description["aws_endpoint"] = aws_endpoint(&status);
    if let Some(file) = aws_ca_bundle(&status) {
        description["aws_ca_bundle"] = json!(file.to_string_lossy());
    }
    Ok(description)
}

/// Lets the cluster's clients inject faults. Returns the TCP port for that, or `None` if the cluster accepts
/// faults only on a local socket.
fn allow_remote_faults(home: &Home, options: &NewCluster, port: u16) -> Result<Option<u16>, CliError> {
    let cluster = options.cluster.clone();
    let request = if options.daemon_wide_faults {
        ControlRequest::AllowDaemonWideFaults { cluster, port }
    } else {
        ControlRequest::AllowRemoteFaults { cluster, port }
    };
    call(home, request).map_err(map_rejection(ErrorCode::FaultPlan))
}

/// Fails if the options request something that the running daemon can provide only after a restart.
fn check_daemon_options(options: StartOptions, status: &Status, home: &Home) -> Result<(), CliError> {
    let difference = if let Some(requested) = options.aws
        && !serves_aws_at(status, requested)
    {
        match status.aws {
            Some(address) => format!("with the AWS API at {address}"),
            None => "without the AWS API".to_owned(),
        }
    } else if options.insecure_fast_password_hashes && !daemon::has_fast_password_hashes(home) {
        "with secure password hashes".to_owned()
    } else if options.aws_env_credentials {
        "and reads credentials only when it starts".to_owned()
    } else {
        return Ok(());
    };

    let message = format!(
        "the daemon (process {}) is already running, {difference}: run `{}`, then this command again",
        status.pid,
        CommandTarget::of_home(home.path()).command("down")
    );
    Err(CliError::new(ErrorCode::DaemonRuns, message))
}

/// Returns whether the daemon serves the AWS APIs at the requested address. `None` matches any address, and
/// port 0 matches any port.
fn serves_aws_at(status: &Status, requested: Option<SocketAddr>) -> bool {
    let Some(actual) = status.aws else { return false };
    requested.is_none_or(|requested| {
        actual == requested || (requested.port() == 0 && actual.ip() == requested.ip())
    })
}

fn find_cluster<'a>(status: &'a Status, name: &str) -> Option<&'a ClusterStatus> {
    status.clusters.iter().find(|cluster| cluster.name == name)
}
