//! Asks the daemon for clusters, nodes, backups, users and keys.
//!
//! Nothing here logs in, so Tab can't ask for a password, write an audit record or lock a user.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use strongroom_client::Config;
use strongroom_daemon_control::{BackupCommand, BackupInfo, ControlRequest, ObjectSummary, call};
use strongroom_model::{Handle, Role};
use strongroom_text::visible;
use strongroom_wire::Request;

use super::Candidate;
use crate::args::ClusterSelector;
use crate::session::SessionManager;
use crate::{attributes, commands, daemon, output};

/// How long the user waits for an answer.
const PATIENCE: Duration = Duration::from_secs(1);
/// The most characters of a label that explains a reference.
const LONGEST_LABEL: usize = 40;

/// What is asked for.
pub(super) enum Wanted {
    Clusters,
    Nodes,
    Backups,
    /// The users with a role, or all.
    Users(Option<Role>),
    /// The labels of keys that begin with a text.
    Labels(String),
    /// The references of keys that begin with a text.
    References(String),
}

/// Returns what the daemon has. If that fails or takes too long, it returns nothing: the command itself will
/// say why.
pub(super) fn find(selector: ClusterSelector, wanted: Wanted) -> Vec<Candidate> {
    let (sender, answer) = mpsc::channel();
    // The thread isn't joined, because the daemon may never answer.
    let _ = thread::Builder::new().spawn(move || drop(sender.send(ask(&selector, wanted))));
    answer.recv_timeout(PATIENCE).ok().flatten().unwrap_or_default()
}

fn ask(selector: &ClusterSelector, wanted: Wanted) -> Option<Vec<Candidate>> {
    let home = commands::enter_home(&selector.home).ok()?;
    let status = || daemon::status(&home).ok().flatten();
    let configured = || {
        let config = Config::from_file(&home.client_config()).ok()?;
        Some(config.clusters.into_iter().map(|cluster| cluster.name))
    };
    let cluster = || selector.cluster.clone().or_else(|| configured()?.next());
    let keys = |by_label, begins| {
        let keys: Vec<ObjectSummary> =
            call(&home, ControlRequest::Keys { cluster: cluster()?, by_label, begins }).ok()?;
        Some(keys.into_iter())
    };
    Some(match wanted {
        Wanted::Clusters => match status() {
            Some(status) => {
                status.clusters.iter().map(|one| Candidate::new(&one.name, Some(one.profile))).collect()
            }
            None => configured()?.map(Candidate::plain).collect(),
        },
        Wanted::Nodes => {
            let name = cluster()?;
            let nodes = status()?.clusters.into_iter().find(|cluster| cluster.name == name)?.nodes;
            nodes.iter().map(|node| Candidate::new(node.node.0.to_string(), Some(node.state))).collect()
        }
        Wanted::Backups => {
            let request = ControlRequest::Backup(BackupCommand::List { cluster: None });
            let all: Vec<BackupInfo> = call(&home, request).ok()?;
            let about =
                |backup: &BackupInfo| format!("{}, {}", backup.cluster, output::format_time(backup.created));
            all.iter().map(|backup| Candidate::new(&backup.id, Some(about(backup)))).collect()
        }
        Wanted::Users(role) => users(selector, role)?,
        // The daemon has replaced bytes that aren't UTF-8, so a filter with such a label would find nothing.
        Wanted::Labels(begins) => keys(true, begins)?
            .filter(|key| !key.label.is_empty() && !key.label.contains(char::REPLACEMENT_CHARACTER))
            .map(|key| Candidate::plain(key.label))
            .collect(),
        Wanted::References(begins) => keys(false, begins)?
            .map(|key| {
                let label: String = key.label.chars().take(LONGEST_LABEL).collect();
                let about = format!("{} {}", attributes::class_name(key.class), visible(&label));
                Candidate::new(Handle(key.handle).reference(), Some(about))
            })
            .collect(),
    })
}

fn users(selector: &ClusterSelector, role: Option<Role>) -> Option<Vec<Candidate>> {
    let session = SessionManager::single_command().connect(selector).ok()?;
    // This fails at once if no node runs. A request would wait for one.
    session.nodes().ok()?;
    let users = session.call(&Request::ListUsers).ok()?.into_users().ok()?;
    let users =
        users.iter().filter(|user| user.role != Role::Appliance && role.is_none_or(|role| user.role == role));
    Some(users.map(|user| Candidate::new(user.name.to_string(), Some(user.role))).collect())
}
