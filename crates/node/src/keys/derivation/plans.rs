//! Determines which objects a derivation creates, and their key types and lengths.

use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Error, Ike, KeyType, MechanismType, ObjectClass, Params, Prf,
    Result, ReturnCode, Tls, Value,
};

use crate::objects::stored_object::key_type_of;
use crate::rules::missing_attribute;

/// The description of an object that a derivation will create.
pub(super) struct Plan {
    pub(super) class: ObjectClass,
    /// The key type, once [`Self::resolve_key_type`] has set it. A data object has no key type.
    pub(super) key_type: Option<KeyType>,
    pub(super) template: Attributes,
    /// The length of the value in bytes, or `None` to use the mechanism's whole output.
    pub(super) len: Option<usize>,
}

/// The attributes of a TLS template that apply only to the cipher keys. One template describes both the
/// cipher keys and the MAC keys, so these attributes are removed from it for the MAC keys.
const CIPHER_ATTRIBUTES: [A; 12] = [
    A::KEY_TYPE,
    A::VALUE_LEN,
    A::CHECK_VALUE,
    A::ALLOWED_MECHANISMS,
    A::ENCRYPT,
    A::DECRYPT,
    A::SIGN,
    A::VERIFY,
    A::WRAP,
    A::UNWRAP,
    A::DERIVE,
    A::TRUSTED,
];

/// The mechanisms that can use a TLS 1.2 master secret (PKCS#11 3.2 section 6.40). They are the default of
/// its `CKA_ALLOWED_MECHANISMS`.
const MASTER_SECRET_MECHANISMS: [MechanismType; 6] = [
    MechanismType::TLS12_KEY_AND_MAC_DERIVE,
    MechanismType::TLS12_KEY_SAFE_DERIVE,
    MechanismType::TLS_KDF,
    MechanismType::TLS_MAC,
    MechanismType::TLS12_KDF,
    MechanismType::TLS12_MAC,
];

impl Plan {
    fn secret_key(template: Attributes) -> Self {
        Self { class: ObjectClass::SecretKey, key_type: None, template, len: None }
    }

    /// Sets the key type from the template or from the mechanism's default. Also sets the length, if the key
    /// type has only one length.
    pub(super) fn resolve_key_type(&mut self, algorithm: Algorithm, params: &Params) -> Result<()> {
        let has_requested_type = self.template.contains(A::KEY_TYPE);
        if !has_requested_type {
            self.template.set(A::KEY_TYPE, default_key_type(algorithm, params)?.to_ck());
        }

        let key_type = key_type_of(&self.template)?;
        if !key_type.is_secret() {
            return Err(Error::new(
                ReturnCode::TEMPLATE_INCONSISTENT,
                format!("keys of type {key_type:?} can't be derived"),
            ));
        }

        // The length is ambiguous if the template omits it and the key type allows several. A generic secret
        // is exempt, because it then gets the mechanism's whole output.
        let fixed_len = key_type.only_len();
        let has_ambiguous_len = self.template.ulong(A::VALUE_LEN).is_none()
            && fixed_len.is_none()
            && key_type != KeyType::GenericSecret;
        if has_requested_type && has_ambiguous_len && needs_len(algorithm) {
            return Err(Error::new(
                ReturnCode::TEMPLATE_INCOMPLETE,
                format!("CKA_VALUE_LEN is missing: keys of type {key_type:?} have several lengths"),
            ));
        }

        self.key_type = Some(key_type);
        self.len = self.len.or(fixed_len);
        Ok(())
    }

    /// Sets the length to the template's `CKA_VALUE_LEN`.
    ///
    /// # Errors
    ///
    /// `CKR_KEY_SIZE_RANGE` if the mechanism or the key type prescribes another length.
    pub(super) fn resolve_len(&mut self, requested: Option<u64>) -> Result<()> {
        let Some(requested) = requested else { return Ok(()) };
        let requested = usize::try_from(requested).map_err(|_| ReturnCode::KEY_SIZE_RANGE)?;

        if let Some(fixed) = self.len
            && fixed != requested
        {
            return Err(Error::new(
                ReturnCode::KEY_SIZE_RANGE,
                format!("CKA_VALUE_LEN must be {fixed} for this key, not {requested}"),
            ));
        }
        self.len = Some(requested);
        Ok(())
    }
}

/// Returns an unchecked plan for each object that a derivation will create, in the order of the mechanism's
/// output.
pub(super) fn initial_plans(algorithm: Algorithm, params: &Params, mut template: Attributes) -> Vec<Plan> {
    match (algorithm, params) {
        // NIST SP 800-108 can derive additional keys, whose templates are in the parameters.
        (_, Params::Kbkdf(params)) => {
            std::iter::once(template).chain(params.further.iter().cloned()).map(Plan::secret_key).collect()
        }
        (Algorithm::HkdfData, _) => {
            // PKCS#11 defines `CKM_HKDF_DATA` as identical to `CKM_HKDF_DERIVE` except for the output, so
            // clients send a key's template. A data object has no key type, so that attribute is dropped.
            template.remove(A::KEY_TYPE);
            vec![Plan { class: ObjectClass::Data, key_type: None, template, len: None }]
        }
        // The PRF returns only bytes, and creates no object.
        (Algorithm::TlsPrf, _) => Vec::new(),
        (_, Params::Tls(Tls::Connection { sizes, .. })) => {
            tls_key_plans(algorithm, template, sizes.mac, sizes.key)
        }
        _ if derives_master_secret(algorithm) && !template.contains(A::ALLOWED_MECHANISMS) => {
            let allowed = MASTER_SECRET_MECHANISMS.iter().map(|kind| kind.0).collect();
            vec![Plan::secret_key(template.with(A::ALLOWED_MECHANISMS, Value::Mechanisms(allowed)))]
        }
        _ => vec![Plan::secret_key(template)],
    }
}

/// Returns the plans for the keys of a TLS connection: the client's and the server's MAC key, followed by
/// their cipher keys. The lengths are in bytes, and keys with a length of 0 are omitted.
fn tls_key_plans(
    algorithm: Algorithm,
    template: Attributes,
    mac_key_len: u32,
    cipher_key_len: u32,
) -> Vec<Plan> {
    let mut mac = template.clone();
    for attribute in CIPHER_ATTRIBUTES {
        mac.remove(attribute);
    }
    let can_derive = !matches!(algorithm, Algorithm::Tls12KeyAndMac | Algorithm::Tls12KeySafe);
    let mac = mac.with(A::SIGN, true).with(A::VERIFY, true).with(A::DERIVE, can_derive);

    let mut cipher = template;
    for usage in [A::ENCRYPT, A::DECRYPT, A::DERIVE] {
        if !cipher.contains(usage) {
            cipher.set(usage, true);
        }
    }

    [(&mac, mac_key_len), (&mac, mac_key_len), (&cipher, cipher_key_len), (&cipher, cipher_key_len)]
        .into_iter()
        .filter(|(_, len)| *len > 0)
        .map(|(template, len)| Plan { len: Some(len as usize), ..Plan::secret_key(template.clone()) })
        .collect()
}

/// Returns whether an algorithm derives a TLS 1.2 master secret.
const fn derives_master_secret(algorithm: Algorithm) -> bool {
    matches!(
        algorithm,
        Algorithm::Tls12Master
            | Algorithm::Tls12MasterDh
            | Algorithm::Tls12ExtendedMaster
            | Algorithm::Tls12ExtendedMasterDh
    )
}

/// Returns the key type for a template without `CKA_KEY_TYPE`.
fn default_key_type(algorithm: Algorithm, params: &Params) -> Result<KeyType> {
    match (algorithm, params) {
        (Algorithm::Ike1Prf, _) => Err(missing_attribute(A::KEY_TYPE)),
        (Algorithm::IkePrf, Params::Ike(Ike::Prf { prf: Prf::Cmac, .. })) => Ok(KeyType::Aes),
        _ => Ok(KeyType::GenericSecret),
    }
}

/// Returns whether an algorithm needs `CKA_VALUE_LEN` for a key type that has several lengths (PKCS#11 3.2
/// sections 6.21 and 6.43).
const fn needs_len(algorithm: Algorithm) -> bool {
    matches!(
        algorithm,
        Algorithm::ConcatenateKey
            | Algorithm::ConcatenateData
            | Algorithm::ConcatenateToData
            | Algorithm::XorData
            | Algorithm::HashDerive
            | Algorithm::Shake128Derive
            | Algorithm::Shake256Derive
    )
}
