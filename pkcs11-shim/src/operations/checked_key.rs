//! The checks of an `Init` function with a key. They use the cached information about the key, so a mistake needs no
//! request. The node checks everything again.

use std::sync::Arc;

use strongroom_model::ck::{
    CKF_DECRYPT, CKF_ENCRYPT, CKF_SIGN, CKF_SIGN_RECOVER, CKF_VERIFY, CKF_VERIFY_RECOVER,
};
use strongroom_model::function::Stage;
use strongroom_model::{
    AttributeType, Blob, Error, Function, Handle, Mechanism, MechanismSpec, ObjectClass, ObjectInfo, Result,
    ReturnCode, leniency,
};
use strongroom_wire::{Operation, StreamKind};

use super::{Nodes, OperationInfo, size_checks};
use crate::abi::params::ParsedMechanism;

/// A key with a mechanism that it supports.
#[derive(Clone, Debug)]
pub(super) struct CheckedKey {
    pub(super) key: Arc<ObjectInfo>,
    pub(super) mechanism: Mechanism,
}

/// The use of a key in an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Encrypt,
    Decrypt,
    Sign,
    Verify,
    SignRecover,
    VerifyRecover,
}

impl CheckedKey {
    /// Checks that the mechanism supports this use, and that the key allows it.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_INVALID`, `CKR_KEY_HANDLE_INVALID`, `CKR_KEY_TYPE_INCONSISTENT`,
    /// `CKR_KEY_FUNCTION_NOT_PERMITTED`, and those of [`size_checks::check_key`].
    pub(super) fn new(
        nodes: &dyn Nodes,
        purpose: impl Into<Purpose>,
        parsed: ParsedMechanism,
        key: Handle,
    ) -> Result<Self> {
        let ParsedMechanism { mechanism, spec } = parsed;
        let purpose = purpose.into();
        let (flag, _, verb) = purpose.row();
        if !spec.purposes.contains(flag) {
            return Err(Error::new(ReturnCode::MECHANISM_INVALID, format!("{} can't {verb}", spec.name)));
        }
        if nodes.rejects_mechanism(mechanism.kind, flag) {
            return Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                format!("the cluster's profile doesn't allow {} for this", spec.name),
            ));
        }
        let known = nodes.key(key)?;
        let key = match check_key_usage(purpose, spec, &known) {
            Ok(()) => known,
            // The key's attributes may have changed since. Without this request the process would never notice.
            Err(refusal) => match nodes.fetch_key(key) {
                Ok(key) => check_key_usage(purpose, spec, &key).map(|()| key)?,
                Err(gone) if gone.code == ReturnCode::KEY_HANDLE_INVALID => return Err(gone),
                Err(_) => return Err(refusal),
            },
        };
        size_checks::check_key(purpose, spec, &mechanism.params, &key)?;
        Ok(Self { key, mechanism })
    }

    /// Returns the key if it needs an authentication for each use.
    pub(super) fn key_needing_login(&self) -> Option<Handle> {
        self.key.always_authenticate.then_some(self.key.handle)
    }

    /// Checks that the user has authenticated, if the key needs that for each use. Without this, a call that only collects data or
    /// returns a length would succeed, although each call that uses the key must fail (PKCS#11 3.2, section 4.10).
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN`.
    pub(super) fn check_login(&self, nodes: &dyn Nodes) -> Result<()> {
        match self.key_needing_login() {
            Some(key) if !nodes.is_authenticated_for(key) => Err(Error::new(
                ReturnCode::USER_NOT_LOGGED_IN,
                format!(
                    "key {key} needs a login for each use: call C_Login with CKU_CONTEXT_SPECIFIC after the Init function"
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Returns the mechanism and the key.
    pub(super) fn info(&self) -> OperationInfo {
        OperationInfo { mechanism: self.mechanism.kind, key: Some(self.key.handle), signs_unhashed: false }
    }

    /// Returns the operation for a request. The mechanism's parameters move into it.
    pub(super) fn operation(&mut self, data: Blob) -> Operation {
        let emptied = Mechanism::plain(self.mechanism.kind);
        let mechanism = std::mem::replace(&mut self.mechanism, emptied);
        Operation { key: self.key.handle, mechanism, data }
    }
}

/// Checks that a key fits the mechanism and allows this use.
pub(crate) fn check_key_usage(purpose: Purpose, spec: &MechanismSpec, key: &ObjectInfo) -> Result<()> {
    let (_, usage, verb) = purpose.row();
    if !key.class.is_key() {
        return Err(ReturnCode::KEY_HANDLE_INVALID.into());
    }
    if !key.key_type.is_some_and(|key_type| spec.takes(key_type)) {
        return Err(Error::new(
            ReturnCode::KEY_TYPE_INCONSISTENT,
            format!("{} doesn't support keys of the type of key {}", spec.name, key.handle),
        ));
    }
    if !key.usage.allows(usage) || !purpose.allows_class(key.class) {
        return Err(Error::new(
            ReturnCode::KEY_FUNCTION_NOT_PERMITTED,
            format!("key {} can't {verb}: its {usage} isn't true", key.handle),
        ));
    }
    let is_exempt = purpose == Purpose::Encrypt && leniency::encrypts_unlisted(spec.kind);
    if !is_exempt && !key.allowed_mechanisms.is_empty() && !key.allowed_mechanisms.contains(&spec.kind.0) {
        return Err(Error::new(
            ReturnCode::MECHANISM_INVALID,
            format!("{} isn't among the CKA_ALLOWED_MECHANISMS of key {}", spec.name, key.handle),
        ));
    }
    Ok(())
}

impl Purpose {
    /// Returns the use that an `Init` function makes of its key.
    pub(crate) fn started_by(function: Function) -> Option<Self> {
        if function.stage() != Stage::Init {
            return None;
        }

        let flag = function.operation()?.flag();
        let all =
            [Self::Encrypt, Self::Decrypt, Self::Sign, Self::Verify, Self::SignRecover, Self::VerifyRecover];
        all.into_iter().find(|purpose| purpose.row().0 == flag)
    }

    /// Returns the mechanism's flag, the key's attribute, and the verb for messages.
    const fn row(self) -> (u64, AttributeType, &'static str) {
        match self {
            Self::Encrypt => (CKF_ENCRYPT, AttributeType::ENCRYPT, "encrypt"),
            Self::Decrypt => (CKF_DECRYPT, AttributeType::DECRYPT, "decrypt"),
            Self::Sign => (CKF_SIGN, AttributeType::SIGN, "sign"),
            Self::Verify => (CKF_VERIFY, AttributeType::VERIFY, "verify"),
            Self::SignRecover => (CKF_SIGN_RECOVER, AttributeType::SIGN_RECOVER, "sign with recovery"),
            Self::VerifyRecover => {
                (CKF_VERIFY_RECOVER, AttributeType::VERIFY_RECOVER, "verify with recovery")
            }
        }
    }

    /// Returns the kind of multi-part operation for this use, if there is one.
    pub(crate) const fn stream_kind(self) -> Option<StreamKind> {
        match self {
            Self::Encrypt => Some(StreamKind::Encrypt),
            Self::Decrypt => Some(StreamKind::Decrypt),
            Self::Sign => Some(StreamKind::Sign),
            Self::Verify => Some(StreamKind::Verify),
            Self::SignRecover | Self::VerifyRecover => None,
        }
    }

    /// Reports whether keys of this class can have this use: some need the public key, others the private one.
    fn allows_class(self, class: ObjectClass) -> bool {
        match self {
            Self::Sign | Self::Decrypt | Self::SignRecover => class != ObjectClass::PublicKey,
            Self::Verify | Self::Encrypt | Self::VerifyRecover => class != ObjectClass::PrivateKey,
        }
    }
}

impl From<StreamKind> for Purpose {
    fn from(kind: StreamKind) -> Self {
        match kind {
            StreamKind::Encrypt => Self::Encrypt,
            StreamKind::Decrypt => Self::Decrypt,
            StreamKind::Sign => Self::Sign,
            StreamKind::Verify => Self::Verify,
        }
    }
}
