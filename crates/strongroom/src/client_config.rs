//! `client.toml`, the configuration of the module. A cluster's slot follows from the position of its table,
//! so this code only appends tables.

use std::fs;
use std::path::{Path, PathBuf};

use strongroom_client::MAX_CONFIG_MIB;
use strongroom_daemon_control::{ClusterCertificates, ClusterStatus, ControlRequest, NodeStatus, call};
use strongroom_daemon_home::files::PUBLIC;
use strongroom_daemon_home::{Home, ListedFile};
use strongroom_model::{ProfileSettings, is_service_cluster};
use toml::{Table, Value};

use crate::error::{CliError, ErrorCode};
use crate::{daemon, files, secrets, slotless};

/// The authority that certifies clusters, in the home directory. Programs need it for the nodes of other machines.
const CUSTOMER_CA: &str = "authorities/customerCA.crt";

/// Writes the addresses of all clusters of a home directory, and leaves other settings alone. Returns the
/// position of the cluster `wanted`.
pub(crate) fn update(home: &Home, clusters: &[ClusterStatus], wanted: &str) -> Result<usize, CliError> {
    let before = read(home)?;
    let mut after = before.clone().unwrap_or_default();

    slotless::unmark(home, wanted);
    let mut clusters = clusters.to_vec();
    clusters.retain(|cluster| !slotless::is_marked(home, &cluster.name));

    // A new file lists the clusters in the order in which they were created.
    let came = |cluster: &ClusterStatus| {
        fs::metadata(home.cluster(&cluster.name)).and_then(|made| made.created()).ok()
    };
    clusters.sort_by_cached_key(came);
    let slot = enter(&mut after, &clusters, wanted)
        .ok_or_else(|| damaged(home, "`cluster` isn't a list of tables"))?;
    name_anchors(home, &mut after, &clusters);
    name_twins(home, &mut after, &clusters);
    if before.as_ref() != Some(&after) {
        write(home, &after)?;
    }
    Ok(slot)
}

/// Returns the ID of the slot of a cluster at a position.
pub(crate) fn slot_id(cluster: &ClusterStatus, index: usize) -> u64 {
    ProfileSettings::new(cluster.profile, cluster.cloudhsm_options).slot_id(index)
}

/// Returns a file with a cluster's trust anchor, or `None` until it has one. Writes the file if the anchor
/// isn't the home directory's CA, as for a customer's CA or a backup from elsewhere.
pub(crate) fn anchor_file(home: &Home, cluster: &str) -> Result<Option<PathBuf>, CliError> {
    let request = ControlRequest::Certificates { cluster: cluster.to_owned() };
    let certificates: ClusterCertificates =
        call(home, request).map_err(daemon::refused(ErrorCode::Cluster))?;
    let Some(anchor) = certificates.trust_anchor else { return Ok(None) };
    let has_anchor = |path: &Path| fs::read(path).is_ok_and(|content| content == anchor.as_bytes());
    if has_anchor(&home.customer_ca()) {
        return Ok(Some(home.customer_ca()));
    }
    let path = home.authorities().join(format!("cluster-{cluster}.crt"));
    if !has_anchor(&path) {
        files::replace(&path, PUBLIC, anchor.as_bytes())?;
    }
    Ok(Some(path))
}

/// Makes programs check the nodes of other machines with each cluster's own trust anchor, unless the user has named a file.
fn name_anchors(home: &Home, config: &mut Table, clusters: &[ClusterStatus]) {
    for table in config.get_mut("cluster").and_then(Value::as_array_mut).into_iter().flatten() {
        if let Some(cluster) =
            clusters.iter().find(|cluster| cluster.is_shared && is_named(table, &cluster.name))
            && let Some(file) = table.get_mut("ca_file").filter(|file| is_own_anchor(file))
            && let Ok(Some(path)) = anchor_file(home, &cluster.name)
        {
            *file = path.strip_prefix(home.path()).unwrap_or(&path).display().to_string().into();
        }
    }
}

/// Names the files of twins again after `client.toml` was lost, so that they don't silently become `standard`.
fn name_twins(home: &Home, config: &mut Table, clusters: &[ClusterStatus]) {
    for table in config.get_mut("cluster").and_then(Value::as_array_mut).into_iter().flatten() {
        if let Some(cluster) = clusters.iter().find(|cluster| is_named(table, &cluster.name))
            && let Some(file) = home.twin_files(&cluster.name).pop()
            && let Some(table) = table.as_table_mut()
        {
            table.entry("twin").or_insert(file.into());
        }
    }
}

fn is_own_anchor(file: &Value) -> bool {
    file.as_str().is_some_and(|file| file == CUSTOMER_CA || file.starts_with("authorities/cluster-"))
}

/// Sets an option of a cluster that the configuration has.
pub(crate) fn set(home: &Home, cluster: &str, option: &str, value: impl Into<Value>) -> Result<(), CliError> {
    change(home, cluster, |table| drop(table.insert(option.to_owned(), value.into())))
}

/// Changes the table of a cluster that the configuration has.
pub(crate) fn change(home: &Home, cluster: &str, change: impl FnOnce(&mut Table)) -> Result<(), CliError> {
    let mut config = read(home)?.unwrap_or_default();
    let mut tables = config.get_mut("cluster").and_then(Value::as_array_mut).into_iter().flatten();
    let table = tables.find(|table| is_named(table, cluster)).and_then(Value::as_table_mut);
    let table = table.ok_or_else(|| damaged(home, &format!("it has no cluster {cluster}")))?;
    let before = table.clone();
    change(table);
    if *table == before { Ok(()) } else { write(home, &config) }
}

/// Writes the content that a restore has planned. A damaged file is set aside.
pub(crate) fn restore(home: &Home, content: &[u8]) -> Result<(), CliError> {
    files::or_set_aside(&home.client_config(), read(home))?;
    files::replace(&home.client_config(), PUBLIC, content)
}

/// Reads the configuration. Returns `None` if there is no file.
fn read(home: &Home) -> Result<Option<Table>, CliError> {
    let Some(content) = files::read_within(&home.client_config(), MAX_CONFIG_MIB)? else { return Ok(None) };
    let text = String::from_utf8(content).map_err(|_| damaged(home, "it isn't text"))?;
    strongroom_text::from_toml(&text).map(Some).map_err(|error| damaged(home, &format!("{error}")))
}

fn write(home: &Home, config: &Table) -> Result<(), CliError> {
    let text = toml::to_string(config).map_err(|error| damaged(home, &format!("{error}")))?;
    daemon::note_writing(home, ListedFile::ClientConfig);
    files::replace(&home.client_config(), PUBLIC, text.as_bytes())
}

/// Updates the configuration if the selected cluster is missing or has no socket that exists, because the AWS API can create and
/// recreate clusters. Without a running daemon it changes nothing.
pub(crate) fn refresh(home: &Home, wanted: Option<&str>) -> Result<(), CliError> {
    if knows(home, wanted) {
        return Ok(());
    }
    // A user who has no access to the daemon uses the configuration as it is.
    let Ok(Some(status)) = daemon::status(home) else { return Ok(()) };
    // Without the file, an unserved cluster may have been the first, and no other may take its place.
    let unserved = status.unserved.iter().map(|cluster| &cluster.name).find(|name| !is_service_cluster(name));
    if let Some(name) = wanted.map(str::to_owned).or_else(|| first(home)).or(unserved.cloned()) {
        daemon::check_served(&status, &name)?;
    }
    let meant = status.clusters.iter().find(|cluster| {
        wanted.is_none_or(|wanted| cluster.name == wanted)
            && is_for_applications(cluster, wanted)
            && !slotless::is_marked(home, &cluster.name)
    });
    let Some(meant) = meant else { return Ok(()) };
    let _alone = secrets::lock(home)?;
    update(home, &status.clusters, &meant.name).map(drop)
}

/// Returns the name of the first cluster in the configuration.
fn first(home: &Home) -> Option<String> {
    let config = read(home).ok().flatten()?;
    Some(config.get("cluster")?.as_array()?.first()?.get("name")?.as_str()?.to_owned())
}

/// Returns true if the configuration has the cluster and one of its sockets exists, or if it can't be parsed: the caller reports
/// that later.
fn knows(home: &Home, wanted: Option<&str>) -> bool {
    let Some(text) = files::read_within(&home.client_config(), MAX_CONFIG_MIB).ok().flatten() else {
        return false;
    };
    let Some(config) = String::from_utf8(text).ok().and_then(|text| text.parse::<Table>().ok()) else {
        return true;
    };
    let tables = config.get("cluster").and_then(Value::as_array);
    let mut tables = tables.into_iter().flatten();
    let meant = match wanted {
        Some(wanted) => tables.find(|table| is_named(table, wanted)),
        None => tables.next(),
    };
    let nodes = meant.and_then(|table| table.get("nodes")).and_then(Value::as_array);
    nodes.into_iter().flatten().filter_map(Value::as_str).any(|node| {
        // Addresses that aren't sockets don't belong to this home directory.
        node.strip_prefix("unix:").is_none_or(|path| Path::new(path).exists())
    })
}

fn enter(config: &mut Table, clusters: &[ClusterStatus], wanted: &str) -> Option<usize> {
    let tables = config.entry("cluster").or_insert_with(|| Value::Array(Vec::new())).as_array_mut()?;
    for cluster in clusters.iter().filter(|cluster| is_for_applications(cluster, Some(wanted))) {
        let own = cluster.nodes.iter().filter(|node| node.machine.is_none());
        let nodes = own.map(|node| Value::from(format!("unix:{}", node.socket.display())));
        let nodes = Value::Array(nodes.collect());
        match tables.iter_mut().find(|table| is_named(table, &cluster.name)) {
            Some(table) => {
                table.as_table_mut()?.insert("nodes".into(), nodes);
            }
            None => tables.push(Value::Table(Table::from_iter([
                ("name".to_string(), Value::from(cluster.name.as_str())),
                ("nodes".to_string(), nodes),
            ]))),
        }
        let table = tables.iter_mut().find(|table| is_named(table, &cluster.name))?.as_table_mut()?;
        if cluster.is_shared {
            table.entry("ca_file").or_insert_with(|| CUSTOMER_CA.into());
            // A program that runs learns them from the nodes here. One that starts while the daemon is dead needs them.
            table.insert("servers".into(), Value::Array(servers(cluster)));
        } else if table.get("ca_file").is_some_and(is_own_anchor) {
            ["ca_file", "servers"].iter().for_each(|key| drop(table.remove(*key)));
        }
    }
    tables.iter().position(|table| is_named(table, wanted))
}

/// Returns the nodes of other machines.
fn servers(cluster: &ClusterStatus) -> Vec<Value> {
    let others = cluster.nodes.iter().filter(|node| node.machine.is_some());
    let address = |node: &NodeStatus| {
        let address = node.address?;
        let host = Value::from(address.ip().to_string());
        let port = Value::from(i64::from(address.port()));
        Some(Value::Table(Table::from_iter([("host".to_owned(), host), ("port".to_owned(), port)])))
    };
    others.filter_map(address).collect()
}

/// Returns whether a cluster gets a slot. That of KMS or Private CA gets one only if a command names it.
fn is_for_applications(cluster: &ClusterStatus, wanted: Option<&str>) -> bool {
    !is_service_cluster(&cluster.name) || wanted == Some(&cluster.name)
}

fn is_named(table: &Value, name: &str) -> bool {
    table.get("name").and_then(Value::as_str) == Some(name)
}

fn damaged(home: &Home, problem: &str) -> CliError {
    let path = home.client_config();
    CliError::new(
        ErrorCode::Config,
        format!(
            "{} can't be used: {problem}. Correct it, or restore it with `strongroom backup restore --id ID --only files`, \
             or move it away and run `strongroom up`, which writes a new one",
            path.display()
        ),
    )
}

#[cfg(test)]
mod tests {
    use strongroom_daemon_control::NodeState;
    use strongroom_model::{NodeId, Profile};

    use super::*;

    fn cluster(name: &str, socket: &str) -> ClusterStatus {
        let node = NodeStatus {
            node: NodeId(0),
            socket: socket.into(),
            state: NodeState::Running,
            faults: Vec::new(),
            revision: 0,
            connections: 0,
            requests: 0,
            stale_records: 0,
            address: None,
            machine: None,
        };
        ClusterStatus {
            name: name.into(),
            label: name.into(),
            serial: "0".repeat(16),
            profile: Profile::Standard,
            cloudhsm_options: Default::default(),
            initialized: true,
            revision: 0,
            objects: 0,
            is_shared: false,
            nodes: vec![node],
        }
    }

    #[test]
    fn slots_stay_when_clusters_come() {
        let mut config = Table::new();
        assert_eq!(enter(&mut config, &[cluster("m", "/m")], "m"), Some(0));
        let both = [cluster("a", "/a"), cluster("m", "/m")];
        assert_eq!(enter(&mut config, &both, "a"), Some(1));
        assert_eq!(enter(&mut config, &both, "m"), Some(0));
    }

    #[test]
    fn nodes_of_other_machines_are_servers_as_long_as_there_are_any() {
        let mut shared = cluster("m", "/m");
        shared.is_shared = true;
        let other = NodeStatus {
            machine: Some("far".to_owned()),
            address: Some("10.0.0.2:2224".parse().unwrap()),
            ..shared.nodes[0].clone()
        };
        shared.nodes.push(other);
        let mut config = Table::new();
        enter(&mut config, &[shared], "m").unwrap();
        let expected: Table = "[[cluster]]\nname = \"m\"\nnodes = [\"unix:/m\"]\n\
                               ca_file = \"authorities/customerCA.crt\"\nservers = [{ host = \"10.0.0.2\", port = 2224 }]\n"
            .parse()
            .unwrap();
        assert_eq!(config, expected);
        enter(&mut config, &[cluster("m", "/m")], "m").unwrap();
        assert_eq!(config, "[[cluster]]\nname = \"m\"\nnodes = [\"unix:/m\"]\n".parse().unwrap());
    }

    #[test]
    fn settings_stay_and_addresses_follow() {
        let mut config: Table =
            "[[cluster]]\nname = \"m\"\nnodes = [\"unix:/old\"]\nretry = \"off\"\n".parse().unwrap();
        enter(&mut config, &[cluster("m", "/new")], "m").unwrap();
        let expected: Table =
            "[[cluster]]\nname = \"m\"\nnodes = [\"unix:/new\"]\nretry = \"off\"\n".parse().unwrap();
        assert_eq!(config, expected);
    }
}
