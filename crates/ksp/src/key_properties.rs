//! The properties of a key, and the attributes that they become in the cluster.

use std::collections::BTreeMap;

use strongroom_model::{AttributeType as A, Attributes, Mechanism};

use crate::algorithm::Algorithm;
use crate::error::{KspError, Result};
use crate::flags::{self, MACHINE_KEY, PERSIST, PERSIST_ONLY, SECURITY_INFORMATION};
use crate::hsm::Description;
use crate::property::{FOR_DIALOGS, numbers, text, to_number};

/// The bits of `Key Usage`.
const ALLOW_DECRYPT: u32 = 1;
const ALLOW_SIGNING: u32 = 2;
const ALLOW_KEY_AGREEMENT: u32 = 4;
const ALLOW_ALL_USAGES: u32 = 0x00ff_ffff;
/// The first bit of `Export Policy`, and all four.
const ALLOW_EXPORT: u32 = 1;
const ALL_EXPORTS: u32 = 0xf;

/// `NCRYPT_MAX_PROPERTY_NAME` and `NCRYPT_MAX_PROPERTY_DATA`.
const MAX_NAME: usize = 64;
const MAX_VALUE: usize = 1 << 20;

const SECURITY_DESCRIPTOR: &str = "Security Descr";
/// A self-relative security descriptor with a null DACL. It restricts nobody, because the cluster decides.
const UNRESTRICTED: [u32; 5] = [0x8004_0001, 0, 0, 0, 0];

/// The properties of one handle of a key.
pub(crate) struct KeyProperties {
    algorithm: Algorithm,
    /// The name, which an ephemeral key lacks.
    pub(crate) name: Option<String>,
    bits: u32,
    usage: u32,
    export_policy: u32,
    key_type: u32,
    is_finalized: bool,
    /// The application's own properties, and the security descriptor. The cluster doesn't store them.
    kept: BTreeMap<String, Vec<u8>>,
}

impl KeyProperties {
    /// Returns the defaults for a new key. `flags` are those that create or open it.
    pub(crate) fn new(algorithm: Algorithm, name: Option<String>, flags: u32) -> Self {
        Self {
            algorithm,
            name,
            bits: algorithm.lengths().min,
            usage: ALLOW_SIGNING | if algorithm == Algorithm::Rsa { ALLOW_DECRYPT } else { 0 },
            export_policy: 0,
            key_type: flags & MACHINE_KEY,
            is_finalized: false,
            kept: BTreeMap::from([(SECURITY_DESCRIPTOR.to_owned(), numbers(&UNRESTRICTED))]),
        }
    }

    /// Takes the values of the key in the cluster, which can't change any more.
    pub(crate) fn finalize(&mut self, key: &Description) {
        let usages =
            [(A::DECRYPT, ALLOW_DECRYPT), (A::SIGN, ALLOW_SIGNING), (A::DERIVE, ALLOW_KEY_AGREEMENT)];
        self.usage =
            usages.into_iter().filter(|(usage, _)| key.usage.allows(*usage)).map(|(_, bit)| bit).sum();
        self.export_policy = if key.is_extractable { ALLOW_EXPORT } else { 0 };
        self.bits = key.bits;
        self.is_finalized = true;
    }

    /// Returns the value of a property.
    pub(crate) fn get(&self, name: &str, flags: u32) -> Result<Vec<u8>> {
        check(name, flags, PERSIST_ONLY)?;
        let lengths = self.algorithm.lengths();
        Ok(match name {
            "Algorithm Group" => text(self.algorithm.group()),
            "Algorithm Name" => text(self.algorithm.name()),
            "Block Length" => numbers(&[self.bits.div_ceil(8)]),
            "Export Policy" => numbers(&[self.export_policy]),
            "Key Type" => numbers(&[self.key_type]),
            "Key Usage" => numbers(&[self.usage]),
            "Length" | "PublicKeyLength" => numbers(&[self.bits]),
            "Lengths" => numbers(&[lengths.min, lengths.max, lengths.increment, lengths.min]),
            "Name" | "Unique Name" => text(self.name.as_deref().ok_or(KspError::NotFound)?),
            "SignatureLength" => numbers(&[self.algorithm.signature_len(self.bits)]),
            _ => match self.kept.get(name) {
                Some(value) => value.clone(),
                None if flags & PERSIST_ONLY != 0 => return Err(KspError::NotFound),
                None => return Err(KspError::NotSupported),
            },
        })
    }

    /// Changes a property.
    pub(crate) fn set(&mut self, name: &str, value: &[u8], flags: u32) -> Result<()> {
        check(name, flags, PERSIST | PERSIST_ONLY)?;
        let (field, is_valid) = match name {
            "Export Policy" => (&mut self.export_policy, to_number(value)? & !ALL_EXPORTS == 0),
            "Key Usage" => (&mut self.usage, to_number(value)? & !ALLOW_ALL_USAGES == 0),
            "Length" => (&mut self.bits, self.algorithm.lengths().contains(to_number(value)?)),
            _ if value.len() > MAX_VALUE => return Err(KspError::InvalidParameter),
            _ if FOR_DIALOGS.contains(&name) => return Ok(()),
            _ if name == SECURITY_DESCRIPTOR || flags & PERSIST_ONLY != 0 => {
                self.kept.insert(name.to_owned(), value.to_vec());
                return Ok(());
            }
            _ => return Err(KspError::NotSupported),
        };
        if self.is_finalized {
            return Err(KspError::BadKeyState);
        }
        if !is_valid {
            return Err(KspError::NotSupported);
        }
        *field = to_number(value)?;
        Ok(())
    }

    /// Returns the mechanism that generates the key, and the templates of its public and its private half.
    pub(crate) fn generation(&self) -> (Mechanism, Attributes, Attributes) {
        let allows = |usage| self.usage & usage != 0;
        let (mechanism, public) = self.algorithm.generation(self.bits);
        let named = |template: Attributes| match &self.name {
            Some(name) => template.with(A::TOKEN, true).with(A::LABEL, name.as_bytes()),
            None => template.with(A::TOKEN, false),
        };
        let public = named(public).with(A::VERIFY, allows(ALLOW_SIGNING));
        let private = named(Attributes::new()).with(A::PRIVATE, true).with(A::SIGN, allows(ALLOW_SIGNING));
        let private = private.with(A::EXTRACTABLE, self.export_policy != 0);
        match self.algorithm {
            Algorithm::Rsa => {
                let decrypts = allows(ALLOW_DECRYPT);
                (mechanism, public.with(A::ENCRYPT, decrypts), private.with(A::DECRYPT, decrypts))
            }
            Algorithm::Ecdsa(_) => (mechanism, public, private.with(A::DERIVE, allows(ALLOW_KEY_AGREEMENT))),
        }
    }
}

fn check(name: &str, flags: u32, allowed: u32) -> Result<()> {
    if name.encode_utf16().count() > MAX_NAME {
        return Err(KspError::InvalidParameter);
    }
    flags::check(flags, allowed | if name == SECURITY_DESCRIPTOR { SECURITY_INFORMATION } else { 0 })
}

#[cfg(test)]
mod tests {
    use strongroom_model::Usage;

    use super::*;

    fn rsa(name: Option<&str>) -> KeyProperties {
        KeyProperties::new(Algorithm::Rsa, name.map(str::to_owned), 0)
    }

    #[test]
    fn properties_become_attributes() {
        let (_, public, private) = rsa(None).generation();
        assert_eq!(public.ulong(A::MODULUS_BITS), Some(2048));
        let flags =
            |key: &Attributes| [A::TOKEN, A::SIGN, A::DECRYPT, A::EXTRACTABLE].map(|flag| key.bool(flag));
        assert_eq!(flags(&private), [false, true, true, false].map(Some));

        let mut key = rsa(Some("ca"));
        for (name, value) in [("Length", 3072), ("Key Usage", ALLOW_SIGNING), ("Export Policy", ALLOW_EXPORT)]
        {
            key.set(name, &numbers(&[value]), PERSIST).unwrap();
        }
        let (_, public, private) = key.generation();
        assert_eq!(public.ulong(A::MODULUS_BITS), Some(3072));
        assert_eq!([public.bytes(A::LABEL), private.bytes(A::LABEL)], [Some(&b"ca"[..]); 2]);
        assert_eq!(flags(&private), [true, true, false, true].map(Some));
    }

    #[test]
    fn wrong_values_change_nothing() {
        let mut key = rsa(None);
        assert_eq!(key.set("Length", &numbers(&[1024]), 0), Err(KspError::NotSupported));
        assert_eq!(key.set("Length", &[0, 12], 0), Err(KspError::BadData));
        assert_eq!(key.set("Length", &numbers(&[3072]), 1), Err(KspError::BadFlags));
        assert_eq!(key.set("Algorithm Name", &text("DSA"), 0), Err(KspError::NotSupported));
        assert_eq!(key.get("Length", 0), Ok(numbers(&[2048])));
    }

    #[test]
    fn finalized_key_keeps_only_the_applications_properties_open() {
        let mut key = rsa(None);
        key.finalize(&Description {
            algorithm: Algorithm::Rsa,
            bits: 2304,
            usage: Usage::default(),
            is_extractable: true,
            label: Vec::new(),
            public_key_info: Vec::new(),
        });
        assert_eq!(key.set("Length", &numbers(&[3072]), 0), Err(KspError::BadKeyState));
        let values = ["Length", "Key Usage", "Export Policy"].map(|name| key.get(name, 0).unwrap());
        assert_eq!(values.concat(), numbers(&[2304, 0, ALLOW_EXPORT]));

        assert_eq!(key.get("CLR IsEphemeral", PERSIST_ONLY), Err(KspError::NotFound));
        assert_eq!(key.set("CLR IsEphemeral", &[1], 0), Err(KspError::NotSupported));
        key.set("CLR IsEphemeral", &[1], PERSIST_ONLY).unwrap();
        assert_eq!(key.get("CLR IsEphemeral", PERSIST_ONLY), Ok(vec![1]));
    }
}
