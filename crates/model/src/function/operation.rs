//! The uses of mechanisms.

use std::fmt;

use crate::Purposes;

macro_rules! operations {
    ($($variant:ident = $name:literal, $flag:ident;)*) => {
        /// A use of a mechanism.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Operation {
            $(#[doc = concat!("`", $name, "`.")] $variant,)*
        }

        impl Operation {
            /// All operations.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns its flag in `CK_MECHANISM_INFO`.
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
    /// Returns the operation with this name, as a twin's file has it.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|operation| operation.name() == name)
    }

    /// Reports whether it needs a key that exists already.
    pub const fn uses_key(self) -> bool {
        !matches!(self, Self::Digest | Self::Generate | Self::GeneratePair)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
