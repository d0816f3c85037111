//! The directory that holds one token. `docs/reference/softhsm-mode.md` lists its files.
//!
//! There are two kinds of tokens. If Strongroom created the token, its objects are in Strongroom's own
//! database, the *store*. If SoftHSM wrote the token, Strongroom never modifies SoftHSM's files, and records
//! all changes in separate files. Both kinds have a [`Header`] with the label, the serial number and the
//! flags.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use strongroom_model::{AttributeType, Attributes, Blob, hex};
use strongroom_os::files::{self as os_files, IfExists, PRIVATE, User};

use crate::access_secret::AccessSecret;
use crate::error::{FormatError, TokenError};
use crate::header::{Header, OFFICER_KEY, TOKEN_FILE};
use crate::{database, files, homes, object_file};

/// The file that overrides the header of a token that SoftHSM wrote, so that [`TOKEN_FILE`] stays untouched.
const OVERRIDE_FILE: &str = "strongroom.token";
// `OVERRIDE_FILE` is an object file. It borrows two standard attribute types to record which header it
// overrides.
/// The attribute with the label and serial number of the overridden header.
const ORIGINAL_IDENTITY: AttributeType = AttributeType::VALUE;
/// The attribute with the flags of the overridden header.
const ORIGINAL_FLAGS: AttributeType = AttributeType::VALUE_LEN;
/// The maximum size of a header file or a key file, in bytes.
const MAX_SMALL_FILE_SIZE: usize = 64 * 1024;
/// The mode bits that let the group and other users read a file.
const GROUP_AND_OTHER_READ_BITS: u32 = 0o044;

/// The path of a token's directory, with methods to locate, read and write the token's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenDirectory(PathBuf);

impl TokenDirectory {
    /// Wraps the path of a token's directory, without checking that the directory exists.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// Creates an empty directory in `tokendir`, and returns it with a random serial number.
    ///
    /// The directory counts as a token only after [`Self::write_header`].
    pub fn create(tokendir: &Path, umask: u32) -> io::Result<(Self, [u8; 16])> {
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;

        // As in SoftHSM, the directory's name is a UUID whose last 16 digits are the serial number.
        let digits = hex(&random);
        let path = tokendir.join([0..8, 8..12, 12..16, 16..20, 20..32].map(|group| &digits[group]).join("-"));
        let serial = std::array::from_fn(|index| digits.as_bytes()[16 + index]);

        os_files::create_directory(&path, 0o777 & !umask)?;
        Ok((Self(path), serial))
    }

    /// Lists the tokens in `tokendir`, sorted by slot. Calls `on_error` for each token that can't be read.
    pub fn list(
        tokendir: &Path,
        mut on_error: impl FnMut(TokenError),
    ) -> Result<Vec<(Self, Header)>, TokenError> {
        let mut tokens = Vec::new();
        for directory in files::entries(tokendir)?.into_iter().filter(|path| path.is_dir()).map(Self) {
            match directory.header() {
                Ok(Some(header)) => tokens.push((directory, header)),
                Ok(None) => {}
                Err(error) => on_error(error),
            }
        }

        tokens.sort_by_cached_key(|(_, header)| header.slot());
        Ok(tokens)
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the path of the store, which holds the objects and users of a token that Strongroom created.
    pub fn store_path(&self) -> PathBuf {
        self.file("strongroom.store")
    }

    /// Returns the path of the root key that encrypts the store.
    pub fn key_path(&self) -> PathBuf {
        self.file("strongroom.key")
    }

    /// Returns the path of the overlay, which holds Strongroom's changes to a token that SoftHSM wrote.
    pub fn overlay_path(&self) -> PathBuf {
        self.file("strongroom.changes")
    }

    /// Returns the path of the file that lists which of SoftHSM's objects are in an
    /// [unprotected copy](Self::has_unprotected_copy).
    pub fn import_marker(&self) -> PathBuf {
        self.file("strongroom.imported")
    }

    /// Returns whether a token that SoftHSM wrote has a copy that can be read without the PIN.
    ///
    /// An earlier version of Strongroom (commit a2c6157c) copied such tokens into a store, and saved the
    /// store's root key unencrypted.
    pub fn has_unprotected_copy(&self) -> bool {
        [self.import_marker(), self.key_path(), self.store_path()].iter().all(|file| file.exists())
    }

    /// Returns the paths of the files in SoftHSM's formats: the object files and the database.
    pub fn softhsm_files(&self) -> Vec<PathBuf> {
        let mut entries = files::entries(&self.0).unwrap_or_default();
        entries.retain(|path| object_file::has_extension(path) || path.ends_with(database::FILE));
        entries
    }

    /// Returns whether the directory contains a token, even a corrupt or unreadable one. If that can't be
    /// determined, the result is true.
    pub fn has_token(&self) -> bool {
        [TOKEN_FILE, database::FILE].iter().any(|name| self.file(name).try_exists().unwrap_or(true))
    }

    /// Returns whether the token was written by SoftHSM rather than created by Strongroom.
    pub fn is_written_by_softhsm(&self) -> bool {
        match self.read_token_attributes() {
            // Only SoftHSM stores a key that is encrypted with the SO PIN.
            Ok(attributes) => attributes.is_some_and(|attributes| attributes.contains(OFFICER_KEY)),
            // The header is corrupt, or SoftHSM is still writing it, so decide by the other files.
            Err(_) => !self.has_strongroom_store(),
        }
    }

    /// Returns whether this process has permission to modify the token.
    pub fn is_writable(&self) -> bool {
        let data_file = [self.overlay_path(), self.store_path()].into_iter().find(|file| file.exists());
        os_files::is_writable(data_file.as_deref().unwrap_or(&self.0))
    }

    /// Returns the data directory (the directory with the sockets) of the daemon that serves the token to
    /// this process.
    ///
    /// The name depends on the inode of the token's directory, so a copied token gets a new daemon, and a
    /// moved token keeps its daemon.
    pub fn home(&self, slot: u64) -> io::Result<PathBuf> {
        let sole_user = if self.has_shared_daemon() { None } else { Some(User::current()) };
        let identity = os_files::status(&self.0)?.identity;
        Ok(homes::choose(&homes::preferred_path(identity, slot, sole_user)))
    }

    /// Returns whether this process uses the token's *shared* daemon, which locks the token and serves all
    /// users who have write access.
    ///
    /// A user without write access gets a separate daemon. So does every user of a token that SoftHSM wrote,
    /// because the daemon of such a token learns the PIN, which another user must not see.
    pub fn has_shared_daemon(&self) -> bool {
        self.is_writable() && !self.is_written_by_softhsm()
    }

    /// Reads the token's header. For a token that SoftHSM wrote, this includes Strongroom's changes to the
    /// header.
    ///
    /// Returns `None` if the directory contains no token.
    pub fn header(&self) -> Result<Option<Header>, TokenError> {
        let Some(base) = self.read_base_header()? else { return Ok(None) };
        let Some(overrides) = self.read_object(OVERRIDE_FILE)? else { return Ok(Some(base)) };

        // Ignore the override if it's outdated, because SoftHSM has reinitialized the token or another token
        // has replaced it.
        if overrides.bytes(ORIGINAL_IDENTITY).is_some_and(|original| original != base.identity()) {
            return Ok(Some(base));
        }
        let Some(header) = Header::from_attributes(&overrides) else { return Ok(Some(base)) };

        // A flag that SoftHSM has set or cleared after the override was written keeps SoftHSM's value.
        let changed_by_softhsm = overrides.ulong(ORIGINAL_FLAGS).map_or(0, |original| original ^ base.flags);
        let flags = (header.flags & !changed_by_softhsm) | (base.flags & changed_by_softhsm);
        Ok(Some(Header { flags, ..header }))
    }

    /// Writes the token's header. For a token that SoftHSM wrote, the header goes into a separate override
    /// file. [`TOKEN_FILE`] is modified only if Strongroom is known to have created the token.
    pub fn write_header(&self, header: &Header) -> io::Result<()> {
        let attributes = self.read_token_attributes().map_err(io::Error::other)?.unwrap_or_default();
        if attributes.contains(OFFICER_KEY)
            && let Some(original) = Header::from_attributes(&attributes)
        {
            return self.override_header(&original, header);
        }

        if self.has_token() && !self.has_strongroom_store() {
            return Err(io::Error::other("its header is incomplete, and may be SoftHSM's"));
        }
        self.write_header_file(TOKEN_FILE, &header.to_attributes())
    }

    /// Atomically creates or replaces one of the token's files.
    ///
    /// The file gets the owner and permissions of the least readable of [`Self::softhsm_files`], so that it
    /// exposes no more than they do. If there are no such files, it gets those of the directory.
    pub fn write_atomically(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let temporary = path.with_extension("new");
        // Remove the temporary file that a killed process may have left behind. Normally there is none.
        let _ = fs::remove_file(&temporary);
        let mut file = os_files::create(&temporary, PRIVATE, IfExists::Fail)?;

        let least_readable = self.softhsm_files().into_iter().min_by_key(|path| shared_read_bits(path));
        os_files::copy_access(least_readable.as_deref().unwrap_or(&self.0), &file)?;

        let result = file.write_all(content).and_then(|()| fs::rename(&temporary, path));
        if result.is_err() {
            let _ = fs::remove_file(&temporary);
        }
        result
    }

    /// Reads the root key that encrypts the store.
    pub fn read_key(&self) -> Result<Blob, TokenError> {
        files::read(&self.key_path(), MAX_SMALL_FILE_SIZE)
    }

    /// Returns the secret that proves read access to the token, or `None` if this process has no such access.
    pub fn access_secret(&self) -> Option<AccessSecret> {
        // A token that SoftHSM wrote normally has no root key, so its encrypted token key is used instead.
        let stored_key = self.read_key().ok().or_else(|| self.read_officer_key())?;
        Some(AccessSecret::derive(&stored_key))
    }

    /// Returns the path of a file in the directory.
    ///
    /// Unlike `Path::join`, this never reallocates, which works around a use-after-free bug in a common
    /// client of the module. Many reallocations would fill one of glibc's caches of free chunks, and that
    /// client would then fail for some path lengths.
    fn file(&self, name: &str) -> PathBuf {
        let mut path = PathBuf::with_capacity(self.0.as_os_str().len() + 1 + name.len());
        path.extend([self.0.as_path(), Path::new(name)]);
        path
    }

    /// Returns whether the directory has the store of a token that Strongroom created. The store of an
    /// [unprotected copy](Self::has_unprotected_copy) doesn't count, because SoftHSM wrote that token.
    fn has_strongroom_store(&self) -> bool {
        self.store_path().exists() && !self.import_marker().exists()
    }

    /// Records that `header` replaces SoftHSM's `original` header, or removes the override if both are equal.
    fn override_header(&self, original: &Header, header: &Header) -> io::Result<()> {
        if original == header {
            let path = self.file(OVERRIDE_FILE);
            return if path.exists() { fs::remove_file(path) } else { Ok(()) };
        }

        let attributes = header
            .to_attributes()
            .with(ORIGINAL_IDENTITY, original.identity())
            .with(ORIGINAL_FLAGS, original.flags);
        self.write_header_file(OVERRIDE_FILE, &attributes)
    }

    fn write_header_file(&self, name: &str, attributes: &Attributes) -> io::Result<()> {
        let path = self.file(name);
        let content = object_file::encode(attributes);

        // An existing file is overwritten in place, so that it keeps its owner and mode. Truncating is
        // unnecessary, because the header's attributes have fixed lengths, and are never removed.
        match File::options().write(true).open(&path) {
            Ok(mut file) => file.write_all(&content),
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.write_atomically(&path, &content),
            Err(error) => Err(error),
        }
    }

    fn read_officer_key(&self) -> Option<Blob> {
        let attributes = self.read_token_attributes().ok().flatten()?;
        attributes.bytes(OFFICER_KEY).map(Blob::from)
    }

    /// Reads the header without applying [`OVERRIDE_FILE`].
    fn read_base_header(&self) -> Result<Option<Header>, TokenError> {
        let Some(attributes) = self.read_token_attributes()? else { return Ok(None) };

        match Header::from_attributes(&attributes) {
            Some(header) => Ok(Some(header)),
            None => Err(TokenError::corrupt(&self.0, FormatError::IncompleteHeader)),
        }
    }

    /// Reads the attributes of the token itself, from [`TOKEN_FILE`] or else from the database.
    fn read_token_attributes(&self) -> Result<Option<Attributes>, TokenError> {
        let database = self.file(database::FILE);
        match self.read_object(TOKEN_FILE)? {
            None if database.exists() => {
                let object = database::read(&database)?.remove(&database::TOKEN_OBJECT_ID);
                object.transpose().map_err(|problem| TokenError::corrupt(&database, problem))
            }
            attributes => Ok(attributes),
        }
    }

    fn read_object(&self, name: &str) -> Result<Option<Attributes>, TokenError> {
        files::read_object(&self.file(name), MAX_SMALL_FILE_SIZE)
    }
}

/// Returns the mode bits that let the group and other users read a file, or `u32::MAX` if they are unknown.
fn shared_read_bits(path: &Path) -> u32 {
    os_files::access(path).map_or(u32::MAX, |access| access.mode & GROUP_AND_OTHER_READ_BITS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_skips_unfinished_tokens_and_reports_damaged_ones() {
        let tokens = tempfile::tempdir().unwrap();
        let [(whole, serial), (damaged, _), _] =
            [(); 3].map(|()| TokenDirectory::create(tokens.path(), 0o077).unwrap());
        let header = Header { label: [b'a'; 32], serial, flags: 1 };
        whole.write_header(&header).unwrap();
        fs::write(damaged.path().join(TOKEN_FILE), "").unwrap();
        let mut errors = Vec::new();
        assert_eq!(
            TokenDirectory::list(tokens.path(), |error| errors.push(error)).unwrap(),
            [(whole, header)]
        );
        assert!(matches!(&errors[..], [TokenError::Corrupt { path, .. }] if path == damaged.path()));
    }

    const HEADER: Header = Header { label: [b'a'; 32], serial: [b'1'; 16], flags: 0b001 };

    fn header_of_softhsm(header: Header) -> Vec<u8> {
        object_file::encode(&header.to_attributes().with(OFFICER_KEY, vec![7; 72]))
    }

    #[test]
    fn incomplete_header_of_softhsm_is_not_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let token = TokenDirectory::new(directory.path());
        let whole = header_of_softhsm(HEADER);

        for len in 0..whole.len() {
            let mut file = File::create(token.file(TOKEN_FILE)).unwrap();
            file.write_all(&whole[..len]).unwrap();
            file.set_modified(std::time::UNIX_EPOCH).unwrap();

            assert!(token.write_header(&Header { flags: 0, ..HEADER }).is_err(), "{len} bytes");
            assert_eq!(fs::read(token.file(TOKEN_FILE)).unwrap(), whole[..len]);
        }
    }

    #[test]
    fn changed_header_does_not_hide_later_flags_of_softhsm() {
        let directory = tempfile::tempdir().unwrap();
        let token = TokenDirectory::new(directory.path());
        fs::write(token.file(TOKEN_FILE), header_of_softhsm(HEADER)).unwrap();

        token.write_header(&Header { flags: 0b011, ..HEADER }).unwrap();
        fs::write(token.file(TOKEN_FILE), header_of_softhsm(Header { flags: 0b100, ..HEADER })).unwrap();
        assert_eq!(token.header().unwrap(), Some(Header { flags: 0b110, ..HEADER }));
    }
}
