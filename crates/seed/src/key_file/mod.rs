//! Files with keys and certificates, in PEM or DER.

use std::ffi::CStr;
use std::fmt;
use std::path::Path;

use strongroom_crypto::x509::Certificate;
use strongroom_crypto::{DecryptError, Encoded, decrypt_pkcs8, decrypt_pkcs12};
use strongroom_model::{Blob, Error};
use strongroom_os::terminal::quoted_path;
use strongroom_reference_pem::Layout;
use strongroom_text::{Block, Encoding, blocks, decode_pem, is_der, visible};

/// The bytes that all forms of a reference PEM have in common: a filler word, the handle, and two more words.
const REFERENCE_LEN: usize = 20;
/// The start of a PKCS#12 file in BER with an indefinite length, as NSS and Bouncy Castle write it.
const PKCS12_IN_BER: [u8; 5] = [0x30, 0x80, 2, 1, 3];
/// The object identifier of a secret key in a PKCS#12 file (RFC 7292 section 4.2.5). AWS-LC skips such keys.
const SECRET_BAG: [u8; 13] = [6, 11, 42, 134, 72, 134, 247, 13, 1, 12, 10, 1, 5];

/// The reason why a file can't be used. The message names the file, and repeats no key.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct KeyFileError(String);

/// A file with keys and certificates. Its functions return the only object of a kind, and accept others beside it.
pub struct KeyFile {
    /// The path, as a shell needs it.
    path: String,
    encoding: FileEncoding,
    parts: Vec<Part>,
}

/// The objects in a file. The keys are in PKCS#8 and as SubjectPublicKeyInfo.
#[derive(Default, PartialEq)]
pub(crate) struct Content {
    pub(crate) private_key: Option<Blob>,
    pub(crate) public_key: Option<Blob>,
    pub(crate) certificates: Vec<Certificate>,
}

/// The encoding of a file. Commands for OpenSSL depend on it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileEncoding {
    Pem,
    PemInUtf16,
    Der,
}

/// What a command needs from the file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    PrivateKey,
    PublicKey,
    Certificate,
}

impl fmt::Display for Wanted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PrivateKey => "private key",
            Self::PublicKey => "public key",
            Self::Certificate => "certificate",
        })
    }
}

/// One object in the file.
enum Part {
    Encoded(Encoded, Blob),
    /// A certificate request, whose encoding looks like a certificate.
    Request,
    /// A private key in OpenSSH's own format.
    OpenSsh,
    /// A PEM block that can't be decoded, and the reason.
    Damaged(String),
}

impl KeyFile {
    /// Parses the content of a file.
    pub fn parse(path: &Path, content: &[u8]) -> Result<Self, KeyFileError> {
        let path = quoted_path(path);
        let forms = [Some(content), content.strip_suffix(b"\n"), content.strip_suffix(b"\r\n")];
        if let Some(der) = forms.into_iter().flatten().find(|form| is_der(form)) {
            return Ok(Self { path, encoding: FileEncoding::Der, parts: vec![Part::of_der(der.into())] });
        }
        if content.starts_with(&PKCS12_IN_BER) {
            let parts = vec![Part::Encoded(Encoded::Pkcs12, content.into())];
            return Ok(Self { path, encoding: FileEncoding::Der, parts });
        }

        let encoding = match Encoding::of(content) {
            (Encoding::Utf8, _) => FileEncoding::Pem,
            _ => FileEncoding::PemInUtf16,
        };
        let parts = match decode_pem(content) {
            Ok(text) => blocks(&text).iter().map(Part::of_block).collect(),
            Err(why) if contains(content, b"B\0E\0G\0I\0N") => {
                return Err(KeyFileError(format!("{path} {why}")));
            }
            // The advice to save the file as UTF-8 would ruin the bytes of a secret key.
            Err(_) => Vec::new(),
        };
        Ok(Self { path, encoding, parts })
    }

    /// Replaces a PKCS#12 file and encrypted keys in PKCS#8 with their content. Without a password, it tries
    /// the empty one.
    pub(crate) fn decrypt(mut self, password: Option<&str>) -> Result<Self, KeyFileError> {
        let terminated = Blob::from([password.unwrap_or_default().as_bytes(), b"\0"].concat());
        let Ok(c_password) = CStr::from_bytes_with_nul(&terminated) else {
            return Err(KeyFileError("the password has a NUL character: remove it".to_owned()));
        };

        for part in std::mem::take(&mut self.parts) {
            let decrypted = match &part {
                Part::Encoded(Encoded::Pkcs12, file) if contains(file, &SECRET_BAG) => {
                    Err(DecryptError::SeveralKeys)
                }
                Part::Encoded(Encoded::Pkcs12, file) => decrypt_pkcs12(file, c_password),
                Part::Encoded(Encoded::EncryptedPrivateKey, der) if !der.is_empty() => {
                    decrypt_pkcs8(der, c_password).map(|key| vec![key])
                }
                _ => {
                    self.parts.push(part);
                    continue;
                }
            };

            let objects = decrypted.map_err(|error| self.undecrypted(&part, error, password.is_some()))?;
            self.parts.extend(objects.into_iter().map(Part::of_der));
        }
        Ok(self)
    }

    fn undecrypted(&self, part: &Part, error: DecryptError, has_password: bool) -> KeyFileError {
        let path = &self.path;
        KeyFileError(match error {
            DecryptError::SeveralKeys => format!(
                "{path} has several keys or a secret key, and only one private key can be read: save that with \
                 `keytool -importkeystore -srckeystore {path} -srcalias ALIAS -destkeystore new.p12`"
            ),
            _ if !has_password => format!("{path} is encrypted: give its password"),
            DecryptError::WrongPassword => format!("the password of {path} is wrong"),
            DecryptError::Unreadable => {
                let command = match part {
                    Part::Encoded(Encoded::Pkcs12, _) => {
                        format!("openssl pkcs12 -in {path} -nodes -out new.pem")
                    }
                    _ => self.openssl("pkcs8", "-out new.pem"),
                };
                format!(
                    "{path} can't be decrypted: the password is wrong, the file is damaged, or its algorithm \
                     isn't supported. `{command}` converts other algorithms"
                )
            }
        })
    }

    /// Returns the keys and certificates. Fails if the file has none, or has another that can't be read.
    pub(crate) fn content(&self) -> Result<Content, KeyFileError> {
        let unreadable = self.parts.iter().find_map(|part| match part {
            Part::Encoded(Encoded::Pkcs7, _) => self.instead(part, Wanted::Certificate),
            _ => self.instead(part, Wanted::PrivateKey),
        });
        if let Some(why) = unreadable {
            return Err(KeyFileError(format!("{} {why}", self.path)));
        }

        let mut content = Content::default();
        if self.has(|encoded| matches!(encoded, Encoded::PrivateKey(_))) {
            content.private_key = Some(self.private_key()?);
        }
        if self.has(|encoded| matches!(encoded, Encoded::PublicKey(_))) {
            content.public_key = Some(self.public_key()?);
        }
        if self.has(|encoded| *encoded == Encoded::Signed) {
            content.certificates = self.chain()?;
        }

        if content == Content::default() {
            let why = self.parts.iter().find_map(|part| self.instead(part, Wanted::Certificate));
            let why = why.unwrap_or_else(|| {
                "has no key or certificate in PEM, DER or PKCS#12. For a secret key, give its type, such as aes:32"
                    .to_owned()
            });
            return Err(KeyFileError(format!("{} {why}", self.path)));
        }
        Ok(content)
    }

    /// Returns whether the file is binary instead of PEM.
    pub fn is_der(&self) -> bool {
        self.encoding == FileEncoding::Der
    }

    /// Returns the path for messages.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the error for a key of this file that is malformed or of an unsupported kind.
    pub fn unusable(&self, error: &Error) -> KeyFileError {
        KeyFileError(format!("the key in {} can't be used: {}", self.path, error.message))
    }

    /// Returns whether the file has a public key, a certificate or a request, and nothing that can be a
    /// private key.
    pub fn is_public(&self) -> bool {
        let is_public = |part: &Part| {
            matches!(
                part,
                Part::Request | Part::Encoded(Encoded::PublicKey(_) | Encoded::Signed | Encoded::Pkcs7, _)
            )
        };
        !self.parts.is_empty() && self.parts.iter().all(is_public)
    }

    /// Returns the private key as PKCS#8.
    pub fn private_key(&self) -> Result<Blob, KeyFileError> {
        let keys = self.all(|part| match part {
            Part::Encoded(Encoded::PrivateKey(info), _) => Some(info),
            _ => None,
        });
        let key = self.one(Wanted::PrivateKey, &keys, &self.openssl("pkey", "-out first.pem"))?;
        if key.windows(REFERENCE_LEN).any(|bytes| Layout::EC.handle(bytes).is_some()) {
            return Err(KeyFileError(format!(
                "{} only refers to a key in a cluster: give a file with the real private key",
                self.path
            )));
        }
        Ok(key)
    }

    /// Returns the SubjectPublicKeyInfo of the public key. If the file has none, that's the key of the first certificate, because
    /// those of its authorities follow it.
    pub fn public_key(&self) -> Result<Blob, KeyFileError> {
        let keys = self.all(|part| match part {
            Part::Encoded(Encoded::PublicKey(info), _) => Some(info),
            _ => None,
        });
        match self.certificates().first().filter(|_| keys.is_empty()) {
            Some(der) => {
                Ok(self.parsed(der)?.public_key_info().map_err(|error| self.unusable(&error))?.into())
            }
            None => {
                self.one(Wanted::PublicKey, &keys, &self.openssl("pkey -pubin", "-pubout -out first.pem"))
            }
        }
    }

    /// Returns the certificate.
    pub fn certificate(&self) -> Result<Certificate, KeyFileError> {
        let found = self.certificates();
        self.parsed(&self.one(Wanted::Certificate, &found, &self.openssl("x509", "-out first.pem"))?)
    }

    /// Returns all certificates, which are at least one.
    pub fn chain(&self) -> Result<Vec<Certificate>, KeyFileError> {
        match &self.certificates()[..] {
            [] => self.certificate().map(|only| vec![only]),
            all => all.iter().map(|der| self.parsed(der)).collect(),
        }
    }

    fn has(&self, is_wanted: fn(&Encoded) -> bool) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Encoded(encoded, _) if is_wanted(encoded)))
    }

    fn certificates(&self) -> Vec<&Blob> {
        self.all(|part| match part {
            Part::Encoded(Encoded::Signed, der) => Some(der),
            _ => None,
        })
    }

    fn parsed(&self, certificate: &[u8]) -> Result<Certificate, KeyFileError> {
        Certificate::from_der(certificate)
            .map_err(|error| KeyFileError(format!("{} {}", self.path, error.message)))
    }

    /// Returns the different objects of a kind.
    fn all<'a>(&'a self, of: impl Fn(&'a Part) -> Option<&'a Blob>) -> Vec<&'a Blob> {
        let mut all = Vec::new();
        for found in self.parts.iter().filter_map(of) {
            if !all.contains(&found) {
                all.push(found);
            }
        }
        all
    }

    /// Returns the only object. `first` is a command that saves the first of several.
    fn one(&self, wanted: Wanted, found: &[&Blob], first: &str) -> Result<Blob, KeyFileError> {
        match found {
            [one] => Ok(Blob::clone(one)),
            [] => Err(KeyFileError(format!("{} {}", self.path, self.why_no(wanted)))),
            _ => Err(KeyFileError(format!(
                "{} has {} different {wanted}s, and one is needed: give a file with that one. `{first}` saves the first",
                self.path,
                found.len()
            ))),
        }
    }

    /// Returns why the file has no object of a kind, and a command that makes one from it if that's possible.
    fn why_no(&self, wanted: Wanted) -> String {
        if self.parts.is_empty() {
            return format!(
                "has no {wanted}: it's neither DER nor PEM, which has a line -----BEGIN ...-----"
            );
        }
        let found = self.parts.iter().find_map(|part| self.instead(part, wanted));
        found.unwrap_or_else(|| format!("has no {wanted} in it: give another file"))
    }

    /// Returns what to do with a part to get an object of a kind from it.
    fn instead(&self, part: &Part, wanted: Wanted) -> Option<String> {
        let path = &self.path;
        Some(match (part, wanted) {
            (Part::Damaged(why), _) => why.clone(),
            (Part::Encoded(Encoded::Pkcs12, _), _) => {
                let kind = if wanted == Wanted::PrivateKey { "-nocerts -nodes" } else { "-clcerts -nokeys" };
                format!(
                    "is a PKCS#12 file: save its {wanted} as PEM with `openssl pkcs12 -in {path} {kind} -out new.pem`"
                )
            }
            (Part::Encoded(Encoded::Pkcs7, _), Wanted::PublicKey | Wanted::Certificate) => {
                let command = self.openssl("pkcs7 -print_certs", "-out new.pem");
                format!("is a PKCS#7 file: save its certificates as PEM with `{command}`")
            }
            (Part::Encoded(Encoded::PrivateKey(_) | Encoded::EncryptedPrivateKey, _), Wanted::PublicKey) => {
                let command = self.openssl("pkey", "-pubout -out public.pem");
                format!(
                    "has a private key, which must stay secret, but a public key is needed: save that with `{command}`"
                )
            }
            (Part::Encoded(Encoded::EncryptedPrivateKey, _), Wanted::PrivateKey) => {
                // Older versions of OpenSSL read an encrypted key in DER only by this command.
                let command = if self.encoding == FileEncoding::Der { "pkcs8" } else { "pkey" };
                let command = self.openssl(command, "-out new.pem");
                format!("has a private key with a passphrase: save it without one with `{command}`")
            }
            (Part::OpenSsh, Wanted::PrivateKey) => format!(
                "has a private key in OpenSSH's format: convert a copy with `cp {path} new.pem && ssh-keygen -p -m PKCS8 -N '' -f \
                 new.pem`"
            ),
            (Part::OpenSsh, Wanted::PublicKey) => format!(
                "has a private key, which must stay secret, but a public key is needed: save that with `ssh-keygen -e -m PKCS8 -f \
                 {path} > public.pem`"
            ),
            (Part::Request, Wanted::PublicKey) => {
                let command = self.openssl("req -noout -pubkey", "-out public.pem");
                format!("has a certificate request: save its public key with `{command}`")
            }
            (Part::Request, Wanted::Certificate) => {
                "has a certificate request: give the certificate that a CA made from it".to_owned()
            }
            _ => return None,
        })
    }

    /// Returns a command of OpenSSL that reads this file.
    fn openssl(&self, command: &str, output: &str) -> String {
        let path = &self.path;
        match self.encoding {
            FileEncoding::Pem => format!("openssl {command} -in {path} {output}"),
            FileEncoding::PemInUtf16 => {
                format!("iconv -f UTF-16 -t UTF-8 {path} | openssl {command} {output}")
            }
            FileEncoding::Der => format!("openssl {command} -inform DER -in {path} {output}"),
        }
    }
}

impl Part {
    fn of_der(der: Blob) -> Self {
        Self::Encoded(Encoded::of(&der), der)
    }

    fn of_block(block: &Block<'_>) -> Self {
        let label = block.label();
        if label == "OPENSSH PRIVATE KEY" {
            return Self::OpenSsh;
        }
        if label.ends_with("CERTIFICATE REQUEST") {
            return Self::Request;
        }
        // OpenSSL's older formats have their cipher in headers, which aren't read.
        if block.is_encrypted() && label != "ENCRYPTED PRIVATE KEY" {
            return Self::Encoded(Encoded::EncryptedPrivateKey, Blob::new());
        }

        match block.der().map(Self::of_der) {
            Ok(Self::Encoded(Encoded::Other, _)) if !label.ends_with("PARAMETERS") => Self::Damaged(format!(
                "has a block {} that is damaged or of an unsupported format: convert a key with `openssl pkey`, \
                 and a certificate with `openssl x509`",
                visible(label)
            )),
            Ok(part) => part,
            Err(why) => Self::Damaged(why),
        }
    }
}

fn contains(bytes: &[u8], wanted: &[u8]) -> bool {
    bytes.windows(wanted.len()).any(|window| window == wanted)
}
