//! `strongroom cluster`, whose subcommands act on a cluster as a whole.
//!
//! The subcommands that also exist in cloudhsm-cli print the same JSON as that tool.

use std::path::PathBuf;

use serde_json::{Value, json};
use strongroom_client::Config;
use strongroom_daemon_control::{BackupInfo, ClusterStatus, ControlRequest, Renewal, Status, call};
use strongroom_daemon_home::Home;
use strongroom_model::{NodeId, Quirk};
use strongroom_text::CommandTarget;
use strongroom_text::format::pluralize;
use strongroom_wire::{ClusterInfo, Extras, Request, Response};

use super::{backup, certificates, mtls, node};
use crate::args::{ClusterCommand, ClusterSelector};
use crate::config::secrets;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::input::password::{self, PasswordArg, blob};
use crate::input::prompt;
use crate::output::Column::{Fixed, Optional};
use crate::output::{Output, Row, Text, paragraph, plain_text};
use crate::session::{SessionManager, node_views};

/// The values of `fips-state` in the output of `hsm-info`.
const FIPS_STATE: &str = "2 [FIPS mode with single factor authentication]";
const NON_FIPS_STATE: &str = "0 [non-FIPS mode with single factor authentication]";

/// Runs a subcommand of `cluster`.
pub(crate) fn run(sessions: &SessionManager, command: &ClusterCommand) -> Result<Output, CliError> {
    match command {
        ClusterCommand::Activate { selector, password } => activate(sessions, selector, password.as_ref()),
        ClusterCommand::Certificates { selector, save } => certificates::show(selector, save.as_deref()),
        ClusterCommand::Initialize(arguments) => certificates::initialize(arguments),
        ClusterCommand::RenewCertificate { selector, new_key, new_ca } => {
            certificates::renew(selector, Renewal { new_key: *new_key, new_ca: *new_ca })
        }
        ClusterCommand::RotateMaskingKey { selector } => rotate_masking_key(selector),
        ClusterCommand::Delete { home, cluster, yes } => delete(&super::enter_home(home)?, cluster, *yes),
        ClusterCommand::Mtls(command) => mtls::run(sessions, command),
        ClusterCommand::HsmInfo { selector } => hsm_info(sessions, selector),
    }
}

/// Sets the first password of the officer `admin`, which activates a new cluster.
fn activate(
    sessions: &SessionManager,
    selector: &ClusterSelector,
    password: Option<&PasswordArg>,
) -> Result<Output, CliError> {
    let session = sessions.connect(selector)?;
    let password = password::read_new("the password of the officer admin", password)?;
    session.execute(&Extras::default(), &Request::Activate { password: blob(&password) })?;

    let text =
        paragraph(format!("Activated cluster {}. The officer admin can log in now.", session.cluster()));
    Ok(text.with_json("Cluster activation successful".into()))
}

/// Replaces the masking key, which encrypts the cluster's key material in its store.
fn rotate_masking_key(selector: &ClusterSelector) -> Result<Output, CliError> {
    let (home, cluster) = node::select(&selector.home, selector.cluster.as_deref())?;
    let ClusterStatus { name, objects, .. } = call(&home, ControlRequest::RotateMaskingKey { cluster })
        .map_err(map_rejection(ErrorCode::Cluster))?;

    let sealed = pluralize(objects as usize, "token object");
    let text = paragraph(format!("Cluster {name} has a new masking key, which encrypts its {sealed}."));
    let text = backup::back_up_new_key(text, &home, &name);
    Ok(text.with_json(json!({"cluster": name, "objects": objects})))
}

/// Deletes a cluster. The daemon first creates a final backup. `is_confirmed` is the value of `--yes`.
///
/// The cluster's table isn't removed from `client.toml`, because slots are numbered by the positions of the
/// tables. The saved passwords and the twin file, which describes a device that the cluster imitates, are
/// kept in case the cluster is restored.
fn delete(home: &Home, name: &str, is_confirmed: bool) -> Result<Output, CliError> {
    let status: Status = call(home, ControlRequest::Status)?;
    if status.unserved.iter().any(|cluster| cluster.name == name) {
        return delete_unavailable(home, name, is_confirmed);
    }
    let Some(cluster) = status.clusters.iter().find(|cluster| cluster.name == name) else {
        let message = format!("there is no cluster {name}: `strongroom status` lists them");
        return Err(CliError::new(ErrorCode::Cluster, message));
    };

    let objects = pluralize(cluster.objects as usize, "token object");
    let scope = if cluster.is_shared { " on all machines" } else { "" };
    confirm_deletion(name, &format!("with {objects}{scope}"), is_confirmed)?;

    let request = ControlRequest::DeleteCluster { cluster: name.to_owned() };
    let BackupInfo { id, .. } = call(home, request).map_err(map_rejection(ErrorCode::Cluster))?;

    let restore = format!("backup restore --id {id} --name {name} --nodes {}", cluster.nodes.len());
    let restore = CommandTarget::of_home(&status.home).command(&restore);
    let mut text = paragraph(format!("Deleted cluster {name}. To restore it:"))
        .copyable(format!("  {restore}"))
        .paragraph(format!(
            "The backup expires like any other, unless you run `strongroom backup keep --id {id}`."
        ));

    if is_first_of_several(home, name) {
        text = text.warning(
            "The deleted cluster still occupies slot 0, so commands need --cluster for the other clusters.",
        );
    }
    let warnings = backup::consistency_warnings(home);
    for warning in &warnings {
        text = text.warning(format!("{warning}."));
    }
    Ok(text.with_json(json!({"cluster": name, "backup": id, "restore": restore, "warnings": warnings})))
}

/// Deletes a cluster that the daemon can't serve. No backup is possible, so the daemon moves the cluster's
/// files to a quarantine directory instead.
fn delete_unavailable(home: &Home, name: &str, is_confirmed: bool) -> Result<Output, CliError> {
    confirm_deletion(name, "without a last backup, since it can't be served", is_confirmed)?;

    let request = ControlRequest::DeleteUnserved { cluster: name.to_owned() };
    let quarantine: PathBuf = call(home, request).map_err(map_rejection(ErrorCode::Cluster))?;

    let quarantine = quarantine.display().to_string();
    Ok(paragraph(format!("Deleted cluster {name}. It couldn't be served, so no final backup was made."))
        .paragraph(format!("Its files and audit logs are in {quarantine}. Its backups expire as usual."))
        .with_json(json!({"cluster": name, "set_aside": quarantine})))
}

/// Fails unless the user has passed `--yes`, or types the cluster's name at a prompt.
fn confirm_deletion(name: &str, details: &str, is_confirmed: bool) -> Result<(), CliError> {
    let question = format!("To delete cluster {name} {details}, type its name");
    if is_confirmed || prompt::ask(&question).is_ok_and(|reply| reply == name) {
        return Ok(());
    }

    let message = format!("cluster {name} wasn't deleted: confirm by typing its name, or add --yes");
    Err(CliError::new(ErrorCode::Input, message))
}

/// Returns whether `client.toml` has several clusters, and `name` is the first of them. Commands use the
/// first cluster by default.
fn is_first_of_several(home: &Home, name: &str) -> bool {
    let Ok(config) = Config::from_file(&home.client_config()) else { return false };
    config.clusters.len() > 1 && config.clusters[0].name == name
}

fn hsm_info(sessions: &SessionManager, selector: &ClusterSelector) -> Result<Output, CliError> {
    let session = sessions.connect(selector)?;
    let views = node_views::query_all_nodes(&session, &Request::Info, Response::into_cluster)?;

    // Containers use this command as their health check. So it waits for a running `strongroom up`, which may
    // still be loading the keys of its seed file.
    secrets::wait_for_up(session.home())?;

    let hsms: Vec<Value> =
        views.iter().filter_map(|(node, info)| Some(hsm_json(*node, info.as_ref()?))).collect();
    let columns = [
        Fixed("serial-number"),
        Fixed("firmware-id"),
        Optional("fips-state"),
        Optional("vendor"),
        Optional("model"),
    ];

    let mut text = Text::new().table(&columns, hsms.iter().map(hsm_row));
    for (node, _) in views.iter().filter(|(_, info)| info.is_none()) {
        text = text.warning(format!("Node {} doesn't respond.", node.0));
    }
    Ok(text.with_json(json!({"hsms": hsms})))
}

/// Converts the result of [`hsm_json`] to a table row.
fn hsm_row(hsm: &Value) -> Row {
    let [serial, vendor, model, firmware] =
        ["serial-number", "vendor", "model", "firmware-id"].map(|name| plain_text(&hsm[name]));
    let state = if hsm["fips-state"] == FIPS_STATE { "FIPS" } else { "non-FIPS" };
    Row::new(&[&serial, &firmware, &state, &vendor, &model])
}

/// Describes a node in the format of cloudhsm-cli's `hsm-info`.
///
/// The value of `fips-state` only imitates CloudHSM: a node has no FIPS 140 validation in any mode. To make
/// that clear, the vendor and the model state that the node is software.
fn hsm_json(node: NodeId, info: &ClusterInfo) -> Value {
    let settings = info.profile_settings();
    let is_fips = settings.is_fips() && settings.has(Quirk::VendorCli);
    let (_token_serial, hsm_serial) = strongroom_model::split_serial(&info.serial);

    json!({
        "vendor": "Strongroom",
        "model": "software HSM",
        "serial-number": format!("{hsm_serial}-{}", node.0),
        "hardware-version-major": "0",
        "hardware-version-minor": "0",
        "firmware-version-major": env!("CARGO_PKG_VERSION_MAJOR"),
        "firmware-version-minor": env!("CARGO_PKG_VERSION_MINOR"),
        "firmware-build-number": env!("CARGO_PKG_VERSION_PATCH"),
        "firmware-id": concat!("strongroom-", env!("CARGO_PKG_VERSION")),
        "fips-state": if is_fips { FIPS_STATE } else { NON_FIPS_STATE },
    })
}
