//! `strongroom node`, which lists, adds and removes the nodes of a cluster.
//!
//! Other commands use this module to select a cluster by name, and to describe its nodes.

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

/// Runs a subcommand of `node`.
pub(crate) fn run(command: &NodeCommand) -> Result<Output, CliError> {
    match command {
        NodeCommand::List(selection) => list(selection),
        NodeCommand::Add(selection) => add(selection),
        NodeCommand::Remove(arguments) => remove(arguments),
    }
}

fn list(selection: &ClusterArgs) -> Result<Output, CliError> {
    let (home, name) = selected_cluster(selection)?;
    let Some(status) = daemon::status(&home)? else {
        return Err(ControlError::NotRunning { home: home.path().to_owned() }.into());
    };

    let Some(cluster) = status.clusters.iter().find(|cluster| cluster.name == name) else {
        let message = format!("the daemon has no cluster {name}: run `strongroom status`");
        return Err(CliError::new(ErrorCode::NoCluster, message));
    };
    Ok(nodes_output(Text::new(), cluster))
}

fn add(selection: &ClusterArgs) -> Result<Output, CliError> {
    let (home, cluster) = selected_cluster(selection)?;
    let (node, cluster): (NodeId, ClusterStatus) =
        call(&home, ControlRequest::AddNode { cluster }).map_err(map_rejection(ErrorCode::Node))?;
    update_client_toml(&home, &cluster)?;

    let added = cluster.nodes.iter().find(|status| status.node == node);
    let added = added.ok_or(ControlError::UnexpectedResponse)?;
    let text = paragraph(format!("Added node {} to cluster {}.", node.0, cluster.name));
    Ok(append_table(text.blank_line(), &cluster).with_json(node_json(added)))
}

fn remove(arguments: &NodeArgs) -> Result<Output, CliError> {
    let (home, cluster) = selected_cluster(&arguments.selection)?;
    let node = NodeId(arguments.node);
    let cluster: ClusterStatus =
        call(&home, ControlRequest::RemoveNode { cluster, node }).map_err(map_rejection(ErrorCode::Node))?;
    update_client_toml(&home, &cluster)?;

    let text = paragraph(format!("Removed node {} from cluster {}.", node.0, cluster.name));
    Ok(nodes_output(text, &cluster))
}

/// Writes the current node addresses to `client.toml`, after the nodes of `cluster` have changed.
fn update_client_toml(home: &Home, cluster: &ClusterStatus) -> Result<(), CliError> {
    let result = secrets::lock(home).and_then(|_lock| client_toml::update(home));
    result.map_err(|error| error.after_success(&format!("the nodes of {} were changed", cluster.name)))
}

/// Calls [`select`] with the values of `--home` and `--cluster`.
pub(super) fn selected_cluster(selection: &ClusterArgs) -> Result<(Home, String), CliError> {
    select(&selection.home, selection.cluster.as_deref())
}

/// Enters a data directory (see [`enter_home`](super::enter_home)), and returns it together with the name of
/// the selected cluster. If `cluster` is `None`, `client.toml` determines the cluster.
pub(super) fn select(home: &HomeOption, cluster: Option<&str>) -> Result<(Home, String), CliError> {
    let home = super::enter_home(home)?;
    if let Some(cluster) = cluster {
        return Ok((home, cluster.to_owned()));
    }

    let config = Config::from_file(&home.client_config())?;
    Ok((home, select_cluster(config, None)?.name))
}

/// Returns the output of a command that shows a cluster's nodes, with the table of nodes below `text`.
pub(super) fn nodes_output(text: Text, cluster: &ClusterStatus) -> Output {
    append_table(text.blank_line(), cluster).with_json(json!({
        "cluster": cluster.name,
        "revision": cluster.revision,
        "nodes": cluster.nodes.iter().map(node_json).collect::<Vec<_>>(),
    }))
}

/// Returns the status of a node as JSON. For a node on another machine, only its state and address are known.
pub(super) fn node_json(node: &NodeStatus) -> Value {
    let address = node.address.map(|address| address.to_string());
    if let Some(machine) = &node.machine {
        return json!({
            "node": node.node.0,
            "state": node.state.to_string(),
            "machine": machine,
            "address": address,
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
        "address": address,
    })
}

/// Appends a table with a row for each node. The `machine` column appears only if a node is on another
/// machine, and the `address` column only if a node has a TCP address.
pub(super) fn append_table(text: Text, cluster: &ClusterStatus) -> Text {
    let has_machine_column = cluster.nodes.iter().any(|node| node.machine.is_some());
    let has_address_column = cluster.nodes.iter().any(|node| node.address.is_some());

    let mut columns = vec![Fixed("node"), Fixed("state"), Wrapped("faults")];
    if has_machine_column {
        columns.push(Label("machine"));
    }
    if has_address_column {
        columns.push(Fixed("address"));
    }
    columns.extend(["connections", "requests", "revision", "socket"].map(Optional));

    text.table(
        &columns,
        cluster.nodes.iter().map(|node| node_row(node, has_machine_column, has_address_column)),
    )
}

fn node_row(node: &NodeStatus, has_machine_column: bool, has_address_column: bool) -> Row {
    let faults = describe_faults(node);
    let has_faults = !faults.is_empty();

    let mut cells = vec![node.node.0.to_string(), node.state.to_string(), faults];
    if has_machine_column {
        cells.push(node.machine.clone().unwrap_or_else(|| "this one".to_owned()));
    }
    if has_address_column {
        cells.push(node.address.map(|address| address.to_string()).unwrap_or_default());
    }
    cells.extend(local_cells(node));

    Row::from_cells(cells).highlighted(has_faults)
}

/// Returns the cells with a node's statistics and its socket. They are empty for a node on another machine,
/// because only that machine's daemon knows the values.
fn local_cells(node: &NodeStatus) -> [String; 4] {
    if node.machine.is_some() {
        return Default::default();
    }

    // Only the socket's file name is shown. All sockets are in the same directory, and their full paths would
    // make the table too wide.
    let socket = node.socket.file_name().unwrap_or_default().display().to_string();
    [node.connections.to_string(), node.requests.to_string(), node.revision.to_string(), socket]
}

/// Describes what is wrong with a node, in a phrase without a subject such as "is stopped". Returns the empty
/// string for a healthy node.
pub(super) fn describe_faults(node: &NodeStatus) -> String {
    if !node.faults.is_empty() {
        return node.faults.join(", ");
    }

    // Other machines don't report their nodes' injected faults, so fall back to describing the node's state.
    match node.state {
        NodeState::Stopped | NodeState::Disconnected => "doesn't receive the cluster's changes".to_owned(),
        NodeState::Running if node.stale_records > 0 => "has outdated users or policies".to_owned(),
        _ => String::new(),
    }
}
