//! A cluster's profile and, under `cloudhsm`, its HSM type, mode and quirks.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Error, Profile, Result, ReturnCode};

/// The profile of a cluster and its options.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ProfileSettings {
    /// The profile.
    pub profile: Profile,
    /// The options, which only `cloudhsm` has.
    pub cloudhsm_options: CloudHsmOptions,
    /// The library whose rules apply to a request. It's no setting of the cluster.
    pub library: Library,
}

/// One of AWS's client libraries. They offer different mechanisms of the same HSMs, so under `cloudhsm` each has its rules.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Library {
    /// The PKCS#11 library. Its rules also apply to the command and to OpenSSL.
    #[default]
    Pkcs11,
    /// The JCE provider for Java.
    Jce,
}

/// The options of a cluster under `cloudhsm`: by default an `hsm2m.medium` in FIPS mode, with AWS CloudHSM's known behavior.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CloudHsmOptions {
    /// The type of the HSMs.
    pub hsm: HsmType,
    /// The mode of the cluster.
    pub mode: Mode,
    /// The quirks that are on.
    pub quirks: Quirks,
}

/// The type of a cluster's HSMs (`HsmType` in <https://docs.aws.amazon.com/goto/WebAPI/cloudhsmv2-2017-04-28/Cluster>).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum HsmType {
    /// `hsm1.medium`.
    Hsm1,
    /// `hsm2m.medium`.
    #[default]
    Hsm2m,
}

/// The mode of a cluster (`Mode` in <https://docs.aws.amazon.com/goto/WebAPI/cloudhsmv2-2017-04-28/Cluster>).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mode {
    /// `FIPS`.
    #[default]
    Fips,
    /// `NON_FIPS`.
    NonFips,
}

macro_rules! quirks {
    ($($(#[doc = $doc:literal])* $name:ident = $word:literal, $default:literal;)*) => {
        /// A behavior of AWS CloudHSM that can be turned on and off, because it isn't known exactly or hinders clients of other
        /// HSMs.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Quirk {
            $($(#[doc = $doc])* $name,)*
        }

        impl Quirk {
            /// All quirks.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns its name on the command line.
            pub const fn word(self) -> &'static str {
                match self { $(Self::$name => $word,)* }
            }

            /// Returns whether it's on by default.
            pub const fn is_usual(self) -> bool {
                match self { $(Self::$name => $default,)* }
            }

            /// Returns a description for the documentation.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$name => concat!($($doc),*),)* }
            }
        }
    };
}

quirks! {
    /// Attribute templates must follow AWS's tables of allowed, required and default attributes.
    VendorTemplates = "vendor-templates", true;
    /// PKCS#11 functions that AWS's library lacks return `CKR_FUNCTION_NOT_SUPPORTED`.
    MissingFunctions = "missing-functions", true;
    /// Opening a read-only session fails with `CKR_FUNCTION_FAILED`.
    NoReadOnlySessions = "no-read-only-sessions", true;
    /// Only CloudHSM's key types and sizes are allowed.
    VendorSizes = "vendor-sizes", true;
    /// One call with a key accepts at most about 16 kB of data; the exact limit depends on the mechanism.
    DataLimits = "data-limits", true;
    /// ECDH requires an X9.63 key derivation function and rejects `CKD_NULL`. The Java provider has its own setting for this.
    KdfRequired = "kdf-required", true;
    /// RSA-OAEP and its mask generation function (MGF1) must use the same hash.
    OaepSameHash = "oaep-same-hash", true;
    /// Derived keys have `CKA_LOCAL` set to true, as generated keys do.
    DerivedIsLocal = "derived-is-local", true;
    /// A cluster can store up to 60 certificates in addition to keys.
    CertificateStorage = "certificate-storage", false;
    /// The wrapping mechanisms of Client SDK 3 are available: `CKM_AES_KEY_WRAP` and `CKM_AES_KEY_WRAP_PAD`.
    Sdk3Wraps = "sdk3-wraps", true;
    /// Two keys can't have the same `CKA_ID`, unless they form a key pair or the ID is empty.
    UniqueIds = "unique-ids", false;
    /// When AES-GCM encrypts or wraps, the HSM generates the IV, and the operation must be single-part.
    DrawnIv = "drawn-iv", true;
    /// `CKM_ECDSA`, `CKM_RSA_PKCS` and `CKM_RSA_PKCS_PSS` sign and verify only in single-part operations.
    OnePart = "one-part", true;
}

/// A set of quirks. What is kept are the differences from what is usual.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Quirks(u32);

impl ProfileSettings {
    /// Returns a profile with its default options.
    pub const fn of(profile: Profile) -> Self {
        Self::new(profile, CloudHsmOptions { hsm: HsmType::Hsm2m, mode: Mode::Fips, quirks: Quirks(0) })
    }

    /// Returns a profile with options.
    pub const fn new(profile: Profile, cloudhsm_options: CloudHsmOptions) -> Self {
        Self { profile, cloudhsm_options, library: Library::Pkcs11 }
    }

    /// Returns whether the profile is `cloudhsm` with this quirk on.
    pub fn has(self, quirk: Quirk) -> bool {
        self.profile == Profile::CloudHsm && self.cloudhsm_options.quirks.has(quirk)
    }

    /// Returns whether the profile is `strict`.
    pub fn is_strict(self) -> bool {
        self.profile == Profile::Strict
    }
}

impl Quirks {
    /// Returns whether a quirk is on.
    pub fn has(self, quirk: Quirk) -> bool {
        quirk.is_usual() != (self.0 & Self::bit(quirk) != 0)
    }

    /// Returns the set with a quirk on or off.
    #[must_use]
    pub fn with(self, quirk: Quirk, on: bool) -> Self {
        if on == quirk.is_usual() {
            Self(self.0 & !Self::bit(quirk))
        } else {
            Self(self.0 | Self::bit(quirk))
        }
    }

    const fn bit(quirk: Quirk) -> u32 {
        1 << quirk as u32
    }
}

impl fmt::Debug for Quirks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(Quirk::ALL.iter().filter(|quirk| self.has(**quirk))).finish()
    }
}

impl fmt::Display for HsmType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Hsm1 => "hsm1.medium",
            Self::Hsm2m => "hsm2m.medium",
        })
    }
}

impl FromStr for HsmType {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "hsm1.medium" => Ok(Self::Hsm1),
            "hsm2m.medium" => Ok(Self::Hsm2m),
            _ => Err(bad(format!("unknown HSM type {text:?}: use hsm1.medium or hsm2m.medium"))),
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Fips => "FIPS",
            Self::NonFips => "NON_FIPS",
        })
    }
}

impl FromStr for Mode {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "FIPS" => Ok(Self::Fips),
            "NON_FIPS" => Ok(Self::NonFips),
            _ => Err(bad(format!("unknown mode {text:?}: use FIPS or NON_FIPS"))),
        }
    }
}

impl FromStr for Quirk {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::ALL.iter().copied().find(|quirk| quirk.word() == text).ok_or_else(|| {
            let words: Vec<_> = Self::ALL.iter().map(|quirk| quirk.word()).collect();
            bad(format!("unknown quirk {text:?}: use one of {}", words.join(", ")))
        })
    }
}

fn bad(message: String) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quirks_are_switched_one_by_one() {
        for &quirk in Quirk::ALL {
            assert_eq!(quirk.word().parse(), Ok(quirk));
            assert_eq!(Quirks::default().has(quirk), quirk.is_usual());
            for on in [true, false] {
                let quirks = Quirks::default().with(quirk, on);
                assert_eq!(quirks.has(quirk), on);
                let others = Quirk::ALL.iter().filter(|other| **other != quirk);
                assert!(others.into_iter().all(|other| quirks.has(*other) == other.is_usual()));
                assert_eq!(quirks.with(quirk, quirk.is_usual()), Quirks::default());
            }
        }
        assert!(!ProfileSettings::of(Profile::Standard).has(Quirk::VendorTemplates));
        assert!(ProfileSettings::of(Profile::CloudHsm).has(Quirk::VendorTemplates));
    }

    #[test]
    fn names_are_those_of_the_aws_api() {
        for text in ["hsm1.medium", "hsm2m.medium"] {
            assert_eq!(text.parse::<HsmType>().unwrap().to_string(), text);
        }
        for text in ["FIPS", "NON_FIPS"] {
            assert_eq!(text.parse::<Mode>().unwrap().to_string(), text);
        }
        assert!("fips".parse::<Mode>().is_err());
    }
}
