//! Decodes the `approval_data` of a quorum token or a challenge, to show signers what they authorize.
//!
//! The data is a concatenation of fixed-size parts, one from each node. All parts describe the same request.
//! `crates/node/src/quorum/data.rs` documents the layout.

use std::ops::Range;

use strongroom_model::{Handle, Service, UserName};

use crate::args::Purpose;

/// The number of bytes that each node contributes to `approval_data`.
pub(super) const PART_LEN: usize = 80;

// The positions of the fields within one node's `PART_LEN` bytes of `approval_data`. Numbers are big-endian.
const VERSION_FIELD: Range<usize> = 0..2;
const SERVICE_FIELD: Range<usize> = 2..4;
const KEY_FIELD: Range<usize> = 8..16;
const REQUESTER_FIELD: Range<usize> = 32..64;
const TIME_FIELD: Range<usize> = 64..72;

const LAYOUT_VERSION: u64 = 1;
/// The value of the service field in a challenge for registering an approval key.
const REGISTRATION_SERVICE: u64 = 1;
/// The latest valid timestamp: the end of the year 9999, in seconds since 1970.
const MAX_TIMESTAMP: u64 = 253_402_300_799;

/// The request that a token would authorize: who wants to do what, and with which key.
pub(crate) struct Subject {
    pub(crate) purpose: Purpose,
    pub(crate) requester: UserName,
    pub(crate) key: Option<Handle>,
    /// When the token was generated, in seconds since 1970 by the first node's clock.
    pub(crate) generated: u64,
}

impl Subject {
    /// Decodes the parts from all nodes. Returns `None` if a part is malformed, or if the parts disagree.
    pub(super) fn from_parts<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Option<Self> {
        let mut parts = parts.into_iter();
        let first = Self::from_part(parts.next()?)?;

        for part in parts {
            if !Self::from_part(part)?.is_same_request(&first) {
                return None;
            }
        }
        Some(first)
    }

    /// Describes everything that the signatures would allow the requester to do.
    pub(crate) const fn describe_operation(&self) -> &'static str {
        match self.purpose {
            Purpose::Registration => "register the signing key for approvals",
            Purpose::Service(Service::User) => "create, delete or change any one user",
            Purpose::Service(Service::Quorum) => "change any one quorum value",
            Purpose::Service(Service::Cluster) => {
                "change a trust anchor, or whether clients need certificates"
            }
            Purpose::Service(Service::KeyUsage) => {
                "use a key once, or to wrap it if it has no quorum value for management"
            }
            Purpose::Service(Service::KeyManagement) => {
                "wrap, share, unshare or change a key, or to wrap or unwrap with it, once"
            }
        }
    }

    fn from_part(part: &[u8]) -> Option<Self> {
        if part.len() != PART_LEN || read_big_endian(&part[VERSION_FIELD]) != LAYOUT_VERSION {
            return None;
        }

        let generated = read_big_endian(&part[TIME_FIELD]);
        if generated > MAX_TIMESTAMP {
            return None;
        }

        let requester = str::from_utf8(&part[REQUESTER_FIELD]).ok()?.trim_end_matches('\0').parse().ok()?;
        let key = match key(part) {
            Handle(0) => None,
            handle => Some(handle),
        };
        Some(Self { purpose: purpose(part)?, requester, key, generated })
    }

    /// Compares everything but the timestamp, which each node takes from its own clock.
    fn is_same_request(&self, other: &Self) -> bool {
        self.purpose == other.purpose && self.requester == other.requester && self.key == other.key
    }
}

/// Returns the purpose that the first part of `approval_data` states, or `None` for an unknown service
/// number. The data must have at least one whole part.
pub(super) fn purpose(approval_data: &[u8]) -> Option<Purpose> {
    let number = read_big_endian(&approval_data[SERVICE_FIELD]);
    if number == REGISTRATION_SERVICE {
        return Some(Purpose::Registration);
    }
    Service::ALL.into_iter().find(|service| u64::from(service.number()) == number).map(Purpose::Service)
}

/// Returns the key handle in the first part of `approval_data`. It's 0 for services that don't protect a key.
pub(super) fn key(approval_data: &[u8]) -> Handle {
    Handle(read_big_endian(&approval_data[KEY_FIELD]))
}

fn read_big_endian(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
