//! What the `approval_data` of a token or a challenge says. `crates/node/src/quorum/data.rs` has the layout.

use strongroom_model::{Handle, Service, UserName};

use crate::args::Purpose;

/// The number of bytes that each node adds to `approval_data`.
pub(super) const PART: usize = 80;

const VERSION: u64 = 1;
/// The number that the challenges of a registration have in place of a service.
const REGISTRATION: u64 = 1;
/// The end of the year 9999, in seconds since 1970.
const LATEST: u64 = 253_402_300_799;

/// Who requests what.
pub(crate) struct Subject {
    pub(crate) purpose: Purpose,
    pub(crate) requester: UserName,
    pub(crate) key: Option<Handle>,
    /// In seconds since 1970, by the clock of the first node.
    pub(crate) generated: u64,
}

impl Subject {
    /// Returns what the parts of all nodes say, or `None` if one is malformed or says something else.
    pub(super) fn of<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Option<Self> {
        let mut subjects = parts.into_iter().map(Self::of_part);
        let first = subjects.next()??;
        let agrees = |other: Self| {
            (other.purpose, &other.requester, other.key) == (first.purpose, &first.requester, first.key)
        };
        subjects.all(|other| other.is_some_and(agrees)).then_some(first)
    }

    /// Returns all that the requester can do with the signatures.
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

    fn of_part(part: &[u8]) -> Option<Self> {
        if part.len() != PART || number(&part[..2]) != VERSION {
            return None;
        }
        Some(Self {
            purpose: purpose(part)?,
            requester: str::from_utf8(&part[32..64]).ok()?.trim_end_matches('\0').parse().ok()?,
            key: Some(key(part)).filter(|key| key.0 != 0),
            generated: Some(number(&part[64..72])).filter(|time| *time <= LATEST)?,
        })
    }
}

/// Returns the purpose in the first part of the data.
pub(super) fn purpose(data: &[u8]) -> Option<Purpose> {
    match number(&data[2..4]) {
        REGISTRATION => Some(Purpose::Registration),
        other => Service::ALL
            .into_iter()
            .find(|service| u64::from(service.number()) == other)
            .map(Purpose::Service),
    }
}

/// Returns the key in the first part of the data, which is 0 for services without one.
pub(super) fn key(data: &[u8]) -> Handle {
    Handle(number(&data[8..16]))
}

fn number(big_endian: &[u8]) -> u64 {
    big_endian.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}
