//! Parses files that contain keys and certificates, in PEM, DER or PKCS#12.
//!
//! [`KeyFile::parse`] splits a file into its objects without failing on a bad one. The other methods then
//! extract what the caller needs, and explain in their errors how to convert an unsuitable file.

mod error;
mod hints;

use std::ffi::CStr;
use std::path::Path;

use strongroom_crypto::x509::Certificate;
use strongroom_crypto::{DecryptError, Encoded, decrypt_pkcs8, decrypt_pkcs12};
use strongroom_model::{Blob, Error};
use strongroom_os::terminal::quoted_path;
use strongroom_reference_pem::Layout;
use strongroom_text::{Block, Encoding, blocks, decode_pem, is_der, visible};

pub use self::error::{KeyFileError, ObjectKind};

/// The length of the byte pattern that identifies a *reference PEM*, a private key file that contains a key's
/// handle in an HSM instead of the secret. Every kind of reference PEM contains a 4-byte padding word, the
/// 8-byte handle, and two more padding words.
const REFERENCE_PATTERN_LEN: usize = 20;
/// The first bytes of a PKCS#12 file in BER, as NSS and Bouncy Castle write it: a `SEQUENCE` of indefinite
/// length, and the version `INTEGER 3`.
const BER_PKCS12_PREFIX: [u8; 5] = [0x30, 0x80, 2, 1, 3];
/// The first bytes of Java's own keystore formats, JKS and JCEKS.
const JAVA_KEYSTORE_PREFIXES: [[u8; 4]; 2] = [[0xfe, 0xed, 0xfe, 0xed], [0xce; 4]];
/// The DER encoding of the OID 1.2.840.113549.1.12.10.1.5, which marks a secret key in a PKCS#12 file
/// (`secretBag`, RFC 7292 section 4.2.5).
const SECRET_BAG_OID: [u8; 13] = [6, 11, 42, 134, 72, 134, 247, 13, 1, 12, 10, 1, 5];
/// The word `BEGIN` as it appears in UTF-16 of either byte order.
const UTF16_BEGIN: &[u8] = b"B\0E\0G\0I\0N";

/// A parsed file that contains keys, certificates, or both.
///
/// A method that returns a single object fails if the file has several different objects of that kind, and
/// ignores objects of other kinds.
pub struct KeyFile {
    /// The file's path, quoted for a shell.
    path: String,
    encoding: FileEncoding,
    objects: Vec<Object>,
}

/// All usable objects in a file.
#[derive(Default, PartialEq)]
pub(crate) struct Content {
    /// The private key, as PKCS#8.
    pub(crate) private_key: Option<Blob>,
    /// The public key, as SubjectPublicKeyInfo.
    pub(crate) public_key: Option<Blob>,
    pub(crate) certificates: Vec<Certificate>,
}

/// The encoding of a file, which determines the `openssl` commands that error messages suggest.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileEncoding {
    Pem,
    Utf16Pem,
    Der,
}

/// An object in a file: a PEM block, the whole content of a DER file, or an item decrypted from PKCS#12.
enum Object {
    /// An object's kind, and its DER encoding. A certificate has the kind `Encoded::Signed`.
    Encoded(Encoded, Blob),
    /// A certificate request. Only the PEM label identifies it, because its DER looks like a certificate.
    CertificateRequest,
    /// A private key in OpenSSH's own format.
    OpenSshKey,
    /// A keystore in the format JKS or JCEKS.
    JavaKeystore,
    /// A PEM block that can't be decoded. The string completes a sentence that starts with the file's path.
    Corrupt(String),
}

impl KeyFile {
    /// Splits the content of a file into its objects. `path` is used only in error messages.
    pub fn parse(path: &Path, content: &[u8]) -> Result<Self, KeyFileError> {
        let path = quoted_path(path);

        if let Some(der) = binary_candidates(content).find(|candidate| is_der(candidate)) {
            return Ok(Self {
                path,
                encoding: FileEncoding::Der,
                objects: vec![Object::from_der(der.into())],
            });
        }
        if content.starts_with(&BER_PKCS12_PREFIX) {
            let objects = vec![Object::Encoded(Encoded::Pkcs12, content.into())];
            return Ok(Self { path, encoding: FileEncoding::Der, objects });
        }

        if JAVA_KEYSTORE_PREFIXES.iter().any(|prefix| content.starts_with(prefix)) {
            return Ok(Self { path, encoding: FileEncoding::Der, objects: vec![Object::JavaKeystore] });
        }

        let encoding = match Encoding::detect(content) {
            (Encoding::Utf8, _) => FileEncoding::Pem,
            _ => FileEncoding::Utf16Pem,
        };
        let objects = match decode_pem(content) {
            Ok(text) => blocks(&text).iter().map(Object::from_pem_block).collect(),
            Err(error) if contains(content, UTF16_BEGIN) => {
                return Err(KeyFileError::InvalidText { path, error });
            }
            // Any other binary file is treated as having no objects. The decoding error isn't reported,
            // because it advises saving the file as UTF-8, which would corrupt a raw secret key.
            Err(_) => Vec::new(),
        };
        Ok(Self { path, encoding, objects })
    }

    /// Replaces PKCS#12 containers and encrypted PKCS#8 keys with their decrypted objects. If `password` is
    /// `None`, the empty password is tried.
    pub(crate) fn decrypt(mut self, password: Option<&str>) -> Result<Self, KeyFileError> {
        let nul_terminated = Blob::from([password.unwrap_or_default().as_bytes(), b"\0"].concat());
        let c_password =
            CStr::from_bytes_with_nul(&nul_terminated).map_err(|_| KeyFileError::NulInPassword)?;

        for object in std::mem::take(&mut self.objects) {
            let decrypted = match &object {
                // Only private keys and certificates are extracted from PKCS#12. Reject a file with a secret
                // key, which would otherwise be dropped unnoticed.
                Object::Encoded(Encoded::Pkcs12, file) if contains(file, &SECRET_BAG_OID) => {
                    Err(DecryptError::SeveralKeys)
                }
                Object::Encoded(Encoded::Pkcs12, file) => decrypt_pkcs12(file, c_password),
                // An empty key is one in OpenSSL's traditional format, which can't be decrypted here.
                Object::Encoded(Encoded::EncryptedPrivateKey, der) if !der.is_empty() => {
                    decrypt_pkcs8(der, c_password).map(|key| vec![key])
                }
                _ => {
                    self.objects.push(object);
                    continue;
                }
            };

            let contents =
                decrypted.map_err(|error| self.decryption_error(&object, error, password.is_some()))?;
            self.objects.extend(contents.into_iter().map(Object::from_der));
        }
        Ok(self)
    }

    /// Returns all keys and certificates. Fails if the file has none, or if any of them can't be read.
    pub(crate) fn content(&self) -> Result<Content, KeyFileError> {
        self.check_all_readable()?;

        let mut content = Content::default();
        if self.has_object(|encoded| matches!(encoded, Encoded::PrivateKey(_))) {
            content.private_key = Some(self.private_key()?);
        }
        if self.has_object(|encoded| matches!(encoded, Encoded::PublicKey(_))) {
            content.public_key = Some(self.public_key()?);
        }
        if self.has_object(|encoded| *encoded == Encoded::Signed) {
            content.certificates = self.chain()?;
        }

        if content == Content::default() {
            let path = self.path.clone();
            // A file without usable objects may still have one that explains the mistake, such as a
            // certificate request in place of a certificate.
            return Err(match self.first_hint(ObjectKind::Certificate) {
                Some(hint) => KeyFileError::UnsuitableObject { path, hint },
                None => KeyFileError::NoContent { path },
            });
        }
        Ok(content)
    }

    /// Returns whether the file is binary rather than PEM.
    pub fn is_der(&self) -> bool {
        self.encoding == FileEncoding::Der
    }

    /// Returns the file's path, quoted for use in messages.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the error for a key in this file that is malformed or of an unsupported type.
    pub fn unusable(&self, error: &Error) -> KeyFileError {
        KeyFileError::UnusableKey { path: self.path.clone(), reason: error.message.to_string() }
    }

    /// Returns whether the file contains public keys, certificates or certificate requests, and nothing that
    /// could be a private key.
    pub fn is_public(&self) -> bool {
        !self.objects.is_empty() && self.objects.iter().all(Object::is_public)
    }

    /// Returns the file's only private key, as PKCS#8. Rejects a reference PEM, which contains only a handle.
    pub fn private_key(&self) -> Result<Blob, KeyFileError> {
        let keys = self.distinct(Object::private_key);
        let key = self.exactly_one(ObjectKind::PrivateKey, &keys)?;

        // Searching for the byte pattern of an EC reference PEM is enough, because the other kinds contain
        // that pattern too.
        if key.windows(REFERENCE_PATTERN_LEN).any(|bytes| Layout::EC.extract_handle(bytes).is_some()) {
            return Err(KeyFileError::ReferencePem { path: self.path.clone() });
        }
        Ok(key)
    }

    /// Returns the file's only public key, as SubjectPublicKeyInfo.
    ///
    /// If the file has no separate public key, returns the key of the first certificate, because a chain
    /// starts with its leaf.
    pub fn public_key(&self) -> Result<Blob, KeyFileError> {
        let keys = self.distinct(Object::public_key);

        if keys.is_empty()
            && let Some(der) = self.objects.iter().find_map(Object::certificate)
        {
            let certificate = self.parse_certificate(der)?;
            return certificate.public_key_info().map(Blob::from).map_err(|error| self.unusable(&error));
        }
        self.exactly_one(ObjectKind::PublicKey, &keys)
    }

    /// Returns the file's only certificate.
    pub fn certificate(&self) -> Result<Certificate, KeyFileError> {
        let certificates = self.distinct(Object::certificate);
        self.parse_certificate(&self.exactly_one(ObjectKind::Certificate, &certificates)?)
    }

    /// Returns the file's certificates in order, without duplicates. Fails if the file has no certificate.
    pub fn chain(&self) -> Result<Vec<Certificate>, KeyFileError> {
        let certificates = self.distinct(Object::certificate);
        if certificates.is_empty() {
            return Err(self.missing_object_error(ObjectKind::Certificate));
        }
        certificates.iter().map(|der| self.parse_certificate(der)).collect()
    }

    /// Fails if the file has a corrupt block, or if it has a private key or certificates in an unsupported
    /// format.
    fn check_all_readable(&self) -> Result<(), KeyFileError> {
        for object in &self.objects {
            // `hint` reports an unsupported format only if it's asked for the kind of content that the object
            // may have. It reports a corrupt block for any kind.
            let kind = match object {
                Object::Encoded(Encoded::Pkcs7, _) => ObjectKind::Certificate,
                _ => ObjectKind::PrivateKey,
            };
            if let Some(hint) = self.hint(object, kind) {
                return Err(KeyFileError::UnsuitableObject { path: self.path.clone(), hint });
            }
        }
        Ok(())
    }

    fn has_object(&self, predicate: fn(&Encoded) -> bool) -> bool {
        self.objects.iter().any(|object| matches!(object, Object::Encoded(encoded, _) if predicate(encoded)))
    }

    fn parse_certificate(&self, der: &[u8]) -> Result<Certificate, KeyFileError> {
        Certificate::from_der(der).map_err(|error| KeyFileError::InvalidCertificate {
            path: self.path.clone(),
            reason: error.message.to_string(),
        })
    }

    /// Returns the values that `select` extracts from the file's objects, without duplicates.
    fn distinct(&self, select: fn(&Object) -> Option<&Blob>) -> Vec<&Blob> {
        let mut values = Vec::new();
        for value in self.objects.iter().filter_map(select) {
            if !values.contains(&value) {
                values.push(value);
            }
        }
        values
    }

    fn exactly_one(&self, kind: ObjectKind, values: &[&Blob]) -> Result<Blob, KeyFileError> {
        match values {
            [value] => Ok(Blob::clone(value)),
            [] => Err(self.missing_object_error(kind)),
            _ => Err(self.several_objects_error(kind, values.len())),
        }
    }
}

impl Object {
    fn from_der(der: Blob) -> Self {
        Self::Encoded(Encoded::detect(&der), der)
    }

    fn from_pem_block(block: &Block<'_>) -> Self {
        let label = block.label();
        if label == "OPENSSH PRIVATE KEY" {
            return Self::OpenSshKey;
        }
        if label.ends_with("CERTIFICATE REQUEST") {
            return Self::CertificateRequest;
        }

        // OpenSSL's traditional formats name their cipher in PEM headers, which aren't parsed, so such a key
        // can't be decrypted. Its content is left empty: `KeyFile::decrypt` then skips it, and the user gets
        // a hint on how to convert it.
        if block.is_encrypted() && label != "ENCRYPTED PRIVATE KEY" {
            return Self::Encoded(Encoded::EncryptedPrivateKey, Blob::new());
        }

        match block.der().map(Self::from_der) {
            // A block such as `EC PARAMETERS` may accompany a key, so only other unknown blocks are errors.
            Ok(Self::Encoded(Encoded::Other, _)) if !label.ends_with("PARAMETERS") => Self::Corrupt(format!(
                "contains a block labeled {} that is damaged or in an unsupported format: convert a key \
                 with `openssl pkey`, and a certificate with `openssl x509`",
                visible(label)
            )),
            Ok(object) => object,
            Err(error) => Self::Corrupt(error.to_string()),
        }
    }

    fn private_key(&self) -> Option<&Blob> {
        match self {
            Self::Encoded(Encoded::PrivateKey(pkcs8), _) => Some(pkcs8),
            _ => None,
        }
    }

    fn public_key(&self) -> Option<&Blob> {
        match self {
            Self::Encoded(Encoded::PublicKey(public_key_info), _) => Some(public_key_info),
            _ => None,
        }
    }

    fn certificate(&self) -> Option<&Blob> {
        match self {
            Self::Encoded(Encoded::Signed, der) => Some(der),
            _ => None,
        }
    }

    fn is_public(&self) -> bool {
        matches!(
            self,
            Self::CertificateRequest
                | Self::Encoded(Encoded::PublicKey(_) | Encoded::Signed | Encoded::Pkcs7, _)
        )
    }
}

/// Returns the possible values of a binary file to which a tool may have appended a line ending: first the
/// whole content, then the content without a final LF or CRLF.
pub(crate) fn binary_candidates(content: &[u8]) -> impl Iterator<Item = &[u8]> {
    [Some(content), content.strip_suffix(b"\n"), content.strip_suffix(b"\r\n")].into_iter().flatten()
}

fn contains(haystack: &[u8], needle: &[u8]) -> bool {
    haystack.windows(needle.len()).any(|window| window == needle)
}
