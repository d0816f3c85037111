//! Quirks: the behaviors of AWS CloudHSM that a cluster can turn on or off.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Error, Result, ReturnCode};

/// Defines [`Quirk`] from rows of the form `Variant = "name", default;`.
///
/// A row ends in `permits` if the quirk lifts a rule instead of adding one. Each row's doc comment is also
/// published as the quirk's description in `docs/reference/quirks.md`.
macro_rules! quirks {
    ($($(#[doc = $doc:literal])* $quirk:ident = $name:literal, $default:literal $(, $permits:ident)?;)*) => {
        /// A behavior of AWS CloudHSM that can be turned on and off, because it isn't known exactly or
        /// because it hinders clients that were written for other HSMs.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Quirk {
            $($(#[doc = $doc])* $quirk,)*
        }

        impl Quirk {
            /// All quirks.
            pub const ALL: &'static [Self] = &[$(Self::$quirk,)*];

            /// Returns the quirk's name, such as `vendor-templates`. This is the word that `--quirk` takes.
            pub const fn word(self) -> &'static str {
                match self { $(Self::$quirk => $name,)* }
            }

            /// Returns whether the quirk is on by default.
            pub const fn is_default(self) -> bool {
                match self { $(Self::$quirk => $default,)* }
            }

            /// Returns whether turning the quirk on lifts a rule. All other quirks add a rule.
            const fn permits(self) -> bool {
                // `stringify!` yields "permits" if the row ends in that word, and otherwise an empty string.
                match self { $(Self::$quirk => !stringify!($($permits)?).is_empty(),)* }
            }

            /// Returns the quirk's description for the documentation, which is the text of its doc comment.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$quirk => concat!($($doc),*),)* }
            }
        }

        impl Quirks {
            /// The quirks that are on by default.
            pub const DEFAULT: Self = Self(0)$(.with(Quirk::$quirk, $default))*;
        }
    };
}

// Add new quirks at the end, because version 13 of the wire protocol identifies the first 32 by their
// positions. A new quirk is off in existing clusters.
quirks! {
    /// Attribute templates must follow AWS's tables of allowed, required and default attributes.
    VendorTemplates = "vendor-templates", true;
    /// PKCS#11 functions that AWS's library doesn't implement return `CKR_FUNCTION_NOT_SUPPORTED`.
    MissingFunctions = "missing-functions", true;
    /// Opening a read-only session fails with `CKR_FUNCTION_FAILED`, as it did before Client SDK 5.5.
    NoReadOnlySessions = "no-read-only-sessions", false;
    /// Only CloudHSM's key types and sizes are allowed.
    VendorSizes = "vendor-sizes", true;
    /// A call that uses a key accepts at most about 16 kB of data. The exact limit depends on the mechanism.
    DataLimits = "data-limits", true;
    /// ECDH requires an X9.63 key derivation function and rejects `CKD_NULL`, unless the client's setting
    /// `ecdh_without_kdf` is on.
    KdfRequired = "kdf-required", true;
    /// RSA-OAEP and its mask generation function (MGF1) must use the same hash.
    OaepSameHash = "oaep-same-hash", true;
    /// Derived keys have `CKA_LOCAL` set to true, as generated keys do.
    DerivedIsLocal = "derived-is-local", true;
    /// All clients can store certificates, even if their setting `certificate_storage` is off.
    CertificateStorage = "certificate-storage", false, permits;
    /// Client SDK 3's wrapping mechanisms, `CKM_AES_KEY_WRAP` and `CKM_AES_KEY_WRAP_PAD`, are allowed.
    Sdk3Wraps = "sdk3-wraps", false, permits;
    /// Two keys can't have the same `CKA_ID`, unless they form a key pair or the ID is empty. This quirk is
    /// on by default for `hsm1.medium`.
    UniqueIds = "unique-ids", false;
    /// When AES-GCM encrypts or wraps, the HSM generates the IV, and the operation must be single-part.
    DrawnIv = "drawn-iv", true;
    /// `CKM_ECDSA`, `CKM_RSA_PKCS`, `CKM_RSA_PKCS_PSS` and pure `CKM_CLOUDHSM_EDDSA` work only in single-part
    /// operations.
    OnePart = "one-part", true;
    /// The library, slot and token report AWS's names, versions and flags. The token of the cluster `default`
    /// has the label `hsm1`.
    VendorIdentity = "vendor-identity", true;
    /// Slot IDs begin at `0x2000000000000001` instead of 0, except on Windows.
    VendorSlotIds = "vendor-slot-ids", true;
    /// `C_Initialize` fails with `CKR_GENERAL_ERROR` if no node can be reached.
    ConnectAtInitialize = "connect-at-initialize", true;
    /// `C_GetMechanismList` returns AWS's list, which includes some mechanisms that don't work, and omits
    /// some that do.
    VendorMechanismList = "vendor-mechanism-list", true;
    /// Rejected calls return the same error codes as AWS's library, instead of the codes that the standard
    /// specifies.
    VendorCodes = "vendor-codes", true;
    /// Ed25519 keys have the key type `CKK_EC`, and sign only with `CKM_CLOUDHSM_EDDSA`. Only the Java
    /// provider can import them, and only outside FIPS mode.
    VendorEddsa = "vendor-eddsa", true;
    /// In FIPS mode, ECDSA doesn't sign with a hash that is weaker than the key, and a generated secret must
    /// be at least 14 bytes long.
    FipsStrength = "fips-strength", true;
    /// `CKA_SENSITIVE` must be true for generated RSA and EC private keys, and for derived keys.
    SensitiveKeys = "sensitive-keys", true;
    /// `CKA_EXTRACTABLE` must be true for a key that ECDH derives without a key derivation function.
    ExtractableEcdh = "extractable-ecdh", true;
    /// A label can be at most 127 characters long.
    ShortLabels = "short-labels", true;
    /// When the HSM generates the IV for AES-GCM, the IV buffer that the application passes must contain only
    /// zeros.
    ZeroIv = "zero-iv", true;
    /// `CK_GCM_PARAMS` must include the member `ulIvBits`, and OAEP's `pSourceData` must be NULL.
    ExactParameters = "exact-parameters", true;
    /// A read-only session can't create any objects, not even session objects.
    ReadOnlyCreatesNothing = "read-only-creates-nothing", true;
    /// `C_OpenSession` accepts a callback, although AWS's library rejects callbacks.
    SessionCallbacks = "session-callbacks", false, permits;
    /// A token key has a different handle in each process.
    PerProcessHandles = "per-process-handles", true;
    /// If too few nodes have a token key, the error comes from `C_SignInit` or another `Init` function,
    /// instead of the operation itself. This check costs one extra request.
    ValidateKeyAtInit = "validate-key-at-init", true;
    /// Commands reject the input that cloudhsm-cli rejects. They also match its key lengths, check values,
    /// pagination and FIPS state in their output.
    VendorCli = "vendor-cli", true;
    /// The Java provider throws AWS's own exceptions instead of those that the JCA specifies. `getIV()`
    /// returns zeros until the HSM has generated the GCM IV.
    VendorExceptions = "vendor-exceptions", true;
    /// Every crypto user can find the public keys and certificates of all other users.
    PublicObjects = "public-objects", true, permits;
    /// A key can be shared with at most seven users, and those users can't derive keys from it. If
    /// `vendor-cli` is also on, they see AWS's error message when they attempt an operation that only the
    /// owner can perform.
    SharingLimits = "sharing-limits", true;
    /// The rule of `sensitive-keys` also applies to generated, imported and unwrapped secret keys.
    SensitiveSecrets = "sensitive-secrets", true;
    /// `CKA_DERIVE` can't be true for a public key.
    NoPublicDerive = "no-public-derive", true;
    /// Contrary to AWS's tables, a private EC key has the attribute `CKA_EC_POINT`, and a public key's
    /// template can set `CKA_EXTRACTABLE` to true.
    ExtraAttributes = "extra-attributes", true, permits;
    /// A new password must be at least 8 characters long, instead of 7.
    LongPasswords = "long-passwords", true;
    /// If `vendor-cli` is also on, commands reject `token=true` in the attributes of a new key.
    NoTokenAttribute = "no-token-attribute", true;
    /// If `vendor-cli` is also on, `key list --verbose` shows only key references and labels to an officer.
    BriefAdminList = "brief-admin-list", true;
    /// The response to `CreateHsm` doesn't include `EniIp` and `EniId`, unless the request specifies the IP
    /// address.
    LateHsmAddress = "late-hsm-address", true;
}

/// A set of quirks.
///
/// Each quirk has one bit. A set bit doesn't mean "on", but "different from `ON_WITHOUT_BITS`", because
/// released libraries decode the set that way. No stored or wire format depends on the width of the integer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Quirks(u64);

/// A setting that turns one quirk on or off, written as `NAME=on` or `NAME=off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct QuirkSwitch(pub Quirk, pub bool);

/// The quirks that are on if all bits of a [`Quirks`] are zero. They were the defaults in Strongroom 0.3.
const ON_WITHOUT_BITS: u64 = Quirks::bit(Quirk::VendorTemplates)
    | Quirks::bit(Quirk::MissingFunctions)
    | Quirks::bit(Quirk::NoReadOnlySessions)
    | Quirks::bit(Quirk::VendorSizes)
    | Quirks::bit(Quirk::DataLimits)
    | Quirks::bit(Quirk::KdfRequired)
    | Quirks::bit(Quirk::OaepSameHash)
    | Quirks::bit(Quirk::DerivedIsLocal)
    | Quirks::bit(Quirk::Sdk3Wraps)
    | Quirks::bit(Quirk::DrawnIv)
    | Quirks::bit(Quirk::OnePart);

impl Quirk {
    /// Returns the error for a call that this quirk's rule rejects. The message says how to disable the rule.
    pub fn refusal(self, code: ReturnCode, reason: impl fmt::Display) -> Error {
        Error::new(code, format!("{reason}; {}", self.hint()))
    }

    /// Returns a hint that names the `--quirk` option that disables this quirk's rule.
    pub fn hint(self) -> String {
        let state = if self.permits() { "on" } else { "off" };
        format!("a cluster with `--quirk {}={state}` doesn't have this rule", self.word())
    }
}

impl Quirks {
    /// Returns the set in which exactly the named quirks are on. Unknown names are ignored.
    pub fn from_words<'a>(names: impl Iterator<Item = &'a str> + Clone) -> Self {
        let mut quirks = Self::DEFAULT;
        for &quirk in Quirk::ALL {
            let is_on = names.clone().any(|name| name == quirk.word());
            quirks = quirks.with(quirk, is_on);
        }
        quirks
    }

    /// Returns the names of the quirks that are on.
    pub fn words(self) -> Vec<&'static str> {
        self.enabled().map(Quirk::word).collect()
    }

    /// Returns whether a quirk is on.
    pub const fn has(self, quirk: Quirk) -> bool {
        (self.0 ^ ON_WITHOUT_BITS) & Self::bit(quirk) != 0
    }

    /// Returns the set with a quirk on or off.
    #[must_use]
    pub const fn with(self, quirk: Quirk, on: bool) -> Self {
        if self.has(quirk) == on { self } else { Self(self.0 ^ Self::bit(quirk)) }
    }

    /// Returns the set after applying the switches in order.
    #[must_use]
    pub fn switched(self, switches: &[QuirkSwitch]) -> Self {
        switches.iter().fold(self, |quirks, &QuirkSwitch(quirk, on)| quirks.with(quirk, on))
    }

    /// Returns the set with only the bits of the first 32 quirks, for released programs that decode only 32
    /// bits.
    #[must_use]
    pub const fn in_32_bits(self) -> Self {
        Self(self.0 & u32::MAX as u64)
    }

    fn enabled(self) -> impl Iterator<Item = Quirk> {
        Quirk::ALL.iter().copied().filter(move |quirk| self.has(*quirk))
    }

    const fn bit(quirk: Quirk) -> u64 {
        1 << quirk as u32
    }
}

impl Default for Quirks {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl fmt::Debug for Quirks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.enabled()).finish()
    }
}

impl FromStr for Quirk {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::ALL.iter().copied().find(|quirk| quirk.word() == text).ok_or_else(|| {
            let names: Vec<_> = Self::ALL.iter().map(|quirk| quirk.word()).collect();
            Error::bad_argument(format!("unknown quirk {text:?}: use one of {}", names.join(", ")))
        })
    }
}

impl FromStr for QuirkSwitch {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let Some((name, state)) = text.split_once('=') else {
            return Err(Error::bad_argument("write a quirk as NAME=on or NAME=off"));
        };
        let is_on = match state {
            "on" => true,
            "off" => false,
            _ => return Err(Error::bad_argument("a quirk is on or off")),
        };

        Ok(Self(name.parse()?, is_on))
    }
}

/// Parses a switch in a configuration file. The error is a fixed message, because errors about configuration
/// files never quote a value.
impl TryFrom<String> for QuirkSwitch {
    type Error = &'static str;

    fn try_from(text: String) -> std::result::Result<Self, Self::Error> {
        text.parse()
            .map_err(|_| "write each quirk as NAME=on or NAME=off, with a name from docs/reference/quirks.md")
    }
}

impl fmt::Display for QuirkSwitch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(quirk, is_on) = *self;
        write!(f, "{}={}", quirk.word(), if is_on { "on" } else { "off" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quirks_are_switched_one_by_one() {
        for &quirk in Quirk::ALL {
            assert_eq!(quirk.word().parse(), Ok(quirk));
            assert_eq!(Quirks::default().has(quirk), quirk.is_default());
            for on in [true, false] {
                let quirks = Quirks::default().with(quirk, on);
                assert_eq!(quirks.has(quirk), on);
                let others = Quirk::ALL.iter().filter(|other| **other != quirk);
                assert!(others.into_iter().all(|other| quirks.has(*other) == other.is_default()));
                assert_eq!(quirks.with(quirk, quirk.is_default()), Quirks::default());
                assert_eq!(Quirks::from_words(quirks.words().into_iter()), quirks);
            }
        }
    }

    #[test]
    fn set_without_bits_has_the_defaults_of_released_libraries() {
        let released = "vendor-templates missing-functions no-read-only-sessions vendor-sizes data-limits \
                        kdf-required oaep-same-hash derived-is-local sdk3-wraps drawn-iv one-part";
        assert_eq!(Quirks(0).words().join(" "), released);
    }
}
