//! Keeps the data directory's `client.toml` in sync with the daemon's clusters.
//!
//! The file has one `[[cluster]]` table for each cluster, and the table's position is the cluster's PKCS#11
//! slot. To keep slots stable, tables are never moved or removed. The daemon also records the slots
//! ([`Slots`]), so that a lost file can be rebuilt.
//!
//! Two kinds of cluster aren't meant for applications, and get a table only on request: those that the user
//! has hidden, and those that hold the keys of an AWS service such as KMS.

use std::fs;
use std::path::{Path, PathBuf};

use strongroom_client::{Config, ConfigError, Endpoint, MAX_CONFIG_MIB};
use strongroom_daemon_control::{
    ClusterCertificates, ClusterStatus, ControlRequest, Slot, Slots, Status, call,
};
use strongroom_daemon_home::files::PUBLIC;
use strongroom_daemon_home::{ClientFile, Home, ListedFile};
use strongroom_model::{NodeId, ProfileSettings, is_managed_cluster, is_service_cluster};

use super::secrets;
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::system::files;

/// Updates the addresses of the daemon's clusters, and adds the clusters that applications should see. The
/// caller must hold the lock from [`secrets::lock`].
pub(crate) fn update(home: &Home) -> Result<(), CliError> {
    let (file, _) = sync_with_running_daemon(home, None)?;
    save(home, &file)
}

/// Updates the file like [`update`], and gives the cluster `name` a slot even if it's hidden or belongs to an
/// AWS service. Returns the position of the cluster's table.
pub(crate) fn assign_slot(home: &Home, name: &str) -> Result<usize, CliError> {
    let (file, slots) = sync_with_running_daemon(home, Some(name))?;
    let slot = require_slot(home, &file, name)?;

    if slots.clusters.get(name) == Some(&Slot::Hidden) {
        let is_hidden = false;
        set_hidden(home, name, is_hidden)?;
    }
    save(home, &file)?;
    Ok(slot)
}

/// Returns the configuration that [`assign_slot`] would write, without writing it.
pub(crate) fn preview(home: &Home, name: &str) -> Result<Config, CliError> {
    let (file, _) = sync_with_running_daemon(home, Some(name))?;
    Ok(Config::check(&home.client_config(), &file.text())?)
}

/// Sets whether a cluster is hidden. No machine adds a hidden cluster to its `client.toml`.
pub(crate) fn set_hidden(home: &Home, name: &str, is_hidden: bool) -> Result<(), CliError> {
    let request = ControlRequest::SetHidden { cluster: name.to_owned(), is_hidden };
    call(home, request).map_err(daemon::map_rejection(ErrorCode::Cluster))
}

/// Returns the configuration for a command that uses the cluster `requested`, or else the first cluster.
///
/// If the saved file has no usable endpoint for that cluster, the daemon's clusters are merged into the
/// result, and in some cases into the file too. Returns `None` if the daemon has nothing to add, in which
/// case the caller should use the file as it is.
pub(crate) fn load(home: &Home, requested: Option<&str>) -> Result<Option<Config>, CliError> {
    let path = home.client_config();
    let saved = Config::from_file(&path);
    if saved.as_ref().is_ok_and(|config| has_usable_endpoint(config, requested)) {
        return Ok(saved.ok());
    }

    // An error is treated like a stopped daemon, because a user without access to the daemon can still use
    // the file.
    let Ok(Some(status)) = daemon::status(home) else { return Ok(None) };
    let slots: Slots = call(home, ControlRequest::Slots)?;
    let file = synced_file(home, &status, &slots, requested)?;
    let Some(name) = requested.map(str::to_owned).or_else(|| file.slots().into_iter().next()) else {
        return Ok(None);
    };
    daemon::check_available(&status, &name)?;

    // Clusters of the CloudHSM API or of other machines weren't created by a local command, so nothing has
    // added them to the file yet. The first command that uses such a cluster saves it for applications. A
    // lost file isn't rewritten here: that is left to `strongroom up` or a restore.
    let cluster = status.clusters.iter().find(|cluster| cluster.name == name);
    let was_created_elsewhere = cluster.is_some_and(|cluster| cluster.is_shared || is_managed_cluster(&name));
    let is_file_lost = saved.is_err() && !slots.order.is_empty();
    if !is_file_lost && was_created_elsewhere && is_for_applications(&name, &slots) {
        let _lock = secrets::lock(home)?;
        update(home)?;
    }

    if file.slots().is_empty() {
        return Ok(None);
    }
    Ok(Some(Config::check(&path, &file.text())?))
}

/// Returns the position of a cluster's table, or `None` if the file is unreadable or doesn't have the
/// cluster.
pub(crate) fn slot_of(home: &Home, name: &str) -> Option<usize> {
    read(home).ok()?.slot_of(name)
}

/// Edits the settings of a cluster, and saves the file if it's still valid. `edit` receives the file and the
/// position of the cluster's table.
pub(crate) fn edit_cluster(
    home: &Home,
    name: &str,
    edit: impl FnOnce(&mut ClientFile, usize),
) -> Result<(), CliError> {
    let mut file = read(home)?;
    let slot = require_slot(home, &file, name)?;
    edit(&mut file, slot);

    file.check(&home.client_config())?;
    save(home, &file)
}

/// Replaces the file with content from a backup. If the current file is corrupt, it's first renamed so that
/// it isn't lost.
pub(crate) fn restore(home: &Home, content: &[u8]) -> Result<(), CliError> {
    files::or_quarantine(&home.client_config(), read(home))?;
    files::replace(&home.client_config(), PUBLIC, content)
}

/// Returns the PKCS#11 slot ID for the cluster whose table is at `index`. The ID depends on the cluster's
/// profile.
pub(crate) fn slot_id(cluster: &ClusterStatus, index: usize) -> u64 {
    ProfileSettings::new(cluster.profile, cluster.cloudhsm_options).slot_id(index)
}

/// Returns the path of a file with the cluster's trust anchor, and writes that file if necessary. Returns
/// `None` if the cluster has no anchor yet.
///
/// The anchor is the CA certificate with which clients verify the cluster's nodes. It's usually the data
/// directory's own CA. Any other anchor gets a file of its own, such as a customer's CA, or the CA of a
/// cluster that was restored from another installation's backup.
pub(crate) fn anchor_file(home: &Home, cluster: &str) -> Result<Option<PathBuf>, CliError> {
    let request = ControlRequest::Certificates { cluster: cluster.to_owned() };
    let certificates: ClusterCertificates =
        call(home, request).map_err(daemon::map_rejection(ErrorCode::Cluster))?;
    let Some(anchor) = certificates.trust_anchor else { return Ok(None) };

    if has_content(&home.customer_ca(), &anchor) {
        return Ok(Some(home.customer_ca()));
    }

    let path = home.authorities().join(format!("cluster-{cluster}.crt"));
    if !has_content(&path, &anchor) {
        files::replace(&path, PUBLIC, anchor.as_bytes())?;
    }
    Ok(Some(path))
}

fn has_content(path: &Path, expected: &str) -> bool {
    fs::read(path).is_ok_and(|content| content == expected.as_bytes())
}

/// Queries the running daemon, and returns the result of [`synced_file`] together with the daemon's record of
/// the slots. The file isn't saved.
fn sync_with_running_daemon(home: &Home, requested: Option<&str>) -> Result<(ClientFile, Slots), CliError> {
    let slots = call(home, ControlRequest::Slots)?;
    let status = daemon::running_status(home)?;
    let file = synced_file(home, &status, &slots, requested)?;
    Ok((file, slots))
}

/// Reads the file, and updates it in memory with the daemon's clusters. The cluster `requested` is included
/// even if it isn't meant for applications.
fn synced_file(
    home: &Home,
    status: &Status,
    slots: &Slots,
    requested: Option<&str>,
) -> Result<ClientFile, CliError> {
    let mut file = read(home)?;
    if file.slots().is_empty() && slots.is_unknown {
        let message = format!(
            "{} is lost, and there is no record of which cluster had which slot. Restore it with \
             `strongroom backup restore --id ID --only files`, or accept alphabetical order with \
             `strongroom store accept --files`",
            home.client_config().display()
        );
        return Err(CliError::new(ErrorCode::Config, message));
    }

    let names = status.clusters.iter().map(|cluster| cluster.name.as_str());
    let names: Vec<_> =
        names.filter(|name| is_for_applications(name, slots) || requested == Some(name)).collect();
    add_tables(&mut file, home, slots, &names);
    for cluster in &status.clusters {
        if let Some(slot) = file.slot_of(&cluster.name) {
            sync_cluster_settings(&mut file, slot, home, cluster);
        }
    }

    // A file without any cluster isn't a valid configuration, but that is no error here: the daemon may not
    // have a cluster yet.
    match file.check(&home.client_config()) {
        Err(ConfigError::Invalid { message, .. }) if !file.slots().is_empty() => {
            Err(unusable_file_error(home, &message))
        }
        _ => Ok(file),
    }
}

/// Adds a table for each cluster in `names` that has none, in the cluster's recorded slot if that slot is
/// free.
fn add_tables(file: &mut ClientFile, home: &Home, slots: &Slots, names: &[&str]) {
    // A lost file is rebuilt in the order that the daemon has recorded, so that no slot changes.
    if file.slots().is_empty() {
        for name in &slots.order {
            push_table(file, home, name);
        }
    }

    let mut missing: Vec<_> = names.iter().filter(|name| file.slot_of(name).is_none()).collect();
    missing.sort_by_key(|name| recorded_slot(name, slots).unwrap_or(usize::MAX));

    for name in missing {
        if let Some(slot) = recorded_slot(name, slots) {
            pad_with_placeholders(file, home, slot + 1);
            if file.slots()[slot].starts_with(ClientFile::UNUSED) {
                file.set(slot, "name", *name);
                continue;
            }
        }
        // The cluster has no recorded slot, or its slot is taken. It's appended after the slots that other
        // machines use.
        pad_with_placeholders(file, home, slots.next);
        push_table(file, home, name);
    }
}

/// Appends placeholder tables until the file has `count` slots.
fn pad_with_placeholders(file: &mut ClientFile, home: &Home, count: usize) {
    for unused in file.slots().len()..count {
        push_table(file, home, &format!("{}{unused}", ClientFile::UNUSED));
    }
}

/// Appends a table whose endpoint is the socket of node 0. For a placeholder or a deleted cluster, nothing
/// listens on that socket.
fn push_table(file: &mut ClientFile, home: &Home, name: &str) {
    let slot = file.push(name);
    file.set_nodes(slot, home.path(), &[&home.socket(name, NodeId(0))]);
}

fn recorded_slot(name: &str, slots: &Slots) -> Option<usize> {
    match slots.clusters.get(name) {
        Some(Slot::At(slot)) => Some(*slot),
        _ => None,
    }
}

/// Updates the settings that commands maintain for a cluster: its endpoints, its CA file, and its twin file,
/// which describes the device that the cluster imitates.
fn sync_cluster_settings(file: &mut ClientFile, slot: usize, home: &Home, cluster: &ClusterStatus) {
    let (local_nodes, remote_nodes): (Vec<_>, Vec<_>) =
        cluster.nodes.iter().partition(|node| node.machine.is_none());
    let sockets: Vec<_> = local_nodes.iter().map(|node| node.socket.as_path()).collect();
    let addresses = remote_nodes.iter().filter_map(|node| node.address);
    let servers: Vec<_> = addresses.map(|address| (address.ip().to_string(), address.port())).collect();
    if !sockets.is_empty() || !servers.is_empty() {
        file.set_nodes(slot, home.path(), &sockets);
    }

    let settings = file.settings(slot);
    if cluster.is_shared {
        // Other machines can serve this cluster, and clients need its CA to reach them over TLS. A `ca_file`
        // that the user has chosen is kept.
        if file.has_own_anchor(slot) || !settings.contains_key("ca_file") {
            let anchor =
                anchor_file(home, &cluster.name).ok().flatten().unwrap_or_else(|| home.customer_ca());
            let anchor = anchor.strip_prefix(home.path()).unwrap_or(&anchor);
            file.set(slot, "ca_file", anchor.display().to_string());
        }

        // The other machines' addresses are saved for applications that start while the local daemon is down.
        // Otherwise, applications learn those addresses from the local nodes.
        file.set_servers(slot, &servers);
    } else if file.has_own_anchor(slot) {
        // The cluster is no longer shared, so the settings from the branch above are removed.
        file.unset(slot, "ca_file");
        file.unset(slot, "servers");
    }

    // A rebuilt `client.toml` has no `twin` setting, so it's restored here. Otherwise, the cluster would
    // silently stop imitating its device, and behave as with the `standard` profile.
    if let Some(twin) = home.twin_files(&cluster.name).pop()
        && !settings.contains_key("twin")
    {
        file.set(slot, "twin", twin);
    }
}

/// Returns whether a cluster gets a slot without being requested explicitly.
fn is_for_applications(name: &str, slots: &Slots) -> bool {
    !is_service_cluster(name) && slots.clusters.get(name) != Some(&Slot::Hidden)
}

/// Returns whether the cluster `requested`, or else the first cluster, is configured with a server address or
/// with a Unix socket that exists.
fn has_usable_endpoint(config: &Config, requested: Option<&str>) -> bool {
    let Some(cluster) =
        config.clusters.iter().find(|cluster| requested.is_none_or(|name| cluster.name == name))
    else {
        return false;
    };

    cluster.nodes.iter().any(|node| match node {
        Endpoint::Unix(socket) => socket.exists(),
        _ => true,
    })
}

fn require_slot(home: &Home, file: &ClientFile, name: &str) -> Result<usize, CliError> {
    file.slot_of(name).ok_or_else(|| unusable_file_error(home, &format!("it has no cluster {name}")))
}

/// Reads the file. A missing file counts as empty.
fn read(home: &Home) -> Result<ClientFile, CliError> {
    let content = files::read_with_limit(&home.client_config(), MAX_CONFIG_MIB)?.unwrap_or_default();
    ClientFile::parse(&content).map_err(|error| unusable_file_error(home, &error.to_string()))
}

fn save(home: &Home, file: &ClientFile) -> Result<(), CliError> {
    if !file.is_changed() {
        return Ok(());
    }

    daemon::notify_before_write(home, ListedFile::ClientConfig);
    files::replace(&home.client_config(), PUBLIC, &file.to_bytes())?;

    // The response is discarded: the query's purpose is to make the daemon record the new slots. If the
    // daemon has stopped, it records them at its next start.
    let _ = call::<Slots>(home, ControlRequest::Slots);
    Ok(())
}

fn unusable_file_error(home: &Home, problem: &str) -> CliError {
    let message = format!(
        "{} can't be used: {problem}. Fix it, or restore it with `strongroom backup restore --id ID --only \
         files`, or move it away and run `strongroom up`, which writes a new one",
        home.client_config().display()
    );
    CliError::new(ErrorCode::Config, message)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use strongroom_daemon_control::{NodeState, NodeStatus};
    use strongroom_model::Profile;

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

    fn home() -> Home {
        Home::new("/no-home")
    }

    /// Returns the slots after clusters were added to a file.
    fn slots_after(present: &[&str], slots: &Slots, names: &[&str]) -> String {
        let mut file = ClientFile::default();
        for name in present {
            file.push(name);
        }
        add_tables(&mut file, &home(), slots, names);
        file.slots().join(" ")
    }

    #[test]
    fn slots_stay_when_clusters_come() {
        assert_eq!(slots_after(&["m"], &Slots::default(), &["a", "m"]), "m a");
    }

    #[test]
    fn only_a_lost_file_gets_the_recorded_order() {
        let slots = Slots { order: ["deleted", "m", "a"].map(str::to_owned).into(), ..Slots::default() };
        assert_eq!(slots_after(&[], &slots, &["a", "b", "m"]), "deleted m a b");
        assert_eq!(slots_after(&["a", "m"], &slots, &["a", "m"]), "a m");
    }

    #[test]
    fn shared_clusters_get_their_recorded_slots_unless_taken() {
        let clusters = [("a".to_owned(), Slot::At(2)), ("m".to_owned(), Slot::At(0))].into();
        let slots = Slots { clusters, ..Slots::default() };
        assert_eq!(slots_after(&[], &slots, &["a", "b", "m"]), "m unused.1 a b");
        assert_eq!(slots_after(&["unused.0", "x"], &slots, &["a", "m"]), "m x a");
        assert_eq!(slots_after(&["x"], &slots, &["m"]), "x m");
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

        let mut file = ClientFile::default();
        file.push("m");
        sync_cluster_settings(&mut file, 0, &home(), &shared);
        let expected = json!({
            "name": "m", "nodes": ["unix:/m"], "ca_file": "authorities/customerCA.crt",
            "servers": [{ "host": "10.0.0.2", "port": 2224 }],
        });
        assert_eq!(json!(file.settings(0)), expected);

        sync_cluster_settings(&mut file, 0, &home(), &cluster("m", "/m"));
        assert_eq!(json!(file.settings(0)), json!({ "name": "m", "nodes": ["unix:/m"] }));
    }

    #[test]
    fn settings_stay_and_addresses_follow() {
        let text = "[[cluster]]\nname = \"m\"\nnodes = [\"unix:/old\"]\nretry = \"off\"\n";
        let mut file = ClientFile::parse(text.as_bytes()).unwrap();
        sync_cluster_settings(&mut file, 0, &home(), &cluster("m", "/new"));
        assert_eq!(file.text(), text.replace("/old", "/new"));
    }
}
