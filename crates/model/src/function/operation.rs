//! The cryptographic operations for which a mechanism can be used.

use std::fmt;

use crate::Purposes;

/// Defines [`Operation`] from rows of the form `Variant = "name", FLAG;`.
macro_rules! operations {
    ($($variant:ident = $name:literal, $flag:ident;)*) => {
        /// A cryptographic operation for which a mechanism can be used.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Operation {
            $(#[doc = concat!("`", $name, "`.")] $variant,)*
        }

        impl Operation {
            /// All operations.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the `CKF_*` flag by which `CK_MECHANISM_INFO` advertises the operation.
            pub const fn flag(self) -> u64 {
                match self { $(Self::$variant => Purposes::$flag,)* }
            }

            const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }
        }
    };
}

operations! {
    Digest = "digest", DIGEST;
    Sign = "sign", SIGN;
    Verify = "verify", VERIFY;
    SignRecover = "sign-recover", SIGN_RECOVER;
    VerifyRecover = "verify-recover", VERIFY_RECOVER;
    Encrypt = "encrypt", ENCRYPT;
    Decrypt = "decrypt", DECRYPT;
    Wrap = "wrap", WRAP;
    Unwrap = "unwrap", UNWRAP;
    Derive = "derive", DERIVE;
    Encapsulate = "encapsulate", ENCAPSULATE;
    Decapsulate = "decapsulate", DECAPSULATE;
    Generate = "generate", GENERATE;
    GeneratePair = "generate-pair", GENERATE_PAIR;
}

impl Operation {
    /// Parses an operation's name, such as `sign-recover`, in the form that [`fmt::Display`] writes.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|operation| operation.name() == name)
    }

    /// Returns whether the operation needs an existing key.
    pub const fn uses_key(self) -> bool {
        !matches!(self, Self::Digest | Self::Generate | Self::GeneratePair)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
