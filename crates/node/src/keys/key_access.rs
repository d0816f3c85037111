//! Authorizes the use of a key: its attributes, its availability on enough nodes, and its quorum.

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

/// The role of a key in an operation. It determines the error codes for a wrong key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyRole {
    Key,
    Wrapping,
    Unwrapping,
}

/// A key that the caller can use. It's accessible only with the approvals that its quorum value needs.
pub(crate) struct AuthorizedKey {
    handle: Handle,
    object: Arc<StoredObject>,
    key: Arc<Key>,
    /// The mechanism's row.
    pub(crate) spec: &'static MechanismSpec,
    allowed: Allowed,
}

/// The number of nodes that must have a token key, if the client requires availability (AWS CloudHSM User Guide, "Key
/// synchronization and durability settings in AWS CloudHSM":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-key-sync.html>).
const ENOUGH_NODES: usize = 2;
/// How AWS's clients begin the refusal if fewer have it.
const TOO_FEW_NODES: &str =
    "Cannot perform the requested key operation as the key must be available on at least 2 HSMs.";

impl Caller<'_> {
    /// Checks that the caller can use a key with a mechanism: its class, type, usage and allowed mechanisms.
    pub(crate) fn authorize(
        &self,
        handle: Handle,
        usage: A,
        mechanism: &Mechanism,
        purpose: u64,
        part: KeyRole,
    ) -> Result<AuthorizedKey> {
        let located = self.locate(handle).map_err(|error| part.map_missing_key(error))?;
        let object = &located.object;
        let Some(key_type) = object.key_type().filter(|_| object.class().is_key()) else {
            return Err(part.handle_invalid().into());
        };
        let is_softhsm = self.node.imitates_softhsm();
        if is_softhsm && object.is(A::PRIVATE) && self.crypto_user().is_none() {
            return Err(Error::new(ReturnCode::USER_NOT_LOGGED_IN, "the SO can't use a private object"));
        }
        let allowed = rules::check_mechanism(self.profile_settings, mechanism, purpose)?;
        let spec = allowed.spec;
        // AWS's JCE provider computes HMACs with AES keys.
        let is_aes_for_hmac = (key_type, spec.algorithm) == (KeyType::Aes, Algorithm::Hmac)
            && self.profile_settings.library == Library::Jce
            && !self.profile_settings.is_strict();
        if !spec.takes(key_type) && !is_aes_for_hmac {
            return Err(Error::new(
                part.type_inconsistent(),
                format!("{} can't use keys of type {key_type:?}", mechanism.kind),
            ));
        }
        // Any private key gives its public key, which whoever sees the key can read anyway (PKCS#11 3.2 section 6.43). `CKA_DERIVE`
        // can be false, because the public key gets the same value.
        let takes_public_half = spec.algorithm == Algorithm::PublicFromPrivate;
        if !(takes_public_half || object.is(usage)) {
            return Err(Error::new(
                ReturnCode::KEY_FUNCTION_NOT_PERMITTED,
                format!("the key can't be used for this, because its {usage} is false"),
            ));
        }
        match object.attributes.get(A::ALLOWED_MECHANISMS) {
            _ if is_softhsm && usage == A::ENCRYPT && leniency::encrypts_unlisted(mechanism.kind) => {}
            Some(Value::Mechanisms(kinds)) if !kinds.is_empty() && !kinds.contains(&mechanism.kind.0) => {
                return Err(Error::new(
                    ReturnCode::MECHANISM_INVALID,
                    format!("{} isn't in the key's CKA_ALLOWED_MECHANISMS", mechanism.kind),
                ));
            }
            Some(Value::Mechanisms(kinds)) if !kinds.is_empty() => {}
            // Without padding a signature is a decryption (docs/reference/attacks.md, A22).
            _ if self.profile_settings.is_strict() && spec.algorithm == Algorithm::RsaX509 => {
                return Err(Error::new(
                    ReturnCode::MECHANISM_INVALID,
                    "under the profile `strict` a key must list CKM_RSA_X_509 among its CKA_ALLOWED_MECHANISMS",
                ));
            }
            _ => {}
        }
        if usage == A::SIGN {
            rules::check_signing_hash(self.profile_settings, spec, || object.strength().size)?;
        }
        self.check_available(handle, &located)?;
        let mut key = object.key(&self.node.masking)?;
        if is_aes_for_hmac && let Key::Secret(secret) = &*key {
            key = Arc::new(Key::Secret(SecretKey { key_type: KeyType::GenericSecret, ..secret.clone() }));
        }
        // Checked last, so that a refused request doesn't use up the login. Other operations than signing and decryption can't be
        // preceded by such a login.
        let once = matches!(usage, A::SIGN | A::DECRYPT | A::SIGN_RECOVER);
        let wants_login = !takes_public_half && object.is(A::ALWAYS_AUTHENTICATE) && (once || !is_softhsm);
        if wants_login
            && !self.extras.is_rehearsal
            && !(once && self.process_group.take_confirmation(self.session, handle))
        {
            return Err(Error::new(
                ReturnCode::USER_NOT_LOGGED_IN,
                "the key needs a login for each use: call C_Login with CKU_CONTEXT_SPECIFIC after C_SignInit or C_DecryptInit",
            ));
        }
        Ok(AuthorizedKey { handle, object: located.object, key, spec, allowed })
    }

    /// Checks that a token key is on enough nodes, if the client requires that.
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_FAILED`.
    pub(crate) fn check_available(&self, handle: Handle, located: &Located) -> Result<()> {
        if located.version.is_some() && located.object.class().is_key() && !self.has_enough_nodes() {
            return Err(Error::new(
                ReturnCode::FUNCTION_FAILED,
                format!(
                    "{TOO_FEW_NODES} Key {:#018x} does not meet the availability requirements. To survive the loss of a \
                     node, a cluster needs three: `--nodes 3`, or nodes=3 in a test",
                    handle.0
                ),
            ));
        }
        Ok(())
    }

    /// As [`Self::check_available`], for a token key that will be created.
    pub(crate) fn check_new_key_available(&self) -> Result<()> {
        if self.has_enough_nodes() {
            return Ok(());
        }
        Err(Error::verbatim(
            ReturnCode::FUNCTION_FAILED,
            format!(
                "{TOO_FEW_NODES} Either increase the number of HSMs in the cluster, or disable the key availability check."
            ),
        ))
    }

    fn has_enough_nodes(&self) -> bool {
        // A forecast is about the application, and not about the size of this cluster.
        self.staleness.is_forecast
            || !self.hello.availability.needs_two_nodes(self.profile)
            || self.node.cluster_handle.connected_count() >= ENOUGH_NODES
    }

    /// Checks the approvals for these keys, and deletes their quorum tokens before the keys are used: all or none.
    fn use_approvals(&self, keys: &[(Handle, Service, u8)]) -> Result<()> {
        if keys.iter().all(|(_, _, needed)| *needed <= 1) {
            return Ok(());
        }
        self.commit(|replica| {
            let mut change = Change::default();
            for (handle, service, needed) in keys {
                let approved = self.check_approval(replica, *service, Some(*handle), *needed)?;
                // If a key wraps itself, both need the same approval.
                change = change.with_approval(approved);
            }
            Ok((change, ()))
        })
    }
}

impl AuthorizedKey {
    /// Returns a data object that is used as a key. Everybody who can see it can read it, so its use needs no permission.
    pub(crate) fn from_data_object(
        handle: Handle,
        object: Arc<StoredObject>,
        key: Key,
        allowed: Allowed,
    ) -> Self {
        Self { handle, object, key: Arc::new(key), spec: allowed.spec, allowed }
    }

    /// Returns the key's object.
    pub(crate) fn object(&self) -> &StoredObject {
        &self.object
    }

    /// Returns the key's object, for use after the key.
    pub(crate) fn shared_object(&self) -> Arc<StoredObject> {
        Arc::clone(&self.object)
    }

    /// Checks that the profile allows so many bytes of data in one call.
    ///
    /// # Errors
    ///
    /// `CKR_DATA_LEN_RANGE`.
    pub(crate) fn with_data_len(self, len: usize) -> Result<Self> {
        self.allowed.check_data(len).map(|()| self)
    }

    /// Returns the most data for one call, in bytes.
    pub(crate) fn max_data(&self) -> Option<usize> {
        self.allowed.max_data
    }

    /// Returns the key for one use. Uses up the approval that it needs.
    pub(crate) fn into_key(self, caller: &Caller<'_>) -> Result<Arc<Key>> {
        caller.stop_if_dry_run()?;
        caller.use_approvals(&[(self.handle, Service::KeyUsage, self.object.terms.use_quorum)])?;
        Ok(self.key)
    }

    /// Returns keys for one use together. Uses up the approvals that they need, all or none.
    pub(crate) fn into_keys(used: Vec<Self>, caller: &Caller<'_>) -> Result<Vec<Arc<Key>>> {
        caller.stop_if_dry_run()?;
        let needed = used.iter().map(|used| (used.handle, Service::KeyUsage, used.object.terms.use_quorum));
        caller.use_approvals(&needed.collect::<Vec<_>>())?;
        Ok(used.into_iter().map(|used| used.key).collect())
    }

    /// Returns the key, to unwrap with it or to wrap `target`. Uses up the approvals that both need.
    pub(crate) fn into_wrapping_key(
        self,
        caller: &Caller<'_>,
        target: Option<(Handle, &StoredObject)>,
    ) -> Result<Arc<Key>> {
        caller.stop_if_dry_run()?;
        let keys = [(self.handle, &*self.object)].into_iter().chain(target);
        let needed = keys.map(|(handle, object)| {
            let (service, needed) = object.terms.wrap_quorum();
            (handle, service, needed)
        });
        caller.use_approvals(&needed.collect::<Vec<_>>())?;
        Ok(self.key)
    }
}

impl StoredObject {
    /// Returns whether using or managing the key needs approvals.
    pub(crate) fn is_quorum_protected(&self) -> bool {
        self.terms.manage_quorum > 1 || self.terms.use_quorum > 1
    }
}

impl KeyRole {
    /// Changes the error for an unknown handle to the one for this role.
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

    use strongroom_model::KeyTerms;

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
            let terms = KeyTerms { share_with: Vec::new(), manage_quorum, use_quorum };
            let key = StoredObject::built_in(Attributes::new()).with_acl(terms);
            let found = (key.is_quorum_protected(), key.terms.wrap_quorum());
            assert_eq!(found, (is_protected, expected), "{manage_quorum}, {use_quorum}");
        }
    }
}
