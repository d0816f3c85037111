//! The limits that several crates share: sizes of messages and objects, and counts of keys, users and
//! connections.
//!
//! Some limits depend on a cluster's [`Profile`]. `docs/reference/limits.md` describes the limits for users.

use std::ops::RangeInclusive;

use crate::{HsmType, Profile, ProfileSettings};

/// The default TCP port of a node, which is the port that AWS CloudHSM uses.
pub const DEFAULT_PORT: u16 = 2223;

// Messages

/// The maximum size of a message in bytes, excluding its header. It allows for [`MAX_DATA`] plus the other
/// fields.
pub const MAX_FRAME: usize = MAX_DATA + 64 * 1024;
/// The maximum size of the data in one message to a node, in bytes. The module splits longer data into
/// several messages.
pub const MAX_DATA: usize = 16 * 1024 * 1024;
/// The maximum number of random bytes in one response. The module sends several requests to get more.
pub const MAX_RANDOM: usize = 1024 * 1024;
/// The maximum number of attribute types that one request can list. A node returns at most [`MAX_TEMPLATE`]
/// attributes.
pub const MAX_REQUESTED_ATTRIBUTES: usize = 4096;
/// The maximum number of handles in one response to a search. The module requests the rest separately.
pub const MAX_FOUND: usize = 4096;
/// The maximum length of a cluster's serial number in a request, in bytes. A new cluster's has 16 digits.
pub const MAX_SERIAL: usize = 64;

// Attributes and objects

/// The maximum number of attributes in one template.
pub const MAX_TEMPLATE: usize = 128;
/// The maximum depth of nested templates.
pub const MAX_TEMPLATE_DEPTH: usize = 4;
/// The maximum size of an attribute's value in bytes, which follows from the store's limit on records.
pub const MAX_ATTRIBUTE: usize = 256 * 1024;
/// The maximum size of an object with all its attributes, in bytes.
pub const MAX_OBJECT: usize = 400 * 1024;
/// The maximum number of mechanism types in an attribute's value, so that the C array fits into
/// [`MAX_ATTRIBUTE`] bytes.
pub const MAX_MECHANISMS: usize = MAX_ATTRIBUTE / size_of::<u64>();

// Quorums. An approval is a quorum token together with its approvers' signatures.

/// The maximum number of approvals in one message. No operation needs more than 8.
pub const MAX_APPROVALS_SENT: usize = 64;
/// The maximum number of signatures that a node verifies for one approval. The audit log lists at most this
/// many for one request, which covers all that matter, because no operation needs more than 8.
pub const MAX_SIGNATURES: usize = 64;
/// The maximum number of signatures that a message can carry for one approval. A node verifies at most
/// [`MAX_SIGNATURES`].
pub const MAX_SIGNATURES_SENT: usize = 128;
/// The maximum number of signed challenges in one message, with which a user proves possession of a private
/// key. It allows for several challenges from each node.
pub const MAX_CHALLENGES_SENT: usize = 4 * MAX_NODES;
/// The maximum number of quorum tokens in a cluster (AWS CloudHSM User Guide, "Using CloudHSM CLI to manage
/// quorum authentication":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/quorum-auth-chsm-cli.html>).
pub const MAX_QUORUM_TOKENS: usize = 1024;

// Clusters

/// The maximum number of nodes in a cluster (AWS CloudHSM User Guide, "AWS CloudHSM Quotas":
/// <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
pub const MAX_NODES: usize = 28;
/// The maximum number of users in a cluster (AWS CloudHSM User Guide, "AWS CloudHSM Quotas").
pub const MAX_USERS: usize = 1024;
/// The maximum number of CAs for client certificates in a cluster (AWS CloudHSM User Guide, "Register a trust
/// anchor with CloudHSM CLI":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-cluster-mtls-register-trust-anchor.html>).
pub const MAX_TRUST_ANCHORS: usize = 2;
/// The maximum number of token objects in a cluster.
pub const MAX_TOKEN_OBJECTS: usize = 1_000_000;
/// The maximum number of token objects without an owner. The limit is low because any client can create such
/// objects without logging in.
pub const MAX_UNOWNED: usize = MAX_TOKEN_OBJECTS / 100;
/// The maximum total size of the token objects without an owner, in bytes.
pub const MAX_UNOWNED_BYTES: usize = 64 * 1024 * 1024;
/// The maximum number of keys with the `standard` and `strict` profiles. The cluster's token keys and the
/// session keys of one node count together.
pub const MAX_KEYS: usize = 2_000_000;
/// How long an exported (masked) object or user can be inserted into a clone of its cluster, in seconds.
pub const MASKED_LIFETIME_SECONDS: u64 = 600;

// Clients and connections

/// The maximum number of session objects that a process and its forked children have on one node.
pub const MAX_SESSION_OBJECTS: usize = 100_000;
/// The maximum number of multi-part operations that a process and its forked children have on one node.
pub const MAX_OPERATIONS: usize = 4096;
/// The maximum memory that a node holds for its clients between their calls, in bytes. Session objects count,
/// and so do operations that must buffer all their data. Unauthenticated clients are limited to the first
/// half.
pub const MAX_HELD: usize = 1024 * 1024 * 1024;
/// The maximum number of PKCS#11 sessions in one process.
pub const MAX_SESSIONS: usize = 65_536;
/// The maximum number of connections to one node.
pub const MAX_CONNECTIONS: usize = 4096;
/// The maximum number of a daemon's connections that have a mailbox: a shared memory region of at most 128
/// KiB. Further connections use only their sockets.
pub const MAX_MAILBOXES: usize = 1024;
/// The maximum total size of a daemon's data areas, in bytes. A data area is additional shared memory for one
/// connection's large payloads.
pub const MAX_DATA_AREAS: usize = 256 * 1024 * 1024;
/// The maximum number of concurrent TLS handshakes with one node. A further handshake aborts the oldest.
pub const MAX_HANDSHAKES: usize = 128;
/// The maximum total size of a daemon's message buffers, in bytes. Buffers of up to [`FREE_BUFFERS`] bytes
/// don't count.
pub const MAX_BUFFERS: usize = 512 * 1024 * 1024;
/// The buffer size that every connection can use regardless of [`MAX_BUFFERS`], in bytes.
pub const FREE_BUFFERS: usize = 64 * 1024;
/// The largest buffer that a connection keeps for its next message, in bytes. Larger buffers are freed after
/// use.
pub const MAX_KEPT_BUFFER: usize = 2 * 1024 * 1024;

// Logins

/// The minimum length of a password with the `standard` and `strict` profiles, in bytes.
pub const MIN_PASSWORD: usize = 4;
/// The maximum length of a password with the `standard` and `strict` profiles, in bytes.
pub const MAX_PASSWORD: usize = 255;
/// The number of consecutive wrong passwords that locks a user with the `standard` and `strict` profiles.
pub const MAX_LOGIN_FAILURES: u32 = 10;
/// The lifetime of a login ticket, which a client presents in place of the password, in seconds (30 days). An
/// active client renews its ticket halfway through.
pub const TICKET_SECONDS: u64 = 30 * 24 * 3600;

// Secret keys and their derivation

/// The maximum number of fields in the PRF input of one derivation (NIST SP 800-108).
pub const MAX_PRF_FIELDS: usize = 64;
/// The maximum number of additional keys that one derivation creates besides its first key.
pub const MAX_FURTHER_KEYS: usize = 32;
/// The maximum number of iterations in a password-based key generation, summed over all blocks of the key.
/// That many iterations take a few seconds.
pub const MAX_PBE_ITERATIONS: u32 = 4_000_000;
/// The minimum length of a key that is extracted from another key, in bytes: the 112 bits of NIST SP
/// 800-131A. A shorter key could be found by brute force (docs/reference/attacks.md, A13).
pub const MIN_EXTRACTED_KEY_LEN: usize = 14;
/// The maximum length of a secret key in bytes.
pub const MAX_SECRET: usize = 4096;

// The `cloudhsm` profile

/// The range of RSA modulus sizes on CloudHSM, in bits.
pub const CLOUDHSM_RSA_BITS: RangeInclusive<u64> = 2048..=4096;
/// The range of generic secret lengths on CloudHSM, in bytes.
pub const CLOUDHSM_SECRET_LENGTHS: RangeInclusive<u64> = 1..=800;
/// The maximum number of characters in a label on CloudHSM.
pub const CLOUDHSM_LABEL: usize = 127;
/// The maximum number of keys on `hsm1.medium` (AWS CloudHSM User Guide, "AWS CloudHSM Quotas").
pub const HSM1_KEYS: usize = 3_300;
/// The maximum number of users on `hsm1.medium` (newer versions of "AWS CloudHSM Quotas" in the User Guide).
pub const HSM1_USERS: usize = 250;
/// The maximum number of certificates in a cluster with the `cloudhsm` profile (AWS CloudHSM User Guide,
/// "Certificate storage limits":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/pkcs11-certificate-storage-limits.html>).
pub const MAX_STORED_CERTIFICATES: usize = 60;

/// The limits that depend on a cluster's profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of PKCS#11 sessions in one process.
    pub sessions: usize,
    /// The maximum number of processes that are connected to a node at the same time. CloudHSM allows 900
    /// clients with one connection each.
    pub clients: usize,
    /// The maximum number of keys. The cluster's token keys and the session keys of one node count together.
    pub keys: usize,
    /// How many of the keys can be public or private keys. A key pair counts as two.
    pub asymmetric_keys: usize,
    /// The maximum number of users of all roles.
    pub users: usize,
}

impl Limits {
    /// Returns the limits of a profile with its default HSM type. [`Self::under`] also considers the type.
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

    /// Returns the limits of a profile, taking the HSM type into account: with the `cloudhsm` profile,
    /// `hsm1.medium` allows fewer keys and users.
    pub const fn under(settings: ProfileSettings) -> Self {
        let limits = Self::of(settings.profile);

        if let Profile::CloudHsm = settings.profile
            && let HsmType::Hsm1 = settings.cloudhsm_options.hsm
        {
            return Self { keys: HSM1_KEYS, asymmetric_keys: HSM1_KEYS, users: HSM1_USERS, ..limits };
        }

        limits
    }
}
