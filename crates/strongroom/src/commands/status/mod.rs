//! `strongroom status`: describes the daemon, its clusters and their problems. A [`Problem`] is a condition
//! that needs the operator's attention, such as a stopped node. The JSON output calls them `troubles`.

mod configuration;
mod problems;
mod text;

use std::path::PathBuf;

use serde_json::{Value, json};
use strongroom_daemon_control::{ClusterProblems, ClusterStatus, ControlRequest, Problem, Status, call};
use strongroom_daemon_home::{Home, SavedPasswords};
use strongroom_model::{CloudHsmOptions, Profile};
use strongroom_text::CommandTarget;

use self::configuration::Configuration;
pub(super) use self::problems::{inactive_apis_warning, name_conflict_warning};
use super::node;
use crate::config::{secrets, twin};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer, Text};
use crate::{args, daemon};

/// Describes the daemon and its clusters.
///
/// With `--check`, this fails if no daemon is running, a cluster is unavailable, or a problem
/// [fails the check](Problem::fails_check). It also fails if a cluster is a *twin*, which imitates another
/// device, and the file that describes that device can't be loaded.
pub(crate) fn run(arguments: &args::Status, printer: Printer) -> Result<Output, CliError> {
    let home = super::enter_home(&arguments.home)?;
    let Some(mut status) = daemon::status(&home)? else { return describe_stopped(arguments, &home) };
    if arguments.check
        && let Some(unavailable) = status.unserved.first()
    {
        return Err(CliError::new(ErrorCode::Cluster, unavailable.problem.as_str()));
    }

    let problems = problems::query(&home, &status);
    let twins = twin::describe_all(&home);
    if arguments.check {
        problems::check(&problems)?;
        for twin in status.clusters.iter().filter_map(|cluster| twins.get(&cluster.name)) {
            twin::load_described(twin)?;
        }
    }

    let mut configuration = Configuration::find(&arguments.home, &home, Some(&status));
    configuration.warnings.extend(inactive_apis_warning(&home));
    let has_fast_password_hashes = daemon::has_fast_password_hashes(&home);

    if printer.is_text() {
        problems::mark_disconnected_nodes(&mut status, &problems);
        let text =
            text::describe(&status, &problems, &configuration.warnings, &twins, has_fast_password_hashes);
        Ok(configuration.add_to_text(text).without_json())
    } else {
        let data = daemon_json(&status, &problems, &twins, has_fast_password_hashes);
        Ok(Text::new().with_json(configuration.add_to_json(data)))
    }
}

/// Reports that no daemon is running, which is an error only with `--check`.
fn describe_stopped(arguments: &args::Status, home: &Home) -> Result<Output, CliError> {
    let path = home.path();
    if arguments.check {
        let message = format!("no daemon is running in {}: run `strongroom up`", path.display());
        return Err(CliError::new(ErrorCode::NoDaemon, message));
    }

    let configuration = Configuration::find(&arguments.home, home, None);
    let mut text = Text::new()
        .warning(format!("No daemon is running in {}. Start one with:", path.display()))
        .copyable(format!("  {}", CommandTarget::of_home(path).command("up")));
    if configuration.has_remote_cluster() {
        // `--home` with the default directory would replace the configuration that the search has found.
        let target = CommandTarget { home: arguments.home.home.clone(), ..CommandTarget::default() };
        text = text.paragraph("Your configuration lists a cluster on the network, which needs no local daemon. Check it with:")
            .copyable(format!("  {}", target.command("cluster hsm-info")));
    }
    let text = configuration.add_to_text(text::add_warnings(text, &configuration.warnings));

    let data = json!({ "running": false, "home": path.to_string_lossy() });
    Ok(text.with_json(configuration.add_to_json(data)))
}

fn daemon_json(
    status: &Status,
    problems: &[ClusterProblems],
    twins: &twin::Twins,
    has_fast_password_hashes: bool,
) -> Value {
    let problems = problems::flatten(problems).map(|(cluster, Problem { severity, text, cause, .. })| {
        json!({ "cluster": cluster, "severity": severity, "text": text, "cause": cause })
    });
    let unavailable =
        status.unserved.iter().map(|cluster| json!({ "name": cluster.name, "problem": cluster.problem }));

    let mut data = json!({
        "running": true,
        "home": status.home,
        "pid": status.pid,
        "version": status.version,
        "aws_endpoint": aws_endpoint(status),
        "insecure_fast_password_hashes": has_fast_password_hashes,
        "clusters": status.clusters.iter().map(cluster_json).collect::<Vec<_>>(),
        "troubles": problems.collect::<Vec<_>>(),
        "unserved": unavailable.collect::<Vec<_>>(),
    });

    let saved_quorums = clusters_with_saved_quorum(status);
    for (index, cluster) in status.clusters.iter().enumerate() {
        data["clusters"][index]["saved_quorum"] = saved_quorums.contains(&cluster.name).into();
        if let Some(twin) = twins.get(&cluster.name) {
            data["clusters"][index]["twin"] = twin.clone();
        }
    }

    if let Some(file) = aws_ca_bundle(status) {
        data["aws_ca_bundle"] = json!(file.to_string_lossy());
    }
    if let Some(etcd) = &status.etcd {
        data["store"] = etcd.as_str().into();
    }
    data
}

/// Returns the clusters for which `secrets.json` has the credentials of enough officers to form a quorum.
fn clusters_with_saved_quorum(status: &Status) -> Vec<String> {
    let home = Home::new(&status.home);
    SavedPasswords::read(&home)
        .clusters()
        .filter(|(cluster, saved)| secrets::has_quorum(&home, cluster, saved))
        .map(|(cluster, _)| cluster.to_owned())
        .collect()
}

/// Returns the URL of the AWS APIs as a JSON string, or null if the daemon doesn't serve them.
pub(super) fn aws_endpoint(status: &Status) -> Value {
    let Some(address) = status.aws else { return Value::Null };

    let scheme = if aws_ca_bundle(status).is_some() { "https" } else { "http" };
    format!("{scheme}://{address}").into()
}

/// Returns the CA certificate that AWS clients must trust, if the daemon serves the AWS APIs over HTTPS.
pub(super) fn aws_ca_bundle(status: &Status) -> Option<PathBuf> {
    let home = Home::new(&status.home);
    let serves_https = status.aws.is_some() && matches!(call(&home, ControlRequest::ServesHttps), Ok(true));
    if !serves_https {
        return None;
    }

    // An older daemon has no separate CA for the APIs, and uses the customer CA instead. That CA has no name
    // constraints, so it's only the fallback.
    let api_ca = home.api_ca();
    Some(if api_ca.exists() { api_ca } else { home.customer_ca() })
}

/// Describes a cluster and its nodes as JSON.
pub(super) fn cluster_json(cluster: &ClusterStatus) -> Value {
    json!({
        "name": cluster.name,
        "token_label": cluster.label,
        "serial": cluster.serial,
        "profile": cluster.profile.to_string(),
        "variant": cloudhsm_options_json(cluster),
        "initialized": cluster.initialized,
        "revision": cluster.revision,
        "objects": cluster.objects,
        "nodes": cluster.nodes.iter().map(node::node_json).collect::<Vec<_>>(),
    })
}

/// Returns the HSM type, mode and quirks of a cluster with the `cloudhsm` profile, or null for other
/// profiles.
pub(super) fn cloudhsm_options_json(cluster: &ClusterStatus) -> Value {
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
