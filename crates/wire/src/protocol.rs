//! The versions of the protocol, and how a client and a node agree on one.
//!
//! Libraries stay in applications' images for years, so the messages of [`BASE_PROTOCOL`] never change. A
//! later protocol only adds variants at the ends of enums. A client offers its highest protocol, and both
//! sides then use the highest that they have in common.

use std::io;

use strongroom_model::{Error, ReturnCode};

use crate::{PREVIOUS_PROTOCOL, Rejection, Request, Welcome, decode, encode};

/// The protocol that every version serves and speaks. `tests/released` has recordings of it.
pub const BASE_PROTOCOL: u16 = 13;
/// The highest protocol of this version.
pub const PROTOCOL: u16 = 13;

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

/// Encodes the answer to an accepted client. The common protocol follows only if it's above the base,
/// because only then does the client expect it.
///
/// # Errors
///
/// As [`encode`].
pub fn encode_welcome(welcome: &Welcome, protocol: u16, out: &mut Vec<u8>) -> io::Result<()> {
    let answer = Ok::<_, Rejection>(welcome);
    if protocol > BASE_PROTOCOL { encode(&(answer, protocol), out) } else { encode(&answer, out) }
}

/// Decodes the answer to a client that has offered a protocol. Returns the common one with the welcome.
///
/// # Errors
///
/// As [`decode`].
pub fn decode_welcome(offered: u16, body: &[u8]) -> io::Result<Result<(Welcome, u16), Rejection>> {
    let (answer, rest): (Result<Welcome, Rejection>, _) =
        postcard::take_from_bytes(body).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    let protocol = if rest.is_empty() { BASE_PROTOCOL } else { decode(rest)? };
    if !(BASE_PROTOCOL..=offered).contains(&protocol) {
        let message = format!("the node chose protocol {protocol}, which the client didn't offer");
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    Ok(answer.map(|welcome| (welcome, protocol)))
}

impl Request {
    /// Returns the first protocol that has this request. A new kind gets an arm with a new number.
    #[rustfmt::skip]
    #[inline]
    pub const fn protocol(&self) -> u16 {
        use Request::*;
        match self {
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
        }
    }
}
