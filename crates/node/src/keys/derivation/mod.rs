//! Derives keys from other keys (`C_DeriveKey`).
//!
//! A derivation of secret keys or data objects has four steps:
//!
//! 1. Plan and check all objects that it will create.
//! 2. Consume the quorum approvals that the base keys need.
//! 3. Compute the values.
//! 4. Build and store the objects.
//!
//! The derivation of a public key consumes the approval earlier, because most checks of its template need the
//! key type from the derived public key.

mod plans;

use std::sync::Arc;

use strongroom_crypto::{self as crypto, DerivationRequest, Derived, Key};
use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Blob, Error, Handle, KeyAcl, KeyType, Mechanism, ObjectClass,
    Params, Result, ReturnCode, Value, ck,
};
use strongroom_wire::Response;

use self::plans::{Plan, initial_plans};
use super::construction::{BaseKeys, apply_key_template, check_class, set_des_parity};
use super::key_access::{AuthorizedKey, KeyRole};
use crate::access::Caller;
use crate::objects::stored_object::StoredObject;
use crate::rules::{self, AttributeInheritance, Origin, softhsm};

/// The defaults of a derived public key. In each pair, the public key's attribute defaults to the value of
/// the private key's attribute.
const PUBLIC_KEY_DEFAULTS: [(A, A); 10] = [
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

/// The inputs of one derivation of secret keys or data objects.
struct Derivation<'a> {
    caller: &'a Caller<'a>,
    mechanism: &'a Mechanism,
    algorithm: Algorithm,
    /// The base key, followed by the keys that the mechanism's parameters name.
    bases: Vec<Arc<StoredObject>>,
    /// Whether the node imitates SoftHSM, which cuts keys from secrets and computes check values differently.
    is_softhsm: bool,
}

impl Caller<'_> {
    /// Handles `C_DeriveKey`. Keys in the mechanism's parameters need the same authorization as the base key.
    pub(crate) fn derive_key(
        &self,
        mechanism: &Mechanism,
        base: Handle,
        template: Attributes,
    ) -> Result<Response> {
        let base_key = match self.data_object_as_key(base, mechanism)? {
            Some(key) => key,
            None => self.authorize_derivation(base, mechanism)?,
        };
        let algorithm = base_key.spec.algorithm;
        if algorithm == Algorithm::PublicFromPrivate {
            return self.derive_public_key(base_key, template);
        }

        let mut input_keys = vec![base_key];
        for handle in mechanism.params.keys() {
            input_keys.push(self.authorize_derivation(handle, mechanism)?);
        }
        let bases: Vec<_> = input_keys.iter().map(AuthorizedKey::shared_object).collect();
        for base in &bases {
            self.check_derivation_base(base, rules::copies_base_key_bytes(algorithm))?;
        }

        let is_softhsm = self.node.imitates_softhsm();
        let derivation = Derivation { caller: self, mechanism, algorithm, bases, is_softhsm };
        let plans = derivation.plan(template)?;
        let acl = derivation.inherited_acl(&plans)?;

        let keys = AuthorizedKey::into_keys(input_keys, self)?;
        let derived = derivation.compute(&keys, &plans)?;
        let mut objects = Vec::with_capacity(plans.len());
        for (plan, value) in plans.into_iter().zip(derived.keys) {
            objects.push(derivation.build_object(plan, value)?.with_acl(acl.clone()));
        }

        // A few mechanisms create several keys, or also return bytes such as IVs. They need
        // `Response::Derived`, because `Response::Object` holds only one key.
        let mut infos = self.store_all(objects)?;
        if infos.len() == 1 && derived.output.is_empty() {
            return Ok(Response::Object(infos.remove(0)));
        }
        Ok(Response::Derived { keys: infos, written: derived.output })
    }

    fn authorize_derivation(&self, handle: Handle, mechanism: &Mechanism) -> Result<AuthorizedKey> {
        self.authorize(handle, A::DERIVE, mechanism, ck::CKF_DERIVE, KeyRole::Key)
    }

    /// Treats a data object as the base key of HKDF, which PKCS#11 allows (PKCS#11 3.2 section 6.62). Returns
    /// `None` if the mechanism isn't HKDF or the handle isn't a data object. The handle must then be
    /// authorized as a key, which also reports an invalid handle.
    fn data_object_as_key(&self, handle: Handle, mechanism: &Mechanism) -> Result<Option<AuthorizedKey>> {
        let Params::Hkdf(params) = &mechanism.params else { return Ok(None) };
        let Ok(located) = self.locate(handle) else { return Ok(None) };
        if located.object.class() != ObjectClass::Data {
            return Ok(None);
        }

        let allowed = rules::check_mechanism(self.profile_settings, mechanism, ck::CKF_DERIVE)?;
        let value = located.object.attributes.bytes(A::VALUE).unwrap_or_default();
        let hash_len = params.hash.len();
        if value.len() != hash_len {
            return Err(Error::new(
                ReturnCode::KEY_SIZE_RANGE,
                format!(
                    "a data object for HKDF has the hash's length of {hash_len} bytes, not {}",
                    value.len()
                ),
            ));
        }

        let material = Attributes::new().with(A::VALUE, value);
        let key = Key::from_attributes(ObjectClass::SecretKey, KeyType::GenericSecret, &material)?;
        Ok(Some(AuthorizedKey::from_data_object(handle, located.object, key, allowed)))
    }

    /// Derives the public key of a private key (PKCS#11 3.2 section 6.43).
    fn derive_public_key(&self, base_key: AuthorizedKey, template: Attributes) -> Result<Response> {
        let private_key = base_key.shared_object();
        if private_key.class() != ObjectClass::PrivateKey {
            return Err(Error::new(
                ReturnCode::KEY_TYPE_INCONSISTENT,
                "a public key can only be derived from a private key",
            ));
        }

        let class = ObjectClass::PublicKey;
        let mut template = apply_key_template(&private_key, A::DERIVE_TEMPLATE, template)?;
        check_class(&template, class)?;

        let public_key_info = base_key.into_key(self)?.public_key_info()?;
        let (key_type, mut values) = crypto::from_public_key_info(&public_key_info)?;
        rules::check_template(self.subject(class, Some(key_type)), Origin::Derive, &template)?;

        for (public_attribute, private_attribute) in PUBLIC_KEY_DEFAULTS {
            if !template.contains(public_attribute)
                && let Some(value) = private_key.attributes.get(private_attribute)
            {
                template.set(public_attribute, value.clone());
            }
        }
        // The public key inherits `CKA_SUBJECT`. A template can't set that attribute for a derived key, so
        // it's passed with the key's values instead.
        if let Some(subject) = private_key.attributes.get(A::SUBJECT) {
            values.set(A::SUBJECT, subject.clone());
        }

        self.authorize_creation(class, &template)?;
        let public_key = self.build_external_key(class, key_type, Origin::Derive, &template, values, None)?;
        Ok(Response::Object(self.store(public_key)?))
    }
}

impl Derivation<'_> {
    /// Returns whether the mechanism is a Diffie-Hellman key agreement without a KDF.
    fn is_key_agreement(&self) -> bool {
        self.algorithm == Algorithm::DhDerive
            || matches!(self.mechanism.params, Params::Ecdh { kdf: None, .. })
    }

    /// Returns a checked plan for each object that the derivation will create.
    fn plan(&self, mut template: Attributes) -> Result<Vec<Plan>> {
        // In SoftHSM, a length of 0 requests the whole secret, as a missing length does.
        if self.is_softhsm && template.ulong(A::VALUE_LEN) == Some(0) {
            template.remove(A::VALUE_LEN);
        }

        let plans = initial_plans(self.algorithm, &self.mechanism.params, template);
        plans.into_iter().map(|plan| self.complete_plan(plan)).collect()
    }

    /// Completes and checks the template of one object that will be derived.
    fn complete_plan(&self, mut plan: Plan) -> Result<Plan> {
        for base in &self.bases {
            plan.template = apply_key_template(base, A::DERIVE_TEMPLATE, plan.template)?;
        }
        check_class(&plan.template, plan.class)?;
        rules::check_agreement(self.caller.profile_settings, &self.mechanism.params, &plan.template)?;

        // For a data object, `CKA_VALUE_LEN` only selects the length of the output. It's removed from the
        // template, because data objects don't have that attribute.
        let requested_len = plan.template.ulong(A::VALUE_LEN);
        if plan.class == ObjectClass::Data {
            plan.template.remove(A::VALUE_LEN);
        }

        // `check_template` below must see only the requested attributes, so the template is copied before the
        // class and the key type are filled in.
        let requested_template = plan.template.clone();
        plan.template.set(A::CLASS, plan.class.to_ck());
        if plan.class != ObjectClass::Data {
            plan.resolve_key_type(self.algorithm, &self.mechanism.params)?;
        }
        plan.resolve_len(requested_len)?;

        let subject = self.caller.subject(plan.class, plan.key_type);
        rules::check_supported(subject)?;
        rules::check_template(subject, Origin::Derive, &requested_template)?;

        if plan.class.is_key() {
            AttributeInheritance::for_algorithm(self.algorithm)
                .apply(&self.base_attributes(), &mut plan.template)?;
        }
        self.caller.authorize_creation(plan.class, &plan.template)?;
        Ok(plan)
    }

    /// Returns the ACL that the derived objects inherit from the quorum-protected base keys. The ACL is empty
    /// if there are no such keys. Fails if these keys differ in their owner or their ACL.
    fn inherited_acl(&self, plans: &[Plan]) -> Result<KeyAcl> {
        let mut protected = self.bases.iter().filter(|base| base.is_quorum_protected());
        let Some(first) = protected.next() else { return Ok(KeyAcl::default()) };
        if protected.any(|other| other.acl != first.acl || other.owner != first.owner) {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "the base keys have different quorum values or users: use keys with the same ones",
            ));
        }

        let on_token = plans.iter().all(|plan| plan.template.bool(A::TOKEN) == Some(true));
        self.caller.inherited_acl(first, on_token)
    }

    /// Runs the mechanism, and returns one value for each plan. `keys` are in the order of `self.bases`.
    fn compute(&self, keys: &[Arc<Key>], plans: &[Plan]) -> Result<Derived> {
        let (base_key, other_keys) = keys.split_first().ok_or(ReturnCode::GENERAL_ERROR)?;

        // SoftHSM cuts the key from the end of an agreed secret. The mechanism must therefore return the
        // whole secret, and `build_softhsm_key` shortens it.
        let needs_whole_secret = self.is_softhsm && self.is_key_agreement();
        let len = if needs_whole_secret { None } else { plans.first().and_then(|plan| plan.len) };

        // The KDFs of NIST SP 800-108 need the lengths of all keys after the first. No other mechanism does.
        let lens: Vec<_> = plans.iter().filter_map(|plan| plan.len).collect();
        let additional_key_lens = match self.algorithm {
            Algorithm::KbkdfCounter | Algorithm::KbkdfFeedback | Algorithm::KbkdfDoublePipeline => {
                lens.get(1..).unwrap_or_default()
            }
            _ => &[],
        };

        let readable: Vec<_> = self.bases.iter().map(|base| is_value_readable(base)).collect();
        let request = DerivationRequest { len, other_keys, additional_key_lens, readable: &readable };
        let derived = crypto::derive_all(base_key, self.mechanism, &request)?;
        if derived.keys.len() != plans.len() {
            return Err(ReturnCode::GENERAL_ERROR.into());
        }
        Ok(derived)
    }

    /// Builds the object of a plan from its derived value.
    fn build_object(&self, plan: Plan, value: Blob) -> Result<StoredObject> {
        if self.is_softhsm && (self.is_key_agreement() || self.algorithm == Algorithm::EncryptData) {
            return self.build_softhsm_key(plan, &value);
        }
        self.build_with_inheritance(plan, value, AttributeInheritance::for_algorithm(self.algorithm))
    }

    /// Builds a derived key as SoftHSM does: from the end of `secret`, and with a hash as its check value.
    /// After a key agreement, the hash covers the whole secret, and not only the bytes of the key. If the
    /// template has a check value, that value isn't replaced.
    fn build_softhsm_key(&self, plan: Plan, secret: &[u8]) -> Result<StoredObject> {
        let template_has_check_value = plan.template.contains(A::CHECK_VALUE);
        let value = softhsm::agreed_key(secret, plan.key_type, plan.len)?;
        let object = self.build_with_inheritance(plan, value, AttributeInheritance::Independent)?;
        if template_has_check_value {
            return Ok(object);
        }

        let check_value = match &*object.key(&self.caller.node.masking)? {
            Key::Secret(key) if !self.is_key_agreement() => softhsm::hashed_check_value(&key.value),
            _ => softhsm::hashed_check_value(secret),
        };
        Ok(object.with_attributes(object.attributes.clone().with(A::CHECK_VALUE, &check_value[..])))
    }

    /// Builds a key that inherits the protection of the base keys, or a data object if the plan has no key
    /// type.
    fn build_with_inheritance(
        &self,
        plan: Plan,
        mut value: Blob,
        inheritance: AttributeInheritance,
    ) -> Result<StoredObject> {
        let Some(key_type) = plan.key_type else { return self.build_data_object(&plan, value) };
        set_des_parity(key_type, &mut value);

        let values = Attributes::new().with(A::VALUE, Value::Bytes(value));
        let base_keys = BaseKeys { attributes: &self.base_attributes(), inheritance };
        self.caller.build_external_key(
            plan.class,
            key_type,
            Origin::Derive,
            &plan.template,
            values,
            Some(base_keys),
        )
    }

    fn build_data_object(&self, plan: &Plan, value: Blob) -> Result<StoredObject> {
        let material =
            Attributes::new().with(A::CLASS, plan.class.to_ck()).with(A::VALUE, Value::Bytes(value));
        let subject = self.caller.subject(plan.class, None);
        let attributes = rules::build_attributes(subject, Origin::Derive, &plan.template, &material)?;
        self.caller.new_object(attributes, None)
    }

    fn base_attributes(&self) -> Vec<&Attributes> {
        self.bases.iter().map(|base| &base.attributes).collect()
    }
}

/// Returns whether a key's attributes and quorum values allow reading its value.
fn is_value_readable(key: &StoredObject) -> bool {
    !key.is(A::SENSITIVE) && key.is(A::EXTRACTABLE) && !key.is_quorum_protected()
}
