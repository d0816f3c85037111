//! The properties of each kind of request, in one table that clients and nodes use.
//!
//! A new kind of request doesn't compile until it has a row in [`Request::properties`].

use strongroom_model::{Algorithm, AttributeType, Attributes, Mechanism, MechanismType, Params, ReturnCode};

use crate::{Extras, Operation, Request};

/// The maximum number of payload bytes that a batched request may send or receive. A *batch* combines the
/// requests of several threads into one write.
const MAX_BATCHED_LEN: usize = 4 * 1024;

/// The properties that determine how a request is routed, batched, timed and retried.
#[derive(Clone, Copy, Debug)]
pub struct Properties<'a> {
    /// Whether executing the request twice has the same effect as executing it once.
    pub idempotent: bool,
    /// The state that the request may leave on its node until the session ends.
    pub session_state: SessionState<'a>,
    batching: Batching<'a>,
    /// The kind of work that dominates the request's duration.
    pub work: Work,
    /// The request's mechanism, which also affects its duration.
    pub mechanism: Option<MechanismType>,
    /// The code to return if the node that held the request's session object or operation is gone.
    pub node_gone_code: ReturnCode,
}

/// The state that a request may leave on its node until the session is closed.
#[derive(Clone, Copy, Debug)]
pub enum SessionState<'a> {
    /// The request leaves no state.
    Nothing,
    /// The object that this template describes, unless it's a token object.
    Object(&'a Attributes),
    /// A public and a private key, unless they are token objects.
    KeyPair(&'a Attributes, &'a Attributes),
    /// A derived key, and further keys that the mechanism's parameters describe.
    DerivedKeys(&'a Attributes, &'a Mechanism),
    /// A multi-part operation.
    Operation,
}

/// A class of requests. For the same mechanism, the requests in a class take a node about the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// Reading or changing a few records.
    Records = 0,
    /// Signing.
    Sign = 1,
    /// Verifying a signature.
    Verify = 2,
    /// Encrypting.
    Encrypt = 3,
    /// Decrypting.
    Decrypt = 4,
    /// Processing the first part of a multi-part operation.
    FirstPart = 5,
    /// Generating a secret key or domain parameters.
    GenerateKey = 6,
    /// Generating a key pair.
    GenerateKeyPair = 7,
    /// Wrapping or unwrapping a key.
    Wrap = 8,
    /// Deriving keys.
    Derive = 9,
    /// Hashing a password, which is slow on purpose.
    Password = 10,
    /// Creating, copying or destroying an object.
    Objects = 11,
    /// Encapsulating or decapsulating a key.
    Encapsulate = 12,
}

/// The condition under which a request may join a batch. A slow request would delay the rest of its batch.
#[derive(Clone, Copy, Debug)]
enum Batching<'a> {
    Never,
    /// Allowed if this number of payload bytes is at most [`MAX_BATCHED_LEN`].
    IfSmall(usize),
    /// Allowed if the operation is quick, and the number is at most [`MAX_BATCHED_LEN`]. The number is the
    /// length of the request's other data, such as a signature.
    IfQuick(&'a Operation, usize),
}

impl Request {
    /// Returns the properties of the request.
    #[rustfmt::skip]
    #[expect(clippy::too_many_lines, reason = "a table with one row for each kind of request")]
    pub fn properties(&self) -> Properties<'_> {
        use Batching::{IfQuick, IfSmall, Never};
        use SessionState::{DerivedKeys, KeyPair, Nothing, Object};
        const YES: bool = true;
        const NO: bool = false;
        const DEVICE: ReturnCode = ReturnCode::DEVICE_ERROR;
        const OBJECT: ReturnCode = ReturnCode::OBJECT_HANDLE_INVALID;
        const KEY: ReturnCode = ReturnCode::KEY_HANDLE_INVALID;

        // Each row has these six columns. `node_gone_code` is the error if the request's node no longer
        // exists.
        let (idempotent, session_state, batching, work, mechanism, node_gone_code) = match self {
            Self::Info                               => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::Ping                               => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::Mechanisms                         => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::Login(_)                           => (YES, Nothing, Never, Work::Password, None, DEVICE),
            Self::LoginWithKey { .. }                => (NO, Nothing, Never, Work::Password, None, DEVICE),
            Self::Logout                             => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::Renew                              => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::CloseSession                       => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::Confirm { .. }                     => (NO, Nothing, Never, Work::Password, None, DEVICE),
            // The next three requests aren't idempotent, because the daemon counts each one.
            Self::Notify(_)                          => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::Record(_)                          => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::ReportFailure(_)                   => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::LastRemoval                        => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::InitToken { .. }                   => (NO, Nothing, Never, Work::Password, None, DEVICE),
            Self::InitPin { .. }                     => (NO, Nothing, Never, Work::Password, None, DEVICE),
            Self::SetPin { .. }                      => (NO, Nothing, Never, Work::Password, None, DEVICE),

            Self::Find { .. }                        => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::FindDuplicates { .. }              => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::Object { .. }                      => (YES, Nothing, IfSmall(0), Work::Records, None, OBJECT),
            Self::GetAttributes { .. }               => (YES, Nothing, Never, Work::Records, None, OBJECT),
            Self::SetAttributes { .. }               => (NO, Nothing, Never, Work::Records, None, OBJECT),
            Self::ObjectSize { .. }                  => (YES, Nothing, Never, Work::Records, None, OBJECT),
            Self::Create { template }                => (NO, Object(template), Never, Work::Objects, None, DEVICE),
            Self::Copy { template, .. }              => (NO, Object(template), Never, Work::Objects, None, OBJECT),
            Self::Destroy { .. }                     => (NO, Nothing, Never, Work::Objects, None, OBJECT),
            Self::Persist { .. }                     => (NO, Nothing, Never, Work::Records, None, OBJECT),
            Self::Share { .. }                       => (NO, Nothing, Never, Work::Records, None, OBJECT),
            Self::Ownership { .. }                   => (YES, Nothing, Never, Work::Records, None, OBJECT),
            Self::ExtractMasked { .. }               => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::InsertMasked { .. }                => (NO, Nothing, Never, Work::Records, None, DEVICE),

            Self::Random { len }                     => (YES, Nothing, IfSmall(*len as usize), Work::Records, None, DEVICE),
            Self::Sign { operation, .. }             => (YES, Nothing, IfQuick(operation, 0), Work::Sign, Some(&operation.mechanism), KEY),
            Self::Verify { operation, signature, .. } => (YES, Nothing, IfQuick(operation, signature.len()), Work::Verify, Some(&operation.mechanism), KEY),
            Self::SignRecover(operation)             => (YES, Nothing, Never, Work::Sign, Some(&operation.mechanism), KEY),
            Self::VerifyRecover(operation)           => (YES, Nothing, Never, Work::Verify, Some(&operation.mechanism), KEY),
            Self::Encrypt(operation)                 => (YES, Nothing, IfQuick(operation, 0), Work::Encrypt, Some(&operation.mechanism), KEY),
            Self::Decrypt(operation)                 => (YES, Nothing, IfQuick(operation, 0), Work::Decrypt, Some(&operation.mechanism), KEY),
            Self::Open { operation, .. }             => (YES, SessionState::Operation, Never, Work::FirstPart, Some(&operation.mechanism), KEY),
            Self::Update { .. }                      => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::Finish { .. }                      => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::Abandon { .. }                     => (YES, Nothing, Never, Work::Records, None, DEVICE),

            Self::GenerateKey { mechanism, template } => (NO, Object(template), Never, Work::GenerateKey, Some(mechanism), DEVICE),
            Self::GeneratePair { mechanism, public, private } => (NO, KeyPair(public, private), Never, Work::GenerateKeyPair, Some(mechanism), DEVICE),
            Self::Wrap { mechanism, .. }             => (YES, Nothing, Never, Work::Wrap, Some(mechanism), KEY),
            Self::Unwrap { mechanism, template, .. } => (NO, Object(template), Never, Work::Wrap, Some(mechanism), KEY),
            Self::Derive { mechanism, template, .. } => (NO, DerivedKeys(template, mechanism), Never, Work::Derive, Some(mechanism), KEY),
            Self::Encapsulate { mechanism, template, .. } => (NO, Object(template), Never, Work::Encapsulate, Some(mechanism), KEY),
            Self::Decapsulate { mechanism, template, .. } => (NO, Object(template), Never, Work::Encapsulate, Some(mechanism), KEY),

            Self::ListUsers                          => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::CreateUser(_)                      => (NO, Nothing, Never, Work::Password, None, DEVICE),
            Self::DeleteUser { .. }                  => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::ChangePassword(_)                  => (NO, Nothing, Never, Work::Password, None, DEVICE),
            Self::ChangePasswordAndDeregister(_)     => (NO, Nothing, Never, Work::Password, None, DEVICE),
            Self::Activate { .. }                    => (NO, Nothing, Never, Work::Password, None, DEVICE),
            Self::ReplicateUser { .. }               => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::ExtractMaskedUser { .. }           => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::InsertMaskedUser { .. }            => (NO, Nothing, Never, Work::Records, None, DEVICE),

            Self::Challenge { .. }                   => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::RegisterQuorumKey(_)               => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::ChangeMfa { .. }                   => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::QuorumToken { .. }                 => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::DetachedQuorumToken { .. }         => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::ListQuorumTokens                   => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::DeleteQuorumTokens { .. }          => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::QuorumSettings                     => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::SetQuorumValue { .. }              => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::SetQuorumTimeouts { .. }           => (NO, Nothing, Never, Work::Records, None, DEVICE),

            Self::TrustAnchors                       => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::RegisterTrustAnchor { .. }         => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::DeregisterTrustAnchor { .. }       => (NO, Nothing, Never, Work::Records, None, DEVICE),
            Self::MtlsEnforcement                    => (YES, Nothing, Never, Work::Records, None, DEVICE),
            Self::SetMtlsEnforcement { .. }          => (NO, Nothing, Never, Work::Records, None, DEVICE),
        };

        let mechanism = mechanism.map(|mechanism| mechanism.kind);
        Properties { idempotent, session_state, batching, work, mechanism, node_gone_code }
    }

    /// Returns whether a client may retry the request on another node after the response was lost.
    pub fn is_idempotent(&self) -> bool {
        self.properties().idempotent
    }

    /// Returns whether the request may leave an object or a multi-part operation on its node until the
    /// session is closed.
    pub fn leaves_session_state(&self) -> bool {
        !matches!(self.properties().session_state, SessionState::Nothing)
    }

    /// Returns whether the request creates a session object, which exists on only one node.
    ///
    /// A copy counts as a session object unless its template sets `CKA_TOKEN`. That is wrong for the copy of
    /// a token object, which is a token object by default, but the error is harmless.
    pub fn makes_session_object(&self) -> bool {
        match self.properties().session_state {
            SessionState::Nothing | SessionState::Operation => false,
            SessionState::Object(template) => is_session_template(template),
            SessionState::KeyPair(public, private) => {
                is_session_template(public) || is_session_template(private)
            }
            SessionState::DerivedKeys(template, mechanism) => match &mechanism.params {
                Params::Kbkdf(params) => {
                    is_session_template(template) || params.further.iter().any(is_session_template)
                }
                _ => is_session_template(template),
            },
        }
    }

    /// Returns whether the request may share a batch with other requests. A batchable request takes at most a
    /// millisecond of the node's time, is idempotent, and leaves no state on the node.
    pub fn may_be_batched(&self) -> bool {
        match self.properties().batching {
            Batching::Never => false,
            Batching::IfSmall(len) => len <= MAX_BATCHED_LEN,
            Batching::IfQuick(operation, extra_len) => extra_len <= MAX_BATCHED_LEN && operation.is_quick(),
        }
    }

    /// Returns whether the request is only bookkeeping, so that its result doesn't affect the application's
    /// call.
    #[inline]
    pub fn is_beside_call(&self, extras: Option<&Extras>) -> bool {
        matches!(self, Self::Ping | Self::Record(_) | Self::ReportFailure(_) | Self::LastRemoval)
            || extras.is_some_and(|extras| extras.is_dry_run)
    }
}

impl Work {
    /// Returns the factor by which the client multiplies `call_timeout_ms` for this kind of work. Key
    /// generation gets more time, because the time to find primes and domain parameters is unpredictable.
    /// Derivation gets more time, because some derivations are slow on purpose.
    pub const fn timeout_factor(self) -> u32 {
        match self {
            Self::GenerateKey | Self::GenerateKeyPair | Self::Derive => 10,
            Self::Records
            | Self::Sign
            | Self::Verify
            | Self::Encrypt
            | Self::Decrypt
            | Self::FirstPart
            | Self::Wrap
            | Self::Password
            | Self::Objects
            | Self::Encapsulate => 1,
        }
    }
}

impl Operation {
    /// Returns whether the operation applies a fast algorithm to a small amount of data.
    ///
    /// RSA doesn't count as fast. ECDSA does, even though it's slow on the largest curves, because callers
    /// who choose those curves expect to wait.
    fn is_quick(&self) -> bool {
        let params_len = match &self.mechanism.params {
            Params::Gcm { iv, aad, .. } => iv.len() + aad.len(),
            _ => 0,
        };
        if self.data.len() + params_len > MAX_BATCHED_LEN {
            return false;
        }

        let Some(spec) = self.mechanism.kind.spec() else { return false };
        matches!(
            spec.algorithm,
            Algorithm::Ecdsa
                | Algorithm::Hmac
                | Algorithm::AesEcb
                | Algorithm::AesCbc
                | Algorithm::AesCbcPad
                | Algorithm::AesCtr
                | Algorithm::AesGcm
                | Algorithm::AesCmac
        )
    }
}

/// Returns whether a template describes a session object, which is the default without `CKA_TOKEN`.
fn is_session_template(template: &Attributes) -> bool {
    template.bool(AttributeType::TOKEN) != Some(true)
}

#[cfg(test)]
mod tests {
    use strongroom_model::{Blob, Handle};

    use super::*;

    #[test]
    fn only_small_quick_idempotent_requests_are_batched() {
        let operation = |kind, len| Operation {
            key: Handle(1),
            mechanism: Mechanism::plain(kind),
            data: Blob::zeroed(len),
        };
        let sign = |kind, len| Request::Sign { operation: operation(kind, len), digested: false };
        assert!(sign(MechanismType::ECDSA, 32).may_be_batched());
        assert!(sign(MechanismType::SHA256_HMAC, MAX_BATCHED_LEN).may_be_batched());
        assert!(!sign(MechanismType::SHA256_HMAC, MAX_BATCHED_LEN + 1).may_be_batched());
        assert!(!sign(MechanismType::RSA_PKCS, 32).may_be_batched());
        assert!(Request::Decrypt(operation(MechanismType::AES_CBC, 16)).may_be_batched());
        let mut sealed = operation(MechanismType::AES_GCM, 16);
        sealed.mechanism.params =
            Params::Gcm { iv: Blob::zeroed(12), aad: Blob::zeroed(MAX_BATCHED_LEN), tag_bits: 128 };
        assert!(!Request::Encrypt(sealed).may_be_batched());
        assert!(Request::Random { len: 32 }.may_be_batched());
        assert!(!Request::Random { len: 1 << 20 }.may_be_batched());
        let verify = |len| Request::Verify {
            operation: operation(MechanismType::ECDSA, 32),
            digested: false,
            signature: Blob::zeroed(len),
        };
        assert!(verify(64).may_be_batched() && !verify(1 << 20).may_be_batched());
        assert!(!Request::Logout.may_be_batched() && !Request::Renew.may_be_batched());
    }

    #[test]
    fn requests_for_session_objects_are_told_from_those_for_token_objects() {
        let create = |template| Request::Create { template };
        assert!(create(Attributes::new()).makes_session_object());
        assert!(create(Attributes::new().with(AttributeType::TOKEN, false)).makes_session_object());
        assert!(!create(Attributes::new().with(AttributeType::TOKEN, true)).makes_session_object());
        assert!(!Request::Info.makes_session_object());
    }
}
