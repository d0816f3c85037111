//! A key's properties in Windows' Cryptography API: Next Generation (CNG), and their translation to and from
//! PKCS#11 attributes.

use std::collections::BTreeMap;

use strongroom_model::{AttributeType as A, Attributes};

use crate::algorithm::Algorithm;
use crate::error::{KspError, Result};
use crate::flags::{self, MACHINE_KEY, PERSIST, PERSIST_ONLY, SECURITY_INFORMATION};
use crate::hsm::{Description, KeyPairRequest};
use crate::property::{DIALOG_PROPERTIES, decode_dword, encode_dwords, encode_string};

// The flags of the property `Key Usage` (`NCRYPT_ALLOW_*`).
const ALLOW_DECRYPT: u32 = 1;
const ALLOW_SIGNING: u32 = 2;
const ALLOW_KEY_AGREEMENT: u32 = 4;
const ALLOW_ALL_USAGES: u32 = 0x00ff_ffff;

/// `NCRYPT_ALLOW_EXPORT_FLAG`, the first flag of the property `Export Policy`.
const ALLOW_EXPORT: u32 = 1;
/// The mask of all four flags of the property `Export Policy`.
const ALL_EXPORTS: u32 = 0xf;

/// `NCRYPT_MAX_PROPERTY_NAME`, in UTF-16 code units.
const MAX_NAME_LEN: usize = 64;
/// `NCRYPT_MAX_PROPERTY_DATA`, in bytes.
const MAX_VALUE_LEN: usize = 1 << 20;

const SECURITY_DESCRIPTOR: &str = "Security Descr";
/// A self-relative security descriptor with a null DACL. It restricts no Windows account, because the cluster
/// controls the access to keys.
const UNRESTRICTED: [u32; 5] = [0x8004_0001, 0, 0, 0, 0];

/// The properties of a key, as seen through one handle.
pub(crate) struct KeyProperties {
    algorithm: Algorithm,
    /// The key's name, or `None` for an ephemeral key.
    pub(crate) name: Option<String>,
    bits: u32,
    usage: u32,
    export_policy: u32,
    /// The property `Key Type`: [`MACHINE_KEY`] if the caller has passed that flag, and otherwise 0.
    key_type: u32,
    /// Whether the key exists in the cluster.
    is_finalized: bool,
    /// The properties that the application has defined, and the security descriptor. The cluster doesn't
    /// store them, so they are lost when the handle is freed.
    local: BTreeMap<String, Vec<u8>>,
}

impl KeyProperties {
    /// Returns the default properties. `flags` are those with which the caller creates or opens the key.
    pub(crate) fn new(algorithm: Algorithm, name: Option<String>, flags: u32) -> Self {
        Self {
            algorithm,
            name,
            bits: algorithm.lengths().min,
            usage: ALLOW_SIGNING | if algorithm == Algorithm::Rsa { ALLOW_DECRYPT } else { 0 },
            export_policy: 0,
            key_type: flags & MACHINE_KEY,
            is_finalized: false,
            local: BTreeMap::from([(SECURITY_DESCRIPTOR.to_owned(), encode_dwords(&UNRESTRICTED))]),
        }
    }

    /// Adopts the length, usage and export policy of the key in the cluster. They can't be changed
    /// afterwards.
    pub(crate) fn finalize(&mut self, key: &Description) {
        self.usage =
            [(A::DECRYPT, ALLOW_DECRYPT), (A::SIGN, ALLOW_SIGNING), (A::DERIVE, ALLOW_KEY_AGREEMENT)]
                .into_iter()
                .filter(|(attribute, _)| key.usage.allows(*attribute))
                .map(|(_, flag)| flag)
                .sum();

        self.export_policy = if key.is_extractable { ALLOW_EXPORT } else { 0 };
        self.bits = key.bits;
        self.is_finalized = true;
    }

    /// Returns the value of a property, encoded as Windows expects it.
    pub(crate) fn get(&self, name: &str, flags: u32) -> Result<Vec<u8>> {
        check_arguments(name, flags, PERSIST_ONLY)?;

        let lengths = self.algorithm.lengths();
        Ok(match name {
            "Algorithm Group" => encode_string(self.algorithm.group()),
            "Algorithm Name" => encode_string(self.algorithm.name()),
            "Block Length" => encode_dwords(&[self.bits.div_ceil(8)]),
            "Export Policy" => encode_dwords(&[self.export_policy]),
            "Key Type" => encode_dwords(&[self.key_type]),
            "Key Usage" => encode_dwords(&[self.usage]),
            "Length" | "PublicKeyLength" => encode_dwords(&[self.bits]),
            // The fourth field is the default length.
            "Lengths" => encode_dwords(&[lengths.min, lengths.max, lengths.increment, lengths.min]),
            "Name" | "Unique Name" => encode_string(self.name.as_deref().ok_or(KspError::NotFound)?),
            "SignatureLength" => encode_dwords(&[self.algorithm.signature_len(self.bits)]),
            _ => match self.local.get(name) {
                Some(value) => value.clone(),
                None if flags & PERSIST_ONLY != 0 => return Err(KspError::NotFound),
                None => return Err(KspError::NotSupported),
            },
        })
    }

    /// Sets a property from its Windows encoding.
    pub(crate) fn set(&mut self, name: &str, value: &[u8], flags: u32) -> Result<()> {
        check_arguments(name, flags, PERSIST | PERSIST_ONLY)?;

        match name {
            "Export Policy" => {
                self.export_policy = self.decode_setting(value, |policy| policy & !ALL_EXPORTS == 0)?
            }
            "Key Usage" => self.usage = self.decode_setting(value, |usage| usage & !ALLOW_ALL_USAGES == 0)?,
            "Length" => {
                self.bits = self.decode_setting(value, |bits| self.algorithm.lengths().contains(bits))?
            }
            _ => self.set_local(name, value, flags)?,
        }
        Ok(())
    }

    /// Decodes and checks the new value of a property that determines how the key is generated.
    fn decode_setting(&self, value: &[u8], is_supported: impl FnOnce(u32) -> bool) -> Result<u32> {
        let value = decode_dword(value)?;
        if self.is_finalized {
            return Err(KspError::BadKeyState);
        }
        if !is_supported(value) {
            return Err(KspError::NotSupported);
        }
        Ok(value)
    }

    /// Sets a property that has no effect on the key in the cluster.
    fn set_local(&mut self, name: &str, value: &[u8], flags: u32) -> Result<()> {
        if value.len() > MAX_VALUE_LEN {
            return Err(KspError::InvalidParameter);
        }
        // The provider shows no dialogs, so their properties are accepted and dropped.
        if DIALOG_PROPERTIES.contains(&name) {
            return Ok(());
        }

        let is_application_defined = flags & PERSIST_ONLY != 0;
        if name != SECURITY_DESCRIPTOR && !is_application_defined {
            return Err(KspError::NotSupported);
        }

        self.local.insert(name.to_owned(), value.to_vec());
        Ok(())
    }

    /// Returns the request that generates a key pair with these properties.
    pub(crate) fn key_pair_request(&self) -> KeyPairRequest {
        let (mechanism, public) = self.algorithm.key_pair_parameters(self.bits);
        let signs = self.allows(ALLOW_SIGNING);

        let public = self.with_name(public).with(A::VERIFY, signs);
        let private = self
            .with_name(Attributes::new())
            .with(A::PRIVATE, true)
            .with(A::SIGN, signs)
            .with(A::EXTRACTABLE, self.export_policy != 0);

        let (public, private) = match self.algorithm {
            Algorithm::Rsa => {
                let decrypts = self.allows(ALLOW_DECRYPT);
                (public.with(A::ENCRYPT, decrypts), private.with(A::DECRYPT, decrypts))
            }
            Algorithm::Ecdsa(_) => (public, private.with(A::DERIVE, self.allows(ALLOW_KEY_AGREEMENT))),
        };
        KeyPairRequest { mechanism, public, private }
    }

    const fn allows(&self, usage: u32) -> bool {
        self.usage & usage != 0
    }

    /// Adds the key's name to a template. A named key becomes a token key whose label is the name. An
    /// ephemeral key becomes a session key.
    fn with_name(&self, template: Attributes) -> Attributes {
        match &self.name {
            Some(name) => template.with(A::TOKEN, true).with(A::LABEL, name.as_bytes()),
            None => template.with(A::TOKEN, false),
        }
    }
}

/// Checks the length of a property's name, and the flags with which the property is read or set.
fn check_arguments(name: &str, flags: u32, mut allowed_flags: u32) -> Result<()> {
    if name.encode_utf16().count() > MAX_NAME_LEN {
        return Err(KspError::InvalidParameter);
    }

    if name == SECURITY_DESCRIPTOR {
        allowed_flags |= SECURITY_INFORMATION;
    }
    flags::check(flags, allowed_flags)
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
        let KeyPairRequest { public, private, .. } = rsa(None).key_pair_request();
        assert_eq!(public.ulong(A::MODULUS_BITS), Some(2048));
        let flags =
            |key: &Attributes| [A::TOKEN, A::SIGN, A::DECRYPT, A::EXTRACTABLE].map(|flag| key.bool(flag));
        assert_eq!(flags(&private), [false, true, true, false].map(Some));

        let mut key = rsa(Some("ca"));
        for (name, value) in [("Length", 3072), ("Key Usage", ALLOW_SIGNING), ("Export Policy", ALLOW_EXPORT)]
        {
            key.set(name, &encode_dwords(&[value]), PERSIST).unwrap();
        }
        let KeyPairRequest { public, private, .. } = key.key_pair_request();
        assert_eq!(public.ulong(A::MODULUS_BITS), Some(3072));
        assert_eq!([public.bytes(A::LABEL), private.bytes(A::LABEL)], [Some(&b"ca"[..]); 2]);
        assert_eq!(flags(&private), [true, true, false, true].map(Some));
    }

    #[test]
    fn wrong_values_change_nothing() {
        let mut key = rsa(None);
        assert_eq!(key.set("Length", &encode_dwords(&[1024]), 0), Err(KspError::NotSupported));
        assert_eq!(key.set("Length", &[0, 12], 0), Err(KspError::BadData));
        assert_eq!(key.set("Length", &encode_dwords(&[3072]), 1), Err(KspError::BadFlags));
        assert_eq!(key.set("Algorithm Name", &encode_string("DSA"), 0), Err(KspError::NotSupported));
        assert_eq!(key.get("Length", 0), Ok(encode_dwords(&[2048])));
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
        assert_eq!(key.set("Length", &encode_dwords(&[3072]), 0), Err(KspError::BadKeyState));
        let values = ["Length", "Key Usage", "Export Policy"].map(|name| key.get(name, 0).unwrap());
        assert_eq!(values.concat(), encode_dwords(&[2304, 0, ALLOW_EXPORT]));

        assert_eq!(key.get("CLR IsEphemeral", PERSIST_ONLY), Err(KspError::NotFound));
        assert_eq!(key.set("CLR IsEphemeral", &[1], 0), Err(KspError::NotSupported));
        key.set("CLR IsEphemeral", &[1], PERSIST_ONLY).unwrap();
        assert_eq!(key.get("CLR IsEphemeral", PERSIST_ONLY), Ok(vec![1]));
    }
}
