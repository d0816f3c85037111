//! The stored form of a cluster's policy. It includes the *quirks*, which are the behaviors of AWS CloudHSM
//! that can be turned on or off. It also includes the *quorum values*, which are the numbers of approvals
//! that operations need.

use minicbor::{Decode, Encode};
use strongroom_model::{self as model, Quirk};

/// A cluster's policy.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Policy {
    /// The token's label.
    #[n(0)]
    pub label: String,
    /// The set of rules that the cluster enforces.
    #[n(1)]
    pub profile: Profile,
    /// The HSM type that is emulated with the `cloudhsm` profile.
    #[n(2)]
    pub hsm: HsmType,
    /// The mode that is emulated with the `cloudhsm` profile.
    #[n(3)]
    pub mode: Mode,
    /// The quirks that apply with the `cloudhsm` profile.
    #[n(4)]
    pub quirks: Quirks,
    /// The user who is logged in when a PIN has no `user:` prefix.
    #[n(5)]
    pub default_user: Option<String>,
    /// The quorum values, and the lifetimes of quorum tokens.
    #[n(6)]
    pub quorum: QuorumSettings,
    /// Whether the daemon's owner may reset passwords. `None` selects the profile's default.
    #[n(7)]
    pub password_reset: Option<bool>,
}

/// The set of rules that a cluster enforces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Profile {
    /// The `standard` profile.
    #[n(0)]
    Standard,
    /// The `cloudhsm` profile.
    #[n(1)]
    CloudHsm,
    /// The `strict` profile.
    #[n(2)]
    Strict,
}

/// An HSM type of AWS CloudHSM.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum HsmType {
    /// The type `hsm1.medium`.
    #[n(0)]
    Hsm1,
    /// The type `hsm2m.medium`.
    #[n(1)]
    Hsm2m,
}

/// A cluster mode of AWS CloudHSM.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Mode {
    /// The mode `FIPS`.
    #[n(0)]
    Fips,
    /// The mode `NON_FIPS`.
    #[n(1)]
    NonFips,
}

/// The number of approvals that each kind of operation requires, and the lifetimes of quorum tokens.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct QuorumSettings {
    /// The quorum value for managing users.
    #[n(0)]
    pub user: u8,
    /// The quorum value for changing quorum values.
    #[n(1)]
    pub quorum: u8,
    /// The quorum value for changing which client certificates the cluster accepts.
    #[n(2)]
    pub cluster: u8,
    /// The time within which a new token must be approved, in seconds.
    #[n(3)]
    pub generated: u32,
    /// The time within which an approved token must be used, in seconds.
    #[n(4)]
    pub approved: u32,
}

/// Defines [`Quirks`] and its conversion from the model. Each entry has the field's number, its name and the
/// model's variant. The quirks before the semicolon are plain `bool` fields. The quirks after it were added
/// in home format 4 or later, so their fields are optional.
macro_rules! quirks {
    ($($number:literal $field:ident = $quirk:ident),*; $($later_number:literal $later_field:ident = $later:ident,)*) => {
        /// The setting of every quirk. Actual values are stored instead of differences from the defaults, so
        /// that changing a default doesn't affect existing clusters. A quirk whose optional field is absent
        /// is off.
        #[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
        #[allow(missing_docs, reason = "`strongroom_model::Quirk` describes them")]
        pub struct Quirks {
            $(#[n($number)] pub $field: bool,)*
            $(#[n($later_number)] pub $later_field: Option<bool>,)*
            /// The names of the enabled quirks that have no field of their own, or `None` if there are none.
            #[n(31)] pub others: Option<Vec<String>>,
        }

        impl Quirks {
            /// Returns whether `quirk` is on, or `None` if it has no field of its own.
            fn field_value(&self, quirk: Quirk) -> Option<bool> {
                let fields = [$((Quirk::$quirk, self.$field),)* $((Quirk::$later, self.$later_field == Some(true)),)*];
                fields.into_iter().find(|(candidate, _)| *candidate == quirk).map(|(_, is_on)| is_on)
            }
        }

        impl From<model::Quirks> for Quirks {
            fn from(quirks: model::Quirks) -> Self {
                let mut stored = Self {
                    $($field: quirks.has(Quirk::$quirk),)*
                    $($later_field: quirks.has(Quirk::$later).then_some(true),)*
                    others: None,
                };

                for &quirk in Quirk::ALL {
                    if quirks.has(quirk) && stored.field_value(quirk).is_none() {
                        stored.others.get_or_insert_default().push(quirk.word().to_owned());
                    }
                }
                stored
            }
        }
    };
}

// Don't extend this list. A new quirk is stored by its name, in `Quirks::others`.
quirks! {
    0 vendor_templates = VendorTemplates,
    1 missing_functions = MissingFunctions,
    2 no_read_only_sessions = NoReadOnlySessions,
    3 vendor_sizes = VendorSizes,
    4 data_limits = DataLimits,
    5 kdf_required = KdfRequired,
    6 oaep_same_hash = OaepSameHash,
    7 derived_is_local = DerivedIsLocal,
    8 certificate_storage = CertificateStorage,
    9 sdk3_wraps = Sdk3Wraps,
    10 unique_ids = UniqueIds,
    11 drawn_iv = DrawnIv,
    12 one_part = OnePart;
    13 vendor_identity = VendorIdentity,
    14 vendor_slot_ids = VendorSlotIds,
    15 connect_at_initialize = ConnectAtInitialize,
    16 vendor_mechanism_list = VendorMechanismList,
    17 vendor_codes = VendorCodes,
    18 vendor_eddsa = VendorEddsa,
    19 fips_strength = FipsStrength,
    20 sensitive_keys = SensitiveKeys,
    21 extractable_ecdh = ExtractableEcdh,
    22 short_labels = ShortLabels,
    23 zero_iv = ZeroIv,
    24 exact_parameters = ExactParameters,
    25 read_only_creates_nothing = ReadOnlyCreatesNothing,
    26 session_callbacks = SessionCallbacks,
    27 per_process_handles = PerProcessHandles,
    28 validate_key_at_init = ValidateKeyAtInit,
    29 vendor_cli = VendorCli,
    30 vendor_exceptions = VendorExceptions,
}

impl From<&Quirks> for model::Quirks {
    fn from(stored: &Quirks) -> Self {
        let mut quirks = Self::from_words(stored.others.iter().flatten().map(String::as_str));
        for &quirk in Quirk::ALL {
            if let Some(is_on) = stored.field_value(quirk) {
                quirks = quirks.with(quirk, is_on);
            }
        }
        quirks
    }
}
