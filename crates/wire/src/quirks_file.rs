//! The file that lists the quirks of a cluster with the `cloudhsm` profile. *Quirks* are behaviors of AWS
//! CloudHSM that can be turned on or off. The file is next to the nodes' sockets.
//!
//! The PKCS#11 module needs some quirks before it has reached a node, namely those that affect slot IDs, the
//! module's interfaces and `C_Initialize`. The quirks can't go into `client.toml`, because released libraries
//! reject unknown keys there.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use strongroom_model::Quirks;

/// The maximum number of bytes to read from the file. The names of all quirks need only a fraction of this.
const MAX_FILE_LEN: u64 = 8192;

/// Returns the path of a cluster's quirks file.
pub fn path(socket_directory: &Path, cluster: &str) -> PathBuf {
    socket_directory.join(format!("{cluster}.quirks"))
}

/// Formats the content of a quirks file, which has one name on each line.
pub fn content(quirks: Quirks) -> String {
    quirks.words().join("\n") + "\n"
}

/// Reads the quirks of the cluster that a node's socket belongs to. The socket's name must have the form
/// `CLUSTER-NODE.sock`. Returns `None` if there is no readable quirks file, which is normal for profiles
/// other than `cloudhsm`.
pub fn read_beside(socket: &Path) -> Option<Quirks> {
    let (cluster, _node) = socket.file_name()?.to_str()?.rsplit_once('-')?;
    let file = File::open(path(socket.parent()?, cluster)).ok()?;

    let mut text = String::new();
    file.take(MAX_FILE_LEN).read_to_string(&mut text).ok()?;
    Some(Quirks::from_words(text.lines()))
}

#[cfg(test)]
mod tests {
    use strongroom_model::Quirk;

    use super::*;

    #[test]
    fn socket_leads_to_the_quirks_of_its_own_cluster() {
        let sockets = tempfile::tempdir().unwrap();
        let quirks = Quirks::DEFAULT.with(Quirk::ZeroIv, false);
        std::fs::write(path(sockets.path(), "pay-2"), content(quirks) + "of-a-later-version\n").unwrap();
        assert_eq!(read_beside(&sockets.path().join("pay-2-0.sock")), Some(quirks));
        assert_eq!(read_beside(&sockets.path().join("pay-2.sock")), None);
    }
}
