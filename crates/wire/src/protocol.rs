//! The versions of the protocol, and how a client and a node agree on one.
//!
//! Client libraries stay in deployed applications for years, so the messages of [`BASE_PROTOCOL`] never
//! change. A later protocol only appends variants to enums. A client offers its highest protocol, and both
//! sides then use the highest protocol that they have in common.

use std::io;

use serde::{Deserialize, Serialize};
use strongroom_model::{Error, Library, Profile, Quirks, ReturnCode, at_most};

use crate::frame::decode_prefix;
use crate::{
    CallNotification, CallQuery, ClusterInfo, Extras, PREVIOUS_PROTOCOL, Rejection, Request, Response,
    Welcome, decode, encode,
};

/// The protocol that every version supports, as a client and as a node. `tests/released` records its
/// encoding.
pub const BASE_PROTOCOL: u16 = 13;
/// The highest protocol that this version supports.
///
/// | Protocol | Additions |
/// |---|---|
/// | 14 | [`QuirkNames`], the option for ECDH without a KDF, and dry runs that return responses |
/// | 15 | The option for certificate storage |
/// | 16 | [`CallVerdict::Answers`](crate::CallVerdict::Answers) |
/// | 17 | [`Request::DetachedQuorumToken`] |
/// | 18 | [`Request::Ping`] and the variants after it, and [`CallQuery::VerdictAfterIdle`] |
pub const PROTOCOL: u16 = 18;

/// The maximum number of names that a client accepts in [`QuirkNames`].
const MAX_QUIRK_NAMES: usize = 1024;

/// Decodes only the protocol number at the start of a [`Hello`](crate::Hello). The remaining fields of a
/// `Hello` from a very old client have a different layout.
pub fn offered_protocol(hello: &[u8]) -> Option<u16> {
    postcard::take_from_bytes(hello).ok().map(|(protocol, _)| protocol)
}

/// Returns the protocol that a node uses with a client whose highest protocol is `offered`.
///
/// # Errors
///
/// Returns `CKR_DEVICE_ERROR` if the client is too old.
pub fn common_protocol(offered: u16) -> Result<u16, Error> {
    if offered >= PREVIOUS_PROTOCOL {
        return Ok(offered.min(PROTOCOL));
    }

    let message = format!(
        "the client speaks protocol {offered}, but this node serves protocol {PREVIOUS_PROTOCOL} and later: \
         upgrade the client's library or command to Strongroom {} or later",
        env!("CARGO_PKG_VERSION")
    );
    Err(Error::new(ReturnCode::DEVICE_ERROR, message))
}

/// Encodes the node's response to a client that it has accepted.
///
/// For a protocol above [`BASE_PROTOCOL`], the [`Welcome`] is followed by the negotiated protocol and the
/// cluster's [`QuirkNames`]. Older clients would reject these additional bytes, so they get only the
/// `Welcome`.
///
/// # Errors
///
/// Returns `InvalidInput` if the message doesn't fit into a frame, like [`encode`].
pub fn encode_welcome(welcome: &Welcome, protocol: u16, out: &mut Vec<u8>) -> io::Result<()> {
    let mut welcome = welcome.clone();
    let quirks = QuirkNames::extract_from(&mut welcome.cluster);

    let response = Ok::<_, Rejection>(welcome);
    if protocol > BASE_PROTOCOL { encode(&(response, protocol, quirks), out) } else { encode(&response, out) }
}

/// Decodes the node's response to a client that offered the protocol `offered`. If the node accepted the
/// client, the result includes the negotiated protocol.
///
/// # Errors
///
/// Returns `InvalidData` if the body is malformed, or if the node chose a protocol that wasn't offered.
pub fn decode_welcome(offered: u16, body: &[u8]) -> io::Result<Result<(Welcome, u16), Rejection>> {
    let (response, rest): (Result<Welcome, Rejection>, _) = decode_prefix(body)?;
    // A node that uses the base protocol sends nothing after the response, and neither does a rejection.
    if rest.is_empty() {
        return Ok(response.map(|welcome| (welcome, BASE_PROTOCOL)));
    }

    let (protocol, quirks): (u16, QuirkNames) = decode(rest)?;
    if !(BASE_PROTOCOL..=offered).contains(&protocol) {
        let message = format!("the node chose protocol {protocol}, which the client didn't offer");
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }

    Ok(response.map(|welcome| (Welcome { cluster: quirks.restore_in(welcome.cluster), ..welcome }, protocol)))
}

/// The names of a cluster's enabled *quirks*, which are behaviors of AWS CloudHSM that can be turned on or
/// off.
///
/// [`BASE_PROTOCOL`] encodes the quirks as a 32-bit set, which has no space for newer ones. Later protocols
/// therefore also send the names. A client ignores names that it doesn't know.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QuirkNames(#[serde(deserialize_with = "at_most::<MAX_QUIRK_NAMES, _, _>")] Vec<String>);

impl QuirkNames {
    /// Returns the names of a cluster's quirks, and removes from `cluster` the quirks that [`BASE_PROTOCOL`]
    /// can't encode. The list is empty unless the cluster has the `cloudhsm` profile.
    fn extract_from(cluster: &mut ClusterInfo) -> Self {
        let quirks = cluster.cloudhsm_options.quirks;
        cluster.cloudhsm_options.quirks = quirks.in_32_bits();

        if cluster.profile != Profile::CloudHsm {
            return Self(Vec::new());
        }
        Self(quirks.words().into_iter().map(str::to_owned).collect())
    }

    /// Restores the full set of quirks in `cluster`, which reverses [`Self::extract_from`].
    pub(crate) fn restore_in(&self, mut cluster: ClusterInfo) -> ClusterInfo {
        if cluster.profile == Profile::CloudHsm {
            cluster.cloudhsm_options.quirks = Quirks::from_words(self.0.iter().map(String::as_str));
        }
        cluster
    }
}

impl Response {
    /// Converts the response to the form that a client of the given protocol can decode.
    #[inline]
    pub fn adapt_to(&mut self, protocol: u16) {
        let Self::Cluster(cluster) = self else { return };

        let quirks = QuirkNames::extract_from(cluster);
        if protocol > BASE_PROTOCOL && !quirks.0.is_empty() {
            *self = Self::ClusterWithQuirks(Box::new(cluster.clone()), quirks);
        }
    }
}

impl Extras {
    /// Returns a substitute for a node whose `protocol` is too old for these extras, or `None` if the node
    /// can decode them as they are.
    pub fn downgraded(&self, protocol: u16) -> Option<Self> {
        let library = match self.library {
            // A node older than protocol 14 allows ECDH without a KDF only under the Java provider's rules,
            // so select those.
            Library::Pkcs11WithPlainEcdh if protocol < 14 => Library::Jce,
            // A node older than protocol 15 can't decode this variant, so use the plain PKCS#11 rules.
            Library::Pkcs11WithCertificates if protocol < 15 => Library::Pkcs11,
            _ => return None,
        };
        Some(Self { library, ..self.clone() })
    }
}

impl Request {
    /// Returns the first protocol that supports this request. A new kind of request needs a new protocol
    /// number.
    #[rustfmt::skip]
    #[inline]
    pub const fn protocol(&self) -> u16 {
        use Request::*;
        match self {
            // This arm must precede `Notify(_)`, which covers the older queries.
            Notify(CallNotification { question: CallQuery::VerdictAfterIdle(_), .. }) => 18,
            | Info | Mechanisms | Login(_) | Logout | Renew | InitToken { .. } | InitPin { .. }
            | SetPin { .. } | Random { .. } | Find { .. } | Object { .. } | GetAttributes { .. }
            | SetAttributes { .. } | ObjectSize { .. } | Create { .. } | Copy { .. } | Destroy { .. }
            | GenerateKey { .. } | GeneratePair { .. } | Sign { .. } | Verify { .. } | SignRecover(_)
            | VerifyRecover(_) | Encrypt(_) | Decrypt(_) | Wrap { .. } | Unwrap { .. } | Derive { .. }
            | Encapsulate { .. } | Decapsulate { .. } | Open { .. } | Update { .. } | Finish { .. }
            | Abandon { .. } | CloseSession | Notify(_) | Record(_) | Confirm { .. } | CreateUser(_)
            | DeleteUser { .. } | ChangePassword(_) | ListUsers | Activate { .. } | LoginWithKey { .. }
            | Challenge { .. } | RegisterQuorumKey(_) | ChangeMfa { .. } | QuorumToken { .. }
            | ListQuorumTokens | DeleteQuorumTokens { .. } | QuorumSettings | SetQuorumValue { .. }
            | SetQuorumTimeouts { .. } | Share { .. } | Ownership { .. } | Persist { .. }
            | ReplicateUser { .. } | TrustAnchors | RegisterTrustAnchor { .. } | DeregisterTrustAnchor { .. }
            | MtlsEnforcement | SetMtlsEnforcement { .. } | ExtractMasked { .. } | InsertMasked { .. }
            | ExtractMaskedUser { .. } | InsertMaskedUser { .. } | ChangePasswordAndDeregister(_)
            => BASE_PROTOCOL,
            DetachedQuorumToken { .. } => 17,
            Ping | FindDuplicates { .. } | ReportFailure(_) | LastRemoval => 18,
        }
    }

    /// Returns a substitute for a node that is too old for this request, if there is a substitute.
    pub fn downgraded(&self) -> Option<Self> {
        match self {
            Self::Notify(call @ CallNotification { question: CallQuery::VerdictAfterIdle(_), .. }) => {
                Some(Self::Notify(CallNotification { question: CallQuery::Verdict, ..call.clone() }))
            }
            _ => None,
        }
    }
}
