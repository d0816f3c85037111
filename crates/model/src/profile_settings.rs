//! A cluster's [`Profile`] (its set of rules), and the options of the `cloudhsm` profile: the HSM type, the
//! FIPS mode, and the [`Quirk`]s (CloudHSM behaviors that can be turned on or off).

use std::ffi::c_ulong;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Error, Profile, Quirk, Quirks, Result, ReturnCode};

/// The token label that AWS's PKCS#11 library reports.
pub const CLOUDHSM_TOKEN_LABEL: &str = "hsm1";
/// The ID of the first slot in AWS's PKCS#11 library.
const FIRST_CLOUDHSM_SLOT: u64 = 0x2000_0000_0000_0001;
/// The 32-bit alias of [`FIRST_CLOUDHSM_SLOT`]. It's deliberately neither 0 nor the truncated ID. An
/// application that assumes slot 0 or truncates the ID must fail here, as it would on CloudHSM.
const FIRST_SLOT_ALIAS: u64 = 0x2000_0001;

/// The profile of a cluster and its options.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ProfileSettings {
    /// The set of rules that the cluster enforces.
    pub profile: Profile,
    /// The options that apply if the profile is `cloudhsm`.
    pub cloudhsm_options: CloudHsmOptions,
    /// The client library whose rules apply. Unlike the other fields, it can differ for each request.
    pub library: Library,
}

/// One of AWS's client libraries. Each exposes different mechanisms of the same HSMs, so the `cloudhsm`
/// profile has separate rules for each library.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Library {
    /// The PKCS#11 library. Its rules also apply to the `strongroom` command and to OpenSSL.
    #[default]
    Pkcs11,
    /// The JCE provider for Java.
    Jce,
    /// The PKCS#11 library with its option for ECDH without a KDF. It needs wire protocol version 14.
    Pkcs11WithPlainEcdh,
    /// The PKCS#11 library with its option for certificate storage. It needs wire protocol version 15.
    Pkcs11WithCertificates,
}

/// The options of a cluster with the `cloudhsm` profile. The default is an `hsm2m.medium` in FIPS mode, with
/// the known behavior of AWS CloudHSM.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CloudHsmOptions {
    /// The type of the HSMs.
    pub hsm: HsmType,
    /// Whether the cluster is in FIPS mode.
    pub mode: Mode,
    /// The quirks that are on.
    pub quirks: Quirks,
}

/// The type of a cluster's HSMs
/// (`HsmType` in <https://docs.aws.amazon.com/goto/WebAPI/cloudhsmv2-2017-04-28/Cluster>).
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

impl ProfileSettings {
    /// Returns the settings of a profile with its default options.
    pub const fn of(profile: Profile) -> Self {
        Self::new(profile, CloudHsmOptions::of(HsmType::Hsm2m, Mode::Fips))
    }

    /// Returns the settings of a profile with the given options, for the PKCS#11 library.
    pub const fn new(profile: Profile, cloudhsm_options: CloudHsmOptions) -> Self {
        Self { profile, cloudhsm_options, library: Library::Pkcs11 }
    }

    /// Returns whether the profile is `cloudhsm` with this quirk on.
    pub fn has(self, quirk: Quirk) -> bool {
        self.profile == Profile::CloudHsm && self.cloudhsm_options.quirks.has(quirk)
    }

    /// Returns whether the profile is `cloudhsm` in FIPS mode.
    pub fn is_fips(self) -> bool {
        self.profile == Profile::CloudHsm && self.cloudhsm_options.mode == Mode::Fips
    }

    /// Returns whether errors have the return codes of AWS's PKCS#11 library instead of the standard's.
    pub fn has_vendor_codes(self) -> bool {
        self.has(Quirk::VendorCodes) && self.library != Library::Jce
    }

    /// Replaces an error's code with `vendor_code` if [`Self::has_vendor_codes`] is true. The new message
    /// names the original code.
    #[must_use]
    pub fn with_vendor_code(self, error: Error, vendor_code: ReturnCode) -> Error {
        if !self.has_vendor_codes() || error.code == vendor_code {
            return error;
        }

        let message = format!("{} (`--quirk vendor-codes=off` makes it {})", error.message, error.code);
        Error::new(vendor_code, message.trim_start())
    }

    /// Returns the ID of the slot at position `index` in the client's configuration.
    pub fn slot_id(self, index: usize) -> u64 {
        // AWS's slot IDs don't fit into the 32-bit `CK_ULONG` of Windows, so there the IDs start at 0.
        let has_vendor_ids = self.has(Quirk::VendorSlotIds) && size_of::<c_ulong>() == size_of::<u64>();
        let first_id = if has_vendor_ids { FIRST_CLOUDHSM_SLOT } else { 0 };
        first_id + index as u64
    }

    /// Returns whether the profile is `strict`.
    pub fn is_strict(self) -> bool {
        self.profile == Profile::Strict
    }
}

/// Returns a short alias for one of AWS's slot IDs, so that it fits into Java's `int`. The module accepts the
/// alias in place of the ID. Other IDs are returned unchanged.
pub fn slot_alias(id: u64) -> u64 {
    id.checked_sub(FIRST_CLOUDHSM_SLOT).map_or(id, |index| FIRST_SLOT_ALIAS + index)
}

impl CloudHsmOptions {
    /// Returns the default options for an HSM type and mode. Only `hsm1.medium` is known to require unique
    /// key IDs.
    pub const fn of(hsm: HsmType, mode: Mode) -> Self {
        let has_unique_ids = matches!(hsm, HsmType::Hsm1);
        Self { hsm, mode, quirks: Quirks::DEFAULT.with(Quirk::UniqueIds, has_unique_ids) }
    }

    /// Returns the options after a migration to another HSM type or mode. Quirks that the user has changed
    /// keep their values, and the others get the defaults of the new type.
    #[must_use]
    pub fn moved_to(self, hsm: HsmType, mode: Mode) -> Self {
        let old_defaults = Self::of(self.hsm, self.mode).quirks;

        let mut moved = Self::of(hsm, mode);
        for &quirk in Quirk::ALL {
            if self.quirks.has(quirk) != old_defaults.has(quirk) {
                moved.quirks = moved.quirks.with(quirk, self.quirks.has(quirk));
            }
        }

        moved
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
            _ => Err(Error::bad_argument(format!(
                "unknown HSM type {text:?}: use hsm1.medium or hsm2m.medium"
            ))),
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
            _ => Err(Error::bad_argument(format!("unknown mode {text:?}: use FIPS or NON_FIPS"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quirks_apply_only_under_cloudhsm() {
        assert!(!ProfileSettings::of(Profile::Standard).has(Quirk::VendorTemplates));
        assert!(ProfileSettings::of(Profile::CloudHsm).has(Quirk::VendorTemplates));
    }

    #[test]
    fn only_the_pkcs11_library_gets_the_vendors_code() {
        let code = |settings: ProfileSettings| {
            settings.with_vendor_code(ReturnCode::KEY_SIZE_RANGE.into(), ReturnCode::FUNCTION_FAILED).code
        };
        let cloudhsm = ProfileSettings::of(Profile::CloudHsm);
        assert_eq!(code(cloudhsm), ReturnCode::FUNCTION_FAILED);
        assert_eq!(code(ProfileSettings { library: Library::Jce, ..cloudhsm }), ReturnCode::KEY_SIZE_RANGE);
        assert_eq!(code(ProfileSettings::of(Profile::Strict)), ReturnCode::KEY_SIZE_RANGE);
    }

    #[test]
    fn move_keeps_only_the_chosen_quirks() {
        let mut old = CloudHsmOptions::of(HsmType::Hsm1, Mode::Fips);
        old.quirks = old.quirks.with(Quirk::ZeroIv, false);

        let moved = old.moved_to(HsmType::Hsm2m, Mode::Fips);

        assert_eq!(moved.quirks, Quirks::DEFAULT.with(Quirk::ZeroIv, false));
        assert_eq!(moved.moved_to(HsmType::Hsm1, Mode::Fips), old);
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
