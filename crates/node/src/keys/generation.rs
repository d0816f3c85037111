//! Generates secret keys, key pairs and domain parameters.

use strongroom_crypto::{self as crypto, Key, real_key_type};
use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Error, KeyAcl, KeyType, Mechanism, MechanismSpec,
    MechanismType, ObjectClass, ObjectInfo, Result, ReturnCode, ck,
};
use strongroom_wire::Response;

use super::construction::{
    add_computed_attributes, check_class, class_and_type, import_key, merge, set_des_parity,
};
use crate::access::Caller;
use crate::objects::stored_object::{StoredObject, key_type_of};
use crate::rules::{self, Origin, Subject};

impl Caller<'_> {
    /// Handles `C_GenerateKey`, which generates a secret key or domain parameters.
    pub(crate) fn generate_key(&self, mechanism: &Mechanism, mut template: Attributes) -> Result<Response> {
        let spec = self.generator_spec(mechanism, ck::CKF_GENERATE)?;
        if matches!(spec.algorithm, Algorithm::ParameterGen | Algorithm::SeededParameterGen) {
            return self.generate_parameters(spec, mechanism, &template);
        }

        let class = ObjectClass::SecretKey;
        check_class(&template, class)?;
        let key_type = secret_key_type(spec, mechanism, &template)?;

        // The attribute rules require `CKA_VALUE_LEN`, so it's filled in if only one length is possible. That
        // is skipped where the profile doesn't have the attribute, as for triple-DES keys on CloudHSM.
        let fixed_len = fixed_len(spec, key_type);
        if let Some(len) = fixed_len
            && template.ulong(A::VALUE_LEN).is_none()
            && rules::is_readable(self.profile_settings, A::VALUE_LEN, class, Some(key_type))
        {
            template.set(A::VALUE_LEN, len as u64);
        }

        let subject = self.subject(class, Some(key_type));
        rules::check_template(subject, Origin::Generate, &template)?;
        rules::check_generated(self.profile_settings, key_type, &template)?;
        template.set(A::CLASS, class.to_ck());
        template.set(A::KEY_TYPE, key_type.to_ck());
        let acl = self.authorize_creation(class, &template)?;
        self.stop_if_dry_run()?;

        let len = match template.ulong(A::VALUE_LEN) {
            Some(len) => Some(usize::try_from(len).map_err(|_| ReturnCode::KEY_SIZE_RANGE)?),
            None => fixed_len,
        };
        let generated =
            crypto::generate_key(mechanism, len).map_err(|error| self.recode_size_error(error))?;
        let mut value = generated.keys.into_iter().next().ok_or(ReturnCode::GENERAL_ERROR)?;
        set_des_parity(key_type, &mut value);

        let values = Attributes::new().with(A::VALUE, value);
        let (computed, key) = import_key(class, key_type, &values)?;
        let material = merge(merge(class_and_type(class, key_type), values), computed);
        let object = self.build_generated_key(subject, mechanism, &template, &material, key)?;
        let info = self.store(object.with_acl(acl))?;

        // Some password-based mechanisms also return bytes, such as an IV. `Response::Object` has no room for
        // them.
        if generated.output.is_empty() {
            return Ok(Response::Object(info));
        }
        Ok(Response::Derived { keys: vec![info], written: generated.output })
    }

    fn generate_parameters(
        &self,
        spec: &MechanismSpec,
        mechanism: &Mechanism,
        template: &Attributes,
    ) -> Result<Response> {
        let class = ObjectClass::DomainParameters;
        check_class(template, class)?;
        let key_type = spec.key_type.ok_or(ReturnCode::MECHANISM_INVALID)?;
        check_key_type(template, mechanism, key_type)?;

        let subject = self.subject(class, Some(key_type));
        rules::check_supported(subject)?;
        rules::check_template(subject, Origin::Generate, template)?;
        let acl = self.authorize_creation(class, template)?;
        self.stop_if_dry_run()?;

        let generated = crypto::generate_parameters(mechanism, template)
            .map_err(|error| self.redirect_if_canceled(error))?;
        let material = merge(class_and_type(class, key_type), generated.attributes).with(A::LOCAL, true);
        let attributes = rules::build_attributes(subject, Origin::Generate, template, &material)?;
        let info = self.store(self.new_object(attributes, None)?.with_acl(acl))?;

        // Some mechanisms also return their seed. `Response::Object` has no room for it.
        if generated.seed.is_empty() {
            return Ok(Response::Object(info));
        }
        Ok(Response::Derived { keys: vec![info], written: generated.seed })
    }

    /// Handles `C_GenerateKeyPair`.
    pub(crate) fn generate_pair(
        &self,
        mechanism: &Mechanism,
        public_template: Attributes,
        private_template: Attributes,
    ) -> Result<Response> {
        // AWS's sample `eddsa_sign.c` generates EdDSA keys with `CKM_EC_KEY_PAIR_GEN`. To support that, the
        // mechanism is replaced with the one for Edwards curves if the template names such a curve.
        let edwards_mechanism = Mechanism::plain(MechanismType::EC_EDWARDS_KEY_PAIR_GEN);
        let implies_edwards = mechanism.kind == MechanismType::EC_KEY_PAIR_GEN
            && public_template.bytes(A::EC_PARAMS).is_some_and(is_edwards_curve);
        let mechanism = if implies_edwards { &edwards_mechanism } else { mechanism };

        let spec = match self.generator_spec(mechanism, ck::CKF_GENERATE_KEY_PAIR) {
            Ok(spec) => spec,
            Err(error) if implies_edwards => return Err(self.unsupported_edwards_curve(&error)),
            Err(error) => return Err(error),
        };
        let key_type = spec.key_type.ok_or(ReturnCode::MECHANISM_INVALID)?;
        let acl = self.authorize_pair(mechanism, key_type, &public_template, &private_template)?;

        // The generator's parameters come from the public key's template. The exception is the length of a
        // private Diffie-Hellman value.
        let mut parameters = public_template.clone();
        if let Some(bits) = private_template.ulong(A::VALUE_BITS) {
            parameters.set(A::VALUE_BITS, bits);
        }
        self.stop_if_dry_run()?;

        // SoftHSM treats keys on Montgomery curves as Edwards keys. Such a pair keeps the Edwards key type,
        // but needs the generator for Montgomery curves.
        let montgomery_mechanism = Mechanism::plain(MechanismType::EC_MONTGOMERY_KEY_PAIR_GEN);
        let is_montgomery =
            self.node.imitates_softhsm() && real_key_type(key_type, &public_template) != key_type;
        let generator = if is_montgomery { &montgomery_mechanism } else { mechanism };
        let pair = crypto::generate_pair(generator, &parameters)
            .map_err(|error| self.redirect_if_canceled(error))?;

        // To speed up tests, a daemon can generate more RSA keys of this size in advance. Unless that is
        // enabled, the call does nothing.
        crypto::prepare_keys_like(&pair.key);

        let public_key = self.build_pair_half(
            ObjectClass::PublicKey,
            key_type,
            mechanism,
            &public_template,
            pair.public,
            pair.public_key,
        )?;
        let private_key = self.build_pair_half(
            ObjectClass::PrivateKey,
            key_type,
            mechanism,
            &private_template,
            pair.private,
            pair.key,
        )?;
        let infos = self.store_all([public_key, private_key.with_acl(acl)])?;

        let [public, private] = <[ObjectInfo; 2]>::try_from(infos).map_err(|_| ReturnCode::GENERAL_ERROR)?;
        Ok(Response::Pair { public, private })
    }

    /// Checks both templates before a key pair is generated, because the generation can take a second.
    /// Returns the ACL for the private key. The public key gets no ACL, because every user can use it.
    fn authorize_pair(
        &self,
        mechanism: &Mechanism,
        key_type: KeyType,
        public: &Attributes,
        private: &Attributes,
    ) -> Result<KeyAcl> {
        for (class, template) in [(ObjectClass::PublicKey, public), (ObjectClass::PrivateKey, private)] {
            check_class(template, class)?;
            check_key_type(template, mechanism, key_type)?;
        }

        // These attributes serve only to check the templates. They are built again with the key material.
        let public_subject = self.subject(ObjectClass::PublicKey, Some(key_type));
        let private_subject = self.subject(ObjectClass::PrivateKey, Some(key_type));
        let public_attributes =
            rules::build_attributes(public_subject, Origin::Generate, public, &Attributes::new())?;
        let private_attributes =
            rules::build_attributes(private_subject, Origin::Generate, private, &Attributes::new())?;
        if self.profile_settings.is_strict() {
            rules::check_key_pair(&public_attributes, &private_attributes)?;
        }
        rules::check_generated(self.profile_settings, key_type, public)?;

        let acl = self.authorize_creation(ObjectClass::PrivateKey, private)?;
        self.check_capacity(ObjectClass::PublicKey, public)?;
        Ok(acl)
    }

    /// Builds the public or the private key of a generated pair. `values` has the attributes that make up the
    /// key.
    fn build_pair_half(
        &self,
        class: ObjectClass,
        key_type: KeyType,
        mechanism: &Mechanism,
        template: &Attributes,
        values: Attributes,
        key: Key,
    ) -> Result<StoredObject> {
        let mut material = merge(class_and_type(class, key_type), values);
        add_computed_attributes(&mut material, &key)?;
        self.build_generated_key(self.subject(class, Some(key_type)), mechanism, template, &material, key)
    }

    fn build_generated_key(
        &self,
        subject: Subject,
        mechanism: &Mechanism,
        template: &Attributes,
        material: &Attributes,
        key: Key,
    ) -> Result<StoredObject> {
        let mut attributes = rules::build_attributes(subject, Origin::Generate, template, material)?;
        mark_local(&mut attributes, subject.class, mechanism);
        Ok(self.new_object(attributes, Some(key))?.with_provenance(Origin::Generate, template))
    }

    /// Returns a mechanism's row of the mechanism table, if the profile allows the mechanism for `purpose`.
    fn generator_spec(&self, mechanism: &Mechanism, purpose: u64) -> Result<&'static MechanismSpec> {
        Ok(rules::check_mechanism(self.profile_settings, mechanism, purpose)?.spec)
    }

    /// If the cluster imitates the return codes of AWS's library, reports an invalid key size as that library
    /// does.
    fn recode_size_error(&self, error: Error) -> Error {
        match error.code {
            ReturnCode::KEY_SIZE_RANGE => {
                self.profile_settings.with_vendor_code(error, ReturnCode::ATTRIBUTE_VALUE_INVALID)
            }
            _ => error,
        }
    }

    /// Converts the error that rejects the Edwards mechanism. The caller named only a curve and not this
    /// mechanism, so the message is reworded to refer to the curve.
    fn unsupported_edwards_curve(&self, error: &Error) -> Error {
        let mechanism_name = MechanismType::EC_EDWARDS_KEY_PAIR_GEN.to_string();
        let message = error.message.replace(&mechanism_name, "an Edwards curve");
        self.profile_settings
            .with_vendor_code(Error::new(error.code, message), ReturnCode::ATTRIBUTE_VALUE_INVALID)
    }
}

/// Returns the type of the secret key that a mechanism generates for a template.
///
/// A mechanism for generic secrets can also generate a key for one specific HMAC, and PBKDF2 can generate a
/// secret key of any type.
fn secret_key_type(spec: &MechanismSpec, mechanism: &Mechanism, template: &Attributes) -> Result<KeyType> {
    let mechanism_key_type = spec.key_type.ok_or(ReturnCode::MECHANISM_INVALID)?;
    let requested = template.ulong(A::KEY_TYPE);
    let key_type = if mechanism_key_type == KeyType::GenericSecret && requested.is_some() {
        key_type_of(template)?
    } else {
        mechanism_key_type
    };

    let can_generate =
        key_type.serves(mechanism_key_type) || (spec.algorithm == Algorithm::Pbkdf2 && key_type.is_secret());
    let matches_template = requested.is_none_or(|requested| requested == key_type.to_ck());
    if !can_generate || !matches_template {
        return Err(Error::new(
            ReturnCode::TEMPLATE_INCONSISTENT,
            format!("{} doesn't generate keys of type {key_type:?}", mechanism.kind),
        ));
    }
    Ok(key_type)
}

/// Returns the length of a key in bytes, if the mechanism or the key type allows only one length.
fn fixed_len(spec: &MechanismSpec, key_type: KeyType) -> Option<usize> {
    // These mechanisms have a single key size, so their minimum size is that size.
    match spec.algorithm {
        Algorithm::Pkcs12Pbe if key_type.only_len().is_none() => usize::try_from(spec.min_key).ok(),
        Algorithm::TlsPreMasterGen => usize::try_from(spec.min_key).ok(),
        _ => key_type.only_len(),
    }
}

/// Checks that a template's `CKA_KEY_TYPE` is either missing or the type that the mechanism generates
/// (PKCS#11 3.2 sections 5.18.1 and 5.18.2).
fn check_key_type(template: &Attributes, mechanism: &Mechanism, key_type: KeyType) -> Result<()> {
    if template.ulong(A::KEY_TYPE).is_some_and(|requested| requested != key_type.to_ck()) {
        let message = format!(
            "{} generates keys of type {key_type:?}, but the template has a different CKA_KEY_TYPE: omit it",
            mechanism.kind
        );
        return Err(Error::new(ReturnCode::TEMPLATE_INCONSISTENT, message));
    }
    Ok(())
}

/// Sets the attributes that describe the origin of a key that was generated here.
fn mark_local(attributes: &mut Attributes, class: ObjectClass, mechanism: &Mechanism) {
    attributes.set(A::LOCAL, true);
    attributes.set(A::KEY_GEN_MECHANISM, mechanism.kind.0);
    if class != ObjectClass::PublicKey {
        attributes.set(A::ALWAYS_SENSITIVE, attributes.bool(A::SENSITIVE) == Some(true));
        attributes.set(A::NEVER_EXTRACTABLE, attributes.bool(A::EXTRACTABLE) == Some(false));
    }
}

/// Returns whether a DER-encoded OID is Ed25519 (1.3.101.112) or Ed448 (1.3.101.113), as defined in RFC 8410
/// section 3.
fn is_edwards_curve(oid: &[u8]) -> bool {
    matches!(oid, [0x06, 0x03, 0x2b, 0x65, 0x70 | 0x71])
}
