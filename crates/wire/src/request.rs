//! The requests that nodes carry out. `request_properties.rs` has a table of their properties.

use serde::{Deserialize, Serialize};
use strongroom_model::{
    AttributeType, Attributes, Blob, Handle, Mechanism, MtlsEnforcement, Role, Service, UserName, at_most,
    limits,
};

use crate::calls::{AnnouncedCall, CallRecord};
use crate::failure_report::FailureReport;
use crate::quorum::{ChallengeKind, OwnKey, SignedChallenge};

/// The credentials of a user.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Login {
    /// The role to log in as.
    pub role: Role,
    /// Under `standard`, `None` is the default crypto user, or the officer `admin`.
    pub user: Option<UserName>,
    /// The password.
    pub password: Blob,
}

/// A request to a node.
///
/// Templates have the application's attributes; the node adds defaults and applies the rules. The first part of each
/// comment names the answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Information about the cluster: [`Response::Cluster`](crate::Response::Cluster).
    Info,
    /// The mechanisms of the cluster's profile: [`Response::Mechanisms`](crate::Response::Mechanisms).
    Mechanisms,
    /// Logs in: [`Response::Ticket`](crate::Response::Ticket). The login applies to the connection from then on.
    Login(Login),
    /// Logs out: revokes all tickets of this client instance.
    Logout,
    /// Exchanges the connection's ticket for a new one for this client instance:
    /// [`Response::Ticket`](crate::Response::Ticket).
    Renew,
    /// `C_InitToken`: deletes all objects and users, and creates the officer `admin`.
    InitToken {
        /// The officer's password. If the token is initialised, it must be the current one.
        password: Blob,
        /// The label, without padding.
        label: String,
    },
    /// `C_InitPIN`: creates the default crypto user or sets its password. Only an officer can do that.
    InitPin {
        /// `None`: the default user.
        user: Option<UserName>,
        /// The new password.
        password: Blob,
    },
    /// `C_SetPIN`: changes a user's own password.
    SetPin {
        /// The user and the current password. The user needn't be logged in.
        login: Login,
        /// The new password.
        new: Blob,
    },
    /// Random bytes, at most `limits::MAX_RANDOM`: [`Response::Bytes`](crate::Response::Bytes).
    Random {
        /// The number of bytes.
        len: u32,
    },
    /// The visible objects with all these attributes, in order of their handles:
    /// [`Response::Found`](crate::Response::Found).
    Find {
        /// The attributes. An empty template finds all objects.
        template: Attributes,
        /// Only objects with higher handles than this one.
        after: Option<Handle>,
        /// The most objects in the answer. The node may send fewer.
        limit: u32,
    },
    /// Information about an object: [`Response::Object`](crate::Response::Object).
    Object {
        /// The object.
        handle: Handle,
    },
    /// Attributes of an object: [`Response::Answers`](crate::Response::Answers), one for each type, in the same order.
    GetAttributes {
        /// The object.
        handle: Handle,
        /// The types of the attributes.
        #[serde(deserialize_with = "at_most::<{ limits::MAX_ASKED }, _, _>")]
        types: Vec<AttributeType>,
    },
    /// `C_SetAttributeValue`: [`Response::Object`](crate::Response::Object).
    SetAttributes {
        /// The object.
        handle: Handle,
        /// The new values.
        template: Attributes,
    },
    /// The size of an object in bytes: [`Response::Size`](crate::Response::Size).
    ObjectSize {
        /// The object.
        handle: Handle,
    },
    /// `C_CreateObject`: [`Response::Object`](crate::Response::Object).
    Create {
        /// The object's attributes.
        template: Attributes,
    },
    /// `C_CopyObject`: [`Response::Object`](crate::Response::Object).
    Copy {
        /// The object.
        handle: Handle,
        /// The attributes that differ in the copy.
        template: Attributes,
    },
    /// `C_DestroyObject`.
    Destroy {
        /// The object.
        handle: Handle,
    },
    /// `C_GenerateKey`: [`Response::Object`](crate::Response::Object).
    GenerateKey {
        /// The mechanism.
        mechanism: Mechanism,
        /// The key's template.
        template: Attributes,
    },
    /// `C_GenerateKeyPair`: [`Response::Pair`](crate::Response::Pair).
    GeneratePair {
        /// The mechanism.
        mechanism: Mechanism,
        /// The public key's template.
        public: Attributes,
        /// The private key's template.
        private: Attributes,
    },
    /// Signs data: [`Response::Bytes`](crate::Response::Bytes).
    Sign {
        /// The key, the mechanism and the data.
        operation: Operation,
        /// True if `data` is already the digest by the mechanism's hash.
        digested: bool,
    },
    /// Verifies a signature: [`Response::Done`](crate::Response::Done), or `CKR_SIGNATURE_INVALID`.
    Verify {
        /// The key, the mechanism and the data.
        operation: Operation,
        /// True if `data` is already the digest by the mechanism's hash.
        digested: bool,
        /// The signature.
        signature: Blob,
    },
    /// Signs data so that the signature contains it: [`Response::Bytes`](crate::Response::Bytes).
    SignRecover(Operation),
    /// Recovers the signed data from a signature, which is the operation's data:
    /// [`Response::Bytes`](crate::Response::Bytes), or `CKR_SIGNATURE_INVALID`.
    VerifyRecover(Operation),
    /// Encrypts data: [`Response::Bytes`](crate::Response::Bytes).
    Encrypt(Operation),
    /// Decrypts data: [`Response::Bytes`](crate::Response::Bytes).
    Decrypt(Operation),
    /// Wraps a key: [`Response::Bytes`](crate::Response::Bytes).
    Wrap {
        /// The mechanism.
        mechanism: Mechanism,
        /// The wrapping key.
        wrapping: Handle,
        /// The key to wrap.
        key: Handle,
    },
    /// Unwraps a key: [`Response::Object`](crate::Response::Object).
    Unwrap {
        /// The mechanism.
        mechanism: Mechanism,
        /// The unwrapping key.
        unwrapping: Handle,
        /// The wrapped key.
        wrapped: Blob,
        /// The new key's template.
        template: Attributes,
    },
    /// Derives keys: [`Response::Object`](crate::Response::Object) or [`Response::Derived`](crate::Response::Derived).
    Derive {
        /// The mechanism.
        mechanism: Mechanism,
        /// The base key.
        base: Handle,
        /// The new key's template.
        template: Attributes,
    },
    /// `C_EncapsulateKey`: [`Response::Encapsulated`](crate::Response::Encapsulated). The client knows the
    /// ciphertext's length from the public key, so it needs no request for that.
    Encapsulate {
        /// The mechanism.
        mechanism: Mechanism,
        /// The public key.
        public: Handle,
        /// The new key's template.
        template: Attributes,
    },
    /// `C_DecapsulateKey`: [`Response::Object`](crate::Response::Object).
    Decapsulate {
        /// The mechanism.
        mechanism: Mechanism,
        /// The private key.
        private: Handle,
        /// From [`Response::Encapsulated`](crate::Response::Encapsulated).
        ciphertext: Blob,
        /// The new key's template.
        template: Attributes,
    },
    /// Begins a multi-part operation with its first part: [`Response::Streaming`](crate::Response::Streaming). The
    /// operation stays on this node until its last part, an error, or the end of the session.
    Open {
        /// The kind of operation.
        kind: StreamKind,
        /// The key, the mechanism and the first part of the data.
        operation: Operation,
    },
    /// Sends the next part: [`Response::Bytes`](crate::Response::Bytes), the output so far.
    Update {
        /// From [`Response::Streaming`](crate::Response::Streaming).
        stream: u64,
        /// The part.
        data: Blob,
    },
    /// Ends a multi-part operation: [`Response::Bytes`](crate::Response::Bytes) with the rest of the output or the
    /// signature, or [`Response::Done`](crate::Response::Done) after a verification.
    Finish {
        /// From [`Response::Streaming`](crate::Response::Streaming).
        stream: u64,
        /// The signature to verify; empty for other kinds of operation.
        signature: Blob,
    },
    /// Cancels a multi-part operation. Succeeds also if the operation has ended.
    Abandon {
        /// From [`Response::Streaming`](crate::Response::Streaming).
        stream: u64,
    },
    /// Closes the session: deletes its objects and operations on this node.
    CloseSession,
    /// Announces a call of a PKCS#11 function: [`Response::Verdict`](crate::Response::Verdict).
    Announce(AnnouncedCall),
    /// Reports a call for a recording.
    Record(Box<CallRecord>),
    /// `C_Login` with `CKU_CONTEXT_SPECIFIC`: authenticates the user for one use of a key in this session, on this node.
    Confirm {
        /// The key.
        key: Handle,
        /// The password of the user who is logged in.
        password: Blob,
    },
    /// Creates a user. Only an officer can do that.
    CreateUser(Login),
    /// Deletes a user. Only an officer can do that.
    DeleteUser {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
    },
    /// Changes a user's password and unlocks the user. Users can change their own, an officer every user's.
    ChangePassword(Login),
    /// Lists the users: [`Response::Users`](crate::Response::Users).
    ListUsers,
    /// Activates the cluster: sets the password of the unactivated admin, who becomes the first officer. Needs no
    /// login, and works once.
    Activate {
        /// The password.
        password: Blob,
    },
    /// Logs in a user with a second factor: [`Response::Ticket`](crate::Response::Ticket).
    LoginWithKey {
        /// The user and the password.
        login: Login,
        /// Signed challenges. The node uses its own.
        #[serde(deserialize_with = "at_most::<{ limits::MAX_CHALLENGES_SENT }, _, _>")]
        signed: Vec<SignedChallenge>,
    },
    /// A challenge to sign: [`Response::Bytes`](crate::Response::Bytes) with 80 bytes. This node accepts it once,
    /// within 600 seconds.
    Challenge {
        /// The purpose of the challenge.
        kind: ChallengeKind,
        /// The role of the user who will sign it.
        role: Role,
        /// The user's name.
        user: UserName,
    },
    /// Registers a key for the user's own approvals.
    RegisterQuorumKey(OwnKey),
    /// Sets the user's own second factor, whose key also signs approvals. With `None`, removes both. Users can remove
    /// their own, an officer every user's; the service `user` protects the latter.
    ChangeMfa {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
        /// The key.
        key: Option<OwnKey>,
    },
    /// Generates a quorum token: [`Response::Bytes`](crate::Response::Bytes) with its `approval_data`.
    QuorumToken {
        /// The service whose operation it allows.
        service: Service,
        /// The key, if the service protects keys.
        key: Option<Handle>,
    },
    /// Lists the quorum tokens: [`Response::QuorumTokens`](crate::Response::QuorumTokens).
    ListQuorumTokens,
    /// Deletes the user's own quorum tokens. An officer can delete all.
    DeleteQuorumTokens {
        /// True if to delete all.
        all: bool,
    },
    /// The quorum settings: [`Response::QuorumSettings`](crate::Response::QuorumSettings). Needs no login.
    QuorumSettings,
    /// Sets the number of approvals that a service needs. Only an officer can do that; the service `quorum` protects it.
    SetQuorumValue {
        /// `user`, `quorum` or `cluster`.
        service: Service,
        /// 1 to 8.
        value: u8,
    },
    /// Sets the lifetimes of quorum tokens, in seconds. Only an officer can do that.
    SetQuorumTimeouts {
        /// The time for approving a token.
        generated: Option<u32>,
        /// The time for using an approved token.
        approved: Option<u32>,
    },
    /// Shares a key with another crypto user, or ends that. Only the owner can do that.
    Share {
        /// The key.
        handle: Handle,
        /// The crypto user.
        user: UserName,
        /// True if the user may use the key.
        shared: bool,
    },
    /// An object's owner and terms: [`Response::Ownership`](crate::Response::Ownership).
    Ownership {
        /// The object.
        handle: Handle,
    },
    /// Converts a session object into a token object: [`Response::Object`](crate::Response::Object).
    Persist {
        /// The session object.
        handle: Handle,
    },
    /// Copies a user and the policies to the nodes that missed their changes. Only an officer can do that.
    ReplicateUser {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
    },
    /// The trust anchors for clients' certificates: [`Response::TrustAnchors`](crate::Response::TrustAnchors). Needs
    /// no login.
    TrustAnchors,
    /// Registers a trust anchor: [`Response::TrustAnchors`](crate::Response::TrustAnchors) with this one. Only an
    /// officer can do that; the service `cluster` protects it and the other changes of clients' certificates.
    RegisterTrustAnchor {
        /// In DER.
        certificate: Blob,
    },
    /// Deregisters a trust anchor.
    DeregisterTrustAnchor {
        /// Its number.
        reference: u32,
    },
    /// The setting that decides whether clients need a certificate:
    /// [`Response::MtlsEnforcement`](crate::Response::MtlsEnforcement). Needs a login.
    MtlsEnforcement,
    /// Sets whether clients need a certificate. Only the officer `admin` can do that.
    SetMtlsEnforcement {
        /// The new setting.
        level: MtlsEnforcement,
    },
    /// Encrypts a token object for a clone of its cluster: [`Response::Bytes`](crate::Response::Bytes). Its owner and
    /// officers can do that.
    ExtractMasked {
        /// The object.
        handle: Handle,
        /// The serial number of the clone.
        to: String,
    },
    /// Inserts an object from a clone of the cluster: [`Response::Object`](crate::Response::Object). Its owner and
    /// officers can do that.
    InsertMasked {
        /// From [`Request::ExtractMasked`].
        masked: Blob,
    },
    /// Encrypts a user for a clone of its cluster: [`Response::Bytes`](crate::Response::Bytes). Only an officer can do that.
    ExtractMaskedUser {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
        /// The serial number of the clone.
        to: String,
    },
    /// Inserts a user from a clone of the cluster. Only an officer can do that; the service `user` protects it.
    InsertMaskedUser {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
        /// From [`Request::ExtractMaskedUser`].
        masked: Blob,
    },
    /// Changes a user's password as [`Request::ChangePassword`] does, and removes their second factor and approval
    /// key in the same change, so that one approval is enough.
    ChangePasswordAndDeregister(Login),
    /// Generates a quorum token as [`Request::QuorumToken`] does, which outlasts the login. Any process of
    /// the same user can use it.
    DetachedQuorumToken {
        /// The service whose operation it allows.
        service: Service,
        /// The key, if the service protects keys.
        key: Option<Handle>,
    },
    /// Does nothing. The client only needs the revision in the reply, to check its caches. Injected faults
    /// don't apply to this request.
    Ping,
    /// The other users' objects that [`Request::Find`] hides from a crypto user, because the user has an
    /// object with the same label or ID: [`Response::Found`](crate::Response::Found).
    FindNamesakes {
        /// The attributes.
        template: Attributes,
        /// Only objects with higher handles than this one.
        after: Option<Handle>,
        /// The most objects in the response.
        limit: u32,
    },
    /// Adds a call to the daemon's list of failed calls. Injected faults don't apply to this request.
    ReportFailure(Box<FailureReport>),
    /// Asks when a fault plan last removed the token:
    /// [`Response::LastRemoval`](crate::Response::LastRemoval). After a later removal, the daemon refuses the
    /// requests of the client's sessions until the client has asked again. Injected faults don't apply to
    /// this request.
    LastRemoval,
}

/// A key, a mechanism, and data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Operation {
    /// The key.
    pub key: Handle,
    /// The mechanism.
    pub mechanism: Mechanism,
    /// The data.
    pub data: Blob,
}

/// The kinds of multi-part operation that run on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StreamKind {
    /// `C_EncryptUpdate`.
    Encrypt,
    /// `C_DecryptUpdate`.
    Decrypt,
    /// `C_SignUpdate`.
    Sign,
    /// `C_VerifyUpdate`.
    Verify,
}

#[cfg(test)]
mod tests {
    use strongroom_model::{KeyTerms, Value};

    use super::*;
    use crate::{Approval, Envelope, Extras, Signature, SignedChallenge, decode, encode};

    /// An element may take 2 bytes in a message and 50 in memory. Without a bound, a client could fill the node's memory.
    #[test]
    fn lists_in_messages_are_bounded() {
        let decodes = |extras: Extras, request: Request| {
            let mut frame = Vec::new();
            let extras = Some(Box::new(extras));
            encode(&Envelope { attach: None, session: 1, extras, request }, &mut frame).unwrap();
            decode::<Envelope>(&frame[4..]).is_ok()
        };
        let info = |extras| decodes(extras, Request::Info);
        let user: UserName = "a".parse().unwrap();
        let empty = Approval { data: Blob::default(), signatures: Vec::new() };
        let approvals = |len| Extras { approvals: vec![empty.clone(); len], ..Extras::default() };
        assert!(info(approvals(64)) && !info(approvals(65)));
        let signature = Signature { user: user.clone(), role: None, signature: Blob::default() };
        let signed = |len| {
            let signatures = vec![signature.clone(); len];
            Extras { approvals: vec![Approval { signatures, ..empty.clone() }], ..Extras::default() }
        };
        assert!(info(signed(128)) && !info(signed(129)));
        let shared = |len| {
            let terms = KeyTerms { share_with: vec![user.clone(); len], ..KeyTerms::default() };
            Extras { terms, ..Extras::default() }
        };
        assert!(info(shared(1024)) && !info(shared(1025)));

        let ask = |request| decodes(Extras::default(), request);
        let challenge = SignedChallenge { data: Blob::default(), signature: Blob::default() };
        let login = || Login { role: Role::Admin, user: None, password: Blob::default() };
        let with_key = |len| Request::LoginWithKey { login: login(), signed: vec![challenge.clone(); len] };
        assert!(ask(with_key(112)) && !ask(with_key(113)));
        let own = |len| OwnKey { public_key: Blob::default(), proof: vec![challenge.clone(); len] };
        assert!(ask(Request::RegisterQuorumKey(own(112))) && !ask(Request::RegisterQuorumKey(own(113))));
        let types =
            |len| Request::GetAttributes { handle: Handle(1), types: vec![AttributeType::LABEL; len] };
        assert!(ask(types(4096)) && !ask(types(4097)));
        let find = |template| Request::Find { template, after: None, limit: 1 };
        let many =
            |len| (0..len).map(|kind| (AttributeType(0x8000_0000 + kind), Value::Bool(true))).collect();
        assert!(ask(find(many(128))) && !ask(find(many(129))));
        let kinds =
            |len| Attributes::new().with(AttributeType::ALLOWED_MECHANISMS, Value::Mechanisms(vec![1; len]));
        assert!(ask(find(kinds(32_768))) && !ask(find(kinds(32_769))));
    }
}
