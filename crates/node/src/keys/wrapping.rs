//! Wraps and unwraps keys.

use strongroom_crypto::{self as crypto, Key, real_key_type};
use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Blob, Error, Handle, KeyType, Mechanism, MechanismSpec,
    MechanismType, ObjectClass, Profile, Result, ReturnCode, Value, ck,
};
use strongroom_wire::Response;

use super::construction::apply_key_template;
use super::key_access::{AuthorizedKey, KeyRole};
use crate::access::Caller;
use crate::objects::stored_object::{StoredObject, class_of, key_type_of};
use crate::rules::{self, Origin, missing_attribute};

/// The size of a block of AES key wrap, in bytes (RFC 3394).
const KEY_WRAP_BLOCK_LEN: usize = 8;

impl Caller<'_> {
    /// Handles `C_WrapKey`: encrypts the target key with the wrapping key.
    pub(crate) fn wrap_key(
        &self,
        mechanism: &Mechanism,
        wrapping_handle: Handle,
        target_handle: Handle,
    ) -> Result<Response> {
        let located = self.locate(target_handle).map_err(|error| KeyRole::Key.map_missing_key(error))?;
        let wrapper = self.authorize(wrapping_handle, A::WRAP, mechanism, ck::CKF_WRAP, KeyRole::Wrapping)?;
        let target = &*located.object;
        self.check_ownership(target)?;
        self.check_available(target_handle, &located)?;
        self.check_wrappable(mechanism, &wrapper, target)?;

        let wrapping_key = wrapper.into_wrapping_key(self, target_handle, target)?;
        let mut plaintext = match &*target.key(&self.node.masking)? {
            Key::Secret(secret) => secret.value.clone(),
            private => crypto::to_pkcs8(private)?,
        };

        // SoftHSM pads the key with zeros to whole blocks before it applies this mechanism's own padding. The
        // node does the same, so that both produce the same wrapped key.
        if self.node.imitates_softhsm() && mechanism.kind == MechanismType::AES_KEY_WRAP_PAD {
            let padding_len = plaintext.len().next_multiple_of(KEY_WRAP_BLOCK_LEN) - plaintext.len();
            plaintext.extend(&[0; KEY_WRAP_BLOCK_LEN][..padding_len]);
        }

        // AWS CloudHSM doesn't pad with this mechanism, so the key must consist of whole blocks (AWS CloudHSM
        // User Guide, "AES key wrapping in AWS CloudHSM":
        // <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-aes-key-wrapping.html>).
        if self.profile == Profile::CloudHsm
            && mechanism.kind == MechanismType::AES_KEY_WRAP
            && !plaintext.len().is_multiple_of(KEY_WRAP_BLOCK_LEN)
        {
            return Err(Error::new(
                ReturnCode::KEY_SIZE_RANGE,
                "with the `cloudhsm` profile, CKM_AES_KEY_WRAP only takes keys whose length is a multiple \
                 of 8 bytes",
            ));
        }

        Ok(Response::Bytes(crypto::wrap(&wrapping_key, mechanism, &plaintext)?))
    }

    /// Checks that the mechanism, and the attributes of both keys, allow `wrapper` to wrap `target`.
    fn check_wrappable(
        &self,
        mechanism: &Mechanism,
        wrapper: &AuthorizedKey,
        target: &StoredObject,
    ) -> Result<()> {
        let class = target.class();
        if !self.can_wrap_class(wrapper.spec, class) {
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

        if let Some(Value::Template(wrap_template)) = wrapper.object().attributes.get(A::WRAP_TEMPLATE)
            && !target.matches(wrap_template)
        {
            // PKCS#11 3.2 section 5.18.3 prescribes this return code.
            return Err(Error::new(
                ReturnCode::KEY_HANDLE_INVALID,
                "the wrapping key's CKA_WRAP_TEMPLATE excludes the key",
            ));
        }

        if self.profile_settings.is_strict() {
            rules::check_wrapping(&wrapper.object().strength(), &target.strength())?;
        }
        Ok(())
    }

    /// Returns whether a mechanism can wrap objects of a class.
    fn can_wrap_class(&self, spec: &MechanismSpec, class: ObjectClass) -> bool {
        if class == ObjectClass::SecretKey {
            return true;
        }
        if class != ObjectClass::PrivateKey {
            return false;
        }

        let is_block_cipher = matches!(spec.key_type, Some(KeyType::Aes | KeyType::Des3));
        let is_hybrid = matches!(spec.algorithm, Algorithm::RsaAesKeyWrap | Algorithm::EcdhAesKeyWrap);

        // Plain RSA wraps only secret keys (PKCS#11 3.2 sections 6.1.6 and 6.1.8). CloudHSM also wraps
        // private keys that are short enough, such as EC keys.
        let is_plain_rsa = matches!(spec.algorithm, Algorithm::RsaOaep | Algorithm::RsaPkcs);
        is_block_cipher || is_hybrid || (is_plain_rsa && self.profile == Profile::CloudHsm)
    }

    /// Handles `C_UnwrapKey`: decrypts `wrapped` with the unwrapping key, and stores the result as a new key.
    pub(crate) fn unwrap_key(
        &self,
        mechanism: &Mechanism,
        unwrapping_handle: Handle,
        wrapped: &[u8],
        template: Attributes,
    ) -> Result<Response> {
        let unwrapper =
            self.authorize(unwrapping_handle, A::UNWRAP, mechanism, ck::CKF_UNWRAP, KeyRole::Unwrapping)?;
        let mut template = apply_key_template(unwrapper.object(), A::UNWRAP_TEMPLATE, template)?;
        if self.profile_settings.is_strict() && unwrapper.object().is(A::TRUSTED) {
            rules::require_wrap_with_trusted(&mut template)?;
        }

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
        let acl = self.authorize_creation(class, &template)?;

        let spec = unwrapper.spec;
        let key = unwrapper.into_unwrapping_key(self)?;
        let values = if class == ObjectClass::SecretKey {
            let lengths = possible_lengths(spec, key_type, &template);
            let plaintext = crypto::unwrap_secret(&key, mechanism, wrapped, &lengths)?;
            self.check_not_private_key(&plaintext)?;
            secret_key_values(spec, &template, plaintext)?
        } else {
            let plaintext = crypto::unwrap(&key, mechanism, wrapped)?;
            private_key_values(&plaintext, key_type, subject.is_softhsm)?
        };

        let object = self.build_external_key(class, key_type, Origin::Unwrap, &template, values, None)?;
        Ok(Response::Object(self.store(object.with_acl(acl))?))
    }

    /// With the `strict` profile, checks that a private key isn't being unwrapped as a secret key. The
    /// wrapped bytes don't state their class, so a caller could otherwise change the class in order to read
    /// the value (docs/reference/attacks.md, A27).
    fn check_not_private_key(&self, plaintext: &[u8]) -> Result<()> {
        if self.profile_settings.is_strict() && crypto::from_pkcs8(plaintext).is_ok() {
            return Err(Error::new(
                ReturnCode::WRAPPED_KEY_INVALID,
                "the template describes a secret key, but the wrapped key is a private key",
            ));
        }
        Ok(())
    }
}

/// Returns the lengths in bytes that an unwrapped secret key can have, or an empty list if any length is
/// possible.
///
/// Mechanisms that pad with zeros need the lengths to remove the padding. RSA checks the length together with
/// the padding, because different errors for a wrong length and for wrong padding would be a padding oracle
/// (docs/reference/attacks.md, A15).
fn possible_lengths(spec: &MechanismSpec, key_type: KeyType, template: &Attributes) -> Vec<usize> {
    // Raw RSA has no padding to check. `secret_key_values` cuts the key from its output.
    if spec.algorithm == Algorithm::RsaX509 {
        return Vec::new();
    }
    if let Some(len) = template.ulong(A::VALUE_LEN).and_then(|len| usize::try_from(len).ok()) {
        return vec![len];
    }

    match key_type {
        KeyType::Aes => vec![16, 24, 32],
        KeyType::AesXts => vec![32, 64],
        KeyType::Des => vec![8],
        KeyType::Des2 => vec![16],
        KeyType::Des3 => vec![24],
        KeyType::ChaCha20 | KeyType::Poly1305 => vec![32],
        _ => Vec::new(),
    }
}

/// Returns the `CKA_VALUE` of an unwrapped secret key.
fn secret_key_values(spec: &MechanismSpec, template: &Attributes, plaintext: Blob) -> Result<Attributes> {
    let requested_len = template.ulong(A::VALUE_LEN).map(|len| usize::try_from(len).unwrap_or(usize::MAX));

    // Raw RSA returns as many bytes as the modulus has, with the key at the end. The template must therefore
    // state the key's length.
    let is_raw_rsa = spec.algorithm == Algorithm::RsaX509;
    let value = match requested_len {
        None if is_raw_rsa => return Err(missing_attribute(A::VALUE_LEN)),
        Some(len) if is_raw_rsa && len <= plaintext.len() => Blob::from(&plaintext[plaintext.len() - len..]),
        Some(len) if len != plaintext.len() => {
            return Err(Error::new(
                ReturnCode::WRAPPED_KEY_LEN_RANGE,
                "the length of the wrapped key isn't CKA_VALUE_LEN",
            ));
        }
        _ => plaintext,
    };
    Ok(Attributes::new().with(A::VALUE, value))
}

/// Parses an unwrapped private key in PKCS#8, and checks that the key has the template's `key_type`.
fn private_key_values(pkcs8: &[u8], key_type: KeyType, is_softhsm: bool) -> Result<Attributes> {
    let (actual_type, values) = crypto::from_pkcs8(pkcs8)?;

    // In SoftHSM mode, the template for a key on a Montgomery curve has the Edwards key type.
    let expected_type = if is_softhsm { real_key_type(key_type, &values) } else { key_type };
    if actual_type != expected_type {
        let message = format!(
            "the template describes a key of type {key_type:?}, but the wrapped key has a different type"
        );
        return Err(Error::new(ReturnCode::WRAPPED_KEY_INVALID, message));
    }
    Ok(values)
}
