//! The content of a backup archive since format 5: a sequence of chunks that are encrypted separately.
//!
//! ```text
//! chunk: length (4, little-endian) | encrypted items
//! ```
//!
//! An *item* ([`ArchiveItem`]) never spans two chunks. A *part* is a run of items that belong together, such
//! as a cluster and its records.
//!
//! A chunk's associated data consists of the archive's unencrypted prefix, the chunk's number, and a flag for
//! the last chunk. So no chunk can be moved, dropped or added without detection. This is the STREAM
//! construction (Hoang, Reyhanitabar, Rogaway and Vizár, <https://eprint.iacr.org/2015/189>).

use std::io::{self, Read, Seek, SeekFrom, Write};

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::read_items;
use strongroom_formats::v2::ArchiveItem;
use strongroom_model::Blob;

use super::envelope::{MAX_ARCHIVE_SIZE, modified_error, read_error};
use crate::ClusterError;

/// A chunk is closed once its items have reached this size, in bytes.
pub(super) const TARGET_CHUNK_SIZE: usize = 256 * 1024;
/// The maximum size of a chunk, in bytes. Only the item with the data directory's files can approach it.
const MAX_CHUNK_SIZE: usize = 64 * 1024 * 1024;
/// The size of the length field that precedes each chunk, in bytes.
const LENGTH_FIELD_SIZE: usize = 4;

/// The input from which an archive is read. The trait exists so that the input can be a trait object.
pub(super) trait Source: Read + Seek {}

impl<T: Read + Seek> Source for T {}

/// The key and the authenticated prefix with which the chunks of one archive are encrypted.
pub(super) struct ChunkCipher {
    /// The archive's own key.
    pub(super) key: SealingKey,
    /// The unencrypted bytes before the first chunk, which every chunk authenticates.
    pub(super) prefix: Vec<u8>,
}

/// The position of a chunk in an archive.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    /// The offset from the start of the archive, in bytes.
    pub(super) offset: u64,
    /// The number of chunks before this one.
    number: u64,
}

/// Groups items into chunks, and writes them encrypted.
pub(super) struct ChunkWriter<W> {
    out: W,
    cipher: ChunkCipher,
    next: Position,
    /// The encoded items of the chunk that is being filled.
    items: Blob,
}

/// Reads and decrypts the chunks of an archive, in any order.
pub(super) struct ChunkReader<R> {
    pub(super) source: R,
    pub(super) cipher: ChunkCipher,
    /// The length of the whole archive, in bytes.
    pub(super) len: u64,
}

impl ChunkCipher {
    /// Returns the position of the archive's first chunk.
    pub(super) const fn first_position(&self) -> Position {
        Position { offset: self.prefix.len() as u64, number: 0 }
    }

    fn associated_data(&self, position: Position, is_last: bool) -> Vec<u8> {
        [&self.prefix[..], &position.number.to_le_bytes(), &[is_last.into()]].concat()
    }
}

impl Position {
    /// Returns the position of the next chunk, if the chunk at this position has `sealed_len` encrypted
    /// bytes.
    const fn after(self, sealed_len: usize) -> Self {
        Self { offset: self.offset + LENGTH_FIELD_SIZE as u64 + sealed_len as u64, number: self.number + 1 }
    }
}

impl<W: Write> ChunkWriter<W> {
    /// Writes the archive's prefix, and returns a writer for its content.
    pub(super) fn start(mut out: W, cipher: ChunkCipher) -> io::Result<Self> {
        out.write_all(&cipher.prefix)?;
        Ok(Self { out, next: cipher.first_position(), cipher, items: Blob::new() })
    }

    /// Adds an item. An item that starts a part also starts a new chunk, so that a reader can seek to the
    /// part.
    pub(super) fn add(&mut self, item: &ArchiveItem) -> io::Result<()> {
        if self.items.len() >= TARGET_CHUNK_SIZE || (starts_part(item) && !self.items.is_empty()) {
            let is_last = false;
            self.write_chunk(is_last)?;
        }
        self.items.extend(&strongroom_formats::write(item));
        Ok(())
    }

    /// Writes the remaining items as the last chunk.
    pub(super) fn finish(mut self) -> io::Result<()> {
        let is_last = true;
        self.write_chunk(is_last)
    }

    fn write_chunk(&mut self, is_last: bool) -> io::Result<()> {
        let sealed = self.cipher.key.seal(&self.cipher.associated_data(self.next, is_last), &self.items);
        self.items = Blob::new();
        self.next = self.next.after(sealed.len());

        if sealed.len() > MAX_CHUNK_SIZE || self.next.offset > MAX_ARCHIVE_SIZE as u64 {
            let message = format!(
                "a backup file can have at most {MAX_ARCHIVE_SIZE} bytes, and each file inside it at most \
                 {MAX_CHUNK_SIZE}"
            );
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
        }

        self.out.write_all(&(sealed.len() as u32).to_le_bytes())?;
        self.out.write_all(&sealed)
    }
}

impl<R: Read + Seek> ChunkReader<R> {
    /// Decrypts the chunk at `position`. Also returns the position of the next chunk, or `None` after the
    /// last chunk.
    pub(super) fn decrypt(&mut self, position: Position) -> Result<(Blob, Option<Position>), ClusterError> {
        let mut len = [0; LENGTH_FIELD_SIZE];
        self.source.seek(SeekFrom::Start(position.offset)).map_err(read_error)?;
        self.source.read_exact(&mut len).map_err(read_error)?;

        // The length isn't authenticated yet, so check it before allocating.
        let len = u32::from_le_bytes(len) as usize;
        let next = position.after(len);
        if len > MAX_CHUNK_SIZE || next.offset > self.len {
            return Err(modified_error());
        }

        let mut sealed = vec![0; len];
        self.source.read_exact(&mut sealed).map_err(read_error)?;

        let is_last = next.offset == self.len;
        let associated_data = self.cipher.associated_data(position, is_last);
        let plain = self.cipher.key.open(&associated_data, &sealed).map_err(|_| modified_error())?;
        Ok((plain, if is_last { None } else { Some(next) }))
    }

    /// Like [`Self::decrypt`], but also decodes the chunk's items.
    pub(super) fn read_chunk(
        &mut self,
        position: Position,
    ) -> Result<(Vec<ArchiveItem>, Option<Position>), ClusterError> {
        let (plain, next) = self.decrypt(position)?;
        Ok((read_items(&plain).map_err(|_| modified_error())?, next))
    }

    /// Returns the items of the part at `start`, without the item that starts the part. The iterator reads
    /// one chunk at a time. It ends where the next part starts, or after an error.
    pub(super) fn read_part(
        &mut self,
        start: Position,
    ) -> impl Iterator<Item = Result<ArchiveItem, ClusterError>> {
        let mut next_chunk = Some(start);
        let mut items = Vec::new().into_iter();
        let mut is_first_item = true;

        std::iter::from_fn(move || {
            loop {
                if let Some(item) = items.next() {
                    if std::mem::take(&mut is_first_item) {
                        continue;
                    }
                    return Some(Ok(item));
                }

                let (chunk, next) = match self.read_chunk(next_chunk.take()?) {
                    Ok(decoded) => decoded,
                    Err(error) => return Some(Err(error)),
                };
                items = chunk.into_iter();
                next_chunk = next;
            }
        })
        .take_while(|item| !item.as_ref().is_ok_and(starts_part))
    }
}

/// Returns whether `item` starts a new part of the archive, rather than belonging to the current part.
pub(super) const fn starts_part(item: &ArchiveItem) -> bool {
    !matches!(item, ArchiveItem::ClusterRecord(_) | ArchiveItem::ApiRecord(_) | ArchiveItem::NestedBytes(_))
}
