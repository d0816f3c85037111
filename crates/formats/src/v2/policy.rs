//! The cluster's policy: what it allows.

use minicbor::{Decode, Encode};
use strongroom_model::{self as model, Quirk};

/// A cluster's policy.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Policy {
    /// The token's label.
    #[n(0)]
    pub label: String,
    /// The profile.
    #[n(1)]
    pub profile: Profile,
    /// The type of the HSMs under `cloudhsm`.
    #[n(2)]
    pub hsm: HsmType,
    /// The cluster's mode under `cloudhsm`.
    #[n(3)]
    pub mode: Mode,
    /// The quirks under `cloudhsm`.
    #[n(4)]
    pub quirks: Quirks,
    /// The user that a PIN without a colon is for.
    #[n(5)]
    pub default_user: Option<String>,
    /// The numbers of approvals.
    #[n(6)]
    pub quorum: QuorumSettings,
    /// Whether the daemon's owner may reset passwords; `None` for the profile's default.
    #[n(7)]
    pub password_reset: Option<bool>,
}

/// Profiles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Profile {
    /// `standard`.
    #[n(0)]
    Standard,
    /// `cloudhsm`.
    #[n(1)]
    CloudHsm,
    /// `strict`.
    #[n(2)]
    Strict,
}

/// Types of HSMs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum HsmType {
    /// `hsm1.medium`.
    #[n(0)]
    Hsm1,
    /// `hsm2m.medium`.
    #[n(1)]
    Hsm2m,
}

/// Modes of clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Mode {
    /// `FIPS`.
    #[n(0)]
    Fips,
    /// `NON_FIPS`.
    #[n(1)]
    NonFips,
}

/// The numbers of approvals that services need, and how long quorum tokens live.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct QuorumSettings {
    /// For `user`.
    #[n(0)]
    pub user: u8,
    /// For `quorum`.
    #[n(1)]
    pub quorum: u8,
    /// For `cluster`.
    #[n(2)]
    pub cluster: u8,
    /// Seconds that a token has to be approved.
    #[n(3)]
    pub generated: u32,
    /// Seconds that an approved token has to be used.
    #[n(4)]
    pub approved: u32,
}

macro_rules! quirks {
    ($($number:literal $field:ident = $quirk:ident),*; $($later_number:literal $later_field:ident = $later:ident,)*) => {
        /// Every quirk with its value, so that another default doesn't change clusters that there are. One
        /// from format 4 on is off unless it's there.
        #[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
        #[allow(missing_docs, reason = "`strongroom_model::Quirk` describes them")]
        pub struct Quirks {
            $(#[n($number)] pub $field: bool,)*
            $(#[n($later_number)] pub $later_field: Option<bool>,)*
            /// The names of the quirks without a field that are on; `None` if there are none.
            #[n(31)] pub others: Option<Vec<String>>,
        }

        impl Quirks {
            /// Returns the value of a quirk that has a field.
            fn field(&self, quirk: Quirk) -> Option<bool> {
                let fields = [$((Quirk::$quirk, self.$field),)* $((Quirk::$later, self.$later_field == Some(true)),)*];
                fields.into_iter().find(|(other, _)| *other == quirk).map(|(_, is_on)| is_on)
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
                    if quirks.has(quirk) && stored.field(quirk).is_none() {
                        stored.others.get_or_insert_default().push(quirk.word().to_owned());
                    }
                }
                stored
            }
        }
    };
}

// This list is closed: a new quirk is stored by its name.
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
    fn from(quirks: &Quirks) -> Self {
        let mut all = Self::from_words(quirks.others.iter().flatten().map(String::as_str));
        for &quirk in Quirk::ALL {
            if let Some(is_on) = quirks.field(quirk) {
                all = all.with(quirk, is_on);
            }
        }
        all
    }
}
