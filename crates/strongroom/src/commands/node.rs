//! `strongroom node ...`.

use serde_json::{Value, json};
use strongroom_client::Config;
use strongroom_daemon_control::{ClusterStatus, ControlError, ControlRequest, NodeState, NodeStatus, call};
use strongroom_daemon_home::Home;
use strongroom_model::NodeId;

use crate::args::{ClusterArgs, HomeOption, NodeArgs, NodeCommand};
use crate::config::{client_toml, secrets};
use crate::daemon::{self, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::output::Column::{Fixed, Label, Optional, Wrapped};
use crate::output::{Output, Row, Text, paragraph};
use crate::session::selector::select_cluster;

/// Lists, adds and removes nodes.
pub(crate) fn run(command: &NodeCommand) -> Result<Output, CliError> {
    match command {
        NodeCommand::List(selection) => list(selection),
        NodeCommand::Add(selection) => add(selection),
        NodeCommand::Remove(of) => remove(of),
    }
}

fn list(selection: &ClusterArgs) -> Result<Output, CliError> {
    let (home, name) = cluster_of(selection)?;
    let status = daemon::status(&home)?.ok_or_else(|| {
        map_rejection(ErrorCode::Node)(ControlError::NotRunning { home: home.path().to_owned() })
    })?;
    let cluster = status.clusters.into_iter().find(|cluster| cluster.name == name);
    let cluster = cluster.ok_or_else(|| {
        CliError::new(
            ErrorCode::NoCluster,
            format!("the daemon has no cluster {name}: run `strongroom status`"),
        )
    })?;
    Ok(show(Text::new(), &cluster))
}

fn add(selection: &ClusterArgs) -> Result<Output, CliError> {
    let (home, cluster) = cluster_of(selection)?;
    let (node, cluster): (NodeId, ClusterStatus) =
        call(&home, ControlRequest::AddNode { cluster }).map_err(map_rejection(ErrorCode::Node))?;
    enter(&home, &cluster)?;
    let added = cluster.nodes.iter().find(|status| status.node == node);
    let added = added.ok_or(ControlError::UnexpectedResponse)?;
    let text = paragraph(format!("Added node {} to cluster {}.", node.0, cluster.name));
    Ok(table(text.blank_line(), &cluster).with_json(json(added)))
}

fn remove(of: &NodeArgs) -> Result<Output, CliError> {
    let (home, cluster) = cluster_of(&of.selection)?;
    let node = NodeId(of.node);
    let cluster: ClusterStatus =
        call(&home, ControlRequest::RemoveNode { cluster, node }).map_err(map_rejection(ErrorCode::Node))?;
    enter(&home, &cluster)?;
    Ok(show(paragraph(format!("Removed node {} from cluster {}.", node.0, cluster.name)), &cluster))
}

/// Writes the addresses of the cluster's nodes to client.toml.
fn enter(home: &Home, cluster: &ClusterStatus) -> Result<(), CliError> {
    let entered = secrets::lock(home).and_then(|_alone| client_toml::update(home));
    entered.map_err(|error| error.after_success(&format!("the nodes of {} were changed", cluster.name)))
}

/// Returns the home directory and the cluster that a command selects.
pub(super) fn cluster_of(selection: &ClusterArgs) -> Result<(Home, String), CliError> {
    select(&selection.home, selection.cluster.as_deref())
}

/// Does the same as [`cluster_of`] for commands with other options.
pub(super) fn select(home: &HomeOption, cluster: Option<&str>) -> Result<(Home, String), CliError> {
    let home = super::enter_home(home)?;
    if let Some(cluster) = cluster {
        return Ok((home, cluster.to_owned()));
    }
    let config = Config::from_file(&home.client_config()).map_err(CliError::from)?;
    Ok((home, select_cluster(config, None)?.name))
}

/// Describes the nodes of a cluster, below a text.
pub(super) fn show(text: Text, cluster: &ClusterStatus) -> Output {
    table(text.blank_line(), cluster).with_json(json!({
        "cluster": cluster.name,
        "revision": cluster.revision,
        "nodes": cluster.nodes.iter().map(json).collect::<Vec<_>>(),
    }))
}

/// Describes a node.
pub(super) fn json(node: &NodeStatus) -> Value {
    if let Some(machine) = &node.machine {
        return json!({
            "node": node.node.0,
            "state": node.state.to_string(),
            "machine": machine,
            "address": node.address.map(|address| address.to_string()),
        });
    }
    json!({
        "node": node.node.0,
        "state": node.state.to_string(),
        "faults": node.faults,
        "revision": node.revision,
        "connections": node.connections,
        "requests": node.requests,
        "lags": node.stale_records,
        "socket": node.socket,
        "address": node.address.map(|address| address.to_string()),
    })
}

/// Adds a table with a line for each node.
pub(super) fn table(text: Text, cluster: &ClusterStatus) -> Text {
    let is_spread = cluster.nodes.iter().any(|node| node.machine.is_some());
    let mut columns = vec![Fixed("node"), Fixed("state"), Wrapped("faults")];
    columns.extend(is_spread.then_some(Label("machine")));
    let has_addresses = cluster.nodes.iter().any(|node| node.address.is_some());
    columns.extend(has_addresses.then_some(Fixed("address")));
    columns.extend(["connections", "requests", "revision", "socket"].map(Optional));
    let row = |node: &NodeStatus| {
        let mut cells = vec![node.node.0.to_string(), node.state.to_string(), faults(node)];
        cells.extend(is_spread.then(|| node.machine.clone().unwrap_or_else(|| "this one".to_owned())));
        cells.extend(
            has_addresses.then(|| node.address.map(|address| address.to_string()).unwrap_or_default()),
        );
        // Only its own machine knows the figures of a node.
        let figure = |number: u64| if node.machine.is_none() { number.to_string() } else { String::new() };
        cells.extend([node.connections, node.requests, node.revision].map(figure));
        cells.push(match node.machine {
            Some(_) => String::new(),
            // All are in one folder of the home directory, and their whole paths would make the table too wide.
            None => node.socket.file_name().unwrap_or_default().display().to_string(),
        });
        Row::from_cells(cells).highlighted(!faults(node).is_empty())
    };
    text.table(&columns, cluster.nodes.iter().map(row))
}

/// Returns what is wrong with a node, in words that continue "it". They are empty if nothing is.
pub(super) fn faults(node: &NodeStatus) -> String {
    match (node.faults.as_slice(), node.state) {
        // Another machine doesn't tell the faults of its nodes.
        ([], NodeState::Stopped | NodeState::Disconnected) => "doesn't get the cluster's changes".to_owned(),
        ([], NodeState::Running) if node.stale_records > 0 => "has outdated users or policies".to_owned(),
        (faults, _) => faults.join(", "),
    }
}
