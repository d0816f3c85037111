//! Queries the running daemon for the clusters, nodes, backups, users and keys that completion offers.
//!
//! No query logs in, so pressing Tab never prompts for a password, writes an audit record or locks a user
//! out.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use strongroom_client::Config;
use strongroom_daemon_control::{BackupCommand, BackupInfo, ControlRequest, ObjectSummary, call};
use strongroom_daemon_home::Home;
use strongroom_model::{Handle, Role};
use strongroom_text::visible;
use strongroom_wire::Request;

use super::Candidate;
use crate::args::ClusterSelector;
use crate::session::SessionManager;
use crate::system::privileges;
use crate::{attributes, daemon, output};

/// How long completion waits for the daemon before it offers nothing.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of characters of a key's label in the description of a key reference.
const MAX_LABEL_CHARS: usize = 40;

/// The kind of value to complete.
pub(super) enum Query {
    Clusters,
    Nodes,
    Backups,
    /// The users with the given role, or all users.
    Users(Option<Role>),
    /// The key labels that start with the given prefix.
    Labels(String),
    /// The key references that start with the given prefix.
    References(String),
}

/// Returns the candidates for a query. Errors and timeouts yield an empty list, because the command will
/// report the problem when the user runs it.
pub(super) fn find(selector: ClusterSelector, query: Query) -> Vec<Candidate> {
    let (sender, receiver) = mpsc::channel();
    // The thread isn't joined, because the daemon may never respond. If it can't be spawned, `sender` is
    // dropped and the result is empty.
    let _ = thread::Builder::new().spawn(move || drop(sender.send(run_query(&selector, query))));
    receiver.recv_timeout(QUERY_TIMEOUT).ok().flatten().unwrap_or_default()
}

fn run_query(selector: &ClusterSelector, query: Query) -> Option<Vec<Candidate>> {
    let home = privileges::enter(selector.home.path()).ok()?;
    match query {
        Query::Clusters => clusters(&home),
        Query::Nodes => nodes(&home, selector),
        Query::Backups => backups(&home),
        Query::Users(role) => users(selector, role),
        Query::Labels(prefix) => key_labels(&home, selector, prefix),
        Query::References(prefix) => key_references(&home, selector, prefix),
    }
}

/// Returns the daemon's clusters, or those in `client.toml` if the daemon can't be reached.
fn clusters(home: &Home) -> Option<Vec<Candidate>> {
    let Ok(Some(status)) = daemon::status(home) else {
        return Some(configured_clusters(home)?.map(Candidate::plain).collect());
    };
    Some(status.clusters.iter().map(|cluster| Candidate::new(&cluster.name, Some(cluster.profile))).collect())
}

fn nodes(home: &Home, selector: &ClusterSelector) -> Option<Vec<Candidate>> {
    let name = selected_cluster(home, selector)?;
    let status = daemon::status(home).ok()??;
    let cluster = status.clusters.iter().find(|cluster| cluster.name == name)?;

    Some(cluster.nodes.iter().map(|node| Candidate::new(node.node.0.to_string(), Some(node.state))).collect())
}

fn backups(home: &Home) -> Option<Vec<Candidate>> {
    let request = ControlRequest::Backup(BackupCommand::List { cluster: None });
    let backups: Vec<BackupInfo> = call(home, request).ok()?;

    let candidates = backups.iter().map(|backup| {
        let description = format!("{}, {}", backup.cluster, output::format_time(backup.created));
        Candidate::new(&backup.id, Some(description))
    });
    Some(candidates.collect())
}

fn users(selector: &ClusterSelector, role: Option<Role>) -> Option<Vec<Candidate>> {
    let session = SessionManager::single_command().connect(selector).ok()?;
    // Fail early if no node is running. Listing the nodes fails at once in that case, whereas `ListUsers`
    // would wait for a node to start.
    session.nodes().ok()?;

    let mut users = session.call(&Request::ListUsers).ok()?.into_users().ok()?;
    // CloudHSM's internal appliance user is left out, because clients can't log in as that user.
    users.retain(|user| user.role != Role::Appliance && role.is_none_or(|role| user.role == role));
    Some(users.iter().map(|user| Candidate::new(user.name.to_string(), Some(user.role))).collect())
}

fn key_labels(home: &Home, selector: &ClusterSelector, prefix: String) -> Option<Vec<Candidate>> {
    let request =
        ControlRequest::Keys { cluster: selected_cluster(home, selector)?, by_label: true, begins: prefix };
    let mut keys: Vec<ObjectSummary> = call(home, request).ok()?;

    // Labels with U+FFFD aren't offered. The daemon substitutes that character for invalid UTF-8, so a filter
    // with the resulting label would match no key.
    keys.retain(|key| !key.label.is_empty() && !key.label.contains(char::REPLACEMENT_CHARACTER));
    Some(keys.into_iter().map(|key| Candidate::plain(key.label)).collect())
}

fn key_references(home: &Home, selector: &ClusterSelector, prefix: String) -> Option<Vec<Candidate>> {
    let request =
        ControlRequest::Keys { cluster: selected_cluster(home, selector)?, by_label: false, begins: prefix };
    let keys: Vec<ObjectSummary> = call(home, request).ok()?;

    let candidates = keys.iter().map(|key| {
        let label: String = key.label.chars().take(MAX_LABEL_CHARS).collect();
        let description = format!("{} {}", attributes::class_name(key.class), visible(&label));
        Candidate::new(Handle(key.handle).reference(), Some(description))
    });
    Some(candidates.collect())
}

/// Returns the cluster that the command line names, or else the first one in `client.toml`.
fn selected_cluster(home: &Home, selector: &ClusterSelector) -> Option<String> {
    selector.cluster.clone().or_else(|| configured_clusters(home)?.next())
}

fn configured_clusters(home: &Home) -> Option<impl Iterator<Item = String>> {
    let config = Config::from_file(&home.client_config()).ok()?;
    Some(config.clusters.into_iter().map(|cluster| cluster.name))
}
