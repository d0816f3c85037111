//! Accessors that unwrap the variant of [`Response`] that a caller expects for its request.

use std::fmt;

use strongroom_model::{Blob, Error, MtlsEnforcement, ObjectInfo, ReturnCode};

use crate::{
    AttributeResult, ClusterInfo, Found, MechanismEntry, Ownership, QuorumSettings, QuorumTokenInfo,
    Response, Ticket, TrustAnchorInfo, UserInfo,
};

/// The error for a response that doesn't match its request, for example because the node has another version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnexpectedResponse;

impl fmt::Display for UnexpectedResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the node's response doesn't match the request")
    }
}

impl std::error::Error for UnexpectedResponse {}

impl From<UnexpectedResponse> for Error {
    fn from(error: UnexpectedResponse) -> Self {
        Self::new(ReturnCode::DEVICE_ERROR, error.to_string())
    }
}

/// Defines one accessor for each row of the form `name -> Type: pattern => content;`.
macro_rules! accessors {
    ($($(#[$doc:meta])* $name:ident -> $type:ty: $pattern:pat => $content:expr;)*) => {
        /// Each accessor fails with [`UnexpectedResponse`] if the response is a different variant.
        impl Response {$(
            $(#[$doc])*
            #[inline]
            pub fn $name(self) -> Result<$type, UnexpectedResponse> {
                if let $pattern = self { Ok($content) } else { Err(UnexpectedResponse) }
            }
        )*}
    };
}

accessors! {
    /// Checks that the request succeeded without a result.
    into_done -> (): Self::Done => ();
    /// Returns a signature, a ciphertext, a plaintext, a wrapped key or random bytes.
    into_bytes -> Blob: Self::Bytes(bytes) => bytes;
    /// Returns the object that the request created, changed or looked up.
    into_object -> ObjectInfo: Self::Object(object) => object;
    /// Returns the public and the private key of a new pair.
    into_pair -> (ObjectInfo, ObjectInfo): Self::Pair { public, private } => (public, private);
    /// Returns a new secret key, and the ciphertext that encapsulates it.
    into_encapsulated -> (ObjectInfo, Blob): Self::Encapsulated { object, ciphertext } => (object, ciphertext);
    /// Returns the result of a search.
    into_found -> Found: Self::Found(found) => found;
    /// Returns the requested attributes, in the order of the request.
    into_attributes -> Vec<AttributeResult>: Self::Answers(attributes) => attributes;
    /// Returns a size in bytes.
    into_size -> u64: Self::Size(size) => size;
    /// Returns the ID of a new multi-part operation, and the output for its first part.
    into_stream -> (u64, Blob): Self::Streaming { stream, output } => (stream, output);
    /// Returns the ticket of a login.
    into_ticket -> Ticket: Self::Ticket(ticket) => ticket;
    /// Returns the mechanisms of the cluster.
    into_mechanisms -> Vec<MechanismEntry>: Self::Mechanisms(mechanisms) => mechanisms;
    /// Returns the trust anchors for client certificates.
    into_trust_anchors -> Vec<TrustAnchorInfo>: Self::TrustAnchors(anchors) => anchors;
    /// Returns whether the cluster requires client certificates.
    into_mtls_enforcement -> MtlsEnforcement: Self::MtlsEnforcement(level) => level;
    /// Returns the users of the cluster.
    into_users -> Vec<UserInfo>: Self::Users(users) => users;
    /// Returns an object's owner and ACL.
    into_ownership -> Ownership: Self::Ownership(ownership) => ownership;
    /// Returns the quorum tokens that the node knows.
    into_quorum_tokens -> Vec<QuorumTokenInfo>: Self::QuorumTokens(tokens) => tokens;
    /// Returns the quorum settings of the cluster.
    into_quorum_settings -> QuorumSettings: Self::QuorumSettings(settings) => settings;
}

impl Response {
    /// Returns the information about the cluster. If the node sent [`QuirkNames`](crate::QuirkNames), they
    /// are merged into the result.
    pub fn into_cluster(self) -> Result<ClusterInfo, UnexpectedResponse> {
        match self {
            Self::Cluster(cluster) => Ok(cluster),
            Self::ClusterWithQuirks(cluster, quirks) => Ok(quirks.restore_in(*cluster)),
            _ => Err(UnexpectedResponse),
        }
    }
}
