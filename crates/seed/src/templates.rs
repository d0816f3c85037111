//! Builds the PKCS#11 templates for the objects of a seed file's entry (one declared key or certificate).

use strongroom_crypto::x509::{Certificate, CertificateTemplate, Issuer, Usage};
use strongroom_model::ObjectClass::{self, PrivateKey, PublicKey, SecretKey};
use strongroom_model::{AttributeType as A, Attributes, KeyType, Profile, Result};

use crate::entry::Entry;
use crate::flags::FLAGS;
use crate::key::KeyMaterial;

const SECONDS_PER_DAY: u64 = 24 * 3600;
/// How long a self-signed certificate is valid, in seconds: ten years, including leap days.
const CERTIFICATE_VALIDITY_SECONDS: u64 = 3653 * SECONDS_PER_DAY;

/// Returns the usage attributes, such as `CKA_SIGN`, that applications expect to be true for a key.
pub fn default_usages(class: ObjectClass, key_type: KeyType) -> &'static [A] {
    use KeyType::{Aes, Dh, Ec, EcMontgomery, MlKem, Rsa, X942Dh};
    match (class, key_type) {
        (SecretKey, Aes) => &[A::ENCRYPT, A::DECRYPT, A::SIGN, A::VERIFY],
        (SecretKey, _) => &[A::SIGN, A::VERIFY],
        (PrivateKey, Rsa) => &[A::SIGN, A::DECRYPT],
        (PrivateKey, Ec) => &[A::SIGN, A::DERIVE],
        (PrivateKey, EcMontgomery | Dh | X942Dh) => &[A::DERIVE],
        (PrivateKey, MlKem) => &[A::DECAPSULATE],
        (PrivateKey, _) => &[A::SIGN],
        (PublicKey, Rsa) => &[A::VERIFY, A::ENCRYPT],
        (PublicKey, EcMontgomery | Dh | X942Dh) => &[],
        (PublicKey, MlKem) => &[A::ENCAPSULATE],
        (PublicKey, _) => &[A::VERIFY],
        _ => &[],
    }
}

impl Entry {
    /// Returns the template for the entry's token object of `class`, without the object's [`Self::content`].
    pub fn template(&self, class: ObjectClass, id: &[u8], profile: Profile) -> Attributes {
        let mut template = self.flag_attributes(class, profile);
        template.set(A::CLASS, class.to_ck());
        template.set(A::TOKEN, true);
        template.set(A::LABEL, self.label.as_bytes());
        template.set(A::ID, id);
        template
    }

    /// Returns the attributes that hold the key or the certificate for the entry's object of `class`.
    ///
    /// `key` is the entry's key. If `class` is `PublicKey`, the public half is enough. `now` is the current
    /// Unix time in seconds, which determines the validity of a self-signed certificate.
    ///
    /// # Panics
    ///
    /// Panics if the entry has no object of that class, or if `key` is needed and is `None`.
    pub fn content(&self, class: ObjectClass, key: Option<&KeyMaterial>, now: u64) -> Result<Attributes> {
        if class == ObjectClass::Certificate
            && let Some(certificate) = &self.certificate
        {
            return Ok(certificate.attributes());
        }

        let material = key.expect("an entry without a certificate has a key");
        if class == material.class {
            return Ok(material.import_attributes());
        }

        let public_key_info = material.key.public_key_info()?;
        if class == PublicKey {
            return Ok(KeyMaterial::from_spki(&public_key_info)?.import_attributes());
        }

        let subject =
            self.self_signed.as_deref().expect("an entry's other object is its self-signed certificate");
        Ok(issue_self_signed(subject, material, &public_key_info, now)?.attributes())
    }

    /// Returns the boolean attributes for the entry's object of `class`: the key's default usages, overridden
    /// by the flags that the entry sets.
    pub(crate) fn flag_attributes(&self, class: ObjectClass, profile: Profile) -> Attributes {
        let mut flags = Attributes::new();

        // With the `strict` profile, a wrapping key may have no other usage, so it gets no default usages.
        let is_wrapping_key =
            [A::WRAP, A::UNWRAP].into_iter().any(|usage| self.flags.bool(usage) == Some(true));
        let gets_default_usages = !(is_wrapping_key && profile == Profile::Strict);
        if gets_default_usages && let Some(key_type) = self.key_type() {
            for usage in default_usages(class, key_type) {
                flags.set(*usage, true);
            }
        }

        // If the entry has a key, its flags are meant for that key and not for the certificate. For example,
        // `private` must not hide the certificate, which clients read before they log in.
        if class == ObjectClass::Certificate && self.key.is_some() {
            return flags;
        }

        for (_, attribute, classes) in FLAGS {
            if let Some(value) = self.flags.bool(attribute)
                && classes.contains(&class)
            {
                flags.set(attribute, value);
            }
        }
        flags
    }
}

fn issue_self_signed(
    subject: &str,
    private_key: &KeyMaterial,
    public_key_info: &[u8],
    now: u64,
) -> Result<Certificate> {
    let template = CertificateTemplate {
        subject,
        public_key_info,
        usage: Usage::Any,
        // Backdate the certificate by a day, because a container's or another machine's clock can be behind.
        not_before: now.saturating_sub(SECONDS_PER_DAY),
        not_after: now + CERTIFICATE_VALIDITY_SECONDS,
    };
    // An issuer without a certificate of its own issues a self-signed one.
    Issuer { key: &private_key.key, certificate: None }.issue(&template)
}
