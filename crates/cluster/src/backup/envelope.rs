//! The outer format of an image, and its keys.
//!
//! ```text
//! magic (16) | format (2) | oldest version that reads it (16) | length of the header (4) | header | wrapped key (40)
//!     | sealed content
//! ```
//!
//! The first three fields are the same in every format, so that an older version can name the one that reads it. Format
//! 1 lacked the third. Numbers are little-endian. The wrapped key is the image's own AES-256 key, wrapped by the
//! persistent key (NIST SP 800-38F, KW). It encrypts the content with XAES-256-GCM: since format 5 in chunks,
//! and before that in one piece. All fields before the content are associated data, so any change is
//! detected.

use std::io::{self, Cursor, ErrorKind, Read, Seek, SeekFrom};

use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::{Key, SecretKey, mac, random};
use strongroom_formats::{HOME, READABLE_SINCE, read, records_in, v2};
use strongroom_model::{Blob, Hash, KeyType, Mechanism, MechanismType};

use super::chunks::{ChunkKey, ChunkReader, Source};
use super::{Image, legacy};
use crate::ClusterError;

/// The largest image in bytes. It has room for the million certificates that a private CA can issue.
pub const MAX_IMAGE: usize = 2 * 1024 * 1024 * 1024;
const MAGIC: &[u8; 16] = b"STRONGROOM-IMAGE";
/// The first format whose content is in chunks.
const WITH_CHUNKS: u32 = 5;
const VERSION_LEN: usize = 16;
/// The greatest length of the header, in bytes.
const MAX_HEADER: usize = 1024;
/// More bytes than an image has before its content.
const IMAGE_START: usize = 2 * MAX_HEADER;
const KEY_LEN: usize = 32;
const WRAPPED_LEN: usize = KEY_LEN + 8;
const ROOTS_ID: usize = 16;

/// The two root keys of an installation's backups. Reading a backup needs both.
pub struct BackupRoots {
    /// The key that wraps the images' own keys. It's derived from both root keys.
    persistent: Key,
    id: [u8; ROOTS_ID],
    /// The ids of the manufacturer's key and of the service's.
    key_ids: [u32; 2],
}

/// An image whose header was parsed. Nothing of it is authenticated yet.
pub struct SealedImage<R> {
    source: R,
    len: u64,
    format: u32,
    header: v2::BackupHeader,
    /// All fields before the content. The last one is the wrapped key.
    prefix: Vec<u8>,
}

/// The unencrypted part of an image. Changes to it are detected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The backup's id.
    pub id: String,
    /// The time of the backup, in seconds since 1970.
    pub created: u64,
    /// The serial number of the cluster that was backed up.
    pub serial: String,
}

impl BackupRoots {
    /// Derives the keys from the manufacturer's and the service's root key, 32 bytes each.
    ///
    /// The persistent key is one block of the KDF in counter mode of NIST SP 800-108r1 section 4.1 with HMAC-SHA-256.
    pub fn new(maker: &Blob, service: &Blob) -> Self {
        let both: Blob = [maker.as_slice(), service.as_slice()].concat().into();
        let derive = |label: &[u8]| {
            let (counter, bits) = (1u32.to_be_bytes(), 256u32.to_be_bytes());
            Blob::from(mac::hmac(Hash::Sha256, &both, &[&counter, label, &[0], b"strongroom backup", &bits]))
        };
        let mut id = [0; ROOTS_ID];
        id.copy_from_slice(&derive(b"roots id")[..ROOTS_ID]);
        let persistent = SecretKey { key_type: KeyType::Aes, value: derive(b"persistent backup key") };
        let key_ids = [maker, service].map(|key| {
            let mac = mac::hmac(Hash::Sha256, key, &[b"strongroom backup key id"]);
            u32::from_le_bytes([mac[0], mac[1], mac[2], mac[3]])
        });
        Self { persistent: Key::Secret(persistent), id, key_ids }
    }

    /// Generates the key of a new image, and encodes the fields before the content.
    pub(super) fn new_key(&self, Header { id, created, serial }: Header) -> Result<ChunkKey, ClusterError> {
        let header = v2::BackupHeader { id, created, serial, roots: self.id, key_ids: Some(self.key_ids) };
        let header = strongroom_formats::write(&header);
        let own = random::blob(KEY_LEN);
        let wrapped = strongroom_crypto::wrap(&self.persistent, &key_wrap(), &own)?;
        let mut version = [0; VERSION_LEN];
        version[..READABLE_SINCE.len()].copy_from_slice(READABLE_SINCE.as_bytes());
        let format = HOME.to_le_bytes();
        let len = (header.len() as u32).to_le_bytes();
        let prefix = [MAGIC, &format[..2], &version, &len, &*header, &wrapped].concat();
        Ok(ChunkKey { key: SealingKey::from_bytes(own)?, prefix })
    }
}

impl<R: Read + Seek> SealedImage<R> {
    /// Parses the header of an image. It reads only the first two kilobytes.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Backup`] if it's no image, is cut short or too long, or has a later format.
    pub fn parse(mut source: R) -> Result<Self, ClusterError> {
        let image_len = source.seek(SeekFrom::End(0)).map_err(unreadable)?;
        check_length(image_len)?;
        let mut image = Vec::new();
        source.rewind().map_err(unreadable)?;
        source.by_ref().take(IMAGE_START as u64).read_to_end(&mut image).map_err(unreadable)?;
        let short = || refused("it's truncated: use another copy".to_owned());
        let (magic, rest) = image.split_first_chunk::<16>().ok_or_else(short)?;
        if magic != MAGIC {
            return Err(refused("it isn't a backup".to_owned()));
        }
        let (format, mut rest) = rest.split_first_chunk::<2>().ok_or_else(short)?;
        let format = u32::from(u16::from_le_bytes(*format));
        if format == 0 {
            return Err(refused("it has format 0, which no version writes: use another copy".to_owned()));
        }
        if format != 1 {
            let (version, behind) = rest.split_first_chunk::<VERSION_LEN>().ok_or_else(short)?;
            if format > HOME {
                return Err(refused(later(format, version)));
            }
            rest = behind;
        }
        let (len, rest) = rest.split_first_chunk::<4>().ok_or_else(short)?;
        let len = u32::from_le_bytes(*len) as usize;
        let (header, rest) =
            rest.split_at_checked(len).filter(|(header, _)| header.len() <= MAX_HEADER).ok_or_else(short)?;
        let content = rest.get(WRAPPED_LEN..).ok_or_else(short)?;
        let header = read(records_in(format), header).map_err(|_| changed())?;
        let prefix = image[..image.len() - content.len()].to_vec();
        Ok(Self { source, len: image_len, format, header, prefix })
    }

    /// Returns whether the header names these root keys.
    pub fn is_under(&self, roots: &BackupRoots) -> bool {
        self.header.roots == roots.id
    }

    /// Returns whether the manufacturer's key and the service's are those of the header. Formats 1 and 2 don't
    /// tell.
    pub fn matching_keys(&self, roots: &BackupRoots) -> Option<[bool; 2]> {
        self.header.key_ids.map(|ids| [0, 1].map(|key| ids[key] == roots.key_ids[key]))
    }

    /// Checks every byte, without decoding the content.
    ///
    /// # Errors
    ///
    /// As [`Self::open`].
    pub fn authenticate(self, roots: &BackupRoots) -> Result<(), ClusterError> {
        if self.format < WITH_CHUNKS {
            return self.decrypt_whole(roots).map(drop);
        }
        let mut chunks = ChunkReader { key: self.key(roots)?, len: self.len, source: self.source };
        let mut next = Some(chunks.key.first());
        while let Some(at) = next {
            next = chunks.decrypt(at)?.1;
        }
        Ok(())
    }

    /// Decrypts and checks the content.
    ///
    /// # Errors
    ///
    /// [`ClusterError::OtherBackupKeys`]; [`ClusterError::Backup`] if the image was changed, or contradicts
    /// itself.
    pub fn open(self, roots: &BackupRoots) -> Result<Image, ClusterError>
    where
        R: 'static,
    {
        let v2::BackupHeader { id, created, serial, .. } = self.header.clone();
        let header = Header { id, created, serial };
        let format = self.format;
        let chunks = if format < WITH_CHUNKS {
            let converted = legacy::convert(format, self.decrypt_whole(roots)?, roots, header.clone())?;
            SealedImage::parse(Cursor::new(converted))?.into_chunks(roots)?
        } else {
            self.into_chunks(roots)?
        };
        Image::read(header, format, chunks)
    }

    fn into_chunks(self, roots: &BackupRoots) -> Result<ChunkReader<Box<dyn Source>>, ClusterError>
    where
        R: 'static,
    {
        Ok(ChunkReader { key: self.key(roots)?, len: self.len, source: Box::new(self.source) })
    }

    fn decrypt_whole(mut self, roots: &BackupRoots) -> Result<Blob, ClusterError> {
        let ChunkKey { key, prefix } = self.key(roots)?;
        let mut sealed = Vec::new();
        let len = self.len.saturating_sub(prefix.len() as u64);
        sealed.try_reserve_exact(len as usize).map_err(|error| unreadable(error.into()))?;
        self.source.seek(SeekFrom::Start(prefix.len() as u64)).map_err(unreadable)?;
        self.source.take(len).read_to_end(&mut sealed).map_err(unreadable)?;
        key.open(&prefix, &sealed).map_err(|_| changed())
    }

    fn key(&self, roots: &BackupRoots) -> Result<ChunkKey, ClusterError> {
        if !self.is_under(roots) {
            return Err(ClusterError::OtherBackupKeys);
        }
        let wrapped = &self.prefix[self.prefix.len() - WRAPPED_LEN..];
        let own =
            strongroom_crypto::unwrap(&roots.persistent, &key_wrap(), wrapped).map_err(|_| changed())?;
        Ok(ChunkKey { key: SealingKey::from_bytes(own)?, prefix: self.prefix.clone() })
    }
}

fn check_length(len: u64) -> Result<(), ClusterError> {
    if len > MAX_IMAGE as u64 {
        return Err(refused(format!("it has {len} bytes, and is larger than any backup")));
    }
    Ok(())
}

/// Returns the error for an image of a later format, with the version that reads it.
fn later(format: u32, version: &[u8]) -> String {
    let is_version = |byte: &u8| byte.is_ascii_digit() || *byte == b'.';
    let version: String =
        version.iter().take_while(|byte| is_version(byte)).map(|byte| char::from(*byte)).collect();
    format!(
        "it has format {format}, and Strongroom {} only reads formats up to {HOME}: use Strongroom {version} or later",
        env!("CARGO_PKG_VERSION")
    )
}

fn key_wrap() -> Mechanism {
    Mechanism::plain(MechanismType::AES_KEY_WRAP)
}

pub(super) fn changed() -> ClusterError {
    refused("it was modified or truncated after it was created: use another copy".to_owned())
}

pub(super) fn unreadable(error: io::Error) -> ClusterError {
    if error.kind() == ErrorKind::UnexpectedEof {
        changed()
    } else {
        refused(format!("it can't be read: {error}"))
    }
}

pub(super) fn refused(why: String) -> ClusterError {
    ClusterError::Backup(why)
}
