//! Builds the JSON description of a cluster, which tells applications how to use it.
//!
//! `strongroom up` prints this description, and `run` and `explore` derive their environment variables from
//! it.

use std::path::Path;

use serde_json::{Value, json};
use strongroom_daemon_control::{ClusterStatus, NodeState, NodeStatus, Status, ambiguous_label};
use strongroom_daemon_home::Home;
use strongroom_model::{Profile, Role};

use crate::args::NewCluster;
use crate::commands::status::cloudhsm_options_json;
use crate::config::client_toml;
use crate::config::secrets::{ClusterSecrets, Secrets};
use crate::error::CliError;
use crate::input::password::PORTABLE_PIN_LEN;

/// Returns a JSON object with the members that every description has. It includes the PINs of all crypto
/// users whose passwords are saved, so pass it through [`redact_hidden_pins`] before showing it to a user.
pub(super) fn describe(
    home: &Home,
    module: &Path,
    slot_index: usize,
    cluster: &ClusterStatus,
    secrets: Option<&ClusterSecrets>,
    daemon_pid: u32,
) -> Value {
    let slot_id = client_toml::slot_id(cluster, slot_index);
    let officer = secrets
        .and_then(|secrets| secrets.officer.as_ref())
        .map(|officer| json!({ "username": officer.username.as_str(), "password_file": home.secrets() }));
    let approvers: Vec<_> = secrets.iter().flat_map(|secrets| secrets.approval_keys.keys()).collect();
    let crypto_users = secrets
        .iter()
        .flat_map(|secrets| &secrets.crypto_users)
        .map(|user| json!({ "username": user.username.as_str(), "pin": user.pin().as_str() }));

    json!({
        "home": home.path(),
        "module": module.to_string_lossy(),
        "config": home.client_config(),
        "cluster": cluster.name,
        "slot": slot_id,
        "slot_id": slot_id.to_string(),
        "slot_index": slot_index,
        "token_label": cluster.label,
        "profile": cluster.profile.to_string(),
        "variant": cloudhsm_options_json(cluster),
        "initialized": cluster.initialized,
        "officer": officer,
        "approvers": approvers,
        "crypto_users": crypto_users.collect::<Vec<_>>(),
        "nodes": cluster.nodes.iter().map(node_json).collect::<Vec<_>>(),
        "hsm_ca_cert": null,
        "pid": daemon_pid,
    })
}

fn node_json(node: &NodeStatus) -> Value {
    json!({
        "node": node.node.0,
        "socket": node.socket,
        "address": node.address.map(|address| address.to_string()),
    })
}

/// Returns warnings about options that have no effect, and about anything that could make an application use
/// the wrong token or user, find no token, or fail to log in.
pub(super) fn warnings(
    options: &NewCluster,
    status: &Status,
    cluster: &ClusterStatus,
    secrets: Option<&ClusterSecrets>,
) -> Vec<String> {
    let mut warnings = Vec::new();

    // `up` starts the daemon, but doesn't end a fault that a test has injected.
    if !cluster.nodes.is_empty() && cluster.nodes.iter().all(|node| node.state == NodeState::Stopped) {
        warnings
            .push("All nodes are stopped, so applications find no token: run `strongroom status`".to_owned());
    }

    let same_label = status.clusters.iter().filter(|candidate| candidate.label == cluster.label);
    let names: Vec<_> = same_label.map(|cluster| cluster.name.as_str()).collect();
    if let Some((problem, hint)) = ambiguous_label(&cluster.label, &names) {
        warnings.push(format!("{problem}. {hint}"));
    }

    // `first_crypto_user` is set only if that user's saved password turned out to be wrong, and was removed.
    if let Some(user) = secrets.and_then(|secrets| secrets.first_crypto_user.as_ref()) {
        warnings.push(format!(
            "The password of the first crypto user, {user}, has changed: add `--crypto-user {user}:-` to \
             save it"
        ));
    }

    for user in secrets.iter().flat_map(|secrets| &secrets.crypto_users) {
        if user.pin().len() > PORTABLE_PIN_LEN {
            warnings.push(format!(
                "Some clients read only {PORTABLE_PIN_LEN} bytes of a PIN, and the PIN of {} is longer",
                user.username
            ));
        }
    }

    let has_cloudhsm_options =
        !options.quirks.is_empty() || options.hsm_type.is_some() || options.mode.is_some();
    if has_cloudhsm_options && cluster.profile != Profile::CloudHsm {
        warnings
            .push("--hsm-type, --mode and --quirk apply only to clusters with --profile cloudhsm".to_owned());
    }
    warnings
}

/// Appends to the `warnings` array of a description.
pub(super) fn add_warnings(description: &mut Value, warnings: impl IntoIterator<Item = String>) {
    if let Some(array) = description["warnings"].as_array_mut() {
        array.extend(warnings.into_iter().map(Value::from));
    }
}

/// Replaces *hidden* PINs with null, also in the descriptions of the other tokens. A PIN is hidden if the
/// user has typed its password at a prompt or passed it on standard input, or if the password is no longer
/// saved.
pub(crate) fn redact_hidden_pins(home: &Home, mut description: Value) -> Result<Value, CliError> {
    for token in description.get_mut("other_tokens").and_then(Value::as_array_mut).into_iter().flatten() {
        *token = redact_hidden_pins(home, token.take())?;
    }

    let mut secrets = Secrets::load(home)?;
    let cluster = description["cluster"].as_str().unwrap_or_default().to_owned();
    for user in description["crypto_users"].as_array_mut().into_iter().flatten() {
        let name = user["username"].as_str().unwrap_or_default().parse()?;
        if secrets.user_mut(&cluster, Role::CryptoUser, &name).is_none_or(|saved| saved.is_unseen) {
            user["pin"] = Value::Null;
        }
    }
    Ok(description)
}
