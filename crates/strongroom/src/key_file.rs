//! Files with keys and certificates, in PEM or DER.

use std::fmt;
use std::path::Path;

use strongroom_crypto::Encoded;
use strongroom_crypto::x509::Certificate;
use strongroom_model::{Blob, Error};
use strongroom_reference_pem::Layout;
use strongroom_text::{Encoding, blocks, decode, is_der};

use crate::error::{CliError, ErrorCode};
use crate::files::{quoted, read_small};

/// The bytes that all forms of a reference PEM have in common: a filler word, the handle, and two more words.
const REFERENCE_LEN: usize = 20;

/// A file with keys and certificates. Its functions return the only object of a kind, and accept others beside it.
pub(crate) struct KeyFile {
    /// The path, as a shell needs it.
    path: String,
    encoding: FileEncoding,
    parts: Vec<Part>,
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
    /// Reads a file.
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        Self::parse(path, read_small(path)?)
    }

    /// Parses the content of a file.
    pub(crate) fn parse(path: &Path, content: Blob) -> Result<Self, CliError> {
        let path = quoted(path);
        if is_der(&content) {
            let parts = vec![Part::Encoded(Encoded::of(&content), content)];
            return Ok(Self { path, encoding: FileEncoding::Der, parts });
        }
        let encoding = match Encoding::of(&content) {
            (Encoding::Utf8, _) => FileEncoding::Pem,
            _ => FileEncoding::PemInUtf16,
        };
        let text =
            decode(&content).map_err(|why| refused(format!("{path} is neither PEM nor DER: it {why}")))?;
        let parts = blocks(&text).into_iter().map(|block| match block.label() {
            _ if block.is_encrypted() => Part::Encoded(Encoded::EncryptedPrivateKey, Blob::new()),
            "OPENSSH PRIVATE KEY" => Part::OpenSsh,
            label if label.ends_with("CERTIFICATE REQUEST") => Part::Request,
            _ => match block.der() {
                Ok(der) => Part::Encoded(Encoded::of(&der), der),
                Err(why) => Part::Damaged(why),
            },
        });
        Ok(Self { parts: parts.collect(), path, encoding })
    }

    /// Returns whether the file is binary instead of PEM.
    pub(crate) fn is_der(&self) -> bool {
        self.encoding == FileEncoding::Der
    }

    /// Returns the path for messages.
    pub(crate) fn path(&self) -> &str {
        &self.path
    }

    /// Returns the error for a key of this file that is malformed or of an unsupported kind.
    pub(crate) fn unusable(&self, error: &Error) -> CliError {
        refused(format!("the key in {} can't be used: {}", self.path, error.message))
    }

    /// Returns whether the file has a public key, a certificate or a request, and nothing that can be a
    /// private key.
    pub(crate) fn is_public(&self) -> bool {
        let is_public = |part: &Part| {
            matches!(
                part,
                Part::Request | Part::Encoded(Encoded::PublicKey(_) | Encoded::Signed | Encoded::Pkcs7, _)
            )
        };
        !self.parts.is_empty() && self.parts.iter().all(is_public)
    }

    /// Returns the private key as PKCS#8.
    pub(crate) fn private_key(&self) -> Result<Blob, CliError> {
        let keys = self.all(|part| match part {
            Part::Encoded(Encoded::PrivateKey(info), _) => Some(info),
            _ => None,
        });
        let key = self.one(Wanted::PrivateKey, &keys, &self.openssl("pkey", "-out first.pem"))?;
        if key.windows(REFERENCE_LEN).any(|bytes| Layout::EC.handle(bytes).is_some()) {
            return Err(refused(format!(
                "{} only refers to a key in a cluster: give a file with the real private key",
                self.path
            )));
        }
        Ok(key)
    }

    /// Returns the SubjectPublicKeyInfo of the public key. If the file has none, that's the key of the first certificate, because
    /// those of its authorities follow it.
    pub(crate) fn public_key(&self) -> Result<Blob, CliError> {
        let keys = self.all(|part| match part {
            Part::Encoded(Encoded::PublicKey(info), _) => Some(info),
            _ => None,
        });
        match self.certificates().first().filter(|_| keys.is_empty()) {
            Some(der) => Ok(self.parsed(der)?.public_key_info()?.into()),
            None => {
                self.one(Wanted::PublicKey, &keys, &self.openssl("pkey -pubin", "-pubout -out first.pem"))
            }
        }
    }

    /// Returns the certificate.
    pub(crate) fn certificate(&self) -> Result<Certificate, CliError> {
        let found = self.certificates();
        self.parsed(&self.one(Wanted::Certificate, &found, &self.openssl("x509", "-out first.pem"))?)
    }

    /// Returns all certificates, which are at least one.
    pub(crate) fn chain(&self) -> Result<Vec<Certificate>, CliError> {
        match &self.certificates()[..] {
            [] => self.certificate().map(|only| vec![only]),
            all => all.iter().map(|der| self.parsed(der)).collect(),
        }
    }

    fn certificates(&self) -> Vec<&Blob> {
        self.all(|part| match part {
            Part::Encoded(Encoded::Signed, der) => Some(der),
            _ => None,
        })
    }

    fn parsed(&self, certificate: &[u8]) -> Result<Certificate, CliError> {
        Certificate::from_der(certificate)
            .map_err(|error| refused(format!("{} {}", self.path, error.message)))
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
    fn one(&self, wanted: Wanted, found: &[&Blob], first: &str) -> Result<Blob, CliError> {
        match found {
            [one] => Ok(Blob::clone(one)),
            [] => Err(refused(format!("{} {}", self.path, self.why_no(wanted)))),
            _ => Err(refused(format!(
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

fn refused(why: String) -> CliError {
    CliError::new(ErrorCode::FileContent, why)
}
