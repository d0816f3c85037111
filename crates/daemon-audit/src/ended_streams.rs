//! The streams of removed nodes and deleted clusters.

use std::path::Path;
use std::{fs, io};

use strongroom_daemon_home::{Home, HomeError, make_directory};
use strongroom_model::NodeId;
use strongroom_node::audit::opcode;
use strongroom_os::files::{PRIVATE_FOLDER, remove_tree, rename};

use super::chain::ChainKey;
use super::files::{contents, numbers, path};
use super::record::Record;

/// The name of a stream's directory while it's being deleted.
const EXPIRED: &str = "expired";

/// Moves the ended stream of a deleted cluster to `NAME.deleted-N`, since a new node has its name and number.
pub(super) fn retire(home: &Home, cluster: &str, node: NodeId, key: &ChainKey) -> Result<(), HomeError> {
    let dir = home.audit_of_node(cluster, node);
    if last_record(&dir, key).is_none() {
        return Ok(());
    }
    let name = retired_name(cluster, |name| !home.audit_of_node(name, node).exists());
    make_directory(&home.audit_of(&name), PRIVATE_FOLDER)?;
    rename(&dir, &home.audit_of_node(&name, node)).map_err(|error| HomeError::io("move", &dir, error))
}

fn retired_name(cluster: &str, is_free: impl Fn(&str) -> bool) -> String {
    let mut names = (1..u32::MAX).map(|number| format!("{cluster}.deleted-{number}"));
    names.find(|name| is_free(name)).expect("a directory has fewer entries")
}

/// Returns the last authentic record of a stream, if the stream has ended.
pub(super) fn last_record(dir: &Path, key: &ChainKey) -> Option<Record> {
    let content = contents(&path(dir, numbers(dir).ok()?.pop()?)).ok()?;
    let records = || content.rsplit(|byte| *byte == b'\n').filter_map(|line| key.open(line));
    let ends = [opcode::END_MARKER_OPCODE.name, opcode::DELETE_CLUSTER.name];
    records().next().filter(|_| records().any(|record| ends.contains(&record.opcode_name())))
}

/// Takes a stream away in one step, so that a crash leaves no rest that looks like tampering.
pub(super) fn remove(dir: &Path) -> io::Result<()> {
    let expired = dir.with_file_name(EXPIRED);
    rename(dir, &expired).and_then(|()| remove_tree(&expired))
}

/// Deletes what an interrupted [`remove`] has left in a cluster's directory, and that if it's empty.
pub(super) fn tidy(dir: &Path) {
    let _ = remove_tree(&dir.join(EXPIRED));
    let _ = fs::remove_dir(dir);
}
