//! Generates keys, and builds keys from imported, unwrapped or derived values.

use strongroom_crypto::{self as crypto, Key, real_key_type};
use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Error, KeyType, Mechanism, MechanismSpec, MechanismType,
    ObjectClass, Quirk, Result, ReturnCode, Value, ck,
};
use strongroom_wire::Response;

use crate::access::Caller;
use crate::keys::derivation::set_parity;
use crate::objects::management::{complete, import, mark_not_local};
use crate::objects::stored_object::{StoredObject, key_type_of};
use crate::rules::{self, Origin};

impl Caller<'_> {
    pub(crate) fn generate_key(&self, mechanism: &Mechanism, mut template: Attributes) -> Result<Response> {
        let spec = self.generator(mechanism, ck::CKF_GENERATE)?;
        if matches!(spec.algorithm, Algorithm::ParameterGen | Algorithm::SeededParameterGen) {
            return self.generate_parameters(spec, mechanism, &template);
        }
        let class = ObjectClass::SecretKey;
        check_class(&template, class)?;
        // A generic secret can be generated as a key for one HMAC. A password can generate keys of any type.
        let any = spec.algorithm == Algorithm::Pbkdf2;
        let key_type = match (spec.key_type, template.ulong(A::KEY_TYPE)) {
            (Some(KeyType::GenericSecret), Some(_)) => key_type_of(&template)?,
            (Some(key_type), _) => key_type,
            (None, _) => return Err(ReturnCode::MECHANISM_INVALID.into()),
        };
        let fits = spec.key_type.is_some_and(|made| key_type.serves(made)) || (any && key_type.is_secret());
        let says_so = template.ulong(A::KEY_TYPE).is_none_or(|stated| stated == key_type.to_ck());
        if !fits || !says_so {
            return Err(Error::new(
                ReturnCode::TEMPLATE_INCONSISTENT,
                format!("{} doesn't generate keys of type {key_type:?}", mechanism.kind),
            ));
        }
        let fixed = fixed_len(spec, key_type);
        // On CloudHSM keys of types with one length have no CKA_VALUE_LEN.
        let is_readable = rules::is_readable(self.profile_settings, A::VALUE_LEN, class, Some(key_type));
        if let (None, Some(len), true) = (template.ulong(A::VALUE_LEN), fixed, is_readable) {
            template.set(A::VALUE_LEN, len as u64);
        }
        let subject = self.subject(class, Some(key_type));
        rules::check_template(subject, Origin::Generate, &template)?;
        let len = template.ulong(A::VALUE_LEN).map(usize::try_from).transpose().map(|len| len.or(fixed));
        rules::check_generated(self.profile_settings, key_type, &template)?;
        template.set(A::CLASS, class.to_ck());
        template.set(A::KEY_TYPE, key_type.to_ck());
        let terms = self.check_creation(class, &template)?;
        self.stop_if_dry_run()?;
        let made = crypto::generate_key(mechanism, len.map_err(|_| ReturnCode::KEY_SIZE_RANGE)?).map_err(
            |error| match error.code {
                ReturnCode::KEY_SIZE_RANGE => {
                    self.profile_settings.recode(error, ReturnCode::ATTRIBUTE_VALUE_INVALID)
                }
                _ => error,
            },
        )?;
        let mut value = made.keys.into_iter().next().ok_or(ReturnCode::GENERAL_ERROR)?;
        if matches!(key_type, KeyType::Des | KeyType::Des2 | KeyType::Des3) {
            set_parity(&mut value);
        }
        let stated = Attributes::new().with(A::VALUE, value);
        let (material, key) = import(class, key_type, &stated)?;
        let material = joined(joined(identity(class, key_type), stated), material);
        let mut attributes = rules::build(subject, Origin::Generate, &template, &material)?;
        mark_local(&mut attributes, class, mechanism);
        let object = self.new_object(attributes, Some(key))?.with_provenance(Origin::Generate, &template);
        let info = self.store(object.with_acl(terms))?;
        if made.written.is_empty() {
            return Ok(Response::Object(info));
        }
        Ok(Response::Derived { keys: vec![info], written: made.written })
    }

    /// Generates domain parameters.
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
        let terms = self.check_creation(class, template)?;
        self.stop_if_dry_run()?;
        let made = crypto::generate_parameters(mechanism, template)
            .map_err(|error| self.redirect_if_canceled(error))?;
        let material = joined(identity(class, key_type), made.attributes).with(A::LOCAL, true);
        let attributes = rules::build(subject, Origin::Generate, template, &material)?;
        let info = self.store(self.new_object(attributes, None)?.with_acl(terms))?;
        if made.seed.is_empty() {
            return Ok(Response::Object(info));
        }
        Ok(Response::Derived { keys: vec![info], written: made.seed })
    }

    pub(crate) fn generate_pair(
        &self,
        mechanism: &Mechanism,
        public: Attributes,
        private: Attributes,
    ) -> Result<Response> {
        // AWS's sample eddsa_sign.c generates keys for EdDSA with the mechanism for all other curves.
        let for_edwards = Mechanism::plain(MechanismType::EC_EDWARDS_KEY_PAIR_GEN);
        let is_for_edwards = mechanism.kind == MechanismType::EC_KEY_PAIR_GEN
            && public.bytes(A::EC_PARAMS).is_some_and(is_edwards);
        let mechanism = if is_for_edwards { &for_edwards } else { mechanism };
        let spec = self.generator(mechanism, ck::CKF_GENERATE_KEY_PAIR).map_err(|error| {
            if !is_for_edwards {
                return error;
            }
            // The caller has named the curve, and not this mechanism.
            let why = error.message.replace(&for_edwards.kind.to_string(), "an Edwards curve");
            self.profile_settings.recode(Error::new(error.code, why), ReturnCode::ATTRIBUTE_VALUE_INVALID)
        })?;
        let key_type = spec.key_type.ok_or(ReturnCode::MECHANISM_INVALID)?;
        let halves = [(ObjectClass::PublicKey, &public), (ObjectClass::PrivateKey, &private)];
        for (class, template) in halves {
            check_class(template, class)?;
            check_key_type(template, mechanism, key_type)?;
        }
        // The templates are checked first, because generating a key can take a second.
        let built = halves.map(|(class, template)| {
            let subject = self.subject(class, Some(key_type));
            rules::build(subject, Origin::Generate, template, &Attributes::new())
        });
        let [of_public, of_private] = built;
        let (of_public, of_private) = (of_public?, of_private?);
        if self.profile_settings.is_strict() {
            rules::check_key_pair(&of_public, &of_private)?;
        }
        rules::check_generated(self.profile_settings, key_type, &public)?;
        // The terms are those of the private key, since everybody can use the public key.
        let terms = self.check_creation(ObjectClass::PrivateKey, &private)?;
        self.check_capacity(ObjectClass::PublicKey, &public)?;
        // The private key's template has the length of a private Diffie-Hellman value.
        let wanted = match private.ulong(A::VALUE_BITS) {
            Some(bits) => public.clone().with(A::VALUE_BITS, bits),
            None => public.clone(),
        };
        self.stop_if_dry_run()?;
        let for_montgomery = Mechanism::plain(MechanismType::EC_MONTGOMERY_KEY_PAIR_GEN);
        let is_montgomery = self.node.imitates_softhsm() && real_key_type(key_type, &public) != key_type;
        let generator = if is_montgomery { &for_montgomery } else { mechanism };
        let pair =
            crypto::generate_pair(generator, &wanted).map_err(|error| self.redirect_if_canceled(error))?;
        crypto::prepare_keys_like(&pair.key);
        let build = |class, template: &Attributes, material: Attributes, key: Key| {
            let mut material = joined(identity(class, key_type), material);
            complete(&mut material, &key)?;
            let subject = self.subject(class, Some(key_type));
            let mut attributes = rules::build(subject, Origin::Generate, template, &material)?;
            mark_local(&mut attributes, class, mechanism);
            self.new_object(attributes, Some(key))
                .map(|half| half.with_provenance(Origin::Generate, template))
        };
        let public = build(ObjectClass::PublicKey, &public, pair.public, pair.public_key)?;
        let private = build(ObjectClass::PrivateKey, &private, pair.private, pair.key)?.with_acl(terms);
        let mut infos = self.store_all([public, private])?.into_iter();
        match (infos.next(), infos.next()) {
            (Some(public), Some(private)) => Ok(Response::Pair { public, private }),
            _ => Err(ReturnCode::GENERAL_ERROR.into()),
        }
    }

    /// Builds a key that wasn't generated here. `history` returns `CKA_ALWAYS_SENSITIVE` and `CKA_NEVER_EXTRACTABLE`, given
    /// `CKA_SENSITIVE` and `CKA_EXTRACTABLE`.
    pub(crate) fn build_external_key(
        &self,
        class: ObjectClass,
        key_type: KeyType,
        origin: Origin,
        template: &Attributes,
        stated: Attributes,
        history: Option<&dyn Fn(bool, bool) -> (bool, bool)>,
    ) -> Result<StoredObject> {
        let invalid = |error: Error| match origin {
            Origin::Unwrap => Error { code: ReturnCode::WRAPPED_KEY_INVALID, ..error },
            _ => error,
        };
        let subject = self.subject(class, Some(key_type));
        rules::check_supported(subject)?;
        let real_type = if subject.is_softhsm { real_key_type(key_type, &stated) } else { key_type };
        let (material, key) = import(class, real_type, &stated).map_err(invalid)?;
        let all = joined(stated.clone(), material.clone());
        rules::check_imported(self.profile_settings, key_type, &all).map_err(invalid)?;
        let material = joined(joined(identity(class, key_type), stated), material);
        let mut attributes = rules::build(subject, origin, template, &material)?;
        mark_not_local(&mut attributes, class);
        if let Some(history) = history {
            let sensitive = attributes.bool(A::SENSITIVE) == Some(true);
            let extractable = attributes.bool(A::EXTRACTABLE) == Some(true);
            let (always_sensitive, never_extractable) = history(sensitive, extractable);
            attributes.set(A::ALWAYS_SENSITIVE, always_sensitive);
            attributes.set(A::NEVER_EXTRACTABLE, never_extractable);
            attributes.set(A::LOCAL, self.profile_settings.has(Quirk::DerivedIsLocal));
        }
        Ok(self.new_object(attributes, Some(key))?.with_provenance(origin, template))
    }

    /// Returns a mechanism's row, if the profile allows it to generate keys.
    fn generator(&self, mechanism: &Mechanism, purpose: u64) -> Result<&'static MechanismSpec> {
        Ok(rules::check_mechanism(self.profile_settings, mechanism, purpose)?.spec)
    }
}

/// Returns the length of a key in bytes, if the mechanism or the key type allows only one.
fn fixed_len(spec: &MechanismSpec, key_type: KeyType) -> Option<usize> {
    match spec.algorithm {
        Algorithm::Pkcs12Pbe if key_type.only_len().is_none() => usize::try_from(spec.min_key).ok(),
        Algorithm::TlsPreMasterGen => usize::try_from(spec.min_key).ok(),
        _ => key_type.only_len(),
    }
}

pub(crate) fn check_class(template: &Attributes, class: ObjectClass) -> Result<()> {
    match template.ulong(A::CLASS) {
        Some(stated) if stated != class.to_ck() => Err(Error::new(
            ReturnCode::TEMPLATE_INCONSISTENT,
            format!("CKA_CLASS must be that of a {class:?}"),
        )),
        _ => Ok(()),
    }
}

/// Checks that a template has the key type that the mechanism generates (PKCS#11 3.2 sections 5.18.1 and 5.18.2).
fn check_key_type(template: &Attributes, mechanism: &Mechanism, made: KeyType) -> Result<()> {
    match template.ulong(A::KEY_TYPE) {
        Some(stated) if stated != made.to_ck() => Err(Error::new(
            ReturnCode::TEMPLATE_INCONSISTENT,
            format!(
                "{} generates keys of type {made:?}, but the template has another CKA_KEY_TYPE: leave it out",
                mechanism.kind
            ),
        )),
        _ => Ok(()),
    }
}

fn identity(class: ObjectClass, key_type: KeyType) -> Attributes {
    Attributes::new().with(A::CLASS, class.to_ck()).with(A::KEY_TYPE, key_type.to_ck())
}

fn joined(mut below: Attributes, above: Attributes) -> Attributes {
    for (attribute, value) in above {
        below.set(attribute, value);
    }
    below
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

/// Adds the attributes that a key prescribes for keys made with it to the caller's template.
pub(crate) fn apply_key_template(
    by: &StoredObject,
    attribute: A,
    template: Attributes,
) -> Result<Attributes> {
    let Some(Value::Template(imposed)) = by.attributes.get(attribute) else { return Ok(template) };
    for (wanted, value) in imposed.iter() {
        if template.get(wanted).is_some_and(|given| given != value) {
            return Err(Error::new(
                ReturnCode::TEMPLATE_INCONSISTENT,
                format!("{wanted} has another value in the key's {attribute}"),
            ));
        }
    }
    Ok(joined(template, imposed.clone()))
}

/// Returns whether a curve's name in DER is that of Ed25519 or Ed448 (RFC 8410 section 3).
fn is_edwards(name: &[u8]) -> bool {
    matches!(name, [6, 3, 0x2b, 0x65, 0x70 | 0x71])
}
