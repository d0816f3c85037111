//! Retires and deletes streams that have ended, because their node was removed or their cluster was deleted.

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

/// Makes way for a new node that has the cluster name and the node number of a deleted one, by moving the old
/// stream to `audit/CLUSTER.deleted-N/`. Does nothing unless the old stream has ended.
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

/// Deletes the leftovers of an interrupted [`remove`], and then the cluster's directory if it's empty.
pub(super) fn clean_up(cluster_dir: &Path) {
    let _ = remove_tree(&cluster_dir.join(EXPIRED_DIRECTORY));
    let _ = fs::remove_dir(cluster_dir);
}
