//! The objects that a derivation creates, by mechanism and template.

use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Error, Ike, KeyType, MechanismType, ObjectClass, Params, Prf,
    Result, ReturnCode, Tls, Value,
};

/// An object that a derivation will create.
pub(super) struct Plan {
    pub(super) class: ObjectClass,
    /// `None` for a data object.
    pub(super) key_type: Option<KeyType>,
    pub(super) template: Attributes,
    /// In bytes; `None` for as many as the mechanism returns.
    pub(super) len: Option<usize>,
}

/// Attributes of the template that are for the cipher's key and not for the MAC key.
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

/// The mechanisms that can use a master secret of TLS 1.2 (PKCS#11 3.2 section 6.40).
const MASTER_SECRET_MECHANISMS: [MechanismType; 6] = [
    MechanismType::TLS12_KEY_AND_MAC_DERIVE,
    MechanismType::TLS12_KEY_SAFE_DERIVE,
    MechanismType::TLS_KDF,
    MechanismType::TLS_MAC,
    MechanismType::TLS12_KDF,
    MechanismType::TLS12_MAC,
];

/// Returns the objects that a derivation will create, in the mechanism's order.
pub(super) fn plans(algorithm: Algorithm, params: &Params, template: Attributes) -> Result<Vec<Plan>> {
    let key = |template| Plan { class: ObjectClass::SecretKey, key_type: None, template, len: None };
    Ok(match (algorithm, params) {
        (_, Params::Kbkdf(params)) => {
            std::iter::once(template).chain(params.further.iter().cloned()).map(key).collect()
        }
        (Algorithm::HkdfData, _) => {
            // The standard calls it identical to `CKM_HKDF_DERIVE` except for the output, so clients send
            // the same template.
            let mut data = template;
            data.remove(A::KEY_TYPE);
            vec![Plan { class: ObjectClass::Data, ..key(data) }]
        }
        (Algorithm::TlsPrf, _) => Vec::new(),
        (_, Params::Tls(Tls::Connection { sizes, .. })) => {
            let mut mac = template.clone();
            CIPHER_ATTRIBUTES.into_iter().for_each(|attribute| _ = mac.remove(attribute));
            let derives = !matches!(algorithm, Algorithm::Tls12KeyAndMac | Algorithm::Tls12KeySafe);
            let mac = mac.with(A::SIGN, true).with(A::VERIFY, true).with(A::DERIVE, derives);
            let mut cipher = template;
            for usage in [A::ENCRYPT, A::DECRYPT, A::DERIVE] {
                if !cipher.contains(usage) {
                    cipher.set(usage, true);
                }
            }
            let sized =
                |template: &Attributes, len: u32| Plan { len: Some(len as usize), ..key(template.clone()) };
            let all = [(&mac, sizes.mac), (&mac, sizes.mac), (&cipher, sizes.key), (&cipher, sizes.key)];
            all.into_iter().filter(|(_, len)| *len > 0).map(|(template, len)| sized(template, len)).collect()
        }
        (
            Algorithm::Tls12Master
            | Algorithm::Tls12MasterDh
            | Algorithm::Tls12ExtendedMaster
            | Algorithm::Tls12ExtendedMasterDh,
            _,
        ) if !template.contains(A::ALLOWED_MECHANISMS) => {
            let allowed = MASTER_SECRET_MECHANISMS.iter().map(|kind| kind.0).collect();
            vec![key(template.with(A::ALLOWED_MECHANISMS, Value::Mechanisms(allowed)))]
        }
        _ => vec![key(template)],
    })
}

/// Returns the key type for a template without one.
pub(super) fn default_key_type(algorithm: Algorithm, params: &Params) -> Result<KeyType> {
    match (algorithm, params) {
        (Algorithm::Ike1Prf, _) => {
            Err(Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "CKA_KEY_TYPE is missing from the template"))
        }
        (Algorithm::IkePrf, Params::Ike(Ike::Prf { prf: Prf::Cmac, .. })) => Ok(KeyType::Aes),
        _ => Ok(KeyType::GenericSecret),
    }
}

/// Returns whether the template must have a length, if the key type allows several (PKCS#11 3.2 sections 6.21 and 6.43).
pub(super) fn needs_len(algorithm: Algorithm) -> bool {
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

/// Checks that a key type needs no length. A generic secret has all bytes that the mechanism returns.
pub(super) fn check_missing_len(key_type: KeyType) -> Result<()> {
    if key_type == KeyType::GenericSecret {
        return Ok(());
    }
    Err(Error::new(
        ReturnCode::TEMPLATE_INCOMPLETE,
        format!("CKA_VALUE_LEN is missing: keys of type {key_type:?} have several lengths"),
    ))
}
