//! The types that all crates of Strongroom share: attributes, mechanisms, objects, users, limits and errors.
//!
//! The crate does no I/O. The constants of PKCS#11 come from the standard's headers through `cryptoki-sys`,
//! and [`ck`] provides them as `u64`.

#![forbid(unsafe_code)]

mod answer;
mod attribute;
mod aws_functions;
mod backup;
mod blob;
mod bounded;
pub mod ck;
mod cluster_names;
mod error;
pub mod function;
mod handle;
mod hex;
mod integer;
pub mod leniency;
pub mod limits;
mod mechanism;
mod object;
mod profile_settings;
mod quirks;
mod quorum;
mod time;
mod user;
pub mod wildcard;

pub use self::time::{DateTime, SECONDS_PER_DAY};
pub use answer::UnusualAnswer;
pub use attribute::{AttributeType, Attributes, Shape, Value};
pub use aws_functions::{AWS_NO_REPLY, AWS_OK, AWS_THROTTLING, AwsService, ISSUED_CERTIFICATE};
pub use backup::{BackupInfo, BackupOrigin, BackupParts, BackupReason, BackupState};
pub use blob::{Blob, wipe};
pub use bounded::at_most;
pub use cluster_names::{CA_CLUSTER, KMS_CLUSTER, is_managed_cluster, is_service_cluster, split_serial};
pub use error::{Error, HANDLES_CHANGED, IDLE_SESSION_ENDED, NEEDS_REINITIALIZATION, Result, ReturnCode};
pub use function::Function;
pub use handle::{Handle, NodeId, ObjectLocation};
pub use hex::{hex, parse_hex, unhex};
pub use integer::without_leading_zeros;
pub use limits::{DEFAULT_PORT, Limits};
pub use mechanism::{
    AgreementKdf, Algorithm, ConnectionSizes, Family, Hash, Hedge, Hkdf, Ike, Kbkdf, KbkdfField, MECHANISMS,
    Mechanism, MechanismSpec, MechanismType, NumberFormat, Params, PasswordBased, Prf, Purposes, Randoms,
    ResultLength, Salt, SignContext, Tls, algorithm_sizes, mechanisms_and_aliases,
};
pub use object::{KeyType, ObjectClass, ObjectInfo, Usage};
pub use profile_settings::{
    CLOUDHSM_TOKEN_LABEL, CloudHsmOptions, HsmType, Library, Mode, ProfileSettings, slot_alias,
};
pub use quirks::{Quirk, QuirkSwitch, Quirks};
pub use quorum::{KeyAcl, MtlsEnforcement, Service};
pub use user::{FIRST_OFFICER, FIRST_USER, Profile, Role, UserName};
