//! The outer format of a backup archive, and the keys that protect it.
//!
//! ```text
//! magic (16) | format (2) | oldest version that reads it (16) | header length (4) | header
//!     | wrapped key (40) | encrypted content
//! ```
//!
//! The first three fields are the same in every format, so that an older version of Strongroom can report
//! which version is needed. The exception is format 1, which has no third field. Numbers are little-endian.
//!
//! Each archive has its own random AES-256 key, which encrypts the content with XAES-256-GCM: in chunks since
//! format 5, and in one piece before that. The archive stores this key wrapped (NIST SP 800-38F, KW) under a
//! key that is derived from the data directory's two *root keys*, `maker.key` and `root.key`.
//!
//! All fields before the content form the *prefix*, which is authenticated as associated data.

use std::io::{self, Cursor, ErrorKind, Read, Seek, SeekFrom};

use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::{Key, SecretKey, mac, random};
use strongroom_formats::{HOME, READABLE_SINCE, read, record_format_of_backup, v2};
use strongroom_model::{Blob, Hash, KeyType, Mechanism, MechanismType};

use super::chunks::{ChunkCipher, ChunkReader, Source};
use super::{Archive, legacy};
use crate::ClusterError;

/// The maximum size of an archive, in bytes. It is enough for the million certificates that a private CA can
/// issue.
pub const MAX_ARCHIVE_SIZE: usize = 2 * 1024 * 1024 * 1024;
const MAGIC: &[u8; 16] = b"STRONGROOM-IMAGE";
/// The first format whose content is encrypted in chunks.
const FIRST_CHUNKED_FORMAT: u32 = 5;
/// The length of the field with the oldest version that reads the archive. The version is padded with zeros.
const VERSION_LEN: usize = 16;
/// The maximum length of the header, in bytes.
const MAX_HEADER_LEN: usize = 1024;
/// An upper bound for the length of the prefix, in bytes.
const MAX_PREFIX_LEN: usize = 2 * MAX_HEADER_LEN;
/// The length of an archive's own key, in bytes.
const KEY_LEN: usize = 32;
/// Key wrapping adds an integrity check value of 8 bytes.
const WRAPPED_KEY_LEN: usize = KEY_LEN + 8;
const ROOTS_ID_LEN: usize = 16;

/// The wrapping key and the IDs that backups derive from a pair of root keys. Reading a backup requires both
/// root keys.
pub struct BackupRoots {
    /// The key that wraps each archive's own key.
    wrapping_key: Key,
    /// Identifies the pair of root keys without revealing them.
    id: [u8; ROOTS_ID_LEN],
    /// The IDs of `maker.key` and of `root.key`, in that order.
    key_ids: [u32; 2],
}

/// An archive whose header has been parsed. None of its content has been authenticated yet.
pub struct SealedArchive<R> {
    source: R,
    len: u64,
    format: u32,
    header: v2::BackupHeader,
    /// All bytes before the content. They end with the wrapped key.
    prefix: Vec<u8>,
}

/// The description of a backup that is stored unencrypted, but authenticated, in its archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The backup's ID.
    pub id: String,
    /// The time of the backup, in seconds since 1970.
    pub created: u64,
    /// The serial number of the backup's primary cluster, or an empty string if the backup has none.
    pub serial: String,
}

impl BackupRoots {
    /// Derives the wrapping key and the IDs from the contents of `maker.key` and `root.key`, which are 32
    /// bytes each.
    pub fn new(maker_key: &Blob, root_key: &Blob) -> Self {
        let both: Blob = [maker_key.as_slice(), root_key.as_slice()].concat().into();
        let secret = SecretKey { key_type: KeyType::Aes, value: derive(&both, b"persistent backup key") };

        let mut id = [0; ROOTS_ID_LEN];
        id.copy_from_slice(&derive(&both, b"roots id")[..ROOTS_ID_LEN]);

        Self { wrapping_key: Key::Secret(secret), id, key_ids: [key_id(maker_key), key_id(root_key)] }
    }

    /// Generates the key for a new archive, and encodes the archive's prefix.
    pub(super) fn new_cipher(
        &self,
        Header { id, created, serial }: Header,
    ) -> Result<ChunkCipher, ClusterError> {
        let header = v2::BackupHeader { id, created, serial, roots: self.id, key_ids: Some(self.key_ids) };
        let header = strongroom_formats::write(&header);

        let key = random::blob(KEY_LEN);
        let wrapped_key = strongroom_crypto::wrap(&self.wrapping_key, &key_wrap_mechanism(), &key)?;

        // `HOME` is the number of the current storage format. The archive stores only its two low bytes.
        let format = HOME.to_le_bytes();
        let mut version = [0; VERSION_LEN];
        version[..READABLE_SINCE.len()].copy_from_slice(READABLE_SINCE.as_bytes());
        let header_len = (header.len() as u32).to_le_bytes();

        let prefix = [MAGIC, &format[..2], &version, &header_len, &*header, &wrapped_key].concat();
        Ok(ChunkCipher { key: SealingKey::from_bytes(key)?, prefix })
    }
}

impl<R: Read + Seek> SealedArchive<R> {
    /// Parses the header of an archive. This reads only the first 2 KiB.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Backup`] if the input isn't an archive, is truncated or too large, or has a later
    /// format.
    pub fn parse(mut source: R) -> Result<Self, ClusterError> {
        let len = source.seek(SeekFrom::End(0)).map_err(read_error)?;
        if len > MAX_ARCHIVE_SIZE as u64 {
            return Err(ClusterError::Backup(format!("it has {len} bytes, and is larger than any backup")));
        }

        let mut first_bytes = Vec::new();
        source.rewind().map_err(read_error)?;
        source.by_ref().take(MAX_PREFIX_LEN as u64).read_to_end(&mut first_bytes).map_err(read_error)?;

        let (format, rest) = parse_format(&first_bytes)?;
        let (header_len, rest) = rest.split_first_chunk::<4>().ok_or_else(truncated_error)?;
        let header_len = u32::from_le_bytes(*header_len) as usize;
        if header_len > MAX_HEADER_LEN {
            return Err(truncated_error());
        }

        let (header, rest) = rest.split_at_checked(header_len).ok_or_else(truncated_error)?;
        let content = rest.get(WRAPPED_KEY_LEN..).ok_or_else(truncated_error)?;
        let header = read(record_format_of_backup(format), header).map_err(|_| modified_error())?;

        let prefix = first_bytes[..first_bytes.len() - content.len()].to_vec();
        Ok(Self { source, len, format, header, prefix })
    }

    /// Returns whether, according to its header, the archive is encrypted under `roots`.
    pub fn is_under(&self, roots: &BackupRoots) -> bool {
        self.header.roots == roots.id
    }

    /// Returns whether `maker.key` and `root.key`, in that order, each match their ID in the header. Returns
    /// `None` for formats 1 and 2, whose headers don't identify the individual keys.
    pub fn matching_keys(&self, roots: &BackupRoots) -> Option<[bool; 2]> {
        let [maker_id, root_id] = self.header.key_ids?;
        Some([maker_id == roots.key_ids[0], root_id == roots.key_ids[1]])
    }

    /// Authenticates every byte of the archive, without decoding the content.
    ///
    /// # Errors
    ///
    /// [`ClusterError::OtherBackupKeys`] if the archive needs other root keys, or [`ClusterError::Backup`] if
    /// it was modified or can't be read.
    pub fn authenticate(self, roots: &BackupRoots) -> Result<(), ClusterError> {
        if self.format < FIRST_CHUNKED_FORMAT {
            return self.decrypt_unchunked(roots).map(drop);
        }

        let mut chunks = ChunkReader { cipher: self.cipher(roots)?, len: self.len, source: self.source };
        let mut next = Some(chunks.cipher.first_position());
        while let Some(position) = next {
            (_, next) = chunks.decrypt(position)?;
        }
        Ok(())
    }

    /// Decrypts and verifies the whole content.
    ///
    /// # Errors
    ///
    /// [`ClusterError::OtherBackupKeys`] if the archive needs other root keys, or [`ClusterError::Backup`] if
    /// it was modified, can't be read or is inconsistent.
    pub fn open(self, roots: &BackupRoots) -> Result<Archive, ClusterError>
    where
        R: 'static,
    {
        let v2::BackupHeader { id, created, serial, .. } = self.header.clone();
        let header = Header { id, created, serial };
        let format = self.format;

        // An old archive is converted in memory to the current format, so that one reader serves all formats.
        let chunks = if format < FIRST_CHUNKED_FORMAT {
            let converted = legacy::convert(format, self.decrypt_unchunked(roots)?, roots, header.clone())?;
            SealedArchive::parse(Cursor::new(converted))?.into_chunks(roots)?
        } else {
            self.into_chunks(roots)?
        };
        Archive::read(header, format, chunks)
    }

    fn into_chunks(self, roots: &BackupRoots) -> Result<ChunkReader<Box<dyn Source>>, ClusterError>
    where
        R: 'static,
    {
        Ok(ChunkReader { cipher: self.cipher(roots)?, len: self.len, source: Box::new(self.source) })
    }

    /// Decrypts the content of an archive from before format 5, which is encrypted in one piece.
    fn decrypt_unchunked(mut self, roots: &BackupRoots) -> Result<Blob, ClusterError> {
        let ChunkCipher { key, prefix } = self.cipher(roots)?;

        // The content can be very large, so a failed allocation must be an error instead of an abort.
        let len = self.len.saturating_sub(prefix.len() as u64);
        let mut sealed = Vec::new();
        sealed.try_reserve_exact(len as usize).map_err(|error| read_error(error.into()))?;

        self.source.seek(SeekFrom::Start(prefix.len() as u64)).map_err(read_error)?;
        self.source.take(len).read_to_end(&mut sealed).map_err(read_error)?;
        key.open(&prefix, &sealed).map_err(|_| modified_error())
    }

    /// Unwraps the archive's own key.
    fn cipher(&self, roots: &BackupRoots) -> Result<ChunkCipher, ClusterError> {
        if !self.is_under(roots) {
            return Err(ClusterError::OtherBackupKeys);
        }

        let wrapped_key = &self.prefix[self.prefix.len() - WRAPPED_KEY_LEN..];
        let key = strongroom_crypto::unwrap(&roots.wrapping_key, &key_wrap_mechanism(), wrapped_key)
            .map_err(|_| modified_error())?;
        Ok(ChunkCipher { key: SealingKey::from_bytes(key)?, prefix: self.prefix.clone() })
    }
}

/// Parses the fields that all formats have in common. Returns the format, and the bytes after those fields.
fn parse_format(bytes: &[u8]) -> Result<(u32, &[u8]), ClusterError> {
    let (magic, rest) = bytes.split_first_chunk::<16>().ok_or_else(truncated_error)?;
    if magic != MAGIC {
        return Err(ClusterError::Backup("it isn't a backup".to_owned()));
    }

    let (format, rest) = rest.split_first_chunk::<2>().ok_or_else(truncated_error)?;
    let format = u32::from(u16::from_le_bytes(*format));
    if format == 0 {
        return Err(ClusterError::Backup(
            "it has format 0, which no version writes: use another copy".to_owned(),
        ));
    }

    // Format 1 has no version field.
    if format == 1 {
        return Ok((format, rest));
    }

    let (version, rest) = rest.split_first_chunk::<VERSION_LEN>().ok_or_else(truncated_error)?;
    if format > HOME {
        return Err(later_format_error(format, version));
    }
    Ok((format, rest))
}

/// Derives 256 bits from `key`, as one block of the KDF in counter mode with HMAC-SHA-256 (NIST SP 800-108r1,
/// section 4.1).
fn derive(key: &[u8], label: &[u8]) -> Blob {
    let counter = 1u32.to_be_bytes();
    let output_bits = 256u32.to_be_bytes();
    Blob::from(mac::hmac(Hash::Sha256, key, &[&counter, label, &[0], b"strongroom backup", &output_bits]))
}

/// Returns a short ID of one root key, so that an error message can name the key that is wrong.
fn key_id(key: &[u8]) -> u32 {
    let mac = mac::hmac(Hash::Sha256, key, &[b"strongroom backup key id"]);
    u32::from_le_bytes([mac[0], mac[1], mac[2], mac[3]])
}

fn key_wrap_mechanism() -> Mechanism {
    Mechanism::plain(MechanismType::AES_KEY_WRAP)
}

/// Returns the error for an archive of a later format. `version_field` names the version that can read the
/// archive.
fn later_format_error(format: u32, version_field: &[u8]) -> ClusterError {
    // The field isn't authenticated, so only digits and dots are copied into the message.
    let version: String = version_field
        .iter()
        .map(|byte| char::from(*byte))
        .take_while(|character| character.is_ascii_digit() || *character == '.')
        .collect();

    ClusterError::Backup(format!(
        "it has format {format}, and Strongroom {} only reads formats up to {HOME}: use Strongroom {version} or later",
        env!("CARGO_PKG_VERSION")
    ))
}

fn truncated_error() -> ClusterError {
    ClusterError::Backup("it's truncated: use another copy".to_owned())
}

/// Returns the error for an archive that fails authentication, or whose content can't be decoded.
pub(super) fn modified_error() -> ClusterError {
    ClusterError::Backup("it was modified or truncated after it was created: use another copy".to_owned())
}

/// Converts an I/O error that occurred while an archive was read. An early end of the file means that the
/// archive was truncated.
pub(super) fn read_error(error: io::Error) -> ClusterError {
    if error.kind() == ErrorKind::UnexpectedEof {
        modified_error()
    } else {
        ClusterError::Backup(format!("it can't be read: {error}"))
    }
}
