//! The limits of PKCS#11 and the profiles that several files need. Exceeding one gives an error.

use std::ops::RangeInclusive;

use crate::{HsmType, Profile, ProfileSettings};

/// The TCP port of a node, unless the configuration names another: that of AWS CloudHSM.
pub const DEFAULT_PORT: u16 = 2223;
/// The largest message in bytes, without its header: [`MAX_DATA`] of data and the other fields.
pub const MAX_FRAME: usize = MAX_DATA + 64 * 1024;
/// The most data in one message to a node, in bytes. The module sends longer data in parts.
pub const MAX_DATA: usize = 16 * 1024 * 1024;
/// The most random bytes in one message. The module sends several requests for more.
pub const MAX_RANDOM: usize = 1024 * 1024;
/// The most attributes in one template.
pub const MAX_TEMPLATE: usize = 128;
/// The deepest nesting of templates.
pub const MAX_TEMPLATE_DEPTH: usize = 4;
/// The largest value of an attribute in bytes. The store limits the size of records.
pub const MAX_ATTRIBUTE: usize = 256 * 1024;
/// The largest object in bytes, with all its attributes.
pub const MAX_OBJECT: usize = 400 * 1024;
/// The most mechanism types in the value of an attribute: as many as fit into [`MAX_ATTRIBUTE`] bytes in C.
pub const MAX_MECHANISMS: usize = MAX_ATTRIBUTE / 8;
/// The most attributes that a message can ask for. A node returns at most [`MAX_TEMPLATE`].
pub const MAX_ASKED: usize = 4096;
/// The most approvals in a message. No operation needs more than 8.
pub const MAX_APPROVALS_SENT: usize = 64;
/// The most signatures of one approval that a node verifies, and of one request that the audit log names. No operation needs
/// more than 8, so the log names all that count.
pub const MAX_SIGNATURES: usize = 64;
/// The most signatures of one approval in a message. A node verifies at most [`MAX_SIGNATURES`].
pub const MAX_SIGNATURES_SENT: usize = 128;
/// The most signed challenges in a message: several for each node.
pub const MAX_CHALLENGES_SENT: usize = 4 * MAX_NODES;
/// The time in which a clone of the cluster can insert a masked object or user, in seconds.
pub const MASKED_SECONDS: u64 = 600;
/// The longest serial number of a cluster in a request, in bytes. Real ones have 16.
pub const MAX_SERIAL: usize = 64;
/// The most nodes in a cluster (AWS CloudHSM User Guide, "AWS CloudHSM Quotas": <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
pub const MAX_NODES: usize = 28;
/// The most users in a cluster ("AWS CloudHSM Quotas", as above).
pub const MAX_USERS: usize = 1024;
/// The most authorities of client certificates in a cluster (AWS CloudHSM User Guide, "Register a trust anchor with CloudHSM CLI":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-cluster-mtls-register-trust-anchor.html>).
pub const MAX_TRUST_ANCHORS: usize = 2;
/// The most quorum tokens in a cluster (AWS CloudHSM User Guide, "Using CloudHSM CLI to manage quorum authentication":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/quorum-auth-chsm-cli.html>).
pub const MAX_QUORUM_TOKENS: usize = 1024;
/// The most token objects in a cluster.
pub const MAX_TOKEN_OBJECTS: usize = 1_000_000;
/// The most token objects without an owner. Anybody can connect, and unauthenticated clients create such objects.
pub const MAX_UNOWNED: usize = MAX_TOKEN_OBJECTS / 100;
/// The most bytes in token objects without an owner.
pub const MAX_UNOWNED_BYTES: usize = 64 * 1024 * 1024;
/// The most session objects of a process and its forks on one node.
pub const MAX_SESSION_OBJECTS: usize = 100_000;
/// The most multi-part operations of a process and its forks on one node.
pub const MAX_OPERATIONS: usize = 4096;
/// The memory that clients can use on one node between their calls, in bytes: for session objects, and for operations that need
/// all their data at once. Unauthenticated clients get memory only while less than half of it is used.
pub const MAX_HELD: usize = 1024 * 1024 * 1024;
/// The most PKCS#11 sessions of a process.
pub const MAX_SESSIONS: usize = 65_536;
/// The most connections to one node.
pub const MAX_CONNECTIONS: usize = 4096;
/// The most connections of a daemon that share memory with their clients, at most 128 KiB each. Further ones use only their
/// socket.
pub const MAX_MAILBOXES: usize = 1024;
/// The shared memory for long data that those connections can have in addition, all together, in bytes.
pub const MAX_DATA_AREAS: usize = 256 * 1024 * 1024;
/// The most concurrent TLS handshakes with one node. A new one ends the oldest.
pub const MAX_HANDSHAKES: usize = 128;
/// The memory of a daemon for messages, in bytes. Buffers of up to [`FREE_BUFFERS`] don't count.
pub const MAX_BUFFERS: usize = 512 * 1024 * 1024;
/// The size of buffers that each connection can always have, in bytes.
pub const FREE_BUFFERS: usize = 64 * 1024;
/// The largest buffer that a connection keeps for its next message, in bytes. It frees a larger one after use.
pub const MAX_KEPT_BUFFER: usize = 2 * 1024 * 1024;
/// The most handles in the answer to a search. The module asks for the rest.
pub const MAX_FOUND: usize = 4096;
/// The shortest password under `standard` and `strict`, in bytes.
pub const MIN_PASSWORD: usize = 4;
/// The longest password under `standard` and `strict`, in bytes.
pub const MAX_PASSWORD: usize = 255;
/// The number of consecutive wrong passwords that locks a user under `standard` and `strict`.
pub const MAX_LOGIN_FAILURES: u32 = 10;
/// The lifetime of a login's ticket in seconds: 30 days. A client that is in use renews it after half of that.
pub const TICKET_SECONDS: u64 = 30 * 24 * 3600;

/// The most fields in the data of a PRF, in one derivation (NIST SP 800-108).
pub const MAX_PRF_FIELDS: usize = 64;
/// The most keys that one derivation creates in addition to the first.
pub const MAX_FURTHER_KEYS: usize = 32;
/// The most iterations of a password-based key generation, for all blocks of the key together. They take some seconds.
pub const MAX_PBE_ITERATIONS: u32 = 4_000_000;
/// The shortest key in bytes that can be extracted from another one: the 112 bits of NIST SP 800-131A. A shorter one could be
/// guessed (docs/reference/attacks.md, A13).
pub const MIN_CUT_KEY: usize = 14;
/// The longest secret key in bytes.
pub const MAX_SECRET: usize = 4096;

/// The most keys under `standard` and `strict`: those of the cluster together with the session keys of one node.
pub const MAX_KEYS: usize = 2_000_000;

/// The lengths of CloudHSM's RSA moduli in bits.
pub const CLOUDHSM_RSA_BITS: RangeInclusive<u64> = 2048..=4096;
/// The lengths of CloudHSM's generic secrets in bytes.
pub const CLOUDHSM_SECRET_LENGTHS: RangeInclusive<u64> = 1..=800;

/// The most characters in one of CloudHSM's labels.
pub const CLOUDHSM_LABEL: usize = 127;

/// The most keys on `hsm1.medium` ("AWS CloudHSM Quotas", as above).
pub const HSM1_KEYS: usize = 3_300;
/// The most users on `hsm1.medium`, according to newer versions of that page.
pub const HSM1_USERS: usize = 250;
/// The most certificates in a cluster under `cloudhsm` (AWS CloudHSM User Guide, "Certificate storage limits":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-certificate-storage-limits.html>).
pub const MAX_STORED_CERTIFICATES: usize = 60;

/// The limits of a cluster's profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The most PKCS#11 sessions of a process.
    pub sessions: usize,
    /// The most processes that are connected to a node at the same time. CloudHSM allows 900 clients with one connection each.
    pub clients: usize,
    /// The most keys of the cluster, together with the session keys of one node.
    pub keys: usize,
    /// The most public and private keys among them. A key pair counts as two.
    pub asymmetric_keys: usize,
    /// The most users of all roles.
    pub users: usize,
}

impl Limits {
    /// Returns the limits of a profile.
    pub const fn of(profile: Profile) -> Self {
        match profile {
            Profile::Standard | Profile::Strict => Self {
                sessions: MAX_SESSIONS,
                clients: MAX_CONNECTIONS,
                keys: MAX_KEYS,
                asymmetric_keys: MAX_KEYS,
                users: MAX_USERS,
            },
            Profile::CloudHsm => {
                Self { sessions: 1024, clients: 900, keys: 16_666, asymmetric_keys: 3_333, users: MAX_USERS }
            }
        }
    }

    /// Returns the limits of a profile and, under `cloudhsm`, of its HSM type. `hsm1.medium` has fewer keys and users.
    pub const fn under(profile_settings: ProfileSettings) -> Self {
        let limits = Self::of(profile_settings.profile);
        match (profile_settings.profile, profile_settings.cloudhsm_options.hsm) {
            (Profile::CloudHsm, HsmType::Hsm1) => {
                Self { keys: HSM1_KEYS, asymmetric_keys: HSM1_KEYS, users: HSM1_USERS, ..limits }
            }
            _ => limits,
        }
    }
}
