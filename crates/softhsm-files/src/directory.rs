//! The directory of one token. `docs/internals/softhsm-mode.md` lists its files.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use strongroom_model::{AttributeType, Attributes, Blob, hex};
use strongroom_os::files::{self as system, IfExists, PRIVATE, User};

use crate::header::OFFICER_KEY;
use crate::{Header, TokenError, database, files, homes, object_file};

/// The file with the attributes of the token itself.
pub const TOKEN_FILE: &str = "token.object";

/// Takes the place of [`TOKEN_FILE`] in a token that SoftHSM wrote, whose own files never change.
const HEADER_FILE: &str = "strongroom.token";
/// The attribute in that file with the label and the serial number that SoftHSM's header had then.
const REPLACED_HEADER: AttributeType = AttributeType::VALUE;
/// The attribute in that file with the flags that SoftHSM's header had then.
const REPLACED_FLAGS: AttributeType = AttributeType::VALUE_LEN;
/// The largest header or key, in bytes.
const MAX_SMALL_FILE: usize = 64 * 1024;

/// The directory of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenDirectory(PathBuf);

/// A value that only those know who can read a token's files.
#[derive(Clone, Debug)]
pub struct AccessSecret(Blob);

/// Who proves that it knows an [`AccessSecret`].
#[derive(Clone, Copy, Debug)]
pub enum Prover {
    /// A process that wants to use the token.
    Client = 0,
    /// The token's daemon.
    Daemon = 1,
}

impl TokenDirectory {
    /// Names a directory.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// Creates an empty directory among the tokens, and returns it with a new serial number. It becomes a
    /// token with [`Self::write_header`].
    pub fn create(tokens: &Path, umask: u32) -> io::Result<(Self, [u8; 16])> {
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;
        let digits = hex(&random);
        // Like SoftHSM's, its name is a UUID that ends with the serial number.
        let path = tokens.join([0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &digits[part]).join("-"));
        system::create_folder(&path, 0o777 & !umask)?;
        Ok((Self(path), std::array::from_fn(|at| digits.as_bytes()[16 + at])))
    }

    /// Returns the tokens in a directory, in the order of their slots. `unreadable` gets the errors of
    /// others.
    pub fn list(
        tokens: &Path,
        mut unreadable: impl FnMut(TokenError),
    ) -> Result<Vec<(Self, Header)>, TokenError> {
        let mut found = Vec::new();
        for directory in files::entries(tokens)?.into_iter().filter(|path| path.is_dir()).map(Self) {
            match directory.header() {
                Ok(header) => found.extend(header.map(|header| (directory, header))),
                Err(error) => unreadable(error),
            }
        }
        found.sort_by_cached_key(|(_, header)| header.slot());
        Ok(found)
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the file with the cluster's records.
    pub fn store(&self) -> PathBuf {
        self.file("strongroom.store")
    }

    /// Returns the file with the cluster's root key.
    pub fn key(&self) -> PathBuf {
        self.file("strongroom.key")
    }

    /// Returns the file with the changes to a token that SoftHSM wrote.
    pub fn overlay(&self) -> PathBuf {
        self.file("strongroom.changes")
    }

    /// Returns the file in which commit a2c6157c listed the objects that it had copied into the store.
    pub fn import_marker(&self) -> PathBuf {
        self.file("strongroom.imported")
    }

    /// Returns whether a token that SoftHSM wrote has a copy by commit a2c6157c, which needs no PIN.
    pub fn has_unprotected_copy(&self) -> bool {
        [self.import_marker(), self.key(), self.store()].iter().all(|file| file.exists())
    }

    /// Returns SoftHSM's files with the token and its objects.
    pub fn softhsm_files(&self) -> Vec<PathBuf> {
        let mut entries = files::entries(&self.0).unwrap_or_default();
        entries.retain(|path| {
            path.extension().is_some_and(|end| end == "object") || path.ends_with(database::FILE)
        });
        entries
    }

    /// Returns whether there is a token, which may be damaged or unreadable.
    pub fn has_token(&self) -> bool {
        [TOKEN_FILE, database::FILE].iter().any(|name| self.file(name).try_exists().unwrap_or(true))
    }

    /// Returns whether SoftHSM itself has written the token.
    pub fn is_of_softhsm(&self) -> bool {
        match self.own_attributes() {
            Ok(attributes) => attributes.is_some_and(|attributes| attributes.contains(OFFICER_KEY)),
            // The header is damaged, or SoftHSM is still writing it.
            Err(_) => !self.has_own_store(),
        }
    }

    /// Returns whether this process may change the token.
    pub fn is_writable(&self) -> bool {
        let store = [self.overlay(), self.store()].into_iter().find(|file| file.exists());
        system::is_writable(store.as_deref().unwrap_or(&self.0))
    }

    /// Returns the home directory of the token's daemon. It depends on the inode, so a copy of the token gets
    /// another daemon, and a move doesn't. A user who can't write has a daemon of their own. So does each
    /// user of a token that SoftHSM wrote, because its daemon learns the PIN.
    pub fn home(&self, slot: u64) -> io::Result<PathBuf> {
        let user = (!self.has_shared_daemon()).then(User::current);
        Ok(homes::choose(&homes::first_name(system::status(&self.0)?.identity, slot, user)))
    }

    /// Returns whether this process uses the daemon that serves all writers, and has the token's lock.
    pub fn has_shared_daemon(&self) -> bool {
        self.is_writable() && !self.is_of_softhsm()
    }

    /// Reads the header. Returns `None` if the directory has no token.
    pub fn header(&self) -> Result<Option<Header>, TokenError> {
        let Some(own) = self.own_header()? else { return Ok(None) };

        // A change is outdated once SoftHSM has initialized the token again, or another has replaced it.
        let changed = self.object(HEADER_FILE)?.filter(|changed| {
            changed.bytes(REPLACED_HEADER).is_none_or(|replaced| replaced == own.identity())
        });
        let changed = changed.unwrap_or_default();
        let Some(header) = Header::of(&changed) else { return Ok(Some(own)) };

        // The flags that SoftHSM has set or cleared since then have SoftHSM's values.
        let newer = changed.ulong(REPLACED_FLAGS).map_or(0, |replaced| replaced ^ own.flags);
        Ok(Some(Header { flags: (header.flags & !newer) | (own.flags & newer), ..header }))
    }

    /// Writes the header. [`TOKEN_FILE`] is written only if the token is known to be Strongroom's.
    pub fn write_header(&self, header: &Header) -> io::Result<()> {
        let own = self.own_attributes().map_err(io::Error::other)?.unwrap_or_default();
        if own.contains(OFFICER_KEY)
            && let Some(replaced) = Header::of(&own)
        {
            return self.replace_header(&replaced, header);
        }

        if self.has_token() && !self.has_own_store() {
            return Err(io::Error::other("its header is incomplete, and may be SoftHSM's"));
        }
        self.write_object(TOKEN_FILE, &header.attributes())
    }

    /// Hides the header of a token that SoftHSM wrote behind another one.
    fn replace_header(&self, replaced: &Header, header: &Header) -> io::Result<()> {
        if replaced == header {
            let path = self.file(HEADER_FILE);
            return if path.exists() { fs::remove_file(path) } else { Ok(()) };
        }

        let attributes = header.attributes().with(REPLACED_HEADER, replaced.identity());
        self.write_object(HEADER_FILE, &attributes.with(REPLACED_FLAGS, replaced.flags))
    }

    fn write_object(&self, name: &str, attributes: &Attributes) -> io::Result<()> {
        let path = self.file(name);
        let content = object_file::encode(attributes);

        // No header is shorter than the last. In place, the file keeps its owner and its mode.
        match File::options().write(true).open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.add_file(&path, &content),
            opened => opened?.write_all(&content),
        }
    }

    /// Creates or replaces one of the token's files, for the same users as the most private of
    /// SoftHSM's files, or else as the directory.
    pub fn add_file(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let draft = path.with_extension("new");
        // A killed process may have left one.
        let _ = fs::remove_file(&draft);
        let mut file = system::create(&draft, PRIVATE, IfExists::Fail)?;
        let readers = |path: &PathBuf| system::access(path).map_or(u32::MAX, |found| found.mode & 0o044);
        let model = self.softhsm_files().into_iter().min_by_key(readers);
        system::copy_access(model.as_deref().unwrap_or(&self.0), &file)?;
        file.write_all(content)
            .and_then(|()| fs::rename(&draft, path))
            .inspect_err(|_| _ = fs::remove_file(&draft))
    }

    /// Reads the root key.
    pub fn read_key(&self) -> Result<Blob, TokenError> {
        files::read(&self.key(), MAX_SMALL_FILE)
    }

    /// Returns the token's secret, if this process can read it.
    pub fn access_secret(&self) -> Option<AccessSecret> {
        let source = self.read_key().ok().or_else(|| self.officer_key())?;
        let secret = Sha256::new_with_prefix("strongroom token access").chain_update(&*source).finalize();
        Some(AccessSecret(Blob::from(&secret[..])))
    }

    /// Joins without a reallocation. Many of those fill one of glibc's caches of free chunks, and then a
    /// common client that reads memory after freeing it fails for some lengths of the path.
    fn file(&self, name: &str) -> PathBuf {
        let mut path = PathBuf::with_capacity(self.0.as_os_str().len() + 1 + name.len());
        path.extend([self.0.as_path(), Path::new(name)]);
        path
    }

    /// Returns whether Strongroom has created the token. Commit a2c6157c also gave SoftHSM's tokens a store.
    fn has_own_store(&self) -> bool {
        self.store().exists() && !self.import_marker().exists()
    }

    fn officer_key(&self) -> Option<Blob> {
        self.own_attributes().ok()??.bytes(OFFICER_KEY).map(Blob::from)
    }

    fn own_header(&self) -> Result<Option<Header>, TokenError> {
        let incomplete =
            || TokenError::damaged(&self.0)(format!("{TOKEN_FILE} lacks the label, serial number or flags"));
        self.own_attributes()?.map(|attributes| Header::of(&attributes).ok_or_else(incomplete)).transpose()
    }

    fn own_attributes(&self) -> Result<Option<Attributes>, TokenError> {
        let database = self.file(database::FILE);
        match self.object(TOKEN_FILE)? {
            None if database.exists() => {
                let own = database::read(&database)?.remove(&database::TOKEN);
                own.transpose().map_err(TokenError::damaged(&database))
            }
            attributes => Ok(attributes),
        }
    }

    fn object(&self, name: &str) -> Result<Option<Attributes>, TokenError> {
        files::read_object(&self.file(name), MAX_SMALL_FILE)
    }
}

impl AccessSecret {
    /// Returns this process's proof. It includes the user ID, which the kernel tells the peer, so no other
    /// user can replay it.
    pub fn prove(&self, prover: Prover) -> [u8; 32] {
        self.proof(prover, User::current().id().unwrap_or(0))
    }

    /// Checks the proof of a peer.
    pub fn verify(&self, prover: Prover, user: u32, proof: &[u8; 32]) -> bool {
        // Comparing hashes takes a time that reveals nothing about the proof.
        Sha256::digest(self.proof(prover, user)) == Sha256::digest(proof)
    }

    /// Returns whether a user needs no proof: root and this process's own user.
    pub fn is_exempt(user: u32) -> bool {
        user == 0 || Some(user) == User::current().id()
    }

    fn proof(&self, prover: Prover, user: u32) -> [u8; 32] {
        Sha256::new_with_prefix(&*self.0)
            .chain_update([prover as u8])
            .chain_update(user.to_be_bytes())
            .finalize()
            .into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_is_valid_for_one_token_user_and_prover() {
        let [secret, other] = [1, 2].map(|byte| AccessSecret(Blob::from([byte; 32])));
        let proof = secret.proof(Prover::Client, 1000);
        assert!(secret.verify(Prover::Client, 1000, &proof));
        assert!(!secret.verify(Prover::Client, 1001, &proof));
        assert!(!secret.verify(Prover::Daemon, 1000, &proof));
        assert!(!other.verify(Prover::Client, 1000, &proof));
    }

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
        assert!(matches!(&errors[..], [TokenError::Damaged { path, .. }] if path == damaged.path()));
    }

    const HEADER: Header = Header { label: [b'a'; 32], serial: [b'1'; 16], flags: 0b001 };

    fn header_of_softhsm(header: Header) -> Vec<u8> {
        object_file::encode(&header.attributes().with(OFFICER_KEY, vec![7; 72]))
    }

    #[test]
    fn incomplete_header_of_softhsm_is_not_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let token = TokenDirectory::new(folder.path());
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
        let folder = tempfile::tempdir().unwrap();
        let token = TokenDirectory::new(folder.path());
        fs::write(token.file(TOKEN_FILE), header_of_softhsm(HEADER)).unwrap();

        token.write_header(&Header { flags: 0b011, ..HEADER }).unwrap();
        fs::write(token.file(TOKEN_FILE), header_of_softhsm(Header { flags: 0b100, ..HEADER })).unwrap();
        assert_eq!(token.header().unwrap(), Some(Header { flags: 0b110, ..HEADER }));
    }
}
