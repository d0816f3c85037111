//! Keeps the home directory's `client.toml` in step with the daemon. A cluster's slot is the position of its
//! table, so no table is ever moved or removed.

use std::fs;
use std::path::{Path, PathBuf};

use strongroom_client::{Config, ConfigError, Endpoint, MAX_CONFIG_MIB};
use strongroom_daemon_control::{
    ClusterCertificates, ClusterStatus, ControlRequest, Slot, Slots, Status, call,
};
use strongroom_daemon_home::files::PUBLIC;
use strongroom_daemon_home::{ClientFile, Home, ListedFile};
use strongroom_model::{NodeId, ProfileSettings, is_managed_cluster, is_service_cluster};

use crate::config::secrets;
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::system::files;

/// Writes the addresses of the daemon's clusters, and adds those that are for applications. The caller must
/// hold the home directory's lock.
pub(crate) fn update(home: &Home) -> Result<(), CliError> {
    save(home, &current(home, None)?.0)
}

/// Returns the configuration that [`give_slot`] would write.
pub(crate) fn preview(home: &Home, name: &str) -> Result<Config, CliError> {
    let (file, _) = current(home, Some(name))?;
    Ok(Config::check(&home.client_config(), &file.text())?)
}

/// Does the same as [`update`], and also gives the cluster `name` a slot if it's hidden or a service's.
/// Returns that cluster's position.
pub(crate) fn assign_slot(home: &Home, name: &str) -> Result<usize, CliError> {
    let (file, slots) = current(home, Some(name))?;
    let slot = file.slot_of(name).ok_or_else(|| unusable(home, &format!("it has no cluster {name}")))?;

    if slots.clusters.get(name) == Some(&Slot::Hidden) {
        set_hidden(home, name, false)?;
    }
    save(home, &file)?;
    Ok(slot)
}

/// Asks the running daemon for its clusters and their slots. Returns the [`updated`] file, and the slots.
fn current(home: &Home, wanted: Option<&str>) -> Result<(ClientFile, Slots), CliError> {
    let slots = call(home, ControlRequest::Slots)?;
    Ok((updated(home, &daemon::running_status(home)?, &slots, wanted)?, slots))
}

/// Keeps a cluster out of the file on all machines, or ends that.
pub(crate) fn set_hidden(home: &Home, name: &str, is_hidden: bool) -> Result<(), CliError> {
    let request = ControlRequest::SetHidden { cluster: name.to_owned(), is_hidden };
    call(home, request).map_err(daemon::map_rejection(ErrorCode::Cluster))
}

/// Returns the configuration for a command that uses the cluster `wanted`, or else the first. What the file
/// lacks comes from the daemon. Returns `None` if the daemon can add nothing.
pub(crate) fn load(home: &Home, wanted: Option<&str>) -> Result<Option<Config>, CliError> {
    let path = home.client_config();
    let saved = Config::from_file(&path);
    if saved.as_ref().is_ok_and(|config| leads_to_node(config, wanted)) {
        return Ok(saved.ok());
    }
    // A user who has no access to the daemon uses the file as it is.
    let Ok(Some(status)) = daemon::status(home) else { return Ok(None) };

    let slots: Slots = call(home, ControlRequest::Slots)?;
    let file = updated(home, &status, &slots, wanted)?;
    let Some(name) = wanted.map(str::to_owned).or_else(|| file.slots().into_iter().next()) else {
        return Ok(None);
    };
    daemon::check_available(&status, &name)?;

    // No command here creates the clusters of the CloudHSM API or of other machines. Applications get them
    // when a command first uses them.
    let cluster = status.clusters.iter().find(|cluster| cluster.name == name);
    let is_from_elsewhere = cluster.is_some_and(|cluster| cluster.is_shared || is_managed_cluster(&name));
    let is_lost = saved.is_err() && !slots.order.is_empty();
    if !is_lost && is_from_elsewhere && is_for_applications(&name, &slots) {
        let _alone = secrets::lock(home)?;
        update(home)?;
    }

    if file.slots().is_empty() {
        return Ok(None);
    }
    Ok(Some(Config::check(&path, &file.text())?))
}

/// Returns the slot of a cluster, if the file has the cluster.
pub(crate) fn slot_of(home: &Home, name: &str) -> Option<usize> {
    read(home).ok()?.slot_of(name)
}

/// Changes the settings of a cluster. `change` gets the file and the cluster's slot.
pub(crate) fn edit_cluster(
    home: &Home,
    name: &str,
    change: impl FnOnce(&mut ClientFile, usize),
) -> Result<(), CliError> {
    let mut file = read(home)?;
    let slot = file.slot_of(name).ok_or_else(|| unusable(home, &format!("it has no cluster {name}")))?;
    change(&mut file, slot);
    file.check(&home.client_config())?;
    save(home, &file)
}

/// Writes the content that a restore has planned. A damaged file is set aside.
pub(crate) fn restore(home: &Home, content: &[u8]) -> Result<(), CliError> {
    files::or_quarantine(&home.client_config(), read(home))?;
    files::replace(&home.client_config(), PUBLIC, content)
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
        call(home, request).map_err(daemon::map_rejection(ErrorCode::Cluster))?;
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

/// Returns the file with the daemon's clusters, among them `wanted` in any case.
fn updated(
    home: &Home,
    status: &Status,
    slots: &Slots,
    wanted: Option<&str>,
) -> Result<ClientFile, CliError> {
    let mut file = read(home)?;
    if file.slots().is_empty() && slots.is_unknown {
        let message = format!(
            "{} is lost, and no record says which cluster had which slot. Restore it with `strongroom backup restore \
             --id ID --only files`, or accept alphabetical order with `strongroom store accept --files`",
            home.client_config().display()
        );
        return Err(CliError::new(ErrorCode::Config, message));
    }

    let names = status.clusters.iter().map(|cluster| cluster.name.as_str());
    let names: Vec<_> =
        names.filter(|name| is_for_applications(name, slots) || wanted == Some(name)).collect();
    add_tables(&mut file, home, slots, &names);
    for cluster in &status.clusters {
        if let Some(slot) = file.slot_of(&cluster.name) {
            set_addresses(&mut file, slot, home, cluster);
        }
    }

    match file.check(&home.client_config()) {
        Err(ConfigError::Invalid { message, .. }) if !file.slots().is_empty() => {
            Err(unusable(home, &message))
        }
        _ => Ok(file),
    }
}

/// Gives each of these clusters a table, in the recorded slot if that is free.
fn add_tables(file: &mut ClientFile, home: &Home, slots: &Slots, names: &[&str]) {
    if file.slots().is_empty() {
        for name in &slots.order {
            push_table(file, home, name);
        }
    }

    let mut missing: Vec<_> = names.iter().filter(|name| file.slot_of(name).is_none()).collect();
    missing.sort_by_key(|name| recorded_slot(name, slots).unwrap_or(usize::MAX));

    for name in missing {
        if let Some(slot) = recorded_slot(name, slots) {
            fill_slots(file, home, slot + 1);
            if file.slots()[slot].starts_with(ClientFile::UNUSED) {
                file.set(slot, "name", *name);
                continue;
            }
        }
        fill_slots(file, home, slots.next);
        push_table(file, home, name);
    }
}

/// Appends tables without a cluster until the file has `count` slots.
fn fill_slots(file: &mut ClientFile, home: &Home, count: usize) {
    for unused in file.slots().len()..count {
        push_table(file, home, &format!("{}{unused}", ClientFile::UNUSED));
    }
}

/// Appends a table. Unless the daemon serves the cluster, nothing listens on the table's socket.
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

/// Sets the values that commands own: how to reach the cluster, and the file of its twin.
fn set_addresses(file: &mut ClientFile, slot: usize, home: &Home, cluster: &ClusterStatus) {
    let (own, others): (Vec<_>, Vec<_>) = cluster.nodes.iter().partition(|node| node.machine.is_none());
    let sockets: Vec<_> = own.iter().map(|node| node.socket.as_path()).collect();
    let addresses = others.iter().filter_map(|node| node.address);
    let servers: Vec<_> = addresses.map(|address| (address.ip().to_string(), address.port())).collect();
    if !sockets.is_empty() || !servers.is_empty() {
        file.set_nodes(slot, home.path(), &sockets);
    }

    let settings = file.settings(slot);
    if cluster.is_shared {
        if file.has_own_anchor(slot) || !settings.contains_key("ca_file") {
            let anchor =
                anchor_file(home, &cluster.name).ok().flatten().unwrap_or_else(|| home.customer_ca());
            let anchor = anchor.strip_prefix(home.path()).unwrap_or(&anchor);
            file.set(slot, "ca_file", anchor.display().to_string());
        }
        // A running program learns the other machines from the nodes here. One that starts while this daemon
        // is down needs them in the file.
        file.set_servers(slot, &servers);
    } else if file.has_own_anchor(slot) {
        file.unset(slot, "ca_file");
        file.unset(slot, "servers");
    }

    // After the loss of the file, a twin must not silently become `standard`.
    if let Some(twin) = home.twin_files(&cluster.name).pop()
        && !settings.contains_key("twin")
    {
        file.set(slot, "twin", twin);
    }
}

/// Returns whether a cluster gets a slot although no command has named it.
fn is_for_applications(name: &str, slots: &Slots) -> bool {
    !is_service_cluster(name) && slots.clusters.get(name) != Some(&Slot::Hidden)
}

/// Returns whether the configuration has the cluster `wanted`, or else a first one, with a server or with a
/// socket that exists.
fn leads_to_node(config: &Config, wanted: Option<&str>) -> bool {
    let cluster = config.clusters.iter().find(|cluster| wanted.is_none_or(|wanted| cluster.name == wanted));
    cluster.iter().flat_map(|cluster| &cluster.nodes).any(|node| match node {
        Endpoint::Unix(socket) => socket.exists(),
        _ => true,
    })
}

fn read(home: &Home) -> Result<ClientFile, CliError> {
    let content = files::read_with_limit(&home.client_config(), MAX_CONFIG_MIB)?.unwrap_or_default();
    ClientFile::parse(&content).map_err(|error| unusable(home, &error.to_string()))
}

fn save(home: &Home, file: &ClientFile) -> Result<(), CliError> {
    if !file.is_changed() {
        return Ok(());
    }

    daemon::notify_before_write(home, ListedFile::ClientConfig);
    files::replace(&home.client_config(), PUBLIC, &file.to_bytes())?;
    // A daemon that has stopped meanwhile records the slots at its next start.
    let _ = call::<Slots>(home, ControlRequest::Slots);
    Ok(())
}

fn unusable(home: &Home, problem: &str) -> CliError {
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
        set_addresses(&mut file, 0, &home(), &shared);
        let expected = json!({
            "name": "m", "nodes": ["unix:/m"], "ca_file": "authorities/customerCA.crt",
            "servers": [{ "host": "10.0.0.2", "port": 2224 }],
        });
        assert_eq!(json!(file.settings(0)), expected);

        set_addresses(&mut file, 0, &home(), &cluster("m", "/m"));
        assert_eq!(json!(file.settings(0)), json!({ "name": "m", "nodes": ["unix:/m"] }));
    }

    #[test]
    fn settings_stay_and_addresses_follow() {
        let text = "[[cluster]]\nname = \"m\"\nnodes = [\"unix:/old\"]\nretry = \"off\"\n";
        let mut file = ClientFile::parse(text.as_bytes()).unwrap();
        set_addresses(&mut file, 0, &home(), &cluster("m", "/new"));
        assert_eq!(file.text(), text.replace("/old", "/new"));
    }
}
