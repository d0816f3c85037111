//! Derives keys from other keys.

mod plans;

use std::sync::Arc;

use strongroom_crypto::{self as crypto, Key, Wanted};
use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Blob, Error, Handle, KeyTerms, KeyType, Mechanism,
    ObjectClass, Params, Result, ReturnCode, Value, ck,
};
use strongroom_wire::Response;

use self::plans::{Plan, check_missing_len, default_key_type, needs_len, plans};
use crate::access::Caller;
use crate::keys::generation::{apply_key_template, check_class};
use crate::keys::key_access::{AuthorizedKey, KeyRole};
use crate::objects::stored_object::{StoredObject, key_type_of};
use crate::rules::{self, AttributeInheritance, Origin, softhsm};

/// The attributes that a public key takes from those of its private key, unless the template has them.
const FROM_PRIVATE: [(A, A); 10] = [
    (A::ENCRYPT, A::DECRYPT),
    (A::VERIFY, A::SIGN),
    (A::VERIFY_RECOVER, A::SIGN_RECOVER),
    (A::WRAP, A::UNWRAP),
    (A::ENCAPSULATE, A::DECAPSULATE),
    (A::DERIVE, A::DERIVE),
    (A::ID, A::ID),
    (A::START_DATE, A::START_DATE),
    (A::END_DATE, A::END_DATE),
    (A::ALLOWED_MECHANISMS, A::ALLOWED_MECHANISMS),
];

impl Caller<'_> {
    /// Carries out `C_DeriveKey`. The caller must be able to use the keys in the parameters like the base key.
    pub(crate) fn derive_key(
        &self,
        mechanism: &Mechanism,
        base: Handle,
        mut template: Attributes,
    ) -> Result<Response> {
        let usable = |handle| self.authorize(handle, A::DERIVE, mechanism, ck::CKF_DERIVE, KeyRole::Key);
        let first = match self.data_as_key(base, mechanism)? {
            Some(data) => data,
            None => usable(base)?,
        };
        let algorithm = first.spec.algorithm;
        if algorithm == Algorithm::PublicFromPrivate {
            return self.derive_public(first, template);
        }
        let mut used = vec![first];
        for handle in mechanism.params.keys() {
            used.push(usable(handle)?);
        }
        let bases: Vec<_> = used.iter().map(AuthorizedKey::shared_object).collect();
        for base in &bases {
            self.check_derivation_base(base, rules::copies_base_key_bytes(algorithm))?;
        }
        let is_agreement =
            algorithm == Algorithm::DhDerive || matches!(mechanism.params, Params::Ecdh { kdf: None, .. });
        let is_softhsm = self.node.imitates_softhsm();
        // That asks for the whole secret.
        if is_softhsm && template.ulong(A::VALUE_LEN) == Some(0) {
            template.remove(A::VALUE_LEN);
        }
        let plans = plans(algorithm, &mechanism.params, template)?;
        let plans = plans
            .into_iter()
            .map(|plan| self.prepare(algorithm, &mechanism.params, &bases, plan))
            .collect::<Result<Vec<_>>>()?;
        let terms = self.derived_acl(&bases, &plans)?;

        let keys = AuthorizedKey::into_keys(used, self)?;
        let lens: Vec<_> = plans.iter().filter_map(|plan| plan.len).collect();
        let further = match algorithm {
            Algorithm::KbkdfCounter | Algorithm::KbkdfFeedback | Algorithm::KbkdfDoublePipeline => {
                lens.get(1..).unwrap_or_default()
            }
            _ => &[],
        };
        let (key, others) = keys.split_first().ok_or(ReturnCode::GENERAL_ERROR)?;
        let len = plans.first().and_then(|plan| plan.len).filter(|_| !(is_softhsm && is_agreement));
        let readable: Vec<_> = bases.iter().map(|base| is_readable(base)).collect();
        let derived =
            crypto::derive_all(key, mechanism, &Wanted { len, others, further, readable: &readable })?;
        if derived.keys.len() != plans.len() {
            return Err(ReturnCode::GENERAL_ERROR.into());
        }
        let inheritance = AttributeInheritance::for_algorithm(algorithm);
        let made = plans.into_iter().zip(derived.keys);
        let objects = made
            .map(|(plan, value)| {
                let object = if is_softhsm && (is_agreement || algorithm == Algorithm::EncryptData) {
                    self.derived_as_softhsm(plan, value, is_agreement, &bases)
                } else {
                    self.derived_object(plan, value, inheritance, &bases)
                };
                Ok(object?.with_acl(terms.clone()))
            })
            .collect::<Result<Vec<_>>>()?;
        let usual = objects.len() == 1 && derived.written.is_empty();
        let mut infos = self.store_all(objects)?;
        match infos.pop() {
            Some(info) if usual => Ok(Response::Object(info)),
            last => {
                infos.extend(last);
                Ok(Response::Derived { keys: infos, written: derived.written })
            }
        }
    }

    /// Returns a data object as the key of HKDF, which accepts those too (PKCS#11 3.2 section 6.62).
    fn data_as_key(&self, handle: Handle, mechanism: &Mechanism) -> Result<Option<AuthorizedKey>> {
        let Params::Hkdf(params) = &mechanism.params else { return Ok(None) };
        let Ok(located) = self.locate(handle) else { return Ok(None) };
        if located.object.class() != ObjectClass::Data {
            return Ok(None);
        }
        let allowed = rules::check_mechanism(self.profile_settings, mechanism, ck::CKF_DERIVE)?;
        let value = located.object.attributes.bytes(A::VALUE).unwrap_or_default();
        if value.len() != params.hash.len() {
            let (needed, len) = (params.hash.len(), value.len());
            return Err(Error::new(
                ReturnCode::KEY_SIZE_RANGE,
                format!("a data object for HKDF has the hash's length of {needed} bytes, not {len}"),
            ));
        }
        let material = Attributes::new().with(A::VALUE, value);
        let key = Key::from_attributes(ObjectClass::SecretKey, KeyType::GenericSecret, &material)?;
        Ok(Some(AuthorizedKey::from_data_object(handle, located.object, key, allowed)))
    }

    /// Derives the public key of a private key (PKCS#11 3.2 section 6.43).
    fn derive_public(&self, private: AuthorizedKey, template: Attributes) -> Result<Response> {
        let class = ObjectClass::PublicKey;
        let of = private.shared_object();
        if of.class() != ObjectClass::PrivateKey {
            return Err(Error::new(
                ReturnCode::KEY_TYPE_INCONSISTENT,
                "a public key can only be derived from a private key",
            ));
        }
        let given = apply_key_template(&of, A::DERIVE_TEMPLATE, template)?;
        check_class(&given, class)?;
        let info = private.into_key(self)?.public_key_info()?;
        let (key_type, mut material) = crypto::from_public_key_info(&info)?;
        rules::check_template(self.subject(class, Some(key_type)), Origin::Derive, &given)?;
        let mut template = given;
        for (public, private) in FROM_PRIVATE {
            if let (None, Some(value)) = (template.get(public), of.attributes.get(private)) {
                template.set(public, value.clone());
            }
        }
        if let Some(subject) = of.attributes.get(A::SUBJECT) {
            material.set(A::SUBJECT, subject.clone());
        }
        self.check_creation(class, &template)?;
        let new = self.build_external_key(class, key_type, Origin::Derive, &template, material, None)?;
        Ok(Response::Object(self.store(new)?))
    }

    /// Completes and checks the template of a key that will be derived.
    fn prepare(
        &self,
        algorithm: Algorithm,
        params: &Params,
        bases: &[Arc<StoredObject>],
        mut plan: Plan,
    ) -> Result<Plan> {
        for base in bases {
            plan.template = apply_key_template(base, A::DERIVE_TEMPLATE, plan.template)?;
        }
        check_class(&plan.template, plan.class)?;
        rules::check_agreement(self.profile_settings, params, &plan.template)?;
        let given = plan.template.clone();
        let template = &mut plan.template;
        template.set(A::CLASS, plan.class.to_ck());
        let len = template.ulong(A::VALUE_LEN);
        if plan.class == ObjectClass::Data {
            template.remove(A::VALUE_LEN);
        } else {
            if !template.contains(A::KEY_TYPE) {
                template.set(A::KEY_TYPE, default_key_type(algorithm, params)?.to_ck());
            }
            let key_type = key_type_of(template)?;
            if !key_type.is_secret() {
                return Err(Error::new(
                    ReturnCode::TEMPLATE_INCONSISTENT,
                    format!("keys of type {key_type:?} can't be derived"),
                ));
            }
            plan.key_type = Some(key_type);
            let only = key_type.only_len();
            if len.is_none() && only.is_none() && needs_len(algorithm) && given.contains(A::KEY_TYPE) {
                check_missing_len(key_type)?;
            }
            plan.len = plan.len.or(only);
        }
        let stated = len.map(usize::try_from).transpose().map_err(|_| ReturnCode::KEY_SIZE_RANGE)?;
        if let (Some(stated), Some(fixed)) = (stated, plan.len)
            && stated != fixed
        {
            return Err(Error::new(
                ReturnCode::KEY_SIZE_RANGE,
                format!("CKA_VALUE_LEN must be {fixed} for this key, not {stated}"),
            ));
        }
        plan.len = plan.len.or(stated);
        let subject = self.subject(plan.class, plan.key_type);
        rules::check_supported(subject)?;
        let given = if plan.class == ObjectClass::Data { without_len(given) } else { given };
        rules::check_template(subject, Origin::Derive, &given)?;
        let attributes: Vec<_> = bases.iter().map(|base| &base.attributes).collect();
        if plan.class.is_key() {
            AttributeInheritance::for_algorithm(algorithm).apply(&attributes, &mut plan.template)?;
        }
        self.check_creation(plan.class, &plan.template)?;
        Ok(plan)
    }

    /// Returns the terms of the derived keys: those of the quorum-protected base key.
    fn derived_acl(&self, bases: &[Arc<StoredObject>], plans: &[Plan]) -> Result<KeyTerms> {
        let mut protected = bases.iter().filter(|base| base.is_quorum_protected());
        let Some(first) = protected.next() else { return Ok(KeyTerms::default()) };
        if protected.any(|other| other.terms != first.terms || other.owner != first.owner) {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "the base keys have different quorum values or users: use keys with the same ones",
            ));
        }
        let on_token = plans.iter().all(|plan| plan.template.bool(A::TOKEN) == Some(true));
        self.inherited_acl(first, on_token)
    }

    /// Builds a derived key with SoftHSM's check value. After a key agreement, that covers the whole secret.
    fn derived_as_softhsm(
        &self,
        plan: Plan,
        secret: Blob,
        is_agreement: bool,
        bases: &[Arc<StoredObject>],
    ) -> Result<StoredObject> {
        let has_check_value = plan.template.contains(A::CHECK_VALUE);
        let value = softhsm::agreed_key(&secret, plan.key_type, plan.len)?;
        let object = self.derived_object(plan, value, AttributeInheritance::Independent, bases)?;
        if has_check_value {
            return Ok(object);
        }

        let check_value = match &*object.key(&self.node.masking)? {
            Key::Secret(key) if !is_agreement => softhsm::hashed_check_value(&key.value),
            _ => softhsm::hashed_check_value(&secret),
        };
        Ok(object.with_attributes(object.attributes.clone().with(A::CHECK_VALUE, &check_value[..])))
    }

    /// Builds a derived object.
    fn derived_object(
        &self,
        plan: Plan,
        mut value: Blob,
        inheritance: AttributeInheritance,
        bases: &[Arc<StoredObject>],
    ) -> Result<StoredObject> {
        let Some(key_type) = plan.key_type else {
            let material =
                Attributes::new().with(A::CLASS, plan.class.to_ck()).with(A::VALUE, Value::Bytes(value));
            let subject = self.subject(plan.class, None);
            let attributes = rules::build(subject, Origin::Derive, &plan.template, &material)?;
            return self.new_object(attributes, None);
        };
        if matches!(key_type, KeyType::Des | KeyType::Des2 | KeyType::Des3) {
            set_parity(&mut value);
        }
        let bases: Vec<_> = bases.iter().map(|base| &base.attributes).collect();
        let stated = Attributes::new().with(A::VALUE, Value::Bytes(value));
        let history = |sensitive, extractable| inheritance.history(&bases, sensitive, extractable);
        self.build_external_key(plan.class, key_type, Origin::Derive, &plan.template, stated, Some(&history))
    }
}

/// Returns whether a key's user can read it.
fn is_readable(key: &StoredObject) -> bool {
    !key.is(A::SENSITIVE) && key.is(A::EXTRACTABLE) && !key.is_quorum_protected()
}

fn without_len(mut template: Attributes) -> Attributes {
    template.remove(A::VALUE_LEN);
    template
}

/// Sets the low bit of each byte to odd parity, as DES keys have it.
pub(crate) fn set_parity(key: &mut [u8]) {
    for byte in key {
        *byte = (*byte & 0xfe) | u8::from((*byte & 0xfe).count_ones().is_multiple_of(2));
    }
}
