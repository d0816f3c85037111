//! Validates one entry of a seed file, and loads the files that it names.
//!
//! A seed file declares the keys that a test needs. Each entry is a key, a certificate, or both, under one
//! label.

use std::path::{Path, PathBuf};

use strongroom_crypto::x509::{Certificate, normalized_name};
use strongroom_model::{Attributes, Blob, KeyType, ObjectClass, parse_hex};
use strongroom_os::terminal::quoted_path;
use zeroize::Zeroizing;

use crate::error::EntryError;
use crate::flags::{FLAGS, key_pair_half};
use crate::key::{KeyMaterial, KeySpec};
use crate::key_file::KeyFile;

/// The maximum length of a label or an ID, in bytes.
const MAX_NAME_LEN: usize = 255;
/// The maximum number of files in an entry.
const MAX_FILES: usize = 16;
/// The maximum number of certificates in an entry.
const MAX_CERTIFICATES: usize = 100;
/// The minimum length at which a file name is suspected to be a pasted key: 16 bytes in hexadecimal.
const MIN_ENCODED_KEY_LEN: usize = 32;

/// A callback that returns the content of a file, or fails with [`EntryError::Read`].
pub type ReadFile<'a> = dyn FnMut(&Path) -> Result<Blob, EntryError> + 'a;

/// The unvalidated fields of an entry, as they appear in a seed file or on the command line.
#[derive(Default)]
pub struct Declaration {
    /// The `CKA_LABEL` of the entry's objects.
    pub label: String,
    /// The `CKA_ID` of the entry's objects, in hexadecimal.
    pub id: Option<String>,
    /// The files that contain the key and the certificates.
    pub files: Vec<PathBuf>,
    /// The password that decrypts `files`.
    pub password: Option<Zeroizing<String>>,
    /// The type of the key, such as `rsa:2048`.
    pub key_type: Option<String>,
    /// The subject of a self-signed certificate to create for the key.
    pub self_signed: Option<String>,
    /// Whether to import a private key without creating an object for its public key.
    pub omits_public_key: bool,
    /// The values that the entry sets for attributes in [`FLAGS`].
    pub flags: Attributes,
}

/// A validated entry, with the keys and certificates from its files.
pub struct Entry {
    /// The `CKA_LABEL` of the entry's objects.
    pub label: String,
    /// The `CKA_ID` of the entry's objects, if the entry declares an ID.
    pub id: Option<Blob>,
    /// The source of the key, or `None` if the entry consists only of certificates.
    pub key: Option<KeySource>,
    /// The leaf certificate, which is stored under the entry's label.
    pub certificate: Option<Certificate>,
    /// The remaining certificates, starting with the issuer of the leaf certificate.
    pub issuers: Vec<Certificate>,
    /// The subject of the self-signed certificate to issue when the entry's objects are created.
    pub(crate) self_signed: Option<String>,
    /// Whether the private key is imported without creating an object for its public key.
    omits_public_key: bool,
    /// The values that the entry sets for attributes in [`FLAGS`].
    pub(crate) flags: Attributes,
}

/// Where the key of an entry comes from.
pub enum KeySource {
    /// The key was read from a file.
    Imported(KeyMaterial),
    /// The key is generated when the entry's objects are created.
    Generated(KeySpec),
}

impl Entry {
    /// Reads the files of an entry, and validates everything that doesn't depend on the cluster.
    pub fn read(declared: &Declaration, read_file: &mut ReadFile<'_>) -> Result<Self, EntryError> {
        check_limit(declared.label.len(), "bytes in its label", MAX_NAME_LEN)?;
        check_limit(declared.files.len(), "files", MAX_FILES)?;
        if declared.label.is_empty() && declared.id.is_none() {
            return Err(EntryError::NoLabelOrId);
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

        if declared.files.is_empty() {
            entry.key = Some(KeySource::Generated(spec.ok_or(EntryError::NoContent)?));
        } else if let Some(spec) = &spec
            && spec.key_type.is_secret()
        {
            entry.key = Some(KeySource::Imported(read_secret_key(spec, &declared.files, read_file)?));
        } else {
            let (keys, certificates) = read_key_files(declared, read_file)?;
            let key = select_key(keys, spec.as_ref())?;
            entry.set_chain(certificates, key.as_ref())?;
            entry.key = key.map(KeySource::Imported);
        }

        entry.check_options()?;
        entry.check_flags()?;
        Ok(entry)
    }

    /// Returns the class of each object that is stored under the entry's label. No class occurs twice.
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

    /// Returns whether the entry's key pair or certificate is generated, and so differs from token to token.
    pub fn has_generated_public_part(&self) -> bool {
        self.self_signed.is_some()
            || matches!(&self.key, Some(KeySource::Generated(spec)) if !spec.key_type.is_secret())
    }

    /// Returns the type of the entry's key, or `None` if the entry consists only of certificates.
    pub(crate) fn key_type(&self) -> Option<KeyType> {
        self.key.as_ref().map(|key| match key {
            KeySource::Imported(material) => material.key_type,
            KeySource::Generated(spec) => spec.key_type,
        })
    }

    /// Sets the entry's leaf certificate and its issuers from `certificates`. The issuers are sorted as TLS
    /// requires, so that each one has issued the previous certificate.
    fn set_chain(
        &mut self,
        mut certificates: Vec<Certificate>,
        key: Option<&KeyMaterial>,
    ) -> Result<(), EntryError> {
        if certificates.is_empty() {
            return Ok(());
        }
        let leaf = certificates.remove(find_leaf(&certificates, key)?);

        loop {
            let subject = self.issuers.last().unwrap_or(&leaf);
            let Some(index) = certificates.iter().position(|issuer| subject.claims_issuer(issuer)) else {
                break;
            };
            self.issuers.push(certificates.remove(index));
        }

        // Certificates that aren't part of the leaf's chain keep their order, and come last.
        self.issuers.extend(certificates);
        self.certificate = Some(leaf);
        Ok(())
    }

    /// Rejects `public_key = false` and `self_signed` in entries to which they can't apply.
    fn check_options(&self) -> Result<(), EntryError> {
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
        Ok(())
    }

    /// Rejects a flag that applies to none of the entry's objects.
    fn check_flags(&self) -> Result<(), EntryError> {
        let entry_classes = self.classes();
        for (name, attribute, flag_classes) in FLAGS {
            let applies = entry_classes.iter().any(|class| flag_classes.contains(class));
            if self.flags.contains(attribute) && !applies {
                return Err(EntryError::UnusedFlag { flag: name, half: key_pair_half(flag_classes) });
            }
        }
        Ok(())
    }
}

/// Returns all private and public keys in an entry's files, and all distinct certificates.
fn read_key_files(
    declared: &Declaration,
    read_file: &mut ReadFile<'_>,
) -> Result<(Vec<KeyMaterial>, Vec<Certificate>), EntryError> {
    let password = declared.password.as_deref().map(String::as_str);
    let mut keys = Vec::new();
    let mut certificates = Vec::new();

    for path in &declared.files {
        let file = KeyFile::parse(path, &read_entry_file(path, read_file)?)?.decrypt(password)?;
        let content = file.content()?;

        if let Some(der) = content.private_key {
            keys.push(KeyMaterial::from_pkcs8(&der).map_err(|error| file.unusable(&error))?);
        }
        if let Some(der) = content.public_key {
            keys.push(KeyMaterial::from_spki(&der).map_err(|error| file.unusable(&error))?);
        }

        for certificate in content.certificates {
            if !certificates.contains(&certificate) {
                certificates.push(certificate);
            }
            check_limit(certificates.len(), "certificates", MAX_CERTIFICATES)?;
        }
    }
    Ok((keys, certificates))
}

/// Checks that all `keys` belong to one key pair that matches `spec`. Returns the private key if there is
/// one, and otherwise the public key.
fn select_key(keys: Vec<KeyMaterial>, spec: Option<&KeySpec>) -> Result<Option<KeyMaterial>, EntryError> {
    if keys.iter().any(|key| key.public_key_info() != keys[0].public_key_info()) {
        return Err(EntryError::DifferentKeys);
    }

    // `false` sorts before `true`, so a private key wins.
    let key = keys.into_iter().min_by_key(|key| key.class != ObjectClass::PrivateKey);
    if let Some(spec) = spec
        && !key.as_ref().is_some_and(|key| spec.matches(key.key_type, key.key.size(), &key.attributes))
    {
        return Err(EntryError::TypeMismatch);
    }
    Ok(key)
}

/// Returns the index of the leaf certificate. Fails unless exactly one certificate qualifies.
fn find_leaf(certificates: &[Certificate], key: Option<&KeyMaterial>) -> Result<usize, EntryError> {
    let public_key = key.and_then(KeyMaterial::public_key_info);
    let leaves: Vec<usize> = (0..certificates.len())
        .filter(|index| is_leaf(&certificates[*index], certificates, public_key.as_deref()))
        .collect();

    match leaves[..] {
        [index] => Ok(index),
        _ if key.is_none() => Err(EntryError::SeveralChains),
        [] => Err(EntryError::NoCertificateForKey),
        _ => Err(EntryError::SeveralCertificatesForKey),
    }
}

/// Returns whether a certificate is for the entry's `public_key`. If the entry has no key, returns whether
/// the certificate has issued none of the other certificates in `all`.
fn is_leaf(certificate: &Certificate, all: &[Certificate], public_key: Option<&[u8]>) -> bool {
    match public_key {
        Some(expected) => certificate.public_key_info().is_ok_and(|actual| actual == expected),
        None => !all.iter().any(|subject| subject != certificate && subject.claims_issuer(certificate)),
    }
}

fn read_secret_key(
    spec: &KeySpec,
    files: &[PathBuf],
    read_file: &mut ReadFile<'_>,
) -> Result<KeyMaterial, EntryError> {
    let [path] = files else { return Err(EntryError::SeveralSecretFiles) };

    let content = read_entry_file(path, read_file)?;
    KeyMaterial::from_secret_file(spec, &content).ok_or_else(|| EntryError::SecretLength {
        path: quoted_path(path),
        actual: content.len(),
        expected: spec.size as usize,
    })
}

/// Reads one of an entry's files.
///
/// A read error normally quotes the path. If the user has pasted a key where the path belongs, that would
/// print the key, so the error is replaced with one that omits the path.
fn read_entry_file(path: &Path, read_file: &mut ReadFile<'_>) -> Result<Blob, EntryError> {
    match read_file(path) {
        Err(_) if looks_like_key(&path.to_string_lossy()) => Err(EntryError::ContentAsFileName),
        result => result,
    }
}

/// Returns whether a string looks like a key in hexadecimal, Base64 or PEM.
fn looks_like_key(text: &str) -> bool {
    let is_encoded = text.len() >= MIN_ENCODED_KEY_LEN
        && text.trim().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+=".contains(&byte));
    is_encoded || text.contains("-----") || text.ends_with('=')
}

/// Fails if `count` exceeds `limit`. `items` completes the message "the entry has too many ...".
fn check_limit(count: usize, items: &'static str, limit: usize) -> Result<(), EntryError> {
    if count > limit {
        return Err(EntryError::Limit { items, limit });
    }
    Ok(())
}

/// Parses a hexadecimal ID, which may start with `0x` and have colons between its bytes.
fn parse_id(text: &str) -> Result<Blob, EntryError> {
    let digits = text.trim().trim_start_matches("0x").replace(':', "");
    let id = parse_hex(&digits).ok_or(EntryError::InvalidId)?;

    check_limit(id.len(), "bytes in its ID", MAX_NAME_LEN)?;
    Ok(id.into())
}

/// Parses and normalizes a distinguished name. Unlike RFC 4514, this allows spaces after each comma, as
/// `keytool` does.
fn parse_subject(text: &str) -> Result<String, EntryError> {
    let mut subject = String::new();
    for part in text.trim().split_inclusive(',') {
        let follows_escaped_comma = subject.ends_with("\\,");
        subject.push_str(if follows_escaped_comma { part } else { part.trim_start() });
    }

    normalized_name(&subject).filter(|name| !name.is_empty()).ok_or(EntryError::InvalidSubject)
}
