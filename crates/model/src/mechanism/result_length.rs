//! The rules for the lengths of signatures, MACs and ciphertexts. All lengths are in bytes.

use super::algorithm_sizes::AES_BLOCK;
use super::{Hash, MechanismSpec, Params, Tls};

/// How the length of an algorithm's result follows from key, parameters and data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultLength {
    /// A signature as long as the RSA modulus.
    Modulus,
    /// A signature of two numbers, each as long as the curve's order.
    TwiceOrder,
    /// A signature of two numbers, each as long as the subprime.
    TwiceSubprime,
    /// A signature of a point and a scalar, each with the curve's bits and one more (RFC 8032).
    PointAndScalar,
    /// A signature with the length of the key's parameter set. The first length is that of set 1.
    OfSet(&'static [usize]),
    /// A signature whose length doesn't follow from the size of the key.
    Variable,

    /// A MAC of this length.
    Mac(usize),
    /// A MAC whose length the caller chooses, up to this one.
    MacUpTo(usize),
    /// A MAC as long as the mechanism's hash.
    MacOfHash,
    /// A MAC whose length the caller chooses, up to that of the mechanism's hash.
    MacUpToHash,
    /// A MAC as long as the tag in the parameters of GCM.
    Gmac,
    /// A MAC with the length in the parameters of TLS.
    TlsFinished,

    /// A signature or ciphertext as long as the RSA modulus.
    RsaBlock {
        /// The shortest padding: the data must be so much shorter than the modulus.
        overhead: usize,
    },
    /// A ciphertext as long as the RSA modulus. The hash in the parameters determines the padding.
    RsaOaep,
    /// A ciphertext as long as the data, which must fill blocks of this size.
    Blocks(usize),
    /// A ciphertext with PKCS#7 padding to blocks of this size.
    Padded(usize),
    /// A ciphertext as long as the data.
    Bytes,
    /// A ciphertext as long as the data, which the counter in the parameters of AES-CTR limits.
    Ctr,
    /// A ciphertext as long as the data, which the counter in the parameters of ChaCha20 limits.
    ChaCha20,
    /// A ciphertext as long as the data, which has at least one block of AES.
    Stealing {
        /// The cipher keeps at least so many bytes until more data comes.
        held: usize,
    },
    /// A ciphertext and the tag in the parameters of GCM.
    Gcm,
    /// A ciphertext and the MAC in the parameters of CCM, which also have the length of the data.
    Ccm,
    /// A ciphertext and a tag. All output comes after the last part.
    Sealed {
        /// The length of the tag.
        tag: usize,
    },
    /// A ciphertext of RFC 3394.
    KeyWrap,
    /// A ciphertext of RFC 3394, after PKCS#7 padding.
    KeyWrapPkcs7,
    /// A ciphertext of RFC 5649.
    KeyWrapPad,
}

impl MechanismSpec {
    /// Returns the length of a MAC, or `None` for other mechanisms. If the parameters select the length and are missing, returns
    /// the longest.
    pub fn mac_len(&self, params: &Params) -> Option<usize> {
        match (self.algorithm.result_length(), params) {
            (_, Params::MacLen(len))
            | (Some(ResultLength::TlsFinished), Params::Tls(Tls::Finished { len, .. })) => {
                usize::try_from(*len).ok()
            }
            (Some(ResultLength::Mac(len) | ResultLength::MacUpTo(len)), _) => Some(len),
            (Some(ResultLength::MacOfHash | ResultLength::MacUpToHash), _) => self.hash.map(Hash::len),
            (Some(ResultLength::Gmac), Params::Gcm { tag_bits, .. }) => Some(usize::from(*tag_bits) / 8),
            (Some(ResultLength::Gmac), _) => Some(AES_BLOCK),
            _ => None,
        }
    }

    /// Returns whether the caller chooses the length of the MAC, by `CK_MAC_GENERAL_PARAMS`.
    pub fn takes_mac_len(&self) -> bool {
        matches!(self.algorithm.result_length(), Some(ResultLength::MacUpTo(_) | ResultLength::MacUpToHash))
    }
}
