//! Wraps and unwraps keys.

use strongroom_crypto::{self as crypto, Key, real_key_type};
use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Blob, Error, Handle, KeyType, Mechanism, MechanismSpec,
    MechanismType, ObjectClass, Profile, Result, ReturnCode, Value, ck,
};
use strongroom_wire::Response;

use crate::access::Caller;
use crate::keys::generation::apply_key_template;
use crate::keys::key_access::KeyRole;
use crate::objects::stored_object::{class_of, key_type_of};
use crate::rules::{self, Origin};

impl Caller<'_> {
    pub(crate) fn wrap_key(&self, mechanism: &Mechanism, wrapping: Handle, key: Handle) -> Result<Response> {
        let target = self.locate(key).map_err(|error| KeyRole::Key.map_missing_key(error))?;
        let wrapper = self.authorize(wrapping, A::WRAP, mechanism, ck::CKF_WRAP, KeyRole::Wrapping)?;
        self.check_ownership(&target.object)?;
        self.check_available(key, &target)?;
        let target = target.object;
        let class = target.class();
        let wrappable = match class {
            ObjectClass::SecretKey => true,
            ObjectClass::PrivateKey => {
                let hybrid = [Algorithm::RsaAesKeyWrap, Algorithm::EcdhAesKeyWrap];
                // RSA alone wraps only secret keys (PKCS#11 3.2 sections 6.1.6 and 6.1.8). CloudHSM wraps what is short
                // enough, such as EC keys.
                let alone = [Algorithm::RsaOaep, Algorithm::RsaPkcs];
                matches!(wrapper.spec.key_type, Some(KeyType::Aes | KeyType::Des3))
                    || hybrid.contains(&wrapper.spec.algorithm)
                    || (self.profile_settings.profile == Profile::CloudHsm
                        && alone.contains(&wrapper.spec.algorithm))
            }
            _ => false,
        };
        if !wrappable {
            return Err(Error::new(
                ReturnCode::KEY_NOT_WRAPPABLE,
                format!("{} can't wrap a {class:?}", mechanism.kind),
            ));
        }
        if !target.is(A::EXTRACTABLE) {
            return Err(Error::new(
                ReturnCode::KEY_UNEXTRACTABLE,
                "the key can't be wrapped, because its CKA_EXTRACTABLE is false",
            ));
        }
        if target.is(A::WRAP_WITH_TRUSTED) && !wrapper.object().is(A::TRUSTED) {
            return Err(Error::new(
                ReturnCode::KEY_NOT_WRAPPABLE,
                "the key has CKA_WRAP_WITH_TRUSTED: wrap it with a key that an officer marked as CKA_TRUSTED",
            ));
        }
        if let Some(Value::Template(wanted)) = wrapper.object().attributes.get(A::WRAP_TEMPLATE)
            && !target.matches(wanted)
        {
            // The code is that of PKCS#11 3.2 section 5.18.3.
            return Err(Error::new(
                ReturnCode::KEY_HANDLE_INVALID,
                "the wrapping key's CKA_WRAP_TEMPLATE excludes the key",
            ));
        }
        if self.profile_settings.is_strict() {
            rules::check_wrapping(&wrapper.object().strength(), &target.strength())?;
        }
        let wrapping_key = wrapper.into_wrapping_key(self, Some((key, &*target)))?;
        let mut plain = match &*target.key(&self.node.masking)? {
            Key::Secret(secret) => secret.value.clone(),
            private => crypto::to_pkcs8(private)?,
        };
        // SoftHSM fills the last block with zeros for this mechanism, too.
        if self.node.imitates_softhsm() && mechanism.kind == MechanismType::AES_KEY_WRAP_PAD {
            plain.extend(&[0; 8][..plain.len().next_multiple_of(8) - plain.len()]);
        }
        // AWS CloudHSM has no padding with this mechanism (AWS CloudHSM User Guide, "AES key wrapping in AWS CloudHSM":
        // <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-aes-key-wrapping.html>).
        let pads = self.profile_settings.profile != Profile::CloudHsm;
        if !pads && mechanism.kind == MechanismType::AES_KEY_WRAP && !plain.len().is_multiple_of(8) {
            return Err(Error::new(
                ReturnCode::KEY_SIZE_RANGE,
                "under the profile cloudhsm CKM_AES_KEY_WRAP takes keys of a multiple of 8 bytes only",
            ));
        }
        Ok(Response::Bytes(crypto::wrap(&wrapping_key, mechanism, &plain)?))
    }

    pub(crate) fn unwrap_key(
        &self,
        mechanism: &Mechanism,
        unwrapping: Handle,
        wrapped: &[u8],
        template: Attributes,
    ) -> Result<Response> {
        let unwrapper =
            self.authorize(unwrapping, A::UNWRAP, mechanism, ck::CKF_UNWRAP, KeyRole::Unwrapping)?;
        let template = apply_key_template(unwrapper.object(), A::UNWRAP_TEMPLATE, template)?;
        let template = if self.profile_settings.is_strict() {
            rules::inherit_wrap_with_trusted(unwrapper.object().is(A::TRUSTED), template)?
        } else {
            template
        };
        let class = class_of(&template)?;
        let key_type = key_type_of(&template)?;
        if !matches!(class, ObjectClass::SecretKey | ObjectClass::PrivateKey) {
            return Err(Error::new(
                ReturnCode::TEMPLATE_INCONSISTENT,
                format!("a {class:?} can't be unwrapped"),
            ));
        }
        let subject = self.subject(class, Some(key_type));
        rules::check_supported(subject)?;
        rules::check_template(subject, Origin::Unwrap, &template)?;
        let terms = self.check_creation(class, &template)?;
        let spec = unwrapper.spec;
        let key = unwrapper.into_wrapping_key(self, None)?;
        let stated = match class {
            ObjectClass::SecretKey => {
                let plain =
                    crypto::unwrap_secret(&key, mechanism, wrapped, &lengths(spec, key_type, &template))?;
                // The wrapped bytes don't contain the class of the key (docs/reference/attacks.md, A27).
                if self.profile_settings.is_strict() && crypto::from_pkcs8(&plain).is_ok() {
                    return Err(Error::new(
                        ReturnCode::WRAPPED_KEY_INVALID,
                        "the template is that of a secret key, but the wrapped key is a private key",
                    ));
                }
                secret_of(spec, &template, plain)?
            }
            ObjectClass::PrivateKey => {
                let plain = crypto::unwrap(&key, mechanism, wrapped)?;
                let (actual, attributes) = crypto::from_pkcs8(&plain)?;
                let expected =
                    if subject.is_softhsm { real_key_type(key_type, &attributes) } else { key_type };
                if actual != expected {
                    return Err(Error::new(
                        ReturnCode::WRAPPED_KEY_INVALID,
                        format!(
                            "the template is that of a key of type {key_type:?}, but the wrapped key has another type"
                        ),
                    ));
                }
                attributes
            }
            _ => {
                return Err(Error::new(
                    ReturnCode::TEMPLATE_INCONSISTENT,
                    format!("a {class:?} can't be unwrapped"),
                ));
            }
        };
        let new = self.build_external_key(class, key_type, Origin::Unwrap, &template, stated, None)?;
        Ok(Response::Object(self.store(new.with_acl(terms))?))
    }
}

/// Returns the lengths that an unwrapped secret key can have. Mechanisms that fill a block with zeros need them to remove these. RSA
/// needs them before it removes the padding: different errors for a wrong length and for wrong padding would be an oracle
/// (docs/reference/attacks.md, A15).
fn lengths(spec: &MechanismSpec, key_type: KeyType, template: &Attributes) -> Vec<usize> {
    let stated = template.ulong(A::VALUE_LEN).and_then(|len| usize::try_from(len).ok());
    match (spec.algorithm, stated, key_type) {
        (Algorithm::RsaX509, ..) => Vec::new(),
        (_, Some(len), _) => vec![len],
        (_, None, KeyType::Aes) => vec![16, 24, 32],
        (_, None, KeyType::AesXts) => vec![32, 64],
        (_, None, KeyType::Des) => vec![8],
        (_, None, KeyType::Des2) => vec![16],
        (_, None, KeyType::Des3) => vec![24],
        (_, None, KeyType::ChaCha20 | KeyType::Poly1305) => vec![32],
        (_, None, _) => Vec::new(),
    }
}

/// Returns the value of an unwrapped secret key. RSA without padding returns as many bytes as the modulus has, so the template
/// must have the key's length.
fn secret_of(spec: &MechanismSpec, template: &Attributes, plain: Blob) -> Result<Attributes> {
    let stated = template.ulong(A::VALUE_LEN).map(|len| usize::try_from(len).unwrap_or(usize::MAX));
    let value = match (spec.algorithm, stated) {
        (Algorithm::RsaX509, Some(len)) if len <= plain.len() => Blob::from(&plain[plain.len() - len..]),
        (Algorithm::RsaX509, None) => {
            return Err(Error::new(
                ReturnCode::TEMPLATE_INCOMPLETE,
                "CKA_VALUE_LEN is missing from the template",
            ));
        }
        (_, Some(len)) if len != plain.len() => {
            return Err(Error::new(
                ReturnCode::WRAPPED_KEY_LEN_RANGE,
                "the length of the wrapped key isn't CKA_VALUE_LEN",
            ));
        }
        _ => plain,
    };
    Ok(Attributes::new().with(A::VALUE, value))
}
