//! The stored form of the [key ring](crate::KeyRing), which has the current and the previous root keys. It's
//! stored twice, as `keyring.json` and `keyring.copy`.

use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use strongroom_crypto::mac;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{Hash, hex};

use crate::{Home, KeyFile, RootKeys, files};

/// The number of bytes in a key's ID and in the checksum, before hexadecimal encoding.
const KEY_ID_LEN: usize = 16;
const CHECKSUM_LEN: usize = 16;

/// The IDs of a data directory's current root keys, and its encrypted previous keys.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRingFile {
    /// The storage format of the data directory.
    pub(crate) format: u32,
    /// The [`key_id`] of `root.key`.
    pub(crate) root_id: String,
    /// The [`key_id`] of `maker.key`.
    pub(crate) maker_id: String,
    /// Whether the current keys are kept outside the data directory.
    pub(crate) is_external: bool,
    /// The previous keys, encrypted under the current root key, in hexadecimal. Empty until the first
    /// rotation.
    pub(crate) sealed: String,
}

/// The file's content with a checksum. Without the checksum, a corrupt key ID would look like a changed key.
#[derive(Serialize, Deserialize)]
struct WithChecksum<T> {
    #[serde(flatten)]
    content: T,
    checksum: String,
}

impl KeyRingFile {
    /// Reads `keyring.json`, or its copy if `keyring.json` is missing or corrupt.
    pub(crate) fn read(home: &Home) -> Option<Self> {
        home.key_ring().iter().find_map(|path| Self::decode(&fs::read(path).ok()?))
    }

    /// Parses a file. Returns `None` if the JSON or the checksum is invalid.
    pub(crate) fn decode(json: &[u8]) -> Option<Self> {
        let WithChecksum::<Self> { content, checksum } = serde_json::from_slice(json).ok()?;
        if content.checksum() == checksum { Some(content) } else { None }
    }

    /// Updates `keyring.json` and its copy. `keyring.json` takes precedence, so a failure to write the copy
    /// is only logged.
    pub(crate) fn write(&self, home: &Home) -> io::Result<()> {
        let json = self.encode();
        let [primary, copy] = home.key_ring();

        write_if_changed(&primary, &json)?;
        if let Err(error) = write_if_changed(&copy, &json) {
            tracing::warn!(
                "{} can't be written; the daemon will retry at its next start: {error}",
                copy.display()
            );
        }
        Ok(())
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(&WithChecksum { content: self, checksum: self.checksum() })
            .expect("it has only texts and numbers")
    }

    /// Returns whether `key` has the ID that is stored for `file`.
    pub(crate) fn matches(&self, file: KeyFile, key: &SealingKey) -> bool {
        let stored_id = match file {
            KeyFile::Root => &self.root_id,
            KeyFile::Maker => &self.maker_id,
        };
        key_id(key) == *stored_id
    }

    /// Returns the first key in the pair that doesn't match its stored ID, if any.
    pub(crate) fn first_mismatch(&self, keys: &RootKeys) -> Option<KeyFile> {
        if !self.matches(KeyFile::Root, &keys.root) {
            Some(KeyFile::Root)
        } else if !self.matches(KeyFile::Maker, &keys.maker) {
            Some(KeyFile::Maker)
        } else {
            None
        }
    }

    fn checksum(&self) -> String {
        let Self { format, root_id, maker_id, is_external, sealed } = self;
        let text = format!("{format} {root_id} {maker_id} {is_external} {sealed}");
        hex(&mac::hmac(Hash::Sha256, b"strongroom key ring", &[text.as_bytes()])[..CHECKSUM_LEN])
    }
}

/// Derives an ID that identifies a key without revealing it.
pub(crate) fn key_id(key: &SealingKey) -> String {
    hex(&key.derive("key ring id").to_bytes()[..KEY_ID_LEN])
}

fn write_if_changed(path: &Path, content: &[u8]) -> io::Result<()> {
    if fs::read(path).is_ok_and(|existing| existing == content) {
        return Ok(());
    }
    files::replace(path, content, files::PRIVATE)
}
