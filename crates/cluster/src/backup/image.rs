//! The image: the file format of a backup.
//!
//! ```text
//! magic (16) | format (2) | oldest version that reads it (16) | length of the header (4) | header | wrapped key (40)
//!     | sealed content
//! ```
//!
//! The first three fields are the same in every format, so that an older version can name the one that reads it. Format
//! 1 lacked the third. Numbers are little-endian. The wrapped key is the image's own AES-256 key, wrapped by the
//! persistent key (NIST SP 800-38F, KW). It encrypts the content with XAES-256-GCM. All fields before the content are
//! associated data, so any change is detected.

use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::{Key, SecretKey, mac, random};
use strongroom_formats::{HOME, READABLE_SINCE, read, records_in, v2};
use strongroom_model::{Blob, Hash, KeyType, Mechanism, MechanismType};

use super::Backup;
use super::consistency::contradiction;
use super::content::Content;
use crate::ClusterError;

/// The largest image in bytes. It has room for the million certificates that a private CA can issue.
pub const MAX_IMAGE: usize = 2 * 1024 * 1024 * 1024;
const MAGIC: &[u8; 16] = b"STRONGROOM-IMAGE";
/// The first format whose content is a [`v2::Image`].
const WITH_INSTALLATION: u32 = 3;
const VERSION_LEN: usize = 16;
/// The greatest length of the header, in bytes.
const MAX_HEADER: usize = 1024;
/// More bytes than an image has before its content.
pub const IMAGE_START: usize = 2 * MAX_HEADER;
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

/// The content of an image.
pub struct Image {
    /// The unencrypted part.
    pub header: Header,
    /// The clusters. Formats 1 and 2 have exactly one.
    pub clusters: Vec<Backup>,
    /// Everything else. It's empty in formats 1 and 2.
    pub installation: v2::Installation,
}

/// An image whose header was parsed. Nothing of it is authenticated yet.
pub struct SealedImage<'a> {
    format: u32,
    header: v2::BackupHeader,
    wrapped: &'a [u8],
    associated: &'a [u8],
    sealed: &'a [u8],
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
}

impl Image {
    /// Reads and verifies an image.
    ///
    /// # Errors
    ///
    /// As [`SealedImage::parse`] and [`SealedImage::open`].
    pub fn read(roots: &BackupRoots, image: &[u8]) -> Result<Self, ClusterError> {
        SealedImage::parse(image)?.open(roots)
    }

    /// Returns the cluster that had a name.
    pub fn cluster(&self, name: &str) -> Option<&Backup> {
        self.clusters.iter().find(|cluster| cluster.layout.name == name)
    }

    /// Encrypts the image.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Backup`] if it's larger than [`MAX_IMAGE`].
    pub fn seal(self, roots: &BackupRoots) -> Result<Vec<u8>, ClusterError> {
        let Self { header: Header { id, created, serial }, clusters, installation } = self;
        let header = v2::BackupHeader { id, created, serial, roots: roots.id, key_ids: Some(roots.key_ids) };
        let header = strongroom_formats::write(&header);
        let own = random::blob(KEY_LEN);
        let wrapped = strongroom_crypto::wrap(&roots.persistent, &key_wrap(), &own)?;
        let stored = clusters.iter().map(|cluster| (cluster.layout.clone(), cluster.content.stored()));
        let plain = strongroom_formats::write(&v2::Image { clusters: stored.collect(), installation });
        if plain.len() > MAX_IMAGE - 2 * MAX_HEADER {
            return Err(refused(format!(
                "its content has {} bytes, and an image no more than {MAX_IMAGE}",
                plain.len()
            )));
        }
        let mut version = [0; VERSION_LEN];
        version[..READABLE_SINCE.len()].copy_from_slice(READABLE_SINCE.as_bytes());
        let (format, len) = (HOME.to_le_bytes(), (header.len() as u32).to_le_bytes());
        let mut image = [MAGIC, &format[..2], &version, &len, &*header, &wrapped].concat();
        let sealed = SealingKey::from_bytes(own)?.seal(&image, &plain);
        drop(plain);
        image.extend_from_slice(&sealed);
        Ok(image)
    }
}

impl<'a> SealedImage<'a> {
    /// Parses the header of an image.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Backup`] if it's no image, is cut short, or has a later format.
    pub fn parse(image: &'a [u8]) -> Result<Self, ClusterError> {
        let short = || refused("it's truncated: use another copy".to_owned());
        check_length(image.len() as u64)?;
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
        let (wrapped, sealed) = rest.split_at_checked(WRAPPED_LEN).ok_or_else(short)?;
        let header = read(records_in(format), header).map_err(|_| changed())?;
        Ok(Self { format, header, wrapped, associated: &image[..image.len() - sealed.len()], sealed })
    }

    /// Checks a file by its length and its first [`IMAGE_START`] bytes, before anybody reads or copies the
    /// rest.
    ///
    /// # Errors
    ///
    /// As [`Self::parse`].
    pub fn check_start(len: u64, start: &[u8]) -> Result<(), ClusterError> {
        check_length(len).and_then(|()| SealedImage::parse(start).map(drop))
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
    pub fn authenticate(&self, roots: &BackupRoots) -> Result<(), ClusterError> {
        self.decrypt(roots).map(drop)
    }

    /// Decrypts and decodes the content.
    ///
    /// # Errors
    ///
    /// [`ClusterError::OtherBackupKeys`]; [`ClusterError::Backup`] if the image was changed, or contradicts
    /// itself.
    pub fn open(self, roots: &BackupRoots) -> Result<Image, ClusterError> {
        let (plain, records) = (self.decrypt(roots)?, records_in(self.format));
        let stored = if self.format < WITH_INSTALLATION {
            read(records, &plain).map(|content| v2::Image {
                clusters: vec![(v2::ClusterLayout::default(), content)],
                installation: v2::Installation::default(),
            })
        } else {
            read(records, &plain)
        };
        drop(plain);
        let v2::Image { clusters, installation }: v2::Image = stored.map_err(|_| changed())?;
        let cluster =
            |(layout, content)| Content::from_stored(content).map(|content| Backup { layout, content });
        let clusters = clusters.into_iter().map(cluster).collect::<Result<_, _>>().map_err(|_| changed())?;
        let v2::BackupHeader { id, created, serial, .. } = self.header;
        let image = Image { header: Header { id, created, serial }, clusters, installation };
        match contradiction(&image) {
            Some(what) => {
                Err(refused(format!("it has {what}, which Strongroom never writes: use another backup")))
            }
            None => Ok(image),
        }
    }

    fn decrypt(&self, roots: &BackupRoots) -> Result<Blob, ClusterError> {
        if !self.is_under(roots) {
            return Err(ClusterError::OtherBackupKeys);
        }
        let own =
            strongroom_crypto::unwrap(&roots.persistent, &key_wrap(), self.wrapped).map_err(|_| changed())?;
        SealingKey::from_bytes(own)?.open(self.associated, self.sealed).map_err(|_| changed())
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

pub(super) fn refused(why: String) -> ClusterError {
    ClusterError::Backup(why)
}
