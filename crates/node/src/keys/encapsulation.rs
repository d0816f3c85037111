//! Encapsulates and decapsulates keys (PKCS#11 3.2 sections 5.18.8 and 5.18.9).

use strongroom_crypto::{self as crypto, Encapsulated};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Handle, KeyTerms, KeyType, Mechanism, ObjectClass, ObjectInfo,
    Result, ck,
};
use strongroom_wire::Response;

use crate::access::Caller;
use crate::keys::generation::{apply_key_template, check_class};
use crate::keys::key_access::KeyRole;
use crate::objects::stored_object::{StoredObject, key_type_of};
use crate::rules::{self, Origin};

impl Caller<'_> {
    pub(crate) fn encapsulate(
        &self,
        mechanism: &Mechanism,
        public: Handle,
        template: Attributes,
    ) -> Result<Response> {
        let usable = self.authorize(public, A::ENCAPSULATE, mechanism, ck::CKF_ENCAPSULATE, KeyRole::Key)?;
        let base = usable.shared_object();
        let (key_type, template) = self.template_of(&base, A::ENCAPSULATE_TEMPLATE, template)?;
        let key = usable.into_key(self)?;
        let Encapsulated { ciphertext, secret } = crypto::encapsulate(&key, mechanism)?;
        let object = self.store_secret(key_type, &template, secret, KeyTerms::default())?;
        Ok(Response::Encapsulated { object, ciphertext })
    }

    pub(crate) fn decapsulate(
        &self,
        mechanism: &Mechanism,
        private: Handle,
        ciphertext: &[u8],
        template: Attributes,
    ) -> Result<Response> {
        let usable =
            self.authorize(private, A::DECAPSULATE, mechanism, ck::CKF_DECAPSULATE, KeyRole::Unwrapping)?;
        let base = usable.shared_object();
        let (key_type, template) = self.template_of(&base, A::DECAPSULATE_TEMPLATE, template)?;
        // The new key has the quorum values of the private key, so that it can't be used without the same approvals.
        let terms = self.inherited_acl(&base, template.bool(A::TOKEN) == Some(true))?;
        let key = usable.into_key(self)?;
        let secret = crypto::decapsulate(&key, mechanism, ciphertext)?;
        Ok(Response::Object(self.store_secret(key_type, &template, secret, terms)?))
    }

    /// Completes the caller's template with the attributes that `base` prescribes, and with a class and a key type.
    fn template_of(
        &self,
        base: &StoredObject,
        imposing: A,
        template: Attributes,
    ) -> Result<(KeyType, Attributes)> {
        let mut template = apply_key_template(base, imposing, template)?;
        let class = ObjectClass::SecretKey;
        check_class(&template, class)?;
        template.set(A::CLASS, class.to_ck());
        if !template.contains(A::KEY_TYPE) {
            template.set(A::KEY_TYPE, KeyType::GenericSecret.to_ck());
        }
        if !template.contains(A::EXTRACTABLE) && rules::is_extractable_by_default(self.profile_settings) {
            template.set(A::EXTRACTABLE, true);
        }
        let key_type = key_type_of(&template)?;
        self.check_creation(class, &template)?;
        Ok((key_type, template))
    }

    /// Stores the secret as a key, without its trailing bytes if the key is shorter. It isn't local and wasn't always sensitive,
    /// because the other side knows it.
    fn store_secret(
        &self,
        key_type: KeyType,
        template: &Attributes,
        mut secret: Blob,
        terms: KeyTerms,
    ) -> Result<ObjectInfo> {
        let stated = template.ulong(A::VALUE_LEN).and_then(|len| usize::try_from(len).ok());
        if let Some(len) = stated.or(key_type.only_len()).filter(|len| (1..secret.len()).contains(len)) {
            secret.truncate(len);
        }
        let stated = Attributes::new().with(A::VALUE, secret);
        let new = self.build_external_key(
            ObjectClass::SecretKey,
            key_type,
            Origin::Derive,
            template,
            stated,
            None,
        )?;
        self.store(new.with_acl(terms))
    }
}
