//! The rules for the lengths of signatures, MACs and ciphertexts. All lengths are in bytes.

use super::algorithm_sizes::AES_BLOCK;
use super::{Hash, MechanismSpec, Params, Tls};

/// How the length of an algorithm's output follows from the key, the parameters and the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultLength {
    /// A signature as long as the RSA modulus.
    Modulus,
    /// A signature of two numbers, each as long as the curve's order.
    TwiceOrder,
    /// A signature of two numbers, each as long as the subprime.
    TwiceSubprime,
    /// An EdDSA signature: a point and a scalar, each one bit longer than the curve's size (RFC 8032).
    PointAndScalar,
    /// A signature whose length depends on the key's parameter set. The slice has the length for each set,
    /// starting with set 1.
    OfSet(&'static [usize]),
    /// A signature whose length doesn't follow from the size of the key.
    Variable,

    /// A MAC of this length.
    Mac(usize),
    /// A MAC whose length the caller chooses, up to this maximum.
    MacUpTo(usize),
    /// A MAC as long as the mechanism's hash.
    MacOfHash,
    /// A MAC whose length the caller chooses, up to the length of the mechanism's hash.
    MacUpToHash,
    /// A MAC with the tag length from the GCM parameters.
    Gmac,
    /// A MAC with the length from the TLS parameters.
    TlsFinished,

    /// A signature or ciphertext as long as the RSA modulus.
    RsaBlock {
        /// The minimum length of the padding. The data must be shorter than the modulus by at least this
        /// amount.
        overhead: usize,
    },
    /// A ciphertext as long as the RSA modulus. The hash in the parameters determines the padding.
    RsaOaep,
    /// A ciphertext as long as the data, whose length must be a multiple of this block size.
    Blocks(usize),
    /// A ciphertext with PKCS#7 padding to blocks of this size.
    Padded(usize),
    /// A ciphertext as long as the data, which can have any length.
    Bytes,
    /// A ciphertext as long as the data. The size of AES-CTR's counter limits the length.
    Ctr,
    /// A ciphertext as long as the data. The size of ChaCha20's counter limits the length.
    ChaCha20,
    /// A ciphertext as long as the data, which must fill at least one AES block (ciphertext stealing).
    Stealing {
        /// The minimum number of bytes that a multi-part operation holds back until more data arrives.
        held: usize,
    },
    /// A ciphertext followed by a tag, whose length is in the GCM parameters.
    Gcm,
    /// A ciphertext followed by a MAC. The CCM parameters state both lengths.
    Ccm,
    /// A ciphertext followed by a fixed-length tag. A multi-part operation returns all output at its end.
    Sealed {
        /// The length of the tag.
        tag: usize,
    },
    /// The output of AES key wrap (RFC 3394).
    KeyWrap,
    /// The output of AES key wrap (RFC 3394) for data with PKCS#7 padding.
    KeyWrapPkcs7,
    /// The output of AES key wrap with padding (RFC 5649).
    KeyWrapPad,
}

impl MechanismSpec {
    /// Returns the length of the mechanism's MAC, or `None` if it doesn't produce one. If the caller can
    /// choose the length but `params` has none, the result is the maximum.
    pub fn mac_len(&self, params: &Params) -> Option<usize> {
        if let Params::MacLen(len) = params {
            return usize::try_from(*len).ok();
        }

        match self.algorithm.result_length()? {
            ResultLength::Mac(len) | ResultLength::MacUpTo(len) => Some(len),
            ResultLength::MacOfHash | ResultLength::MacUpToHash => self.hash.map(Hash::len),
            ResultLength::Gmac => match params {
                Params::Gcm { tag_bits, .. } => Some(usize::from(*tag_bits) / 8),
                _ => Some(AES_BLOCK),
            },
            ResultLength::TlsFinished => match params {
                Params::Tls(Tls::Finished { len, .. }) => usize::try_from(*len).ok(),
                _ => None,
            },
            _ => None,
        }
    }

    /// Returns whether the caller chooses the length of the MAC with `CK_MAC_GENERAL_PARAMS`.
    pub fn takes_mac_len(&self) -> bool {
        matches!(self.algorithm.result_length(), Some(ResultLength::MacUpTo(_) | ResultLength::MacUpToHash))
    }
}
