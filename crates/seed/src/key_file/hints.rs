//! Explains why a file doesn't contain the expected key or certificate in a usable form, and suggests a shell
//! command that converts the file.

use strongroom_crypto::{DecryptError, Encoded};

use super::{FileEncoding, KeyFile, KeyFileError, Object, ObjectKind};

impl KeyFile {
    /// Returns the error for an object in this file that couldn't be decrypted.
    pub(super) fn decryption_error(
        &self,
        object: &Object,
        error: DecryptError,
        has_password: bool,
    ) -> KeyFileError {
        let path = self.path.clone();
        match error {
            // `SeveralKeys` also stands for a keystore that contains a secret key.
            DecryptError::SeveralKeys => KeyFileError::UnsupportedKeystore { path },
            _ if !has_password => KeyFileError::MissingPassword { path },
            DecryptError::WrongPassword => KeyFileError::WrongPassword { path },
            DecryptError::Unreadable => {
                let command = match object {
                    Object::Encoded(Encoded::Pkcs12, _) => {
                        format!("openssl pkcs12 -in {path} -nodes -out new.pem")
                    }
                    _ => self.openssl_command("pkcs8", "-out new.pem"),
                };
                KeyFileError::Undecryptable { path, command }
            }
        }
    }

    /// Returns the error for a file without an object of the expected `kind`. The error has a hint if another
    /// object in the file is corrupt or can be converted.
    pub(super) fn missing_object_error(&self, kind: ObjectKind) -> KeyFileError {
        let path = self.path.clone();
        if self.objects.is_empty() {
            return KeyFileError::UnknownFormat { path, kind };
        }

        match self.first_hint(kind) {
            Some(hint) => KeyFileError::UnsuitableObject { path, hint },
            None => KeyFileError::MissingObject { path, kind },
        }
    }

    /// Returns the error for a file with `count` different objects of a `kind`, where one object is expected.
    pub(super) fn several_objects_error(&self, kind: ObjectKind, count: usize) -> KeyFileError {
        let command = match kind {
            ObjectKind::PrivateKey => self.openssl_command("pkey", "-out first.pem"),
            ObjectKind::PublicKey => self.openssl_command("pkey -pubin", "-pubout -out first.pem"),
            ObjectKind::Certificate => self.openssl_command("x509", "-out first.pem"),
        };
        KeyFileError::SeveralObjects { path: self.path.clone(), kind, count, command }
    }

    /// Returns the [hint](Self::hint) for the first object in the file that has one.
    pub(super) fn first_hint(&self, kind: ObjectKind) -> Option<String> {
        self.objects.iter().find_map(|object| self.hint(object, kind))
    }

    /// Explains why `object` can't be used as an object of the expected `kind`, and how to convert it.
    ///
    /// The hint completes a sentence that starts with the file's path. Returns `None` if the object is usable
    /// as it is, or has nothing to do with `kind`.
    pub(super) fn hint(&self, object: &Object, kind: ObjectKind) -> Option<String> {
        use ObjectKind::{Certificate, PrivateKey, PublicKey};

        let path = &self.path;
        let hint = match (object, kind) {
            (Object::Corrupt(reason), _) => reason.clone(),

            (Object::Encoded(Encoded::Pkcs12, _), _) => {
                let options = if kind == PrivateKey { "-nocerts -nodes" } else { "-clcerts -nokeys" };
                format!(
                    "is a PKCS#12 file: save its {kind} as PEM with `openssl pkcs12 -in {path} {options} -out new.pem`"
                )
            }
            (Object::Encoded(Encoded::Pkcs7, _), PublicKey | Certificate) => {
                let command = self.openssl_command("pkcs7 -print_certs", "-out new.pem");
                format!("is a PKCS#7 file: save its certificates as PEM with `{command}`")
            }

            (Object::Encoded(Encoded::PrivateKey(_) | Encoded::EncryptedPrivateKey, _), PublicKey) => {
                public_key_hint(&self.openssl_command("pkey", "-pubout -out public.pem"))
            }
            (Object::Encoded(Encoded::EncryptedPrivateKey, _), PrivateKey) => {
                // Older versions of OpenSSL need `pkcs8` instead of `pkey` to read an encrypted key in DER.
                let subcommand = if self.encoding == FileEncoding::Der { "pkcs8" } else { "pkey" };
                let command = self.openssl_command(subcommand, "-out new.pem");
                format!("has a private key with a passphrase: save it without one with `{command}`")
            }

            (Object::JavaKeystore, _) => format!(
                "is a Java keystore: convert it to PKCS#12 with `keytool -importkeystore -srckeystore {path} \
                 -destkeystore new.p12`"
            ),

            (Object::OpenSshKey, PrivateKey) => {
                let command = format!("cp {path} new.pem && ssh-keygen -p -m PKCS8 -N '' -f new.pem");
                format!("has a private key in OpenSSH's format: convert a copy with `{command}`")
            }
            (Object::OpenSshKey, PublicKey) => {
                public_key_hint(&format!("ssh-keygen -e -m PKCS8 -f {path} > public.pem"))
            }

            (Object::CertificateRequest, PublicKey) => {
                let command = self.openssl_command("req -noout -pubkey", "-out public.pem");
                format!("contains a certificate request: save its public key with `{command}`")
            }
            (Object::CertificateRequest, Certificate) => {
                "contains a certificate request: use the certificate that a CA issued for it".to_owned()
            }

            _ => return None,
        };
        Some(hint)
    }

    /// Builds an `openssl` command line that reads this file in its encoding.
    fn openssl_command(&self, subcommand: &str, output_options: &str) -> String {
        let path = &self.path;
        match self.encoding {
            FileEncoding::Pem => format!("openssl {subcommand} -in {path} {output_options}"),
            FileEncoding::Utf16Pem => {
                format!("iconv -f UTF-16 -t UTF-8 {path} | openssl {subcommand} {output_options}")
            }
            FileEncoding::Der => format!("openssl {subcommand} -inform DER -in {path} {output_options}"),
        }
    }
}

/// Returns the hint for a private key where a public key is expected. `command` extracts the public key.
fn public_key_hint(command: &str) -> String {
    format!(
        "has a private key, which must stay secret, but a public key is needed: extract the public key with \
         `{command}`"
    )
}
