//! Tokens and their objects.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use strongroom_model::{AttributeType as A, Attributes, Blob, Role, Shape, Value};
use strongroom_softhsm_files::header::{self, LABEL, OFFICER_KEY, SERIAL, USER_KEY};
use strongroom_softhsm_files::{TOKEN_FILE, TokenDirectory, TokenError, database, files, object_file};

use crate::sealed::{SealedKey, TokenKey};

/// The file with a number that grows when objects are created or deleted.
const GENERATION_FILE: &str = "generation";
/// The greatest size of an object file, in bytes.
const MAX_OBJECT_FILE: usize = 64 * 1024 * 1024;

/// A token, whose private objects are still encrypted.
pub struct Token {
    path: PathBuf,
    label: String,
    serial: String,
    officer_key: SealedKey,
    user_key: Option<SealedKey>,
    pub(crate) objects: BTreeMap<String, Attributes>,
}

/// An object of a token, decrypted.
#[derive(Debug)]
pub struct Object {
    /// The name of its file, or its number in the database.
    pub name: String,
    /// Its attributes. There are none if SoftHSM was interrupted while it created the object.
    pub attributes: Attributes,
}

/// The tokens in a directory.
#[derive(Debug, Default)]
pub struct Tokens {
    /// The tokens that were read completely, in the order of their slots.
    pub tokens: Vec<Token>,
    /// Why each of the others wasn't.
    pub unreadable: Vec<TokenError>,
}

/// Reads all tokens in a directory, which `softhsm2.conf` names as `directories.tokendir`. It can also be that of a single token.
///
/// # Errors
///
/// The directory can't be read, or it has no token.
pub fn read(folder: &Path) -> Result<Tokens, TokenError> {
    if let Some(token) = Token::read(folder)? {
        return Ok(Tokens { tokens: vec![token], ..Tokens::default() });
    }
    let mut found = Tokens::default();
    for path in files::entries(folder)?.into_iter().filter(|path| path.is_dir()) {
        match Token::read(&path) {
            Ok(token) => found.tokens.extend(token),
            Err(error) => found.unreadable.push(error),
        }
    }
    if found.tokens.is_empty() && found.unreadable.is_empty() {
        return Err(TokenError::NoToken(folder.to_owned()));
    }
    found.tokens.sort_by_key(|token| header::slot_of(&token.serial));
    Ok(found)
}

impl Token {
    /// Returns the label, without padding.
    pub fn label(&self) -> &str {
        &self.label
    }

    /// Returns the serial number.
    pub fn serial(&self) -> &str {
        &self.serial
    }

    /// Returns the directory of the token.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a checksum of the token with its encrypted objects, to notice changes. Another build can
    /// compute another one.
    pub fn checksum(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        (&self.label, &self.serial, &self.objects).hash(&mut hasher);
        hasher.finish()
    }

    /// Returns whether this is the user's PIN.
    pub fn is_user_pin(&self, pin: &[u8]) -> bool {
        self.user_key.as_ref().is_some_and(|key| key.open(pin).is_some())
    }

    /// Returns whether this is the officer's PIN.
    pub fn is_officer_pin(&self, pin: &[u8]) -> bool {
        self.officer_key.open(pin).is_some()
    }

    /// Returns all objects.
    ///
    /// # Errors
    ///
    /// [`TokenError::WrongPin`], [`TokenError::NoPin`], or [`TokenError::Damaged`] for an object that can't be decrypted.
    pub fn open(&self, pin: &[u8]) -> Result<Vec<Object>, TokenError> {
        let sealed = self.user_key.as_ref().ok_or_else(|| TokenError::NoPin(self.label.clone()))?;
        let key = sealed.open(pin).ok_or_else(|| TokenError::WrongPin(self.label.clone()))?;
        self.decrypt_all(&key)
    }

    /// Returns the token's key as a role's PIN encrypts it.
    pub(crate) fn sealed_key(&self, role: Role) -> Option<&SealedKey> {
        if role == Role::Admin { Some(&self.officer_key) } else { self.user_key.as_ref() }
    }

    fn decrypt_all(&self, key: &TokenKey) -> Result<Vec<Object>, TokenError> {
        let open = |(name, attributes): (&String, &Attributes)| {
            let attributes = decrypt(key, attributes).map_err(|attribute| TokenError::Damaged {
                path: self.path.join(name),
                problem: format!("its {attribute} can't be decrypted"),
            })?;
            Ok(Object { name: name.clone(), attributes })
        };
        self.objects.iter().map(open).collect()
    }

    /// Reads the token in a directory. Returns `None` if there is none.
    pub fn read(path: &Path) -> Result<Option<Self>, TokenError> {
        let entries = files::entries(path)?;
        let is_object = |path: &&PathBuf| path.extension().is_some_and(|extension| extension == "object");
        let object_files: Vec<&PathBuf> = entries.iter().filter(is_object).collect();
        let database = path.join(database::FILE);
        match (entries.contains(&database), object_files.is_empty()) {
            (false, true) => Ok(None),
            (true, true) => Self::from_database(path, &database).map(Some),
            (false, false) => Self::from_files(path, &object_files).map(Some),
            (true, false) => {
                Err(TokenError::damaged(path)("it has both a database and object files".to_owned()))
            }
        }
    }

    fn from_files(path: &Path, object_files: &[&PathBuf]) -> Result<Self, TokenError> {
        let generation = || match files::read(&path.join(GENERATION_FILE), 8) {
            // Older versions of SoftHSM have no such file.
            Err(TokenError::Io { error, .. }) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        };
        let before = generation()?;
        let mut objects = BTreeMap::new();
        for file in object_files {
            // SoftHSM locks this file while it changes several attributes.
            let _unchanged = files::open_if_there(&file.with_extension("lock"))?;
            let content = files::read(file, MAX_OBJECT_FILE)?;
            let attributes = object_file::decode(&content).map_err(TokenError::damaged(file))?;
            let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
            objects.insert(name, attributes);
        }
        if generation()? != before {
            return Err(TokenError::InUse(path.to_owned()));
        }
        let own = objects
            .remove(TOKEN_FILE)
            .ok_or_else(|| TokenError::damaged(path)(format!("it has no file {TOKEN_FILE}")))?;
        Self::new(path, &path.join(TOKEN_FILE), &own, objects)
    }

    fn from_database(path: &Path, database: &Path) -> Result<Self, TokenError> {
        let mut objects = database::read(database)?;
        let own = objects.remove(&database::TOKEN).ok_or_else(|| {
            TokenError::damaged(database)("the object with the token's attributes is missing".to_owned())
        })?;
        let objects = objects.into_iter().map(|(number, object)| (number.to_string(), object)).collect();
        Self::new(path, database, &own, objects)
    }

    /// Creates a token from its own attributes, which are in `file`.
    fn new(
        path: &Path,
        file: &Path,
        own: &Attributes,
        objects: BTreeMap<String, Attributes>,
    ) -> Result<Self, TokenError> {
        let missing =
            |what: &str| TokenError::damaged(file)(format!("the token's {what} is missing or wrong"));
        let text =
            |attribute, what: &str| own.bytes(attribute).map(header::text).ok_or_else(|| missing(what));
        if own.bytes(OFFICER_KEY).is_none() && TokenDirectory::new(path).store().exists() {
            return Err(TokenError::OfStrongroom(path.to_owned()));
        }
        let officer_key = own.bytes(OFFICER_KEY).and_then(SealedKey::new);
        let user_key = match own.bytes(USER_KEY) {
            Some(sealed) => Some(SealedKey::new(sealed).ok_or_else(|| missing("key for the user"))?),
            None => None,
        };
        Ok(Self {
            path: path.to_owned(),
            label: text(LABEL, "label")?,
            serial: text(SERIAL, "serial number")?,
            officer_key: officer_key.ok_or_else(|| missing("key for the officer"))?,
            user_key,
            objects,
        })
    }
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} with {} objects", self.label, self.objects.len())
    }
}

/// SoftHSM takes an object for private if it doesn't say otherwise.
pub(crate) fn is_private(attributes: &Attributes) -> bool {
    attributes.bool(A::PRIVATE).unwrap_or(true)
}

/// Decrypts the values of a private object. The error is the attribute whose value is damaged.
pub(crate) fn decrypt(key: &TokenKey, attributes: &Attributes) -> Result<Attributes, A> {
    let is_private = is_private(attributes);
    let open = |(attribute, value): (A, &Value)| match value {
        Value::Bytes(sealed) if is_private && is_encrypted(attribute, sealed) => {
            let value = key.open(sealed).ok_or(attribute)?;
            Ok((attribute, Value::Bytes(value)))
        }
        value => Ok((attribute, value.clone())),
    };
    attributes.iter().map(open).collect()
}

/// Returns whether a value of a private object is encrypted. SoftHSM stores empty values and most dates as they are.
fn is_encrypted(attribute: A, value: &Blob) -> bool {
    let is_plain_date = attribute.shape() == Some(Shape::Date) && value.len() == 8;
    !(value.is_empty() || is_plain_date)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::object_file::encode;
    use super::*;
    use crate::sealed::tests::{encrypt, seal};

    const KEY: [u8; 32] = [9; 32];

    /// Writes a token with these objects.
    fn write(folder: &Path, objects: &[(&str, Vec<u8>)]) {
        let own = Attributes::new()
            .with(LABEL, format!("{:32}", "T\u{f6}ken").into_bytes())
            .with(SERIAL, &b"0123456789abcdef"[..])
            .with(OFFICER_KEY, seal(b"5678", &KEY))
            .with(USER_KEY, seal(b"1234", &KEY));
        fs::create_dir_all(folder).unwrap();
        fs::write(folder.join(TOKEN_FILE), encode(&own)).unwrap();
        for (name, content) in objects {
            fs::write(folder.join(name), content).unwrap();
        }
    }

    fn object(private: bool) -> Attributes {
        Attributes::new().with(A::CLASS, 0).with(A::PRIVATE, private)
    }

    #[test]
    fn private_objects_are_decrypted_and_others_left_as_they_are() {
        let folder = tempfile::tempdir().unwrap();
        let private = object(true)
            .with(A::LABEL, encrypt(&KEY, b"secret"))
            .with(A::ID, Vec::new())
            .with(A::START_DATE, &b"20260102"[..]);
        let public = object(false).with(A::LABEL, &b"known"[..]);
        write(
            &folder.path().join("t"),
            &[("a.object", encode(&private)), ("b.object", encode(&public)), ("c.object", Vec::new())],
        );

        let tokens = read(folder.path()).unwrap().tokens;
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
        assert_eq!(read(&folder.path().join("t")).unwrap().tokens.len(), 1);
    }

    #[test]
    fn partly_unreadable_token_is_refused() {
        let damaged = encode(&object(true).with(A::LABEL, vec![1; 40]));
        let cut = &encode(&object(false).with(A::LABEL, &b"known"[..]))[..50];
        for (objects, problem) in [
            (vec![("a.object", cut.to_vec())], "a.object is damaged: it ends too early"),
            (vec![("token.object", encode(&object(false)))], "the token's label is missing"),
            (vec![("sqlite3.db", Vec::new())], "both a database and object files"),
        ] {
            let folder = tempfile::tempdir().unwrap();
            write(&folder.path().join("t"), &objects);
            write(&folder.path().join("whole"), &[]);
            let found = read(folder.path()).unwrap();
            assert_eq!((found.tokens.len(), found.unreadable.len()), (1, 1));
            let refused = found.unreadable[0].to_string();
            assert!(refused.contains(problem), "{refused}");
        }

        let folder = tempfile::tempdir().unwrap();
        assert!(matches!(read(folder.path()), Err(TokenError::NoToken(_))));
        assert!(matches!(read(&folder.path().join("absent")), Err(TokenError::Io { .. })));
        write(folder.path(), &[("a.object", damaged)]);
        let token = read(folder.path()).unwrap().tokens.remove(0);
        assert!(matches!(token.open(b"4321"), Err(TokenError::WrongPin(_))));
        let refused = token.open(b"1234").unwrap_err().to_string();
        assert!(refused.contains("its CKA_LABEL can't be decrypted"), "{refused}");
        fs::remove_file(folder.path().join(TOKEN_FILE)).unwrap();
        assert!(matches!(read(folder.path()), Err(TokenError::Damaged { .. })));
    }
}
