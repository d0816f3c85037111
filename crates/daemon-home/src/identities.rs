//! `clusters.json`: which cluster has each name. A damaged store can't tell that any more, and without it the
//! backup of a deleted cluster with the same name would pass for its own.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use strongroom_crypto::mac;
use strongroom_model::{Hash, hex};

use crate::{Home, files};

/// The clusters that a home directory has served and not deleted, by name. Without the file, the daemon
/// learns those that it can open again.
pub struct Identities {
    path: PathBuf,
    state: Mutex<State>,
}

/// A cluster as it was last served.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The token's serial number.
    pub serial: String,
    /// The numbers of its nodes on this machine.
    pub nodes: Vec<u16>,
    /// The cluster that had the name until its files disappeared, unless an operator has given it up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predecessor: Option<Predecessor>,
}

/// What it takes to restore a cluster whose name a new one has taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Predecessor {
    /// The ID of its newest backup, if the list had one.
    pub backup: Option<String>,
    /// The number of its nodes.
    pub nodes: usize,
}

/// An identity in the file. Without its checksum, a damaged name would pass for a lost cluster.
#[derive(Serialize, Deserialize)]
struct Entry {
    #[serde(flatten)]
    identity: Identity,
    /// Earlier versions wrote none.
    checksum: Option<String>,
}

struct State {
    all: BTreeMap<String, Identity>,
    is_saved: bool,
}

impl Identities {
    /// Reads the file's intact entries.
    pub fn open(home: &Home) -> Self {
        let path = home.path().join("clusters.json");
        let all = fs::read(&path).ok().and_then(|text| decode(&text));
        Self { path, state: Mutex::new(State { all: all.unwrap_or_default(), is_saved: true }) }
    }

    /// Returns all of them.
    pub fn all(&self) -> BTreeMap<String, Identity> {
        self.state.lock().all.clone()
    }

    /// Returns the serial number of the cluster with a name.
    pub fn serial(&self, name: &str) -> Option<String> {
        self.state.lock().all.get(name).map(|identity| identity.serial.clone())
    }

    /// Notes clusters that are served. One that is already known keeps its predecessor.
    pub fn note(&self, served: impl IntoIterator<Item = (String, Identity)>) {
        self.change(|all| {
            for (name, identity) in served {
                match all.get_mut(&name).filter(|known| known.serial == identity.serial) {
                    Some(known) => known.nodes = identity.nodes,
                    None => drop(all.insert(name, identity)),
                }
            }
        });
    }

    /// Notes that a new cluster has taken the name of one that nobody has deleted.
    pub fn note_predecessor(&self, name: &str, predecessor: Predecessor) {
        self.change(|all| {
            if let Some(identity) = all.get_mut(name) {
                identity.predecessor = Some(predecessor);
            }
        });
    }

    /// Forgets the predecessors of all clusters.
    pub fn forget_predecessors(&self) {
        self.change(|all| {
            for identity in all.values_mut() {
                identity.predecessor = None;
            }
        });
    }

    /// Forgets a cluster that was deleted.
    pub fn forget(&self, name: &str) {
        self.change(|all| drop(all.remove(name)));
    }

    /// Writes the file if an earlier attempt has failed.
    pub fn save(&self) {
        if !self.state.lock().is_saved {
            self.change(|_| ());
        }
    }

    /// Makes a change. A full disk must not stop the clusters, so the file may follow later.
    fn change(&self, change: impl FnOnce(&mut BTreeMap<String, Identity>)) {
        let mut state = self.state.lock();
        let before = state.all.clone();
        change(&mut state.all);
        if state.is_saved && state.all == before {
            return;
        }
        let saved = files::replace(&self.path, &encode(&state.all), files::PRIVATE);
        if let (Err(error), true) = (&saved, state.is_saved) {
            tracing::warn!("{} can't be written, and the daemon retries: {error}", self.path.display());
        }
        state.is_saved = saved.is_ok();
    }
}

fn encode(all: &BTreeMap<String, Identity>) -> Vec<u8> {
    let entries = all.iter().map(|(name, identity)| {
        (name, Entry { identity: identity.clone(), checksum: Some(checksum(name, identity)) })
    });
    serde_json::to_vec_pretty(&entries.collect::<BTreeMap<_, _>>()).expect("the keys of the map are text")
}

fn decode(text: &[u8]) -> Option<BTreeMap<String, Identity>> {
    let mut entries: BTreeMap<String, Entry> = serde_json::from_slice(text).ok()?;
    entries.retain(|name, entry| {
        let is_intact = entry.checksum.as_ref().is_none_or(|sum| *sum == checksum(name, &entry.identity));
        if !is_intact {
            tracing::warn!("ignoring the entry {name:?} of clusters.json: its checksum is wrong");
        }
        is_intact
    });
    Some(entries.into_iter().map(|(name, entry)| (name, entry.identity)).collect())
}

fn checksum(name: &str, Identity { serial, nodes, predecessor }: &Identity) -> String {
    // The fields are listed, so that a new one doesn't invalidate existing files.
    let predecessor = predecessor.as_ref().map(|Predecessor { backup, nodes }| (backup, nodes));
    let text = serde_json::json!([name, serial, nodes, predecessor]).to_string();
    hex(&mac::hmac(Hash::Sha256, b"strongroom cluster identity", &[text.as_bytes()])[..8])
}

#[cfg(test)]
mod tests {
    use super::*;

    const WITHOUT_CHECKSUM: &[u8] =
        br#"{"pay": {"serial": "0a1b", "nodes": [0, 2], "predecessor": {"backup": "b", "nodes": 3}}}"#;

    #[test]
    fn file_without_checksums_is_read() {
        assert_eq!(decode(WITHOUT_CHECKSUM).unwrap()["pay"].nodes, [0, 2]);
    }

    #[test]
    fn flipped_bit_invents_no_identity() {
        let all = decode(WITHOUT_CHECKSUM).unwrap();
        let text = encode(&all);
        assert_eq!(decode(&text).unwrap(), all);
        for bit in 0..text.len() * 8 {
            let mut damaged = text.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let read = decode(&damaged).unwrap_or_default();
            assert!(read.is_empty() || read == all, "bit {bit}: {read:?}");
        }
    }

    #[test]
    fn change_is_written_once_the_directory_works() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        let identities = Identities::open(&home);
        let named = |name: &str| {
            (name.to_owned(), Identity { serial: name.to_uppercase(), nodes: vec![0, 2], predecessor: None })
        };
        identities.note([named("kept"), named("deleted")]);
        identities.forget("deleted");
        home.prepare().unwrap();
        identities.save();
        assert_eq!(Identities::open(&home).all(), [named("kept")].into());
    }
}
