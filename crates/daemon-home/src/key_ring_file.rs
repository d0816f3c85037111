//! `keyring.json` and its copy.

use std::{fs, io};

use serde::{Deserialize, Serialize};
use strongroom_crypto::mac;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{Hash, hex};

use crate::{Home, KeyFile, files};

/// What a home directory knows of its root keys.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRingFile {
    /// The format of the home directory.
    pub(crate) format: u32,
    pub(crate) root_id: String,
    pub(crate) maker_id: String,
    /// Whether the keys are kept outside the home directory.
    pub(crate) is_external: bool,
    /// The former keys, sealed under the present ones, in hexadecimal. Empty until the first rotation.
    pub(crate) sealed: String,
}

/// The checksum tells a damaged file from a changed key.
#[derive(Serialize, Deserialize)]
struct Checked<T> {
    #[serde(flatten)]
    content: T,
    checksum: String,
}

impl KeyRingFile {
    /// Reads the first of the two files that is intact.
    pub(crate) fn read(home: &Home) -> Option<Self> {
        home.key_ring().iter().find_map(|path| Self::decode(&fs::read(path).ok()?))
    }

    pub(crate) fn decode(text: &[u8]) -> Option<Self> {
        let Checked::<Self> { content, checksum } = serde_json::from_slice(text).ok()?;
        (content.checksum() == checksum).then_some(content)
    }

    /// Writes the files that differ. The first one decides, so an error of the copy is only logged.
    pub(crate) fn write(&self, home: &Home) -> io::Result<()> {
        let text = self.encode();
        let write = |path| match fs::read(path) {
            Ok(found) if found == text => Ok(()),
            _ => files::replace(path, &text, files::PRIVATE),
        };
        let [first, copy] = &home.key_ring();
        write(first)?;
        if let Err(error) = write(copy) {
            tracing::warn!("{} can't be written, and the next start retries: {error}", copy.display());
        }
        Ok(())
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(&Checked { content: self, checksum: self.checksum() })
            .expect("it has only texts and numbers")
    }

    /// Returns whether a key is the one that the file names.
    pub(crate) fn names(&self, file: KeyFile, key: &SealingKey) -> bool {
        key_id(key) == *if file == KeyFile::Root { &self.root_id } else { &self.maker_id }
    }

    fn checksum(&self) -> String {
        let Self { format, root_id, maker_id, is_external, sealed } = self;
        let text = format!("{format} {root_id} {maker_id} {is_external} {sealed}");
        hex(&mac::hmac(Hash::Sha256, b"strongroom key ring", &[text.as_bytes()])[..16])
    }
}

/// Returns an id that distinguishes keys without revealing them.
pub(crate) fn key_id(key: &SealingKey) -> String {
    hex(&key.derive("key ring id").to_bytes()[..16])
}
