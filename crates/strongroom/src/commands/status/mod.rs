//! `strongroom status`.

mod configuration;
mod text;

use std::path::PathBuf;

use serde_json::{Value, json};
use strongroom_daemon_control::{
    About, ClusterStatus, ClusterTroubles, ControlRequest, NodeState, NodeStatus, Severity, Status, Trouble,
    UnservedCluster, call,
};
use strongroom_daemon_home::{AwsApi, Home, SavedPasswords};
use strongroom_model::{CloudHsmOptions, Profile};
use strongroom_text::CommandTarget;

use self::configuration::Configuration;
use super::node;
use crate::config::{secrets, twin};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer, Text};
use crate::{args, daemon};

/// Shows the daemon and its clusters. With `--check`, it's a failure if no daemon runs, or for a
/// trouble that [fails the check](Trouble::fails_check).
pub(crate) fn run(arguments: &args::Status, printer: Printer) -> Result<Output, CliError> {
    let home = super::enter_home(&arguments.home)?;
    let status = daemon::status(&home)?;
    if let Some(cluster) =
        status.as_ref().and_then(|status| status.unserved.first()).filter(|_| arguments.check)
    {
        return Err(CliError::new(ErrorCode::Cluster, cluster.problem.as_str()));
    }

    let troubles = status.as_ref().map(|status| troubles(&home, status)).unwrap_or_default();
    let twins = twin::describe_all(&home);
    if arguments.check {
        check(&troubles)?;
        for cluster in status.iter().flat_map(|status| &status.clusters) {
            twins.get(&cluster.name).map(twin::load_described).transpose()?;
        }
    }

    let mut configuration = Configuration::find(&arguments.home, &home, status.is_some());
    configuration.warnings.extend(inactive_apis(&home));

    Ok(match status {
        Some(mut status) if printer.is_text() => {
            mark_disconnected(&mut status, &troubles);
            let has_fast_hashes = daemon::has_fast_password_hashes(&home);
            let text = text::describe(&status, &troubles, &configuration.warnings, &twins, has_fast_hashes);
            configuration.describe(text).without_json()
        }
        Some(status) => {
            let described = json(&status, &troubles, &twins, daemon::has_fast_password_hashes(&home));
            Text::new().with_json(configuration.add_to(described))
        }
        None if arguments.check => {
            let message = format!("no daemon runs in {}: run `strongroom up`", home.path().display());
            return Err(CliError::new(ErrorCode::NoDaemon, message));
        }
        None => {
            let text = Text::new()
                .warning(format!("No daemon runs in {}. Start one with:", home.path().display()))
                .copyable(format!("  {}", CommandTarget::of_home(home.path()).command("up")));
            let described = json!({"running": false, "home": home.path().to_string_lossy()});
            configuration
                .describe(text::with_warnings(text, &configuration.warnings))
                .with_json(configuration.add_to(described))
        }
    })
}

/// Returns a warning if the home directory has keys of KMS or Private CA that no client can reach.
pub(super) fn inactive_apis(home: &Home) -> Option<String> {
    let apis: Vec<AwsApi> = call(home, ControlRequest::InactiveApis).ok()?;
    if apis.is_empty() {
        return None;
    }

    let titles: Vec<_> = apis.iter().map(|api| api.title()).collect();
    let target = CommandTarget::of_home(home.path());
    Some(format!(
        "The home directory has keys of {}, but the daemon doesn't serve the AWS APIs. To serve them, run `{}` and `{}`",
        titles.join(" and "),
        target.command("down"),
        target.command("up --aws")
    ))
}

/// Returns a warning if a cluster's name means another cluster on another machine.
pub(super) fn name_conflict(home: &Home, cluster: &str) -> Option<String> {
    let troubles: Vec<ClusterTroubles> = call(home, ControlRequest::Troubles).ok()?;
    let (_, trouble) =
        each(&troubles).find(|(_, trouble)| trouble.text == Trouble::name_conflict_text(cluster))?;
    Some(format!("{}. {}", trouble.text, trouble.cause.as_deref()?))
}

/// Returns the first trouble that fails the check as an error.
fn check(all: &[ClusterTroubles]) -> Result<(), CliError> {
    let Some((of, trouble)) = each(all).find(|(_, trouble)| trouble.fails_check()) else { return Ok(()) };
    let (code, place) = of.map_or_else(
        || (ErrorCode::Daemon, "the daemon".to_owned()),
        |name| (ErrorCode::Cluster, format!("cluster {name}")),
    );
    let cause = trouble.cause.as_deref().unwrap_or("Run `strongroom status`");
    Err(CliError::new(code, format!("{place} is in trouble: {}. {cause}", trouble.text)))
}

/// Returns each trouble with the name of its cluster, if it has one.
fn each(all: &[ClusterTroubles]) -> impl Iterator<Item = (Option<&str>, &Trouble)> {
    all.iter().flat_map(|of| {
        of.troubles.iter().map(|trouble| ((!of.is_of_daemon()).then_some(of.name.as_str()), trouble))
    })
}

/// Returns the troubles of the daemon and all clusters. An older daemon doesn't know the request, but its
/// status tells some.
fn troubles(home: &Home, status: &Status) -> Vec<ClusterTroubles> {
    if let Ok(troubles) = call::<Vec<ClusterTroubles>>(home, ControlRequest::Troubles) {
        return troubles;
    }
    let trouble =
        |severity, text, cause| Trouble { severity, text, cause, since_ms: None, about: About::Nodes };
    let of_node = |node: &NodeStatus| {
        let severity = if node.state == NodeState::Running { Severity::Warning } else { Severity::Bad };
        let faults = Some(node::faults(node)).filter(|faults| !faults.is_empty())?;
        Some(trouble(severity, format!("Node {} {faults}", node.node.0), None))
    };
    let unserved = status.unserved.iter().map(|UnservedCluster { name, problem }| {
        let text = "The daemon can't serve the cluster".to_owned();
        (name, vec![trouble(Severity::Bad, text, Some(problem.clone()))])
    });
    let served = status
        .clusters
        .iter()
        .map(|cluster| (&cluster.name, cluster.nodes.iter().filter_map(of_node).collect()));
    unserved.chain(served).map(|(name, troubles)| ClusterTroubles { name: name.clone(), troubles }).collect()
}

/// Corrects the state of nodes whose machine doesn't reach etcd. The status says that they run, and only the
/// troubles know better.
fn mark_disconnected(status: &mut Status, troubles: &[ClusterTroubles]) {
    if !each(troubles)
        .any(|(cluster, trouble)| cluster.is_none() && trouble.text == Trouble::ETCD_UNREACHABLE)
    {
        return;
    }

    for node in status.clusters.iter_mut().flat_map(|cluster| &mut cluster.nodes) {
        if node.machine.is_none() && node.state == NodeState::Running {
            node.state = NodeState::Disconnected;
        }
    }
}

fn json(status: &Status, troubles: &[ClusterTroubles], twins: &twin::Twins, has_fast_hashes: bool) -> Value {
    let troubles = each(troubles).map(|(cluster, Trouble { severity, text, cause, .. })| {
        json!({ "cluster": cluster, "severity": severity, "text": text, "cause": cause })
    });
    let mut described = json!({
        "running": true,
        "home": status.home,
        "pid": status.pid,
        "version": status.version,
        "aws_endpoint": aws_endpoint(status),
        "insecure_fast_password_hashes": has_fast_hashes,
        "clusters": status.clusters.iter().map(cluster).collect::<Vec<_>>(),
        "troubles": troubles.collect::<Vec<_>>(),
        "unserved": status.unserved.iter().map(unserved).collect::<Vec<_>>(),
    });

    let saved_quorums = saved_quorums(status);
    for (at, cluster) in status.clusters.iter().enumerate() {
        described["clusters"][at]["saved_quorum"] = saved_quorums.contains(&cluster.name).into();
        if let Some(twin) = twins.get(&cluster.name).cloned() {
            described["clusters"][at]["twin"] = twin;
        }
    }

    if let Some(file) = aws_ca_bundle(status) {
        described["aws_ca_bundle"] = json!(file.to_string_lossy());
    }
    if let Some(etcd) = &status.etcd {
        described["store"] = etcd.as_str().into();
    }
    described
}

/// Returns the clusters of which `secrets.json` holds a quorum.
fn saved_quorums(status: &Status) -> Vec<String> {
    let home = Home::new(&status.home);
    let saved = SavedPasswords::read(&home);
    let quorums = saved.clusters().filter(|(cluster, saved)| secrets::has_quorum(&home, cluster, saved));
    quorums.map(|(cluster, _)| cluster.to_owned()).collect()
}

/// Returns the address of the AWS CloudHSM API, or null if the daemon doesn't serve it.
pub(super) fn aws_endpoint(status: &Status) -> Value {
    let scheme = if aws_ca_bundle(status).is_some() { "https" } else { "http" };
    status.aws.map_or(Value::Null, |address| format!("{scheme}://{address}").into())
}

/// Returns the file that AWS clients must trust, if the daemon serves HTTPS.
pub(super) fn aws_ca_bundle(status: &Status) -> Option<PathBuf> {
    let home = Home::new(status.home.clone());
    let serves_https = status.aws.is_some() && matches!(call(&home, ControlRequest::ServesHttps), Ok(true));
    // An older daemon has only the CA without name constraints.
    serves_https
        .then(|| Some(home.api_ca()).filter(|file| file.exists()).unwrap_or_else(|| home.customer_ca()))
}

/// Describes a cluster that the daemon can't serve.
fn unserved(cluster: &UnservedCluster) -> Value {
    json!({ "name": cluster.name, "problem": cluster.problem })
}

/// Describes a cluster.
pub(super) fn cluster(cluster: &ClusterStatus) -> Value {
    json!({
        "name": cluster.name,
        "token_label": cluster.label,
        "serial": cluster.serial,
        "profile": cluster.profile.to_string(),
        "variant": cloudhsm_options(cluster),
        "initialized": cluster.initialized,
        "revision": cluster.revision,
        "objects": cluster.objects,
        "nodes": cluster.nodes.iter().map(node::json).collect::<Vec<_>>(),
    })
}

/// Returns the options of a cluster with the profile `cloudhsm`, or null for others.
pub(super) fn cloudhsm_options(cluster: &ClusterStatus) -> Value {
    if cluster.profile != Profile::CloudHsm {
        return Value::Null;
    }
    let CloudHsmOptions { hsm, mode, quirks } = cluster.cloudhsm_options;
    json!({
        "hsm_type": hsm.to_string(),
        "mode": mode.to_string(),
        "quirks": quirks.words(),
    })
}
