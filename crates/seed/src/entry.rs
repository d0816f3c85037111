//! One entry of a seed file: a key, a certificate, or both, with one label.

use std::path::{Path, PathBuf};

use strongroom_crypto::x509::{Certificate, normalized_name};
use strongroom_model::{Attributes, Blob, KeyType, ObjectClass, parse_hex};
use strongroom_os::terminal::quoted_path;
use zeroize::Zeroizing;

use crate::error::EntryError;
use crate::key::{KeyMaterial, KeySpec};
use crate::key_file::KeyFile;

/// The longest label and the longest ID, in bytes.
const MAX_NAME: usize = 255;
/// The most files of an entry.
const MAX_FILES: usize = 16;
/// The most certificates of an entry.
const MAX_CERTIFICATES: usize = 100;
/// The shortest name of a file that is taken for a key: 16 bytes in hexadecimal.
const MIN_KEY_DIGITS: usize = 32;

/// A function that returns the content of a file, or [`EntryError::Read`].
pub type ReadFile<'a> = dyn FnMut(&Path) -> Result<Blob, EntryError> + 'a;

/// The fields of an entry, as a seed file or a command line has them.
#[derive(Default)]
pub struct Declaration {
    /// The label of its objects.
    pub label: String,
    /// Their ID, in hexadecimal.
    pub id: Option<String>,
    /// The files with its key and certificates.
    pub files: Vec<PathBuf>,
    /// The password of those files.
    pub password: Option<Zeroizing<String>>,
    /// The type of its key, such as `rsa:2048`.
    pub key_type: Option<String>,
    /// The subject of a certificate that its key signs for itself.
    pub self_signed: Option<String>,
    /// Whether an imported private key gets no public key.
    pub omits_public_key: bool,
    /// Attributes from [`crate::FLAGS`].
    pub flags: Attributes,
}

/// A checked entry, with the content of its files.
pub struct Entry {
    /// The label of its objects.
    pub label: String,
    /// Their ID, if the entry has one.
    pub id: Option<Blob>,
    /// Its key, unless it's only a certificate.
    pub key: Option<KeySource>,
    /// The certificate that has the entry's label.
    pub certificate: Option<Certificate>,
    /// Its other certificates, beginning with the issuer of that one.
    pub issuers: Vec<Certificate>,
    /// The subject of a certificate that is signed when the objects are created.
    pub(crate) self_signed: Option<String>,
    omits_public_key: bool,
    pub(crate) flags: Attributes,
}

/// Where the key of an entry comes from.
pub enum KeySource {
    /// A file has the key.
    Imported(KeyMaterial),
    /// The key is generated.
    Generated(KeySpec),
}

impl Entry {
    /// Reads the files of an entry, and checks everything that doesn't depend on the cluster.
    pub fn read(declared: &Declaration, read_file: &mut ReadFile<'_>) -> Result<Self, EntryError> {
        check_limit(declared.label.len(), "bytes in its label", MAX_NAME)?;
        check_limit(declared.files.len(), "files", MAX_FILES)?;
        if declared.label.is_empty() && declared.id.is_none() {
            return Err(EntryError::NoName);
        }
        let spec: Option<KeySpec> = declared.key_type.as_deref().map(str::parse).transpose()?;

        let mut entry = Self {
            label: declared.label.clone(),
            id: declared.id.as_deref().map(parse_id).transpose()?,
            key: None,
            certificate: None,
            issuers: Vec::new(),
            self_signed: declared.self_signed.as_deref().map(parse_subject).transpose()?,
            omits_public_key: declared.omits_public_key,
            flags: declared.flags.clone(),
        };
        match (spec, &declared.files[..]) {
            (None, []) => return Err(EntryError::NoContent),
            (Some(spec), []) => entry.key = Some(KeySource::Generated(spec)),
            (Some(spec), [path]) if spec.key_type.is_secret() => {
                entry.key = Some(KeySource::Imported(read_secret(&spec, path, read_file)?));
            }
            (Some(spec), _) if spec.key_type.is_secret() => return Err(EntryError::SeveralSecrets),
            (spec, _) => entry.read_files(declared, spec.as_ref(), read_file)?,
        }

        entry.check()?;
        Ok(entry)
    }

    /// Returns the classes of the objects that get the entry's label, without repeating one.
    pub fn classes(&self) -> Vec<ObjectClass> {
        let key_class = self.key.as_ref().map(|key| match key {
            KeySource::Imported(material) => material.class,
            KeySource::Generated(spec) if spec.key_type.is_secret() => ObjectClass::SecretKey,
            KeySource::Generated(_) => ObjectClass::PrivateKey,
        });

        let mut classes = Vec::from_iter(key_class);
        if key_class == Some(ObjectClass::PrivateKey) && !self.omits_public_key {
            classes.push(ObjectClass::PublicKey);
        }
        if self.certificate.is_some() || self.self_signed.is_some() {
            classes.push(ObjectClass::Certificate);
        }
        classes
    }

    /// Returns the SubjectPublicKeyInfo of the key or the certificate in the entry's files.
    pub fn public_key_info(&self) -> Option<Vec<u8>> {
        match &self.key {
            Some(KeySource::Imported(material)) => material.public_key_info(),
            _ => self.certificate.as_ref()?.public_key_info().ok(),
        }
    }

    /// Returns whether the entry's key pair or certificate is new on each token.
    pub fn has_generated_public_part(&self) -> bool {
        self.self_signed.is_some()
            || matches!(&self.key, Some(KeySource::Generated(spec)) if !spec.key_type.is_secret())
    }

    pub(crate) fn key_type(&self) -> Option<KeyType> {
        self.key.as_ref().map(|key| match key {
            KeySource::Imported(material) => material.key_type,
            KeySource::Generated(spec) => spec.key_type,
        })
    }

    fn read_files(
        &mut self,
        declared: &Declaration,
        spec: Option<&KeySpec>,
        read_file: &mut ReadFile<'_>,
    ) -> Result<(), EntryError> {
        let mut keys = Vec::new();
        let mut certificates = Vec::new();
        for path in &declared.files {
            let password = declared.password.as_deref().map(String::as_str);
            let file = KeyFile::parse(path, &read(path, read_file)?)?.decrypt(password)?;
            let content = file.content()?;

            let private = content.private_key.map(|der| KeyMaterial::private(&der));
            let public = content.public_key.map(|der| KeyMaterial::public(&der));
            for key in private.into_iter().chain(public) {
                keys.push(key.map_err(|error| file.unusable(&error))?);
            }
            for certificate in content.certificates {
                if !certificates.contains(&certificate) {
                    certificates.push(certificate);
                }
                check_limit(certificates.len(), "certificates", MAX_CERTIFICATES)?;
            }
        }

        if keys.iter().any(|key| key.public_key_info() != keys[0].public_key_info()) {
            return Err(EntryError::DifferentKeys);
        }
        let key = keys.into_iter().min_by_key(|key| key.class != ObjectClass::PrivateKey);
        if let Some(spec) = spec
            && !key.as_ref().is_some_and(|key| spec.fits(key.key_type, key.key.size(), &key.attributes))
        {
            return Err(EntryError::OtherType);
        }

        self.set_chain(certificates, key.as_ref())?;
        self.key = key.map(KeySource::Imported);
        Ok(())
    }

    /// Finds the entry's own certificate, and puts its issuers in the order that TLS needs.
    fn set_chain(&mut self, mut rest: Vec<Certificate>, key: Option<&KeyMaterial>) -> Result<(), EntryError> {
        if rest.is_empty() {
            return Ok(());
        }

        let public_key = key.and_then(KeyMaterial::public_key_info);
        let own: Vec<usize> =
            (0..rest.len()).filter(|index| is_leaf(&rest[*index], &rest, public_key.as_deref())).collect();
        let own = match (&own[..], key) {
            ([own], _) => rest.remove(*own),
            ([], Some(_)) => {
                return Err(EntryError::NoCertificateOfKey);
            }
            (_, Some(_)) => {
                return Err(EntryError::SeveralCertificatesOfKey);
            }
            (_, None) => return Err(EntryError::SeveralChains),
        };

        while let Some(next) =
            rest.iter().position(|issuer| self.issuers.last().unwrap_or(&own).names_as_issuer(issuer))
        {
            self.issuers.push(rest.remove(next));
        }
        self.issuers.extend(rest);
        self.certificate = Some(own);
        Ok(())
    }

    /// Refuses fields that would have no effect.
    fn check(&self) -> Result<(), EntryError> {
        let has_private_key = self.classes().contains(&ObjectClass::PrivateKey);
        let is_imported = matches!(self.key, Some(KeySource::Imported(_)));
        if self.omits_public_key && !(has_private_key && is_imported) {
            return Err(EntryError::PublicKeyNeeded);
        }

        if self.self_signed.is_some() {
            if self.certificate.is_some() {
                return Err(EntryError::SecondCertificate);
            }
            if !has_private_key || !matches!(self.key_type(), Some(KeyType::Rsa | KeyType::Ec)) {
                return Err(EntryError::CannotSign);
            }
        }
        self.check_flags()
    }
}

/// Returns whether a certificate is for the entry's key. Without a key, that is one that has issued no other.
fn is_leaf(certificate: &Certificate, all: &[Certificate], public_key: Option<&[u8]>) -> bool {
    match public_key {
        Some(info) => certificate.public_key_info().is_ok_and(|found| found == info),
        None => !all.iter().any(|other| other != certificate && other.names_as_issuer(certificate)),
    }
}

fn read_secret(spec: &KeySpec, path: &Path, read_file: &mut ReadFile<'_>) -> Result<KeyMaterial, EntryError> {
    let file = read(path, read_file)?;
    KeyMaterial::secret(spec, &file).ok_or_else(|| EntryError::SecretLength {
        path: quoted_path(path),
        found: file.len(),
        len: spec.size as usize,
    })
}

/// Reads a file. A key that was pasted in the place of its name must not reach the message about a missing
/// file.
fn read(path: &Path, read_file: &mut ReadFile<'_>) -> Result<Blob, EntryError> {
    read_file(path).map_err(|error| {
        let name = path.to_string_lossy();
        let is_encoded = name.len() >= MIN_KEY_DIGITS
            && name.trim().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+=".contains(&byte));
        if is_encoded || name.contains("-----") || name.ends_with('=') {
            EntryError::ContentAsFileName
        } else {
            error
        }
    })
}

fn check_limit(count: usize, what: &'static str, limit: usize) -> Result<(), EntryError> {
    if count > limit {
        return Err(EntryError::Limit { what, limit });
    }
    Ok(())
}

fn parse_id(text: &str) -> Result<Blob, EntryError> {
    let digits = text.trim().trim_start_matches("0x").replace(':', "");
    let id = parse_hex(&digits).ok_or(EntryError::Id)?;

    check_limit(id.len(), "bytes in its ID", MAX_NAME)?;
    Ok(id.into())
}

/// Parses a subject. Unlike RFC 4514, it allows a space after each comma, as keytool does.
fn parse_subject(text: &str) -> Result<String, EntryError> {
    let mut subject = String::new();
    for part in text.trim().split_inclusive(',') {
        subject.push_str(if subject.ends_with("\\,") { part } else { part.trim_start() });
    }

    normalized_name(&subject).filter(|name| !name.is_empty()).ok_or(EntryError::Subject)
}
