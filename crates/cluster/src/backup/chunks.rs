//! The content of an image since format 5: chunks that are sealed one by one.
//!
//! ```text
//! length (4) | sealed items
//! ```
//!
//! A chunk's associated data are the image's fields before the content, the chunk's number, and whether it's
//! the last one. So no chunk can be moved, dropped or added (the STREAM construction: Hoang, Reyhanitabar,
//! Rogaway and Vizár, <https://eprint.iacr.org/2015/189>).

use std::io::{self, Read, Seek, SeekFrom, Write};

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::read_items;
use strongroom_formats::v2::ImageItem;
use strongroom_model::Blob;

use super::envelope::{MAX_IMAGE, changed, unreadable};
use crate::ClusterError;

/// The size at which a chunk takes no more items, in bytes.
pub(super) const CHUNK: usize = 256 * 1024;
/// The size of the largest chunk, in bytes. Only the item with the installation's files can approach it.
const MAX_CHUNK: usize = 64 * 1024 * 1024;

/// The bytes of an image.
pub(super) trait Source: Read + Seek {}

impl<T: Read + Seek> Source for T {}

/// The key of an image, and its fields before the content.
pub(super) struct ChunkKey {
    pub(super) key: SealingKey,
    pub(super) prefix: Vec<u8>,
}

/// The place of a chunk.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) offset: u64,
    number: u64,
}

pub(super) struct ChunkWriter<W> {
    out: W,
    key: ChunkKey,
    next: Position,
    items: Blob,
}

pub(super) struct ChunkReader<R> {
    pub(super) source: R,
    pub(super) key: ChunkKey,
    /// The length of the image.
    pub(super) len: u64,
}

impl ChunkKey {
    pub(super) const fn first(&self) -> Position {
        Position { offset: self.prefix.len() as u64, number: 0 }
    }

    fn associated(&self, at: Position, is_last: bool) -> Vec<u8> {
        [&self.prefix[..], &at.number.to_le_bytes(), &[is_last.into()]].concat()
    }
}

impl Position {
    const fn after(self, sealed_len: usize) -> Self {
        Self { offset: self.offset + 4 + sealed_len as u64, number: self.number + 1 }
    }
}

impl<W: Write> ChunkWriter<W> {
    pub(super) fn begin(mut out: W, key: ChunkKey) -> io::Result<Self> {
        out.write_all(&key.prefix)?;
        Ok(Self { out, next: key.first(), key, items: Blob::new() })
    }

    /// Adds an item. One that begins a part also begins a chunk, so that a reader can start there.
    pub(super) fn add(&mut self, item: &ImageItem) -> io::Result<()> {
        if self.items.len() >= CHUNK || (begins_part(item) && !self.items.is_empty()) {
            self.seal(false)?;
        }
        self.items.extend(&strongroom_formats::write(item));
        Ok(())
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        self.seal(true)
    }

    fn seal(&mut self, is_last: bool) -> io::Result<()> {
        let sealed = self.key.key.seal(&self.key.associated(self.next, is_last), &self.items);
        self.items = Blob::new();
        self.next = self.next.after(sealed.len());
        if sealed.len() > MAX_CHUNK || self.next.offset > MAX_IMAGE as u64 {
            let message =
                format!("an image has at most {MAX_IMAGE} bytes, and its files at most {MAX_CHUNK}");
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
        }
        self.out.write_all(&(sealed.len() as u32).to_le_bytes())?;
        self.out.write_all(&sealed)
    }
}

impl<R: Read + Seek> ChunkReader<R> {
    /// Decrypts a chunk. Also returns the place of the next one, unless it's the last.
    pub(super) fn decrypt(&mut self, at: Position) -> Result<(Blob, Option<Position>), ClusterError> {
        let mut len = [0; 4];
        self.source.seek(SeekFrom::Start(at.offset)).map_err(unreadable)?;
        self.source.read_exact(&mut len).map_err(unreadable)?;
        let len = u32::from_le_bytes(len) as usize;
        let next = at.after(len);
        if len > MAX_CHUNK || next.offset > self.len {
            return Err(changed());
        }
        let mut sealed = vec![0; len];
        self.source.read_exact(&mut sealed).map_err(unreadable)?;
        let is_last = next.offset == self.len;
        let plain = self.key.key.open(&self.key.associated(at, is_last), &sealed).map_err(|_| changed())?;
        Ok((plain, (!is_last).then_some(next)))
    }

    /// Does the same as [`Self::decrypt`], and decodes the items.
    pub(super) fn items(&mut self, at: Position) -> Result<(Vec<ImageItem>, Option<Position>), ClusterError> {
        let (plain, next) = self.decrypt(at)?;
        Ok((read_items(&plain).map_err(|_| changed())?, next))
    }

    /// Returns the items of the part that begins at a place, without the first. An error ends them.
    pub(super) fn part(&mut self, start: Position) -> impl Iterator<Item = Result<ImageItem, ClusterError>> {
        let mut next = Some(start);
        let chunks = std::iter::from_fn(move || {
            Some(self.items(next.take()?).map(|(items, following)| {
                next = following;
                items
            }))
        });
        let items = chunks.flat_map(|chunk| match chunk {
            Ok(items) => items.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        });
        let is_first = |index, item: &Result<_, _>| index == 0 && item.is_ok();
        let rest =
            items.enumerate().filter_map(move |(index, item)| (!is_first(index, &item)).then_some(item));
        rest.take_while(|item| !item.as_ref().is_ok_and(begins_part))
    }
}

pub(super) const fn begins_part(item: &ImageItem) -> bool {
    !matches!(item, ImageItem::ClusterRecord(_) | ImageItem::ApiRecord(_) | ImageItem::NestedBytes(_))
}
