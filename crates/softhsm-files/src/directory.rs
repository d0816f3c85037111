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
        self.officer_key().is_some()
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
        Ok(Some(changed.as_ref().and_then(Header::of).unwrap_or(own)))
    }

    /// Writes the header.
    pub fn write_header(&self, header: &Header) -> io::Result<()> {
        let of_softhsm = self.own_header().ok().flatten().filter(|_| self.is_of_softhsm());
        let path = self.file(if of_softhsm.is_some() { HEADER_FILE } else { TOKEN_FILE });
        let content = match of_softhsm {
            Some(own) if own == *header => return if path.exists() { fs::remove_file(path) } else { Ok(()) },
            Some(own) => object_file::encode(&header.attributes().with(REPLACED_HEADER, own.identity())),
            None => object_file::encode(&header.attributes()),
        };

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
            None if database.exists() => Ok(database::read(&database)?.remove(&database::TOKEN)),
            attributes => Ok(attributes),
        }
    }

    fn object(&self, name: &str) -> Result<Option<Attributes>, TokenError> {
        let path = self.file(name);
        match files::read(&path, MAX_SMALL_FILE) {
            Err(TokenError::Io { error, .. }) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            content => object_file::decode(&content?).map(Some).map_err(TokenError::damaged(&path)),
        }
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
}
