//! `strongroom up`.

mod clusters;
mod create;
mod existing;
pub(super) mod text;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use serde_json::{Value, json};
use strongroom_daemon_control::{
    ClusterStatus, ControlError, ControlRequest, FAULT_PORT, Status, ambiguous_label, call,
};
use strongroom_daemon_home::Home;
use strongroom_daemon_machines::use_etcd;
use strongroom_model::{Profile, Role};
use strongroom_os::process;
use strongroom_text::CommandTarget;

use self::clusters::Clusters;
pub(super) use self::create::request_cluster;
use super::explore::own_clusters;
use super::fault::FaultPlanFile;
use super::run::kit_clusters::ClusterOptions;
use super::run::kms_seed::SeedFile;
use crate::args::{self, NewCluster};
use crate::config::secrets::{self, ClusterSecrets, Secrets};
use crate::config::twin::{self, TwinFile};
use crate::config::{client_toml, lookup};
use crate::daemon::{self, StartOptions, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::input::password::PORTABLE_PIN_LEN;
use crate::output::{Output, Printer};
use crate::seed::Seed;
use crate::system::libraries;

pub(super) const DEFAULT_NODES: u16 = 2;
/// How often `--foreground` looks for the daemon's end.
const PAUSE: Duration = Duration::from_millis(50);

/// Starts the daemon and creates a cluster. Changes nothing that exists.
pub(crate) fn run(arguments: &args::Up, printer: Printer) -> Result<Output, CliError> {
    let module = libraries::find_module()?;
    let seed = Seed::read(&arguments.new_cluster)?;
    let kms_seed = arguments.kms_seed.as_deref().map(SeedFile::read).transpose()?;
    let home = super::enter_home(&arguments.home)?;
    let mut described =
        without_unseen_pins(&home, start(arguments, &seed, kms_seed.as_ref(), &home, &module)?)?;
    ClusterOptions::of(seed.first(), &[]).report(&home);
    if arguments.console || arguments.metrics.is_some() {
        let console = arguments.console.then_some(SocketAddr::from(([127, 0, 0, 1], 0)));
        let status = super::console::start(&home, console, arguments.metrics)?;
        described["console"] = super::console::url(&status);
        described["metrics"] = super::console::metrics_url(&status);
    }
    add_warnings(
        &mut described,
        lookup::mismatch_warning(&home.client_config(), Some(&arguments.new_cluster.cluster)),
    );
    add_warnings(&mut described, super::status::inactive_apis(&home));

    let mut text = text::describe(&described);
    if arguments.new_cluster.own_ca
        && client_toml::anchor_file(&home, &arguments.new_cluster.cluster)?.is_none()
    {
        text = text::with_certification(text, &arguments.new_cluster.cluster);
    }
    let described = text.with_json(described);
    if !arguments.foreground {
        return Ok(described);
    }
    stay(&home, || _ = printer.print(Ok(described)))
}

/// Adds warnings to the description of a cluster.
fn add_warnings(described: &mut Value, warnings: impl IntoIterator<Item = String>) {
    if let Some(all) = described["warnings"].as_array_mut() {
        all.extend(warnings.into_iter().map(Value::from));
    }
}

/// Removes the PINs that must not be printed from the description of a cluster.
pub(super) fn without_unseen_pins(home: &Home, mut described: Value) -> Result<Value, CliError> {
    for token in described.get_mut("other_tokens").and_then(Value::as_array_mut).into_iter().flatten() {
        *token = without_unseen_pins(home, token.take())?;
    }

    let mut secrets = Secrets::load(home)?;
    let cluster = described["cluster"].as_str().unwrap_or_default().to_owned();
    for user in described["crypto_users"].as_array_mut().into_iter().flatten() {
        let name = user["username"].as_str().unwrap_or_default().parse()?;
        if secrets.user_mut(&cluster, Role::CryptoUser, &name).is_none_or(|saved| saved.is_unseen) {
            user["pin"] = Value::Null;
        }
    }
    Ok(described)
}

/// Starts the daemon and creates a cluster, unless they're there, and describes how to use it.
fn start(
    arguments: &args::Up,
    seed: &Seed,
    kms_seed: Option<&SeedFile>,
    home: &Home,
    module: &Path,
) -> Result<Value, CliError> {
    home.prepare().map_err(CliError::from)?;
    // Two commands at once would both generate passwords, and one would save the wrong ones.
    let _alone = secrets::lock(home)?;
    let options = StartOptions {
        aws: arguments.aws.or(kms_seed.map(|_| None)),
        aws_env_credentials: arguments.aws_env_credentials,
        insecure_fast_password_hashes: arguments.insecure_fast_password_hashes,
    };

    if let Some(status) = daemon::status(home)? {
        check_options(options, &status, home)?;
        use_store(arguments, home)?;
        // The user may just have freed some space.
        let status =
            if status.unserved.is_empty() { status } else { call(home, ControlRequest::RetryUnserved)? };
        return fill(arguments, seed, kms_seed, home, module, &status);
    }
    if let Some(address) = &arguments.store {
        use_etcd(home, &super::serve::key_source(home)?, &arguments.certificates.settings(address))
            .map_err(|error| CliError::new(ErrorCode::Store, error.to_string()))?;
    }
    let work = |status| {
        // Another daemon may have been starting already, or the service's unit may lack the options.
        check_options(StartOptions { aws_env_credentials: false, ..options }, &status, home)?;
        fill(arguments, seed, kms_seed, home, module, &status)
    };
    // With --foreground, the caller manages the daemon.
    if arguments.foreground {
        return daemon::launch_and_run(home, options, work);
    }
    daemon::start_and_run(home, options, work)
}

/// Gives a running daemon the KMS keys and the clusters that it lacks, and describes how to use them.
fn fill(
    arguments: &args::Up,
    seed: &Seed,
    kms_seed: Option<&SeedFile>,
    home: &Home,
    module: &Path,
    status: &Status,
) -> Result<Value, CliError> {
    // The keys come first, so that a health check for the cluster also waits for them.
    let seeded = kms_seed.map(|file| file.load(home)).transpose()?;

    let plan = arguments.new_cluster.faults.as_deref().map(FaultPlanFile::read).transpose()?;
    let mut described = bring_up(home, module, seed, plan.as_ref(), status)?;
    if let Some(seeded) = seeded {
        described["kms_seed"] = json!(seeded);
    }
    Ok(described)
}

/// Makes a running daemon put new clusters into etcd, if `--store` says so.
fn use_store(arguments: &args::Up, home: &Home) -> Result<(), CliError> {
    let Some(address) = &arguments.store else { return Ok(()) };
    let request = ControlRequest::UseEtcd(arguments.certificates.settings(address));
    call(home, request).map_err(map_rejection(ErrorCode::Store))
}

/// Waits until the daemon ends, and ends it at a signal. A supervisor may send the signal as soon as it has
/// read the output of `print_ready`, so the handlers are installed first.
fn stay(home: &Home, print_ready: impl FnOnce()) -> Result<Output, CliError> {
    let (sender, signals) = mpsc::channel();
    process::on_stop_signals(move |signal| _ = sender.send(signal))
        .map_err(|error| CliError::new(ErrorCode::Internal, format!("signals can't be watched: {error}")))?;
    print_ready();

    while home.is_taken() {
        if signals.recv_timeout(PAUSE).is_ok() {
            daemon::stop(home)?;
        }
    }
    Ok(Output::Nothing)
}

/// Creates the clusters of a seed in a running daemon, or checks that they're there. Describes how to use the
/// first one, with the others as a member.
pub(super) fn bring_up(
    home: &Home,
    module: &Path,
    seed: &Seed,
    plan: Option<&FaultPlanFile>,
    status: &Status,
) -> Result<Value, CliError> {
    let twin_file = TwinFile::read(seed.first())?;
    let Clusters { secrets, mut warnings, created, .. } = Clusters::provide(home, seed, plan, status)?;
    for name in created {
        own_clusters::adopt(home, name)?;
    }

    let mut tokens = Vec::new();
    for new in seed.tokens.iter().map(|token| &token.new_cluster) {
        if let Some(file) = &twin_file {
            client_toml::assign_slot(home, &new.cluster)?;
            file.install(home, new)?;
        }
        if let Some(plan) = plan {
            warnings.extend(plan.load(home, &new.cluster)?);
        }
        tokens.push(activate(home, module, new, &secrets, daemon::running_status(home)?)?);
    }

    let mut described = tokens.remove(0);
    if let Some(mut twin) = twin::describe_all(home).remove(&seed.first().cluster) {
        twin["overridden"] = json!(twin::load_described(&twin)?.overridden());
        described["twin"] = twin;
    }
    if seed.first().seed.is_some() {
        described["other_tokens"] = tokens.into();
    }
    warnings.dedup();
    add_warnings(&mut described, warnings);
    Ok(described)
}

/// Applies the options that end with the daemon to a cluster that exists, and describes how to use it.
pub(super) fn activate(
    home: &Home,
    module: &Path,
    new: &NewCluster,
    secrets: &Secrets,
    mut status: Status,
) -> Result<Value, CliError> {
    if new.capacity.is_some() {
        let request = ControlRequest::LimitCapacity { cluster: new.cluster.clone(), hsm_type: new.capacity };
        call::<()>(home, request).map_err(map_rejection(ErrorCode::FaultPlan))?;
    }
    if new.listen {
        call::<()>(home, ControlRequest::Listen { cluster: new.cluster.clone() })
            .map_err(map_rejection(ErrorCode::Cluster))?;
        status = daemon::running_status(home)?;
    }

    let slot_index = client_toml::assign_slot(home, &new.cluster)?;
    let cluster = find(&status, &new.cluster).ok_or(ControlError::UnexpectedResponse)?;
    let secrets = secrets.of(&cluster.name);
    let mut described = describe(home, module, slot_index, cluster, secrets, status.pid);
    described["saved_quorum"] =
        secrets.is_some_and(|saved| secrets::has_quorum(home, &cluster.name, saved)).into();
    described["warnings"] = json!(warnings(new, &status, cluster, secrets));
    if status.etcd.is_some() {
        add_warnings(&mut described, super::status::name_conflict(home, &cluster.name));
    }
    if cluster.nodes.iter().any(|node| node.address.is_some()) {
        described["hsm_ca_cert"] = json!(client_toml::anchor_file(home, &cluster.name)?);
    }

    if let Some(port) = new.remote_faults {
        let cluster = new.cluster.clone();
        let port = port.unwrap_or(FAULT_PORT);
        let request = match new.daemon_wide_faults {
            true => ControlRequest::AllowDaemonWideFaults { cluster, port },
            false => ControlRequest::AllowRemoteFaults { cluster, port },
        };
        let port: Option<u16> = call(home, request).map_err(map_rejection(ErrorCode::FaultPlan))?;
        described["remote_faults"] = json!({ "port": port });
    }

    if new.seed.is_some() {
        described["public_files"] = json!(home.public_files(&new.cluster));
    }
    described["aws_endpoint"] = super::status::aws_endpoint(&status);
    if let Some(file) = super::status::aws_ca_bundle(&status) {
        described["aws_ca_bundle"] = json!(file.to_string_lossy());
    }
    Ok(described)
}

/// Returns what could make an application use another token or user than it means, or fail to log in.
fn warnings(
    new: &NewCluster,
    status: &Status,
    cluster: &ClusterStatus,
    secrets: Option<&ClusterSecrets>,
) -> Vec<String> {
    let mut warnings = Vec::new();

    let same = status.clusters.iter().filter(|other| other.label == cluster.label);
    let same: Vec<_> = same.map(|other| other.name.as_str()).collect();
    if let Some((problem, remedy)) = ambiguous_label(&cluster.label, &same) {
        warnings.push(format!("{problem}. {remedy}"));
    }

    if let Some(user) = secrets.and_then(|secrets| secrets.first_crypto_user.as_ref()) {
        warnings.push(format!(
            "The first crypto user, {user}, has changed the password: add `--crypto-user {user}:-` to save it"
        ));
    }

    for user in secrets.iter().flat_map(|secrets| &secrets.crypto_users) {
        if user.pin().len() > PORTABLE_PIN_LEN {
            warnings.push(format!(
                "Some clients read only {PORTABLE_PIN_LEN} bytes of a PIN, and that of {} is longer",
                user.username
            ));
        }
    }

    let has_cloudhsm_options = !new.quirks.is_empty() || new.hsm_type.is_some() || new.mode.is_some();
    if has_cloudhsm_options && cluster.profile != Profile::CloudHsm {
        warnings.push("--hsm-type, --mode and --quirk change only clusters of --profile cloudhsm".to_owned());
    }
    warnings
}

/// Fails if the daemon runs without something that the options ask for.
fn check_options(options: StartOptions, status: &Status, home: &Home) -> Result<(), CliError> {
    let serves_aws = |wanted: Option<SocketAddr>| {
        status.aws.is_some_and(|has| {
            wanted.is_none_or(|wanted| has == wanted || (wanted.port() == 0 && has.ip() == wanted.ip()))
        })
    };
    let has = if !options.aws.is_none_or(serves_aws) {
        status
            .aws
            .map_or_else(|| "without the AWS API".to_owned(), |has| format!("with the AWS API at {has}"))
    } else if options.insecure_fast_password_hashes && !daemon::has_fast_password_hashes(home) {
        "with secure password hashes".to_owned()
    } else if options.aws_env_credentials {
        "and reads credentials only when it starts".to_owned()
    } else {
        return Ok(());
    };
    Err(CliError::new(
        ErrorCode::DaemonRuns,
        format!(
            "the daemon (process {}) is already running, {has}: run `{}`, then this \
             command again",
            status.pid,
            CommandTarget::of_home(home.path()).command("down")
        ),
    ))
}

fn find<'a>(status: &'a Status, name: &str) -> Option<&'a ClusterStatus> {
    status.clusters.iter().find(|cluster| cluster.name == name)
}

fn describe(
    home: &Home,
    module: &Path,
    slot_index: usize,
    cluster: &ClusterStatus,
    secrets: Option<&ClusterSecrets>,
    pid: u32,
) -> Value {
    let officer = secrets.and_then(|secrets| secrets.officer.as_ref());
    let crypto_users = secrets.map(|secrets| secrets.crypto_users.as_slice()).unwrap_or_default();
    json!({
        "home": home.path(),
        "module": module,
        "config": home.client_config(),
        "cluster": cluster.name,
        "slot": client_toml::slot_id(cluster, slot_index),
        "slot_id": client_toml::slot_id(cluster, slot_index).to_string(),
        "slot_index": slot_index,
        "token_label": cluster.label,
        "profile": cluster.profile.to_string(),
        "variant": super::status::cloudhsm_options(cluster),
        "initialized": cluster.initialized,
        "officer": officer.map(|officer| json!({
            "username": officer.username.as_str(),
            "password_file": home.secrets(),
        })),
        "approvers": secrets.iter().flat_map(|secrets| secrets.approval_keys.keys()).collect::<Vec<_>>(),
        "crypto_users": crypto_users.iter().map(|user| json!({
            "username": user.username.as_str(),
            "pin": user.pin().as_str(),
        })).collect::<Vec<_>>(),
        "nodes": cluster.nodes.iter().map(|node| json!({
            "node": node.node.0,
            "socket": node.socket,
            "address": node.address.map(|address| address.to_string()),
        })).collect::<Vec<_>>(),
        "hsm_ca_cert": null,
        "pid": pid,
    })
}
