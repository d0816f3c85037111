//! The versions of the protocol, and how a client and a node agree on one.
//!
//! Libraries stay in applications' images for years, so the messages of [`BASE_PROTOCOL`] never change. A
//! later protocol only adds variants at the ends of enums. A client offers its highest protocol, and both
//! sides then use the highest that they have in common.

use std::io;

use serde::{Deserialize, Serialize};
use strongroom_model::{Error, Library, Profile, Quirks, ReturnCode, at_most};

use crate::frame::decode_prefix;
use crate::{
    AnnouncedCall, CallQuery, ClusterInfo, Extras, PREVIOUS_PROTOCOL, Rejection, Request, Response, Welcome,
    decode, encode,
};

/// The protocol that every version serves and speaks. `tests/released` has recordings of it.
pub const BASE_PROTOCOL: u16 = 13;
/// The highest protocol of this version. 14 adds [`QuirkNames`], the option for ECDH without a KDF, and
/// rehearsals that return responses. 15 adds the option for certificate storage, 16
/// [`CallVerdict::Answers`](crate::CallVerdict::Answers), 17 [`Request::DetachedQuorumToken`], and 18 the
/// requests from [`Request::Ping`] on and [`CallQuery::VerdictAfterIdle`].
pub const PROTOCOL: u16 = 18;

/// Returns the protocol at the start of a [`Hello`](crate::Hello), whose other members differ in old ones.
pub fn offered_protocol(hello: &[u8]) -> Option<u16> {
    postcard::take_from_bytes(hello).ok().map(|(protocol, _)| protocol)
}

/// Returns the protocol in which a node serves a client.
///
/// # Errors
///
/// `CKR_DEVICE_ERROR` if the client is too old.
pub fn common_protocol(offered: u16) -> Result<u16, Error> {
    if offered >= PREVIOUS_PROTOCOL {
        return Ok(offered.min(PROTOCOL));
    }
    let message = format!(
        "the client speaks protocol {offered}, but this node serves protocol {PREVIOUS_PROTOCOL} and later: \
         replace the client's library or command with that of Strongroom {} or later",
        env!("CARGO_PKG_VERSION")
    );
    Err(Error::new(ReturnCode::DEVICE_ERROR, message))
}

/// Encodes the answer to an accepted client. The common protocol and the quirks' names follow only above the
/// base, because only then does the client expect them.
///
/// # Errors
///
/// As [`encode`].
pub fn encode_welcome(welcome: &Welcome, protocol: u16, out: &mut Vec<u8>) -> io::Result<()> {
    let mut welcome = welcome.clone();
    let quirks = QuirkNames::take(&mut welcome.cluster);

    let answer = Ok::<_, Rejection>(welcome);
    if protocol > BASE_PROTOCOL { encode(&(answer, protocol, quirks), out) } else { encode(&answer, out) }
}

/// Decodes the answer to a client that has offered a protocol. Returns the common one with the welcome.
///
/// # Errors
///
/// As [`decode`].
pub fn decode_welcome(offered: u16, body: &[u8]) -> io::Result<Result<(Welcome, u16), Rejection>> {
    let (answer, rest): (Result<Welcome, Rejection>, _) = decode_prefix(body)?;
    if rest.is_empty() {
        return Ok(answer.map(|welcome| (welcome, BASE_PROTOCOL)));
    }

    let (protocol, quirks): (u16, QuirkNames) = decode(rest)?;
    if !(BASE_PROTOCOL..=offered).contains(&protocol) {
        let message = format!("the node chose protocol {protocol}, which the client didn't offer");
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    Ok(answer.map(|welcome| (Welcome { cluster: quirks.complete(welcome.cluster), ..welcome }, protocol)))
}

/// The names of the quirks that are on. A client ignores those that it doesn't know.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QuirkNames(#[serde(deserialize_with = "at_most::<1024, _, _>")] Vec<String>);

impl QuirkNames {
    /// Names a cluster's quirks, and leaves it only those that [`BASE_PROTOCOL`] can encode.
    fn take(cluster: &mut ClusterInfo) -> Self {
        let quirks = cluster.cloudhsm_options.quirks;
        cluster.cloudhsm_options.quirks = quirks.in_32_bits();

        if cluster.profile != Profile::CloudHsm {
            return Self(Vec::new());
        }
        Self(quirks.words().into_iter().map(str::to_owned).collect())
    }

    /// Reverses [`Self::take`].
    pub(crate) fn complete(&self, mut cluster: ClusterInfo) -> ClusterInfo {
        if cluster.profile == Profile::CloudHsm {
            cluster.cloudhsm_options.quirks = Quirks::from_words(self.0.iter().map(String::as_str));
        }
        cluster
    }
}

impl Response {
    /// Gives a node's response the form that a client of this protocol reads.
    #[inline]
    pub fn adapt_to(&mut self, protocol: u16) {
        let Self::Cluster(cluster) = self else { return };

        let quirks = QuirkNames::take(cluster);
        if protocol > BASE_PROTOCOL && !quirks.0.is_empty() {
            *self = Self::ClusterWithQuirks(Box::new(cluster.clone()), quirks);
        }
    }
}

impl Extras {
    /// Returns what a node of this protocol gets instead, if it couldn't read these.
    pub fn downgraded(&self, protocol: u16) -> Option<Self> {
        let library = match self.library {
            // Such a node allows ECDH without a KDF only by the rules of the Java provider.
            Library::Pkcs11WithPlainEcdh if protocol < 14 => Library::Jce,
            Library::Pkcs11WithCertificates if protocol < 15 => Library::Pkcs11,
            _ => return None,
        };
        Some(Self { library, ..self.clone() })
    }
}

impl Request {
    /// Returns the first protocol that has this request. A new kind gets an arm with a new number.
    #[rustfmt::skip]
    #[inline]
    pub const fn protocol(&self) -> u16 {
        use Request::*;
        match self {
            Announce(AnnouncedCall { question: CallQuery::VerdictAfterIdle(_), .. }) => 18,
            | Info | Mechanisms | Login(_) | Logout | Renew | InitToken { .. } | InitPin { .. }
            | SetPin { .. } | Random { .. } | Find { .. } | Object { .. } | GetAttributes { .. }
            | SetAttributes { .. } | ObjectSize { .. } | Create { .. } | Copy { .. } | Destroy { .. }
            | GenerateKey { .. } | GeneratePair { .. } | Sign { .. } | Verify { .. } | SignRecover(_)
            | VerifyRecover(_) | Encrypt(_) | Decrypt(_) | Wrap { .. } | Unwrap { .. } | Derive { .. }
            | Encapsulate { .. } | Decapsulate { .. } | Open { .. } | Update { .. } | Finish { .. }
            | Abandon { .. } | CloseSession | Announce(_) | Record(_) | Confirm { .. } | CreateUser(_)
            | DeleteUser { .. } | ChangePassword(_) | ListUsers | Activate { .. } | LoginWithKey { .. }
            | Challenge { .. } | RegisterQuorumKey(_) | ChangeMfa { .. } | QuorumToken { .. }
            | ListQuorumTokens | DeleteQuorumTokens { .. } | QuorumSettings | SetQuorumValue { .. }
            | SetQuorumTimeouts { .. } | Share { .. } | Ownership { .. } | Persist { .. }
            | ReplicateUser { .. } | TrustAnchors | RegisterTrustAnchor { .. } | DeregisterTrustAnchor { .. }
            | MtlsEnforcement | SetMtlsEnforcement { .. } | ExtractMasked { .. } | InsertMasked { .. }
            | ExtractMaskedUser { .. } | InsertMaskedUser { .. } | ChangePasswordAndDeregister(_)
            => BASE_PROTOCOL,
            DetachedQuorumToken { .. } => 17,
            Ping | FindNamesakes { .. } | ReportFailure(_) | LastRemoval => 18,
        }
    }

    /// Returns what a node gets instead if its protocol lacks this request.
    pub fn downgraded(&self) -> Option<Self> {
        match self {
            Self::Announce(call @ AnnouncedCall { question: CallQuery::VerdictAfterIdle(_), .. }) => {
                Some(Self::Announce(AnnouncedCall { question: CallQuery::Verdict, ..call.clone() }))
            }
            _ => None,
        }
    }
}
