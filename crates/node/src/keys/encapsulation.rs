//! Encapsulates and decapsulates keys (PKCS#11 3.2 sections 5.18.8 and 5.18.9).

use strongroom_crypto::{self as crypto, Encapsulated};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Handle, KeyAcl, KeyType, Mechanism, ObjectClass, ObjectInfo,
    Result, ck,
};
use strongroom_wire::Response;

use super::construction::{apply_key_template, check_class};
use super::key_access::KeyRole;
use crate::access::Caller;
use crate::objects::stored_object::{StoredObject, key_type_of};
use crate::rules::{self, Origin};

impl Caller<'_> {
    /// Handles `C_EncapsulateKey`: stores a new shared secret as a key, and returns the ciphertext from which
    /// the holder of the private key can recover that secret.
    pub(crate) fn encapsulate(
        &self,
        mechanism: &Mechanism,
        public_handle: Handle,
        template: Attributes,
    ) -> Result<Response> {
        let public_key =
            self.authorize(public_handle, A::ENCAPSULATE, mechanism, ck::CKF_ENCAPSULATE, KeyRole::Key)?;
        let (key_type, template) =
            self.complete_secret_template(public_key.object(), A::ENCAPSULATE_TEMPLATE, template)?;

        let key = public_key.into_key(self)?;
        let Encapsulated { ciphertext, secret } = crypto::encapsulate(&key, mechanism)?;
        let object = self.store_shared_secret(key_type, &template, secret, KeyAcl::default())?;
        Ok(Response::Encapsulated { object, ciphertext })
    }

    /// Handles `C_DecapsulateKey`: recovers the shared secret from a ciphertext, and stores the secret as a
    /// key.
    pub(crate) fn decapsulate(
        &self,
        mechanism: &Mechanism,
        private_handle: Handle,
        ciphertext: &[u8],
        template: Attributes,
    ) -> Result<Response> {
        let private_key = self.authorize(
            private_handle,
            A::DECAPSULATE,
            mechanism,
            ck::CKF_DECAPSULATE,
            KeyRole::Unwrapping,
        )?;
        let (key_type, template) =
            self.complete_secret_template(private_key.object(), A::DECAPSULATE_TEMPLATE, template)?;

        // The new key inherits the private key's quorum values. Otherwise one approved decapsulation would
        // yield a key that can be used without approvals.
        let on_token = template.bool(A::TOKEN) == Some(true);
        let acl = self.inherited_acl(private_key.object(), on_token)?;

        let key = private_key.into_key(self)?;
        let secret = crypto::decapsulate(&key, mechanism, ciphertext)?;
        Ok(Response::Object(self.store_shared_secret(key_type, &template, secret, acl)?))
    }

    /// Completes the caller's template for a shared secret, and checks that the caller can create such a key.
    /// Returns the new key's type and the completed template.
    ///
    /// `key_template` is the attribute of `key` that prescribes attributes for the new key.
    fn complete_secret_template(
        &self,
        key: &StoredObject,
        key_template: A,
        template: Attributes,
    ) -> Result<(KeyType, Attributes)> {
        let class = ObjectClass::SecretKey;
        let mut template = apply_key_template(key, key_template, template)?;
        check_class(&template, class)?;

        template.set(A::CLASS, class.to_ck());
        if !template.contains(A::KEY_TYPE) {
            template.set(A::KEY_TYPE, KeyType::GenericSecret.to_ck());
        }
        if !template.contains(A::EXTRACTABLE) && rules::is_extractable_by_default(self.profile_settings) {
            template.set(A::EXTRACTABLE, true);
        }

        let key_type = key_type_of(&template)?;
        self.authorize_creation(class, &template)?;
        Ok((key_type, template))
    }

    /// Stores a shared secret as a key. If the key is shorter than the secret, the trailing bytes are
    /// dropped.
    ///
    /// The key's `CKA_LOCAL` and `CKA_ALWAYS_SENSITIVE` are false, because the other party also knows the
    /// secret.
    fn store_shared_secret(
        &self,
        key_type: KeyType,
        template: &Attributes,
        mut secret: Blob,
        acl: KeyAcl,
    ) -> Result<ObjectInfo> {
        // An impossible length leaves the secret unchanged. Building the key then reports the mismatch.
        let requested_len = template.ulong(A::VALUE_LEN).and_then(|len| usize::try_from(len).ok());
        if let Some(len) = requested_len.or(key_type.only_len())
            && (1..secret.len()).contains(&len)
        {
            secret.truncate(len);
        }

        let class = ObjectClass::SecretKey;
        let values = Attributes::new().with(A::VALUE, secret);
        let base_keys = None;
        let key = self.build_external_key(class, key_type, Origin::Derive, template, values, base_keys)?;
        self.store(key.with_acl(acl))
    }
}
