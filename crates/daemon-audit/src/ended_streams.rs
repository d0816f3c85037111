//! Moves aside and deletes the audit logs (streams) that have ended. A stream ends when its node is removed
//! or its cluster is deleted.

use std::path::Path;
use std::{fs, io};

use strongroom_daemon_home::{Home, HomeError, make_directory};
use strongroom_model::NodeId;
use strongroom_node::audit::opcode;
use strongroom_os::files::{PRIVATE_DIRECTORY, remove_tree, rename};

use super::chain::ChainKey;
use super::files;
use super::record::Record;

/// The name of a stream's directory while the stream is being deleted.
const EXPIRED_DIRECTORY: &str = "expired";

/// Moves an ended stream to `audit/CLUSTER.deleted-N/`, so that a new node with the same cluster name and
/// node number starts a new stream. Does nothing if the stream hasn't ended.
pub(super) fn retire(home: &Home, cluster: &str, node: NodeId, key: &ChainKey) -> Result<(), HomeError> {
    let dir = home.audit_of_node(cluster, node);
    if final_record(&dir, key).is_none() {
        return Ok(());
    }

    let retired_name = (1..u32::MAX)
        .map(|number| format!("{cluster}.deleted-{number}"))
        .find(|name| !home.audit_of_node(name, node).exists())
        .expect("a directory has fewer entries");

    make_directory(&home.audit_of(&retired_name), PRIVATE_DIRECTORY)?;
    rename(&dir, &home.audit_of_node(&retired_name, node)).map_err(|error| HomeError::io("move", &dir, error))
}

/// Returns the last authentic record of the stream in `dir`. Returns `None` if the stream hasn't ended, or
/// can't be read.
pub(super) fn final_record(dir: &Path, key: &ChainKey) -> Option<Record> {
    let last_file = files::file_numbers(dir).ok()?.pop()?;
    let content = files::read_file(&files::file_path(dir, last_file)).ok()?;

    let mut newest_first = content.rsplit(|byte| *byte == b'\n').filter_map(|line| key.open(line));
    let last = newest_first.next()?;
    // Further records can follow the end marker, so search the whole file for it.
    let has_ended = is_end_marker(&last) || newest_first.any(|record| is_end_marker(&record));
    if has_ended { Some(last) } else { None }
}

fn is_end_marker(record: &Record) -> bool {
    [opcode::END_MARKER_OPCODE.name, opcode::DELETE_CLUSTER.name].contains(&record.opcode_name())
}

/// Deletes a stream. Its directory is renamed first, so that a crash can't leave a partial stream, which
/// would look like tampering.
pub(super) fn remove(dir: &Path) -> io::Result<()> {
    let expired = dir.with_file_name(EXPIRED_DIRECTORY);
    rename(dir, &expired)?;
    remove_tree(&expired)
}

/// Deletes the leftovers of an interrupted [`remove`], and then the cluster's directory if it's empty. Errors
/// are ignored, because usually there are no leftovers and the directory isn't empty.
pub(super) fn clean_up(cluster_dir: &Path) {
    let _ = remove_tree(&cluster_dir.join(EXPIRED_DIRECTORY));
    let _ = fs::remove_dir(cluster_dir);
}
