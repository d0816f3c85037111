//! The checks with which an `Init` function validates a key for a mechanism.
//!
//! The checks use the cached information about the key, so a valid call needs no request. The node checks
//! everything again when the key is used.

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

/// A key and a mechanism that have been checked against each other.
#[derive(Clone, Debug)]
pub(super) struct CheckedKey {
    pub(super) key: Arc<ObjectInfo>,
    pub(super) mechanism: Mechanism,
}

/// What an operation uses its key for.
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
    /// Checks that the mechanism supports the purpose, and that the key allows both.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_INVALID`, `CKR_KEY_HANDLE_INVALID`, `CKR_KEY_TYPE_INCONSISTENT` or
    /// `CKR_KEY_FUNCTION_NOT_PERMITTED`, and the errors of [`size_checks::check_key`].
    pub(super) fn new(
        nodes: &dyn Nodes,
        purpose: impl Into<Purpose>,
        parsed: ParsedMechanism,
        key: Handle,
    ) -> Result<Self> {
        let ParsedMechanism { mechanism, spec } = parsed;
        let purpose = purpose.into();

        let PurposeInfo { flag, verb, .. } = purpose.info();
        check_mechanism_supports(spec, flag, verb)?;
        if nodes.rejects_mechanism(mechanism.kind, flag) {
            return Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                format!("the cluster's profile doesn't allow {} for this operation", spec.name),
            ));
        }

        let key = usable_key(nodes, purpose, spec, key)?;
        size_checks::check_key(purpose, spec, &mechanism.params, &key)?;
        Ok(Self { key, mechanism })
    }

    /// Returns the key's handle if the key needs a `CKU_CONTEXT_SPECIFIC` login for each use.
    pub(super) fn key_needing_login(&self) -> Option<Handle> {
        if self.key.always_authenticate { Some(self.key.handle) } else { None }
    }

    /// Checks that the user has authenticated for this use of the key, if the key has
    /// `CKA_ALWAYS_AUTHENTICATE`.
    ///
    /// Every call that uses such a key must fail without that login (PKCS#11 3.2, section 4.10). The node
    /// can't enforce this for calls that only collect data or return a length, because they send no request.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN` if the login is missing.
    pub(super) fn check_login(&self, nodes: &dyn Nodes) -> Result<()> {
        if let Some(key) = self.key_needing_login()
            && !nodes.is_authenticated_for(key)
        {
            let message = format!(
                "key {key} needs a login for each use: call C_Login with CKU_CONTEXT_SPECIFIC after the Init function"
            );
            return Err(Error::new(ReturnCode::USER_NOT_LOGGED_IN, message));
        }
        Ok(())
    }

    pub(super) fn info(&self) -> OperationInfo {
        OperationInfo { mechanism: self.mechanism.kind, key: Some(self.key.handle), signs_unhashed: false }
    }

    /// Builds the operation for a request. To avoid a copy, this moves the mechanism's parameters out of
    /// `self`. A caller that needs them again must restore them.
    pub(super) fn take_operation(&mut self, data: Blob) -> Operation {
        let without_params = Mechanism::plain(self.mechanism.kind);
        let mechanism = std::mem::replace(&mut self.mechanism, without_params);
        Operation { key: self.key.handle, mechanism, data }
    }
}

/// Returns a key's information, after checking that the key allows the purpose and the mechanism.
fn usable_key(
    nodes: &dyn Nodes,
    purpose: Purpose,
    spec: &MechanismSpec,
    handle: Handle,
) -> Result<Arc<ObjectInfo>> {
    let cached = nodes.key_info(handle)?;
    let Err(rejection) = check_key_usage(purpose, spec, &cached) else { return Ok(cached) };

    // The key's attributes may have changed since they were cached, so check again with current ones. A
    // rejected call sends no other request, so the process would otherwise never notice the change.
    match nodes.fetch_key_info(handle) {
        Ok(current) => {
            check_key_usage(purpose, spec, &current)?;
            Ok(current)
        }
        Err(error) if error.code == ReturnCode::KEY_HANDLE_INVALID => Err(error),
        // Without current attributes, the rejection stands.
        Err(_) => Err(rejection),
    }
}

/// Checks that a mechanism has `flag`, such as `CKF_WRAP`. `verb`, such as "wrap", is for the error message.
pub(super) fn check_mechanism_supports(spec: &MechanismSpec, flag: u64, verb: &str) -> Result<()> {
    if !spec.purposes.contains(flag) {
        return Err(Error::new(ReturnCode::MECHANISM_INVALID, format!("{} can't {verb}", spec.name)));
    }
    Ok(())
}

/// Checks that a key has the right type for the mechanism, and that its attributes allow the purpose.
pub(crate) fn check_key_usage(purpose: Purpose, spec: &MechanismSpec, key: &ObjectInfo) -> Result<()> {
    if !key.class.is_key() {
        return Err(ReturnCode::KEY_HANDLE_INVALID.into());
    }
    if !key.key_type.is_some_and(|key_type| spec.takes(key_type)) {
        return Err(Error::new(
            ReturnCode::KEY_TYPE_INCONSISTENT,
            format!("{} doesn't support the type of key {}", spec.name, key.handle),
        ));
    }

    let PurposeInfo { usage, verb, .. } = purpose.info();
    if !key.usage.allows(usage) || !purpose.allows_class(key.class) {
        return Err(Error::new(
            ReturnCode::KEY_FUNCTION_NOT_PERMITTED,
            format!("key {} can't {verb}: its {usage} isn't true", key.handle),
        ));
    }

    // In SoftHSM mode, RSA encryption is exempt from `CKA_ALLOWED_MECHANISMS`. An empty list allows
    // everything.
    let is_exempt = purpose == Purpose::Encrypt && leniency::encrypts_unlisted(spec.kind);
    if !is_exempt && !key.allowed_mechanisms.is_empty() && !key.allowed_mechanisms.contains(&spec.kind.0) {
        return Err(Error::new(
            ReturnCode::MECHANISM_INVALID,
            format!("{} isn't among the CKA_ALLOWED_MECHANISMS of key {}", spec.name, key.handle),
        ));
    }
    Ok(())
}

/// The constants that correspond to a [`Purpose`].
struct PurposeInfo {
    /// The mechanism flag, such as `CKF_SIGN`.
    flag: u64,
    /// The key attribute, such as `CKA_SIGN`.
    usage: AttributeType,
    /// The verb for error messages.
    verb: &'static str,
}

impl Purpose {
    /// Returns what an `Init` function uses its key for, or `None` for any other function.
    pub(crate) fn started_by(function: Function) -> Option<Self> {
        if function.stage() != Stage::Init {
            return None;
        }

        let flag = function.operation()?.flag();
        let all =
            [Self::Encrypt, Self::Decrypt, Self::Sign, Self::Verify, Self::SignRecover, Self::VerifyRecover];
        all.into_iter().find(|purpose| purpose.info().flag == flag)
    }

    const fn info(self) -> PurposeInfo {
        let (flag, usage, verb) = match self {
            Self::Encrypt => (CKF_ENCRYPT, AttributeType::ENCRYPT, "encrypt"),
            Self::Decrypt => (CKF_DECRYPT, AttributeType::DECRYPT, "decrypt"),
            Self::Sign => (CKF_SIGN, AttributeType::SIGN, "sign"),
            Self::Verify => (CKF_VERIFY, AttributeType::VERIFY, "verify"),
            Self::SignRecover => (CKF_SIGN_RECOVER, AttributeType::SIGN_RECOVER, "sign with recovery"),
            Self::VerifyRecover => {
                (CKF_VERIFY_RECOVER, AttributeType::VERIFY_RECOVER, "verify with recovery")
            }
        };
        PurposeInfo { flag, usage, verb }
    }

    /// Returns the kind of multi-part operation on a node for this purpose. Signatures with recovery have no
    /// multi-part form.
    pub(crate) const fn stream_kind(self) -> Option<StreamKind> {
        match self {
            Self::Encrypt => Some(StreamKind::Encrypt),
            Self::Decrypt => Some(StreamKind::Decrypt),
            Self::Sign => Some(StreamKind::Sign),
            Self::Verify => Some(StreamKind::Verify),
            Self::SignRecover | Self::VerifyRecover => None,
        }
    }

    /// Returns whether a key of this class can serve the purpose. Each purpose needs either the public or
    /// the private key of a pair. A secret key can serve every purpose.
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
