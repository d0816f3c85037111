//! Authorizes the use of a key. The checks cover:
//!
//! - the key's attributes, such as its type and its usages;
//! - the key's availability: a client can require that a token key exists on at least two nodes;
//! - the key's quorum values, which are the numbers of users who must approve its use or its management.

use std::sync::Arc;

use strongroom_crypto::{Key, SecretKey};
use strongroom_model::{
    Algorithm, AttributeType as A, Error, Handle, KeyType, Library, Mechanism, MechanismSpec, Result,
    ReturnCode, Service, Value, leniency,
};

use crate::access::{Caller, Located};
use crate::objects::stored_object::StoredObject;
use crate::rules::{self, Allowed};
use crate::state::Change;

/// The number of nodes that must have a token key if the client has enabled the key availability check (AWS
/// CloudHSM User Guide, "Key synchronization and durability settings in AWS CloudHSM":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-key-sync.html>).
const MIN_NODES_WITH_KEY: usize = 2;
/// The first sentence of the message with which AWS's clients report a failed key availability check.
const TOO_FEW_NODES: &str =
    "Cannot perform the requested key operation as the key must be available on at least 2 HSMs.";

/// The role of a key in an operation, which determines the return codes for an unsuitable key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyRole {
    /// The key of any operation other than the following.
    Key,
    /// The key that wraps another key.
    Wrapping,
    /// The key that unwraps or decapsulates another key.
    Unwrapping,
}

/// A key that the caller may use with a mechanism.
///
/// The key material is accessible only through the `into_` methods, which consume the approvals that the
/// key's quorum values require.
pub(crate) struct AuthorizedKey {
    handle: Handle,
    object: Arc<StoredObject>,
    key: Arc<Key>,
    /// The mechanism's row of the mechanism table.
    pub(crate) spec: &'static MechanismSpec,
    /// The mechanism's limits under the caller's profile.
    allowed: Allowed,
}

/// The approvals that one key needs for an operation.
struct RequiredApprovals {
    key: Handle,
    service: Service,
    /// The number of approvals. A value of 0 or 1 means that none are needed.
    count: u8,
}

impl Caller<'_> {
    /// Checks that the caller can use a key with a mechanism: the key's class, type, usage and allowed
    /// mechanisms.
    ///
    /// `usage` is the attribute that must be true, such as `CKA_SIGN`. `purpose` is the corresponding flag of
    /// the mechanism, such as `CKF_SIGN`.
    pub(crate) fn authorize(
        &self,
        handle: Handle,
        usage: A,
        mechanism: &Mechanism,
        purpose: u64,
        role: KeyRole,
    ) -> Result<AuthorizedKey> {
        let located = self.locate(handle).map_err(|error| role.map_missing_key(error))?;
        let object = &located.object;
        let key_type = match object.key_type() {
            Some(key_type) if object.class().is_key() => key_type,
            _ => return Err(role.handle_invalid().into()),
        };
        let is_softhsm = self.node.imitates_softhsm();
        // In SoftHSM mode the officer is exempt from the permission check for using keys, so private objects
        // must be rejected here.
        if is_softhsm && object.is(A::PRIVATE) && self.crypto_user().is_none() {
            return Err(Error::new(ReturnCode::USER_NOT_LOGGED_IN, "the SO can't use a private object"));
        }

        let allowed = rules::check_mechanism(self.profile_settings, mechanism, purpose)?;
        let spec = allowed.spec;
        let is_aes_for_hmac = self.is_aes_for_hmac(key_type, spec);
        if !spec.takes(key_type) && !is_aes_for_hmac {
            let message = format!("{} can't use keys of type {key_type:?}", mechanism.kind);
            return Err(Error::new(role.type_inconsistent(), message));
        }

        // Deriving the public key is exempt from the usage check, because a user who sees a private key can
        // read its public key anyway (PKCS#11 3.2 section 6.43). Requiring `CKA_DERIVE` would also force that
        // usage on the public key, which inherits it.
        let derives_public_key = spec.algorithm == Algorithm::PublicFromPrivate;
        if !derives_public_key && !object.is(usage) {
            let message = format!("the key can't be used for this operation, because its {usage} is false");
            return Err(Error::new(ReturnCode::KEY_FUNCTION_NOT_PERMITTED, message));
        }

        // In SoftHSM mode, `CKA_ALLOWED_MECHANISMS` doesn't restrict RSA encryption.
        let ignores_allowed_mechanisms =
            is_softhsm && usage == A::ENCRYPT && leniency::encrypts_unlisted(mechanism.kind);
        if !ignores_allowed_mechanisms {
            self.check_allowed_mechanisms(object, mechanism, spec)?;
        }
        if usage == A::SIGN {
            rules::check_signing_hash(self.profile_settings, spec, || object.strength().size)?;
        }
        self.check_available(handle, &located)?;

        let mut key = object.key(&self.node.masking)?;
        // HMAC accepts only generic secrets, so this request uses a copy of the AES key with that type.
        if is_aes_for_hmac && let Key::Secret(secret) = &*key {
            key = Arc::new(Key::Secret(SecretKey { key_type: KeyType::GenericSecret, ..secret.clone() }));
        }

        // This check comes last, so that a rejected request doesn't consume the context-specific login.
        if !derives_public_key && object.is(A::ALWAYS_AUTHENTICATE) {
            self.consume_context_login(handle, usage)?;
        }
        Ok(AuthorizedKey { handle, object: located.object, key, spec, allowed })
    }

    /// Returns whether the request computes an HMAC with an AES key, as AWS's JCE provider does. The `strict`
    /// profile doesn't allow that.
    fn is_aes_for_hmac(&self, key_type: KeyType, spec: &MechanismSpec) -> bool {
        key_type == KeyType::Aes
            && spec.algorithm == Algorithm::Hmac
            && self.profile_settings.library == Library::Jce
            && !self.profile_settings.is_strict()
    }

    /// Checks a mechanism against a key's `CKA_ALLOWED_MECHANISMS`. An empty or missing list allows all
    /// mechanisms, except raw RSA with the `strict` profile.
    fn check_allowed_mechanisms(
        &self,
        key: &StoredObject,
        mechanism: &Mechanism,
        spec: &MechanismSpec,
    ) -> Result<()> {
        if let Some(Value::Mechanisms(listed)) = key.attributes.get(A::ALLOWED_MECHANISMS)
            && !listed.is_empty()
        {
            if listed.contains(&mechanism.kind.0) {
                return Ok(());
            }
            let message = format!("{} isn't in the key's CKA_ALLOWED_MECHANISMS", mechanism.kind);
            return Err(Error::new(ReturnCode::MECHANISM_INVALID, message));
        }

        // Signing with raw RSA is the same operation as decrypting, so it would let a signing key decrypt.
        // The `strict` profile therefore requires an explicit entry in the list (docs/reference/attacks.md,
        // A22).
        if self.profile_settings.is_strict() && spec.algorithm == Algorithm::RsaX509 {
            return Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                "with the `strict` profile, a key must list CKM_RSA_X_509 among its CKA_ALLOWED_MECHANISMS",
            ));
        }
        Ok(())
    }

    /// Consumes the context-specific login that each use of a key with `CKA_ALWAYS_AUTHENTICATE` needs.
    ///
    /// Only signing and decryption can be preceded by such a login. Other operations are rejected, unless the
    /// node imitates SoftHSM, which allows them without the login.
    fn consume_context_login(&self, handle: Handle, usage: A) -> Result<()> {
        if self.extras.is_dry_run {
            return Ok(());
        }

        let is_allowed = match usage {
            A::SIGN | A::DECRYPT | A::SIGN_RECOVER => {
                self.process_group.take_confirmation(self.session, handle)
            }
            _ => self.node.imitates_softhsm(),
        };
        if !is_allowed {
            return Err(Error::new(
                ReturnCode::USER_NOT_LOGGED_IN,
                "the key needs a login for each use: call C_Login with CKU_CONTEXT_SPECIFIC after C_SignInit or \
                 C_DecryptInit",
            ));
        }
        Ok(())
    }

    /// Checks that a token key is on enough nodes, if the client has enabled the key availability check.
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_FAILED` if too few nodes are connected.
    pub(crate) fn check_available(&self, handle: Handle, located: &Located) -> Result<()> {
        let is_token_key = located.is_token_object() && located.object.class().is_key();
        if !is_token_key || self.has_enough_nodes() {
            return Ok(());
        }

        let message = format!(
            "{TOO_FEW_NODES} Key {:#018x} does not meet the availability requirements. To survive the loss of a \
             node, a cluster needs three: `--nodes 3`, or nodes=3 in a test",
            handle.0
        );
        Err(Error::new(ReturnCode::FUNCTION_FAILED, message))
    }

    /// Like [`Self::check_available`], but for a token key that is about to be created.
    pub(crate) fn check_new_key_available(&self) -> Result<()> {
        if self.has_enough_nodes() {
            return Ok(());
        }

        let message = format!(
            "{TOO_FEW_NODES} Either increase the number of HSMs in the cluster, or disable the key availability \
             check."
        );
        Err(Error::verbatim(ReturnCode::FUNCTION_FAILED, message))
    }

    fn has_enough_nodes(&self) -> bool {
        // A forecast predicts whether the application would work on CloudHSM. The size of this cluster is
        // irrelevant to that, so a forecast always passes.
        self.staleness.is_forecast
            || !self.hello.availability.needs_two_nodes(self.profile)
            || self.node.cluster_handle.connected_count() >= MIN_NODES_WITH_KEY
    }

    /// Checks that the request has the required approvals, and deletes their quorum tokens in one atomic
    /// commit. The keys are used only afterwards, so each token allows at most one use.
    fn consume_approvals(&self, requirements: &[RequiredApprovals]) -> Result<()> {
        if requirements.iter().all(|required| required.count <= 1) {
            return Ok(());
        }

        self.commit(|replica| {
            let mut change = Change::default();
            for required in requirements {
                // A key that wraps itself is listed twice. Both entries use the same token, and
                // `with_approval` deletes that token only once.
                let approval =
                    self.check_approval(replica, required.service, Some(required.key), required.count)?;
                change = change.with_approval(approval);
            }
            Ok((change, ()))
        })
    }
}

impl RequiredApprovals {
    fn for_use(key: Handle, object: &StoredObject) -> Self {
        Self { key, service: Service::KeyUsage, count: object.acl.use_quorum }
    }

    /// Returns the requirement for a key that wraps, unwraps or is wrapped.
    fn for_wrapping(key: Handle, object: &StoredObject) -> Self {
        let (service, count) = object.acl.wrap_quorum();
        Self { key, service, count }
    }
}

impl AuthorizedKey {
    /// Treats a data object as an authorized key. No further permission is needed, because a user who can see
    /// a data object can also read its value.
    pub(crate) fn from_data_object(
        handle: Handle,
        object: Arc<StoredObject>,
        key: Key,
        allowed: Allowed,
    ) -> Self {
        Self { handle, object, key: Arc::new(key), spec: allowed.spec, allowed }
    }

    pub(crate) fn object(&self) -> &StoredObject {
        &self.object
    }

    /// Returns a reference to the key's object that stays valid after `self` is consumed.
    pub(crate) fn shared_object(&self) -> Arc<StoredObject> {
        Arc::clone(&self.object)
    }

    /// Checks that the profile allows `len` bytes of data in one call. Returns `self` for chaining.
    ///
    /// # Errors
    ///
    /// `CKR_DATA_LEN_RANGE` if the data is too long.
    pub(crate) fn check_data_len(self, len: usize) -> Result<Self> {
        self.allowed.check_data_len(len)?;
        Ok(self)
    }

    /// Returns the maximum length of the data in one call, in bytes, if the profile has such a limit.
    pub(crate) fn max_data_len(&self) -> Option<usize> {
        self.allowed.max_data
    }

    /// Returns the key for one use, and consumes the approval that the use needs.
    pub(crate) fn into_key(self, caller: &Caller<'_>) -> Result<Arc<Key>> {
        caller.stop_if_dry_run()?;
        caller.consume_approvals(&[RequiredApprovals::for_use(self.handle, &self.object)])?;
        Ok(self.key)
    }

    /// Returns several keys for one joint use. Consumes the approvals of either all keys or none.
    pub(crate) fn into_keys(keys: Vec<Self>, caller: &Caller<'_>) -> Result<Vec<Arc<Key>>> {
        caller.stop_if_dry_run()?;

        let requirements = keys.iter().map(|key| RequiredApprovals::for_use(key.handle, &key.object));
        caller.consume_approvals(&requirements.collect::<Vec<_>>())?;
        Ok(keys.into_iter().map(|authorized| authorized.key).collect())
    }

    /// Returns the key for wrapping `target`, and consumes the approvals that both keys need.
    pub(crate) fn into_wrapping_key(
        self,
        caller: &Caller<'_>,
        target_handle: Handle,
        target: &StoredObject,
    ) -> Result<Arc<Key>> {
        caller.stop_if_dry_run()?;
        caller.consume_approvals(&[
            RequiredApprovals::for_wrapping(self.handle, &self.object),
            RequiredApprovals::for_wrapping(target_handle, target),
        ])?;
        Ok(self.key)
    }

    /// Returns the key for unwrapping, and consumes the approval that the key needs.
    pub(crate) fn into_unwrapping_key(self, caller: &Caller<'_>) -> Result<Arc<Key>> {
        caller.stop_if_dry_run()?;
        caller.consume_approvals(&[RequiredApprovals::for_wrapping(self.handle, &self.object)])?;
        Ok(self.key)
    }
}

impl StoredObject {
    /// Returns whether using or managing the key needs approvals.
    pub(crate) fn is_quorum_protected(&self) -> bool {
        self.acl.manage_quorum > 1 || self.acl.use_quorum > 1
    }
}

impl KeyRole {
    /// Replaces `CKR_OBJECT_HANDLE_INVALID` with this role's code, such as `CKR_WRAPPING_KEY_HANDLE_INVALID`.
    /// Other errors are unchanged.
    pub(crate) fn map_missing_key(self, error: Error) -> Error {
        match error.code {
            ReturnCode::OBJECT_HANDLE_INVALID => Error { code: self.handle_invalid(), ..error },
            _ => error,
        }
    }

    const fn handle_invalid(self) -> ReturnCode {
        match self {
            Self::Key => ReturnCode::KEY_HANDLE_INVALID,
            Self::Wrapping => ReturnCode::WRAPPING_KEY_HANDLE_INVALID,
            Self::Unwrapping => ReturnCode::UNWRAPPING_KEY_HANDLE_INVALID,
        }
    }

    const fn type_inconsistent(self) -> ReturnCode {
        match self {
            Self::Key => ReturnCode::KEY_TYPE_INCONSISTENT,
            Self::Wrapping => ReturnCode::WRAPPING_KEY_TYPE_INCONSISTENT,
            Self::Unwrapping => ReturnCode::UNWRAPPING_KEY_TYPE_INCONSISTENT,
        }
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::Attributes;

    use strongroom_model::KeyAcl;

    use super::*;

    /// docs/reference/permissions.md, "Quorum-protected keys": 0 and 1 mean no approvals, and wrapping needs
    /// as many as use.
    #[test]
    fn wrapping_a_key_needs_the_larger_of_its_quorum_values() {
        use Service::{KeyManagement, KeyUsage};
        for (manage_quorum, use_quorum, is_protected, expected) in [
            (0, 0, false, (KeyUsage, 0)),
            (1, 1, false, (KeyUsage, 1)),
            (2, 0, true, (KeyManagement, 2)),
            (0, 2, true, (KeyUsage, 2)),
            (1, 2, true, (KeyUsage, 2)),
            (2, 1, true, (KeyManagement, 2)),
            (2, 3, true, (KeyManagement, 3)),
            (3, 2, true, (KeyManagement, 3)),
        ] {
            let acl = KeyAcl { share_with: Vec::new(), manage_quorum, use_quorum };
            let key = StoredObject::built_in(Attributes::new()).with_acl(acl);
            let found = (key.is_quorum_protected(), key.acl.wrap_quorum());
            assert_eq!(found, (is_protected, expected), "{manage_quorum}, {use_quorum}");
        }
    }
}
