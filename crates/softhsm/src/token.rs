//! Loads a SoftHSM token from its directory, and decrypts its objects with the user PIN.
//!
//! The attributes of private objects are encrypted with the *token key*. The token stores that key twice:
//! encrypted with the user PIN, and encrypted with the PIN of the security officer (SO).

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use strongroom_model::{AttributeType as A, Attributes, Blob, Role, Shape, Value};
use strongroom_softhsm_files::header::{self, LABEL, OFFICER_KEY, SERIAL, USER_KEY};
use strongroom_softhsm_files::{
    FormatError, TOKEN_FILE, TokenDirectory, TokenError, database, files, object_file,
};

use crate::token_key::{SealedKey, TokenKey};

/// The file with a counter that SoftHSM increments when it creates or deletes objects.
const GENERATION_FILE: &str = "generation";
/// The maximum size of an object file, in bytes.
const MAX_OBJECT_FILE_SIZE: usize = 64 * 1024 * 1024;
/// The length of an unencrypted `CK_DATE`, which is `YYYYMMDD`.
const PLAIN_DATE_LEN: usize = 8;

/// A snapshot of a SoftHSM token, whose private objects are still encrypted.
pub struct Token {
    path: PathBuf,
    label: String,
    serial: String,
    /// The token key, encrypted with the SO PIN.
    officer_key: SealedKey,
    /// The token key, encrypted with the user PIN. `None` if no user PIN has been set.
    user_key: Option<SealedKey>,
    /// The stored attributes of each object, by [`Object::name`].
    pub(crate) objects: BTreeMap<String, Attributes>,
    /// The errors of the objects that are corrupt or that the current user may not read, by [`Object::name`].
    unreadable: BTreeMap<String, TokenError>,
}

/// The result of reading each object of a token, by [`Object::name`].
type ReadResults = BTreeMap<String, Result<Attributes, TokenError>>;

/// A decrypted object of a token.
#[derive(Debug)]
pub struct Object {
    /// The name of the object's file, or the object's ID in the database.
    pub name: String,
    /// The attributes. They are empty if the object is corrupt, or if SoftHSM was interrupted while it
    /// created the object.
    pub attributes: Attributes,
    /// How the object is corrupt, or `None` if it's intact.
    pub corruption: Option<FormatError>,
}

/// The result of reading all tokens in a directory.
#[derive(Debug, Default)]
pub struct Tokens {
    /// The readable tokens, sorted by slot.
    pub tokens: Vec<Token>,
    /// An error for each token that couldn't be read.
    pub unreadable: Vec<TokenError>,
}

/// Reads all tokens in a directory. The directory is either the `directories.tokendir` of `softhsm2.conf`, or
/// the directory of a single token.
///
/// # Errors
///
/// Fails if the directory can't be read or contains no token.
pub fn read(directory: &Path) -> Result<Tokens, TokenError> {
    if let Some(token) = Token::read(directory)? {
        return Ok(Tokens { tokens: vec![token], unreadable: Vec::new() });
    }

    let mut tokens = Vec::new();
    let mut unreadable = Vec::new();
    for path in files::entries(directory)?.into_iter().filter(|path| path.is_dir()) {
        match Token::read(&path) {
            Ok(Some(token)) => tokens.push(token),
            Ok(None) => {}
            Err(error) => unreadable.push(error),
        }
    }
    if tokens.is_empty() && unreadable.is_empty() {
        return Err(TokenError::NoToken(directory.to_owned()));
    }

    tokens.sort_by_key(|token| header::slot_from_serial(&token.serial));
    Ok(Tokens { tokens, unreadable })
}

impl Token {
    /// Reads the token in a directory. Returns `None` if the directory contains no token.
    ///
    /// If SoftHSM creates or deletes objects during the read, the read is retried for up to a second.
    pub fn read(path: &Path) -> Result<Option<Self>, TokenError> {
        files::retry_while_in_use(|| {
            let generation = read_generation(path)?;
            let token = Self::read_once(path)?;

            if read_generation(path)? != generation {
                return Err(TokenError::InUse(path.to_owned()));
            }
            Ok(token)
        })
    }

    /// Returns the token's label, without padding.
    pub fn label(&self) -> &str {
        &self.label
    }

    /// Returns the token's serial number, as hexadecimal digits.
    pub fn serial(&self) -> &str {
        &self.serial
    }

    /// Returns the path of the token's directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a checksum of the label, the serial number and the encrypted objects, for detecting changes.
    ///
    /// Another build of Strongroom may compute a different checksum for the same token.
    pub fn checksum(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        (&self.label, &self.serial, &self.objects).hash(&mut hasher);
        hasher.finish()
    }

    /// Returns whether `pin` is the token's user PIN.
    pub fn is_user_pin(&self, pin: &[u8]) -> bool {
        self.user_key.as_ref().is_some_and(|key| key.open(pin).is_some())
    }

    /// Returns whether `pin` is the token's SO PIN.
    pub fn is_officer_pin(&self, pin: &[u8]) -> bool {
        self.officer_key.open(pin).is_some()
    }

    /// Decrypts the token with the user PIN, and returns all objects, including the corrupt ones.
    ///
    /// # Errors
    ///
    /// Returns [`TokenError::NoPin`] or [`TokenError::WrongPin`] if the token can't be unlocked, and
    /// [`TokenError::UnreadableObject`] if an object is unreadable for a reason other than corruption.
    pub fn open(&self, pin: &[u8]) -> Result<Vec<Object>, TokenError> {
        let sealed_key = self.user_key.as_ref().ok_or_else(|| TokenError::NoPin(self.label.clone()))?;
        let key = sealed_key.open(pin).ok_or_else(|| TokenError::WrongPin(self.label.clone()))?;

        let mut objects = Vec::new();
        for (name, attributes) in &self.objects {
            objects.push(match decrypt_object(&key, attributes) {
                Ok(attributes) => Object { name: name.clone(), attributes, corruption: None },
                Err(problem) => Object::corrupt(name, problem),
            });
        }

        for (name, error) in &self.unreadable {
            match error {
                TokenError::Corrupt { problem, .. } => objects.push(Object::corrupt(name, problem.clone())),
                error => return Err(TokenError::UnreadableObject(error.to_string())),
            }
        }
        Ok(objects)
    }

    /// Returns the names of the objects that can't be read.
    pub fn unreadable(&self) -> impl Iterator<Item = &str> {
        self.unreadable.keys().map(String::as_str)
    }

    /// Returns the token key as encrypted with a role's PIN, or `None` if the role has no PIN.
    pub(crate) fn sealed_key(&self, role: Role) -> Option<&SealedKey> {
        if role == Role::Admin { Some(&self.officer_key) } else { self.user_key.as_ref() }
    }

    /// Returns the bytes of [`Self::sealed_key`], which are empty if the role has no PIN.
    pub(crate) fn sealed_key_bytes(&self, role: Role) -> &[u8] {
        self.sealed_key(role).map_or(&[], |key| &key.0)
    }

    /// Detects the token's storage format, and reads the token without checking for concurrent changes.
    fn read_once(path: &Path) -> Result<Option<Self>, TokenError> {
        let mut entries = files::entries(path)?;

        let database = path.join(database::FILE);
        if entries.contains(&database) {
            if entries.contains(&path.join(TOKEN_FILE)) {
                return Err(TokenError::TwoFormats(path.to_owned()));
            }
            return Self::from_database(path, &database).map(Some);
        }

        entries.retain(|entry| object_file::has_extension(entry));
        if entries.is_empty() {
            return Ok(None);
        }
        Self::from_files(path, &entries).map(Some)
    }

    fn from_files(path: &Path, object_files: &[PathBuf]) -> Result<Self, TokenError> {
        let mut objects = ReadResults::new();
        for file in object_files {
            let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
            match read_object(file).transpose() {
                // Fail the whole read, so that the caller retries it. Any other error affects only this
                // object.
                Some(Err(error @ TokenError::InUse(_))) => return Err(error),
                Some(result) => _ = objects.insert(name, result),
                // SoftHSM has deleted the object since the directory was listed.
                None => {}
            }
        }

        let Some(token_object) = objects.remove(TOKEN_FILE) else {
            return Err(TokenError::corrupt(path, FormatError::MissingTokenFile));
        };
        Self::new(path, &path.join(TOKEN_FILE), &token_object?, objects)
    }

    fn from_database(path: &Path, database: &Path) -> Result<Self, TokenError> {
        let mut objects = ReadResults::new();
        for (id, result) in database::read(database)? {
            objects.insert(id.to_string(), result.map_err(|problem| TokenError::corrupt(database, problem)));
        }

        let Some(token_object) = objects.remove(&database::TOKEN_OBJECT_ID.to_string()) else {
            return Err(TokenError::corrupt(database, FormatError::MissingTokenObject));
        };
        Self::new(path, database, &token_object?, objects)
    }

    /// Builds a token from its objects and its own `attributes`, which were read from `header_file`.
    fn new(
        path: &Path,
        header_file: &Path,
        attributes: &Attributes,
        objects: ReadResults,
    ) -> Result<Self, TokenError> {
        // A token that Strongroom created has a similar header, but no encrypted token key.
        if attributes.bytes(OFFICER_KEY).is_none() && TokenDirectory::new(path).store_path().exists() {
            return Err(TokenError::CreatedByStrongroom(path.to_owned()));
        }

        let mut token = Self::without_objects(path, attributes)
            .map_err(|problem| TokenError::corrupt(header_file, problem))?;

        for (name, result) in objects {
            match result {
                Ok(object) => _ = token.objects.insert(name, object),
                Err(error) => _ = token.unreadable.insert(name, error),
            }
        }
        Ok(token)
    }

    /// Parses the attributes of the token itself.
    fn without_objects(path: &Path, attributes: &Attributes) -> Result<Self, FormatError> {
        use FormatError::InvalidTokenAttribute;

        let user_key = match attributes.bytes(USER_KEY) {
            Some(bytes) => Some(SealedKey::new(bytes).ok_or(InvalidTokenAttribute("key for the user"))?),
            None => None,
        };
        let label = attributes.bytes(LABEL).ok_or(InvalidTokenAttribute("label"))?;
        let serial = attributes.bytes(SERIAL).ok_or(InvalidTokenAttribute("serial number"))?;
        let officer_key = attributes
            .bytes(OFFICER_KEY)
            .and_then(SealedKey::new)
            .ok_or(InvalidTokenAttribute("key for the officer"))?;

        Ok(Self {
            path: path.to_owned(),
            label: header::text(label),
            serial: header::text(serial),
            officer_key,
            user_key,
            objects: BTreeMap::new(),
            unreadable: BTreeMap::new(),
        })
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} with {} objects", self.label, self.objects.len())
    }
}

impl Object {
    fn corrupt(name: &str, problem: FormatError) -> Self {
        Self { name: name.to_owned(), attributes: Attributes::new(), corruption: Some(problem) }
    }
}

/// Reads a token's [`GENERATION_FILE`]. Returns `None` if the file is unreadable or missing, as it is with
/// the database backend and with older versions of SoftHSM.
fn read_generation(token_directory: &Path) -> Result<Option<Blob>, TokenError> {
    match files::read(&token_directory.join(GENERATION_FILE), size_of::<u64>()) {
        Err(error @ TokenError::InUse(_)) => Err(error),
        result => Ok(result.ok()),
    }
}

fn read_object(file: &Path) -> Result<Option<Attributes>, TokenError> {
    // SoftHSM locks an object's `.lock` file while it changes several attributes. Hold a shared lock on that
    // file during the read, so as not to see a half-finished change. Errors other than a held lock are
    // ignored, because SoftHSM can also read the object without the lock file.
    let lock = files::open_if_exists(&file.with_extension("lock"));
    if let Err(error @ TokenError::InUse(_)) = lock {
        return Err(error);
    }

    files::read_object(file, MAX_OBJECT_FILE_SIZE)
}

/// Returns whether an object is private. Like SoftHSM, this treats a missing `CKA_PRIVATE` as true.
pub(crate) fn is_private(attributes: &Attributes) -> bool {
    attributes.bool(A::PRIVATE).unwrap_or(true)
}

/// Returns an object's attributes in plaintext. Only private objects have encrypted values.
pub(crate) fn decrypt_object(key: &TokenKey, attributes: &Attributes) -> Result<Attributes, FormatError> {
    if !is_private(attributes) {
        return Ok(attributes.clone());
    }

    attributes
        .iter()
        .map(|(attribute, value)| Ok((attribute, decrypt_value(key, attribute, value)?)))
        .collect()
}

fn decrypt_value(key: &TokenKey, attribute: A, value: &Value) -> Result<Value, FormatError> {
    match value {
        Value::Bytes(bytes) if is_encrypted(attribute, bytes) => {
            key.open(bytes).map(Value::Bytes).ok_or(FormatError::Undecryptable(attribute))
        }
        _ => Ok(value.clone()),
    }
}

/// Returns whether a byte string in a private object is encrypted. SoftHSM stores empty values and most dates
/// in plaintext.
fn is_encrypted(attribute: A, value: &Blob) -> bool {
    let is_plain_date = attribute.shape() == Some(Shape::Date) && value.len() == PLAIN_DATE_LEN;
    !value.is_empty() && !is_plain_date
}

#[cfg(test)]
mod tests {
    use std::fs;

    use strongroom_softhsm_files::object_file::encode;

    use super::*;
    use crate::token_key::tests::{encrypt, seal};

    const KEY: [u8; 32] = [9; 32];

    /// Writes a token with these objects.
    fn write(directory: &Path, objects: &[(&str, Vec<u8>)]) {
        let own = Attributes::new()
            .with(LABEL, format!("{:32}", "T\u{f6}ken").into_bytes())
            .with(SERIAL, &b"0123456789abcdef"[..])
            .with(OFFICER_KEY, seal(b"5678", &KEY))
            .with(USER_KEY, seal(b"1234", &KEY));
        fs::create_dir_all(directory).unwrap();
        fs::write(directory.join(TOKEN_FILE), encode(&own)).unwrap();
        for (name, content) in objects {
            fs::write(directory.join(name), content).unwrap();
            // Backdate the file, because the reader retries a fresh, incomplete file for a second.
            let file = fs::File::options().write(true).open(directory.join(name)).unwrap();
            file.set_modified(std::time::UNIX_EPOCH).unwrap();
        }
    }

    fn object(private: bool) -> Attributes {
        Attributes::new().with(A::CLASS, 0).with(A::PRIVATE, private)
    }

    #[test]
    fn private_objects_are_decrypted_and_others_left_as_they_are() {
        let directory = tempfile::tempdir().unwrap();
        let private = object(true)
            .with(A::LABEL, encrypt(&KEY, b"secret"))
            .with(A::ID, Vec::new())
            .with(A::START_DATE, &b"20260102"[..]);
        let public = object(false).with(A::LABEL, &b"known"[..]);
        write(
            &directory.path().join("t"),
            &[("a.object", encode(&private)), ("b.object", encode(&public)), ("c.object", Vec::new())],
        );

        let tokens = read(directory.path()).unwrap().tokens;
        assert_eq!(
            (tokens.len(), tokens[0].label(), tokens[0].serial()),
            (1, "T\u{f6}ken", "0123456789abcdef")
        );
        assert!(tokens[0].is_officer_pin(b"5678") && !tokens[0].is_officer_pin(b"1234"));
        let objects = tokens[0].open(b"1234").unwrap();
        let names: Vec<&str> = objects.iter().map(|object| object.name.as_str()).collect();
        assert_eq!(names, ["a.object", "b.object", "c.object"]);
        assert_eq!(objects[0].attributes, private.with(A::LABEL, &b"secret"[..]));
        assert_eq!(objects[1].attributes, public);
        assert!(objects[2].attributes.is_empty());

        // The token's own directory is accepted, too.
        assert_eq!(read(&directory.path().join("t")).unwrap().tokens.len(), 1);
    }

    #[test]
    fn damaged_objects_are_reported_beside_the_others() {
        let directory = tempfile::tempdir().unwrap();
        let whole = encode(&object(false).with(A::LABEL, &b"known"[..]));
        let undecryptable = encode(&object(true).with(A::LABEL, vec![1; 40]));
        let cut = whole[..whole.len() - 1].to_vec();
        write(directory.path(), &[("a.object", undecryptable), ("b.object", whole), ("c.object", cut)]);

        let token = read(directory.path()).unwrap().tokens.remove(0);
        assert!(token.unreadable().eq(["c.object"]));
        let objects = token.open(b"1234").unwrap();
        let problems: Vec<_> =
            objects.iter().map(|object| object.corruption.as_ref().map(ToString::to_string)).collect();
        assert_eq!(
            problems,
            [Some("its CKA_LABEL can't be decrypted".into()), None, Some("it's truncated".into())]
        );
    }

    #[test]
    fn token_without_a_usable_header_is_refused() {
        let cut = encode(&object(false))[..20].to_vec();
        for (objects, problem) in [
            (vec![("token.object", cut)], "token.object is damaged: it's truncated"),
            (vec![("token.object", encode(&object(false)))], "the token's label is missing"),
            (vec![("sqlite3.db", Vec::new())], "both a database and object files"),
        ] {
            let directory = tempfile::tempdir().unwrap();
            write(&directory.path().join("t"), &objects);
            write(&directory.path().join("whole"), &[]);
            let found = read(directory.path()).unwrap();
            assert_eq!((found.tokens.len(), found.unreadable.len()), (1, 1));
            let refused = found.unreadable[0].to_string();
            assert!(refused.contains(problem), "{refused}");
        }

        let directory = tempfile::tempdir().unwrap();
        assert!(matches!(read(directory.path()), Err(TokenError::NoToken(_))));
        assert!(matches!(read(&directory.path().join("absent")), Err(TokenError::Io { .. })));
        write(directory.path(), &[("a.object", encode(&object(false)))]);
        let token = read(directory.path()).unwrap().tokens.remove(0);
        assert!(matches!(token.open(b"4321"), Err(TokenError::WrongPin(_))));
        fs::remove_file(directory.path().join(TOKEN_FILE)).unwrap();
        assert!(matches!(read(directory.path()), Err(TokenError::Corrupt { .. })));
    }
}
