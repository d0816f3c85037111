//! The requests that clients send to nodes. `request_properties.rs` has a table of their properties.
//!
//! An *officer* is a user with the role `admin`, who manages users. A *crypto user* owns and uses keys. A
//! *ticket* is the proof of a login, which clients present in place of the password. `quorum.rs` explains
//! quorum tokens and services.

use serde::{Deserialize, Serialize};
use strongroom_model::{
    AttributeType, Attributes, Blob, Handle, Mechanism, MtlsEnforcement, Role, Service, UserName, at_most,
    limits,
};

#[cfg(doc)]
use crate::Response;
use crate::calls::{CallNotification, CallRecord};
use crate::failure_report::FailureReport;
use crate::quorum::{ChallengeKind, OwnKey, SignedChallenge};

/// The credentials of a user.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Login {
    /// The role to log in as.
    pub role: Role,
    /// The user's name. With the `standard` profile, `None` selects the default crypto user or the officer
    /// `admin`, depending on the role.
    pub user: Option<UserName>,
    /// The user's password.
    pub password: Blob,
}

/// A request to a node.
///
/// A template contains only the attributes that the application supplied. The node adds the defaults and
/// enforces the profile's rules.
///
/// The position of a variant is part of the wire format, so new variants go at the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Returns information about the cluster as [`Response::Cluster`].
    Info,
    /// Returns the mechanisms of the cluster's profile as [`Response::Mechanisms`].
    Mechanisms,
    /// Logs the connection in, and returns a [`Response::Ticket`].
    Login(Login),
    /// Logs out, which revokes all tickets of the calling process.
    Logout,
    /// Exchanges the connection's ticket for a new [`Response::Ticket`] that belongs to the calling process.
    Renew,
    /// Deletes all objects and users, and creates the officer `admin` (`C_InitToken`).
    InitToken {
        /// The officer's password. If the token is already initialized, this must be the current password.
        password: Blob,
        /// The token's new label, without padding.
        label: String,
    },
    /// Creates the default crypto user, or sets that user's password (`C_InitPIN`). Requires an officer.
    InitPin {
        /// The crypto user's name, or `None` for the default user.
        user: Option<UserName>,
        /// The new password.
        password: Blob,
    },
    /// Changes a user's own password (`C_SetPIN`).
    SetPin {
        /// The user and the current password. The user needn't be logged in.
        login: Login,
        /// The new password.
        new: Blob,
    },
    /// Returns random data as [`Response::Bytes`].
    Random {
        /// The number of bytes, at most `limits::MAX_RANDOM`.
        len: u32,
    },
    /// Returns the visible objects that match a template as [`Response::Found`], sorted by handle.
    Find {
        /// The attributes that an object must have. An empty template matches all objects.
        template: Attributes,
        /// The pagination cursor: only objects with a higher handle are returned.
        after: Option<Handle>,
        /// The maximum number of objects in the response. The node may return fewer.
        limit: u32,
    },
    /// Returns information about an object as [`Response::Object`].
    Object {
        /// The object to describe.
        handle: Handle,
    },
    /// Reads attributes of an object. [`Response::Answers`] has one result for each type, in the same order.
    GetAttributes {
        /// The object to read.
        handle: Handle,
        /// The attributes to read.
        #[serde(deserialize_with = "at_most::<{ limits::MAX_REQUESTED_ATTRIBUTES }, _, _>")]
        types: Vec<AttributeType>,
    },
    /// Changes attributes of an object (`C_SetAttributeValue`), and returns [`Response::Object`].
    SetAttributes {
        /// The object to change.
        handle: Handle,
        /// The new values.
        template: Attributes,
    },
    /// Returns the size of an object in bytes as [`Response::Size`].
    ObjectSize {
        /// The object to measure.
        handle: Handle,
    },
    /// Creates an object (`C_CreateObject`), and returns [`Response::Object`].
    Create {
        /// The object's attributes.
        template: Attributes,
    },
    /// Copies an object (`C_CopyObject`), and returns the copy as [`Response::Object`].
    Copy {
        /// The object to copy.
        handle: Handle,
        /// The attributes that differ in the copy.
        template: Attributes,
    },
    /// Destroys an object (`C_DestroyObject`).
    Destroy {
        /// The object to destroy.
        handle: Handle,
    },
    /// Generates a secret key (`C_GenerateKey`), and returns [`Response::Object`].
    GenerateKey {
        /// The key generation mechanism.
        mechanism: Mechanism,
        /// The key's template.
        template: Attributes,
    },
    /// Generates a key pair (`C_GenerateKeyPair`), and returns [`Response::Pair`].
    GeneratePair {
        /// The key pair generation mechanism.
        mechanism: Mechanism,
        /// The public key's template.
        public: Attributes,
        /// The private key's template.
        private: Attributes,
    },
    /// Signs data, and returns the signature as [`Response::Bytes`].
    Sign {
        /// The key, the mechanism and the data.
        operation: Operation,
        /// Whether the client has already hashed the data with the mechanism's hash function.
        digested: bool,
    },
    /// Verifies a signature. Returns [`Response::Done`], or fails with `CKR_SIGNATURE_INVALID`.
    Verify {
        /// The key, the mechanism and the data.
        operation: Operation,
        /// Whether the client has already hashed the data with the mechanism's hash function.
        digested: bool,
        /// The signature to verify.
        signature: Blob,
    },
    /// Creates a signature from which the data can be recovered, and returns it as [`Response::Bytes`].
    SignRecover(Operation),
    /// Verifies the signature in `Operation::data`. Returns the recovered data as [`Response::Bytes`], or
    /// fails with `CKR_SIGNATURE_INVALID`.
    VerifyRecover(Operation),
    /// Encrypts data, and returns the ciphertext as [`Response::Bytes`].
    Encrypt(Operation),
    /// Decrypts data, and returns the plaintext as [`Response::Bytes`].
    Decrypt(Operation),
    /// Wraps a key, and returns the wrapped key as [`Response::Bytes`].
    Wrap {
        /// The wrapping mechanism.
        mechanism: Mechanism,
        /// The wrapping key.
        wrapping: Handle,
        /// The key to wrap.
        key: Handle,
    },
    /// Unwraps a key, and returns the new key as [`Response::Object`].
    Unwrap {
        /// The unwrapping mechanism.
        mechanism: Mechanism,
        /// The unwrapping key.
        unwrapping: Handle,
        /// The wrapped key.
        wrapped: Blob,
        /// The new key's template.
        template: Attributes,
    },
    /// Derives keys. Returns [`Response::Object`] or [`Response::Derived`], depending on the mechanism.
    Derive {
        /// The derivation mechanism.
        mechanism: Mechanism,
        /// The base key.
        base: Handle,
        /// The new key's template.
        template: Attributes,
    },
    /// Encapsulates a new key (`C_EncapsulateKey`), and returns [`Response::Encapsulated`].
    ///
    /// The module handles a length query without this request, because the public key determines the length
    /// of the ciphertext.
    Encapsulate {
        /// The key encapsulation mechanism.
        mechanism: Mechanism,
        /// The public key.
        public: Handle,
        /// The new key's template.
        template: Attributes,
    },
    /// Decapsulates a key (`C_DecapsulateKey`), and returns the new key as [`Response::Object`].
    Decapsulate {
        /// The key encapsulation mechanism.
        mechanism: Mechanism,
        /// The private key.
        private: Handle,
        /// The ciphertext from [`Response::Encapsulated`].
        ciphertext: Blob,
        /// The new key's template.
        template: Attributes,
    },
    /// Starts a multi-part operation with its first part, and returns [`Response::Streaming`].
    ///
    /// The node keeps the operation until its last part, an error, or the end of the session.
    Open {
        /// The kind of operation.
        kind: StreamKind,
        /// The key, the mechanism and the first part of the data.
        operation: Operation,
    },
    /// Continues a multi-part operation, and returns the output for this part as [`Response::Bytes`].
    Update {
        /// The operation's ID from [`Response::Streaming`].
        stream: u64,
        /// The next part of the data.
        data: Blob,
    },
    /// Finishes a multi-part operation. Returns the remaining output or the signature as [`Response::Bytes`],
    /// or [`Response::Done`] after a verification.
    Finish {
        /// The operation's ID from [`Response::Streaming`].
        stream: u64,
        /// The signature to verify; empty for other kinds of operation.
        signature: Blob,
    },
    /// Cancels a multi-part operation. Succeeds even if the operation has already ended.
    Abandon {
        /// The operation's ID from [`Response::Streaming`].
        stream: u64,
    },
    /// Closes the session, which deletes its objects and operations on this node.
    CloseSession,
    /// Notifies the daemon that a PKCS#11 call is about to start, and returns [`Response::Verdict`].
    #[serde(rename = "Announce")]
    Notify(CallNotification),
    /// Adds a finished PKCS#11 call to the daemon's recording.
    Record(Box<CallRecord>),
    /// Authenticates the user for a single use of a key (`C_Login` with `CKU_CONTEXT_SPECIFIC`). The
    /// authentication is valid only in this session and on this node.
    Confirm {
        /// The key that the user is about to use.
        key: Handle,
        /// The password of the user who is logged in.
        password: Blob,
    },
    /// Creates a user with these credentials. Requires an officer.
    CreateUser(Login),
    /// Deletes a user. Requires an officer.
    DeleteUser {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
    },
    /// Sets a user's password to the one in these credentials, and unlocks the user. Users can change their
    /// own password, and an officer can change any user's password.
    ChangePassword(Login),
    /// Returns the cluster's users as [`Response::Users`].
    ListUsers,
    /// Activates the cluster by setting the password of its initial admin, who thereby becomes the first
    /// officer. This request needs no login, and succeeds only once.
    Activate {
        /// The first officer's password.
        password: Blob,
    },
    /// Logs in with a password and a second factor, and returns a [`Response::Ticket`].
    LoginWithKey {
        /// The user and the password.
        login: Login,
        /// Signed challenges from any number of nodes. The node checks only the challenge that it issued.
        #[serde(deserialize_with = "at_most::<{ limits::MAX_CHALLENGES_SENT }, _, _>")]
        signed: Vec<SignedChallenge>,
    },
    /// Returns a challenge of 80 bytes as [`Response::Bytes`], for a user to sign. The issuing node accepts
    /// the signed challenge once, within 600 seconds.
    Challenge {
        /// The purpose of the challenge.
        kind: ChallengeKind,
        /// The role of the user who will sign the challenge.
        role: Role,
        /// The user's name.
        user: UserName,
    },
    /// Registers the public key with which the current user approves quorum tokens.
    RegisterQuorumKey(OwnKey),
    /// Sets or removes the key that is a user's second factor. The same key also signs the user's approvals.
    ///
    /// Users can remove their own key. An officer can remove any user's key, subject to the quorum of the
    /// `user` service.
    ChangeMfa {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
        /// The new key, or `None` to remove the current key.
        key: Option<OwnKey>,
    },
    /// Generates a quorum token, and returns its `approval_data` as [`Response::Bytes`].
    QuorumToken {
        /// The service in which the token allows one operation.
        service: Service,
        /// The key that the operation applies to, for the services `key-usage` and `key-management`.
        key: Option<Handle>,
    },
    /// Returns the stored quorum tokens as [`Response::QuorumTokens`].
    ListQuorumTokens,
    /// Deletes the current user's quorum tokens, or those of all users.
    DeleteQuorumTokens {
        /// Whether to delete the tokens of all users, which requires an officer.
        all: bool,
    },
    /// Returns [`Response::QuorumSettings`]. This request needs no login.
    QuorumSettings,
    /// Sets the number of approvals that a service needs. Requires an officer, and is subject to the quorum
    /// of the `quorum` service.
    SetQuorumValue {
        /// The service to change: `user`, `quorum` or `cluster`.
        service: Service,
        /// The number of approvals, from 1 to 8.
        value: u8,
    },
    /// Sets the lifetimes of quorum tokens, in seconds. Requires an officer.
    SetQuorumTimeouts {
        /// How long a newly generated token stays valid for approval, or `None` to keep the current value.
        generated: Option<u32>,
        /// How long an approved token stays valid for use, or `None` to keep the current value.
        approved: Option<u32>,
    },
    /// Shares a key with another crypto user, or stops sharing it. Only the key's owner may do this.
    Share {
        /// The key to share or unshare.
        handle: Handle,
        /// The crypto user who gains or loses access.
        user: UserName,
        /// Whether `user` may use the key afterward.
        shared: bool,
    },
    /// Returns an object's owner and ACL as [`Response::Ownership`].
    Ownership {
        /// The object to describe.
        handle: Handle,
    },
    /// Converts a session object into a token object, and returns [`Response::Object`].
    Persist {
        /// The session object.
        handle: Handle,
    },
    /// Copies a user and the cluster's policies to the nodes that have missed changes to them. Requires an
    /// officer.
    ReplicateUser {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
    },
    /// Returns the trust anchors for client certificates as [`Response::TrustAnchors`].
    /// This request needs no login.
    TrustAnchors,
    /// Registers a trust anchor, and returns the new anchor as [`Response::TrustAnchors`].
    ///
    /// Requires an officer. Like the other changes to client certificate settings, it's subject to the quorum
    /// of the `cluster` service.
    RegisterTrustAnchor {
        /// The CA's certificate, in DER.
        certificate: Blob,
    },
    /// Deregisters a trust anchor.
    DeregisterTrustAnchor {
        /// The anchor's number, from [`TrustAnchorInfo`](crate::TrustAnchorInfo).
        reference: u32,
    },
    /// Returns whether clients need a certificate, as [`Response::MtlsEnforcement`]. Requires a login.
    MtlsEnforcement,
    /// Sets whether clients need a certificate. Requires the officer `admin`.
    SetMtlsEnforcement {
        /// The new setting.
        level: MtlsEnforcement,
    },
    /// Encrypts a token object for a *clone*, which is a cluster that descends from a common backup. Returns
    /// [`Response::Bytes`]. Requires the object's owner or an officer.
    ExtractMasked {
        /// The object to extract.
        handle: Handle,
        /// The serial number of the clone.
        to: String,
    },
    /// Inserts an object from a clone of this cluster, and returns [`Response::Object`]. Requires the
    /// object's owner or an officer.
    InsertMasked {
        /// The encrypted object from [`Request::ExtractMasked`].
        masked: Blob,
    },
    /// Encrypts a user for a clone of this cluster, and returns [`Response::Bytes`]. Requires an officer.
    ExtractMaskedUser {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
        /// The serial number of the clone.
        to: String,
    },
    /// Inserts a user from a clone of this cluster. Requires an officer, and is subject to the quorum of the
    /// `user` service.
    InsertMaskedUser {
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
        /// The encrypted user from [`Request::ExtractMaskedUser`].
        masked: Blob,
    },
    /// Changes a user's password like [`Request::ChangePassword`], and removes the user's second factor and
    /// approval key. Both happen in one change, so that a single approval is enough.
    ChangePasswordAndDeregister(Login),
    /// Like [`Request::QuorumToken`], but the token outlives the login. Any process of the same user can use
    /// the token.
    DetachedQuorumToken {
        /// The service in which the token allows one operation.
        service: Service,
        /// The key that the operation applies to, for the services `key-usage` and `key-management`.
        key: Option<Handle>,
    },
    /// Does nothing. A client sends it to get the [`Reply::revision`](crate::Reply::revision), with which it
    /// checks its caches. Injected faults don't apply to this request.
    Ping,
    /// Returns the duplicates that [`Request::Find`] hides, as [`Response::Found`]. A duplicate is another
    /// user's object that has the same label or ID as an object of the current crypto user.
    #[serde(rename = "FindNamesakes")]
    FindDuplicates {
        /// The attributes that an object must have.
        template: Attributes,
        /// The pagination cursor: only objects with a higher handle are returned.
        after: Option<Handle>,
        /// The maximum number of objects in the response.
        limit: u32,
    },
    /// Adds a call to the daemon's list of failed calls. Injected faults don't apply to this request.
    ReportFailure(Box<FailureReport>),
    /// Returns the time at which an injected fault last removed the token, as [`Response::LastRemoval`].
    ///
    /// After any later removal, the daemon rejects the requests of the client's sessions until the client has
    /// sent this request again. Injected faults don't apply to this request.
    LastRemoval,
}

/// The inputs of a cryptographic operation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Operation {
    /// The key to use.
    pub key: Handle,
    /// The mechanism, with its parameters.
    pub mechanism: Mechanism,
    /// The data to sign, verify, encrypt or decrypt.
    pub data: Blob,
}

/// The kinds of multi-part operation that run on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StreamKind {
    /// Multi-part encryption (`C_EncryptUpdate`).
    Encrypt,
    /// Multi-part decryption (`C_DecryptUpdate`).
    Decrypt,
    /// Multi-part signing (`C_SignUpdate`).
    Sign,
    /// Multi-part verification (`C_VerifyUpdate`).
    Verify,
}

#[cfg(test)]
mod tests {
    use strongroom_model::{KeyAcl, Value};

    use super::*;
    use crate::{Approval, Envelope, Extras, Signature, SignedChallenge, decode, encode};

    /// An element may take 2 bytes in a message and 50 in memory. Without a bound, a client could fill the
    /// node's memory.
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
            let acl = KeyAcl { share_with: vec![user.clone(); len], ..KeyAcl::default() };
            Extras { acl, ..Extras::default() }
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
