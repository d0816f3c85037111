//! The file beside the nodes' sockets that lists the quirks of a cluster of the profile `cloudhsm`.
//!
//! The module needs some quirks before it has reached a node: those of slot IDs, of its interfaces, and of
//! `C_Initialize`. They aren't in `client.toml`, because released libraries refuse keys that they don't know.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use strongroom_model::Quirks;

/// The most bytes that are read, which is several times the names of all quirks.
const MAX_BYTES: u64 = 8192;

/// Returns the path of a cluster's file in the directory of the sockets.
pub fn path(sockets: &Path, cluster: &str) -> PathBuf {
    sockets.join(format!("{cluster}.quirks"))
}

/// Returns the file's content.
pub fn content(quirks: Quirks) -> String {
    quirks.words().join("\n") + "\n"
}

/// Reads the file of the cluster that a socket named `CLUSTER-NODE.sock` belongs to. Returns `None` if there
/// is none, as under other profiles.
pub fn read_beside(socket: &Path) -> Option<Quirks> {
    let (cluster, _node) = socket.file_name()?.to_str()?.rsplit_once('-')?;
    let mut text = String::new();
    File::open(path(socket.parent()?, cluster)).ok()?.take(MAX_BYTES).read_to_string(&mut text).ok()?;
    Some(Quirks::from_words(text.lines()))
}

#[cfg(test)]
mod tests {
    use strongroom_model::Quirk;

    use super::*;

    #[test]
    fn socket_leads_to_the_quirks_of_its_own_cluster() {
        let sockets = tempfile::tempdir().unwrap();
        let quirks = Quirks::USUAL.with(Quirk::ZeroIv, false);
        std::fs::write(path(sockets.path(), "pay-2"), content(quirks) + "of-a-later-version\n").unwrap();
        assert_eq!(read_beside(&sockets.path().join("pay-2-0.sock")), Some(quirks));
        assert_eq!(read_beside(&sockets.path().join("pay-2.sock")), None);
    }
}
