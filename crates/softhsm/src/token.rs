//! Tokens and their objects.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use strongroom_model::{AttributeType as A, Attributes, Blob, Role, Shape, Value};
use strongroom_softhsm_files::header::{self, LABEL, OFFICER_KEY, SERIAL, USER_KEY};
use strongroom_softhsm_files::{TOKEN_FILE, TokenDirectory, TokenError, database, files};

use crate::token_key::{SealedKey, TokenKey};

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
    /// The objects that are damaged or that this user may not read, by name.
    unreadable: BTreeMap<String, TokenError>,
}

/// What reading each object has returned, by name.
type ReadResults = BTreeMap<String, Result<Attributes, TokenError>>;

/// An object of a token, decrypted.
#[derive(Debug)]
pub struct Object {
    /// The name of its file, or its number in the database.
    pub name: String,
    /// Its attributes. There are none if SoftHSM was interrupted while it created the object.
    pub attributes: Attributes,
    /// Why the object can't be read. It has no attributes then.
    pub damage: Option<String>,
}

/// The tokens in a directory.
#[derive(Debug, Default)]
pub struct Tokens {
    /// The tokens that were read, in the order of their slots.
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

    /// Returns all objects, including damaged ones.
    ///
    /// # Errors
    ///
    /// [`TokenError::WrongPin`], [`TokenError::NoPin`], or [`TokenError::UnreadableObject`].
    pub fn open(&self, pin: &[u8]) -> Result<Vec<Object>, TokenError> {
        let sealed = self.user_key.as_ref().ok_or_else(|| TokenError::NoPin(self.label.clone()))?;
        let key = sealed.open(pin).ok_or_else(|| TokenError::WrongPin(self.label.clone()))?;

        let mut objects = Vec::new();
        for (name, attributes) in &self.objects {
            objects.push(match decrypt(&key, attributes) {
                Ok(attributes) => Object { name: name.clone(), attributes, damage: None },
                Err(attribute) => Object::damaged(name, format!("its {attribute} can't be decrypted")),
            });
        }

        for (name, error) in &self.unreadable {
            match error {
                TokenError::Damaged { problem, .. } => objects.push(Object::damaged(name, problem.clone())),
                error => return Err(TokenError::UnreadableObject(error.to_string())),
            }
        }
        Ok(objects)
    }

    /// Returns the names of the objects that can't be read.
    pub fn unreadable(&self) -> impl Iterator<Item = &str> {
        self.unreadable.keys().map(String::as_str)
    }

    /// Returns the token's key as a role's PIN encrypts it.
    pub(crate) fn sealed_key(&self, role: Role) -> Option<&SealedKey> {
        if role == Role::Admin { Some(&self.officer_key) } else { self.user_key.as_ref() }
    }

    /// Reads the token in a directory. Returns `None` if there is none.
    pub fn read(path: &Path) -> Result<Option<Self>, TokenError> {
        files::retry_while_in_use(|| {
            let before = generation(path)?;
            let token = Self::read_once(path)?;

            if generation(path)? != before {
                return Err(TokenError::InUse(path.to_owned()));
            }
            Ok(token)
        })
    }

    fn read_once(path: &Path) -> Result<Option<Self>, TokenError> {
        let mut entries = files::entries(path)?;
        let database = path.join(database::FILE);
        let has_database = entries.contains(&database);
        entries.retain(|path| path.extension().is_some_and(|extension| extension == "object"));

        match (has_database, entries.contains(&path.join(TOKEN_FILE))) {
            (true, true) => Err(TokenError::TwoFormats(path.to_owned())),
            (true, false) => Self::from_database(path, &database).map(Some),
            (false, _) if entries.is_empty() => Ok(None),
            (false, _) => Self::from_files(path, &entries).map(Some),
        }
    }

    fn from_files(path: &Path, object_files: &[PathBuf]) -> Result<Self, TokenError> {
        let mut objects = ReadResults::new();
        for file in object_files {
            let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
            match read_object(file).transpose() {
                Some(Err(error @ TokenError::InUse(_))) => return Err(error),
                Some(result) => _ = objects.insert(name, result),
                // SoftHSM has just deleted the object.
                None => {}
            }
        }

        let own = objects
            .remove(TOKEN_FILE)
            .ok_or_else(|| TokenError::damaged(path)(format!("it has no file {TOKEN_FILE}")))??;
        Self::new(path, &path.join(TOKEN_FILE), &own, objects)
    }

    fn from_database(path: &Path, database: &Path) -> Result<Self, TokenError> {
        let mut objects: ReadResults = database::read(database)?
            .into_iter()
            .map(|(number, object)| (number.to_string(), object.map_err(TokenError::damaged(database))))
            .collect();

        let own = objects.remove(&database::TOKEN.to_string()).ok_or_else(|| {
            TokenError::damaged(database)("the object with the token's attributes is missing".to_owned())
        })??;
        Self::new(path, database, &own, objects)
    }

    /// Creates a token from its own attributes, which are in `file`.
    fn new(path: &Path, file: &Path, own: &Attributes, results: ReadResults) -> Result<Self, TokenError> {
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

        let mut objects = BTreeMap::new();
        let mut unreadable = BTreeMap::new();
        for (name, result) in results {
            match result {
                Ok(attributes) => _ = objects.insert(name, attributes),
                Err(error) => _ = unreadable.insert(name, error),
            }
        }

        Ok(Self {
            path: path.to_owned(),
            label: text(LABEL, "label")?,
            serial: text(SERIAL, "serial number")?,
            officer_key: officer_key.ok_or_else(|| missing("key for the officer"))?,
            user_key,
            objects,
            unreadable,
        })
    }
}

impl Object {
    fn damaged(name: &str, problem: String) -> Self {
        Self { name: name.to_owned(), attributes: Attributes::new(), damage: Some(problem) }
    }
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} with {} objects", self.label, self.objects.len())
    }
}

/// Returns the content of [`GENERATION_FILE`]. Databases and older versions of SoftHSM have no such file.
fn generation(token: &Path) -> Result<Option<Blob>, TokenError> {
    match files::read(&token.join(GENERATION_FILE), 8) {
        Err(error @ TokenError::InUse(_)) => Err(error),
        read => Ok(read.ok()),
    }
}

fn read_object(file: &Path) -> Result<Option<Attributes>, TokenError> {
    // SoftHSM locks this file while it changes several attributes, but reads objects without it.
    let lock = files::open_if_there(&file.with_extension("lock"));
    if let Err(error @ TokenError::InUse(_)) = lock {
        return Err(error);
    }

    files::read_object(file, MAX_OBJECT_FILE)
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

    use strongroom_softhsm_files::object_file::encode;

    use super::*;
    use crate::token_key::tests::{encrypt, seal};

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
            // A new file that is incomplete would be read again for a second.
            let file = fs::File::options().write(true).open(folder.join(name)).unwrap();
            file.set_modified(std::time::UNIX_EPOCH).unwrap();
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
    fn damaged_objects_are_reported_beside_the_others() {
        let folder = tempfile::tempdir().unwrap();
        let whole = encode(&object(false).with(A::LABEL, &b"known"[..]));
        let undecryptable = encode(&object(true).with(A::LABEL, vec![1; 40]));
        let cut = whole[..whole.len() - 1].to_vec();
        write(folder.path(), &[("a.object", undecryptable), ("b.object", whole), ("c.object", cut)]);

        let token = read(folder.path()).unwrap().tokens.remove(0);
        assert!(token.unreadable().eq(["c.object"]));
        let objects = token.open(b"1234").unwrap();
        let damage: Vec<_> = objects.iter().map(|object| object.damage.as_deref()).collect();
        assert_eq!(damage, [Some("its CKA_LABEL can't be decrypted"), None, Some("it ends too early")]);
    }

    #[test]
    fn token_without_a_usable_header_is_refused() {
        let cut = encode(&object(false))[..20].to_vec();
        for (objects, problem) in [
            (vec![("token.object", cut)], "token.object is damaged: it ends too early"),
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
        write(folder.path(), &[("a.object", encode(&object(false)))]);
        let token = read(folder.path()).unwrap().tokens.remove(0);
        assert!(matches!(token.open(b"4321"), Err(TokenError::WrongPin(_))));
        fs::remove_file(folder.path().join(TOKEN_FILE)).unwrap();
        assert!(matches!(read(folder.path()), Err(TokenError::Damaged { .. })));
    }
}
