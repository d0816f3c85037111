//! The positions of the pointers in each mechanism's parameter structure. Without this table, the fuzzer
//! would put random numbers where the module expects pointers.

use cryptoki_sys::*;
use strongroom_model::MechanismType;

/// One 64-bit word of a structure. A pointer and its length form a pair, whose second word is always
/// `Length`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Field {
    /// Any number.
    Number,
    /// A pointer to bytes, which is followed by their length.
    Pointer,
    /// A length, which is followed by the pointer to the bytes.
    LengthFirst,
    /// The second word of a pair, whose value is generated together with the first word.
    Length,
    /// A pointer to an output buffer.
    Output,
    /// A pointer to a structure with this layout.
    Structure(&'static [Field]),
    /// The number of structures with this layout, which is followed by a pointer to them.
    Array(&'static [Field]),
    /// A pointer to attributes, which is followed by their number.
    Template,
}

/// The words of a structure, in order.
pub(super) type Layout = &'static [Field];

use Field::{Array, Length, LengthFirst, Number, Output, Pointer, Structure, Template};

/// The per-message structures of AES-GCM, AES-CCM and ChaCha20-Poly1305.
pub(super) const MESSAGE: &[Layout] = &[
    &[Pointer, Length, Number, Number, Output, Number],
    &[Number, Pointer, Length, Number, Number, Output, Number],
    &[Pointer, Length, Output],
];

/// `CK_GCM_WRAP_PARAMS`.
pub(super) const GCM_WRAP: Layout = &[Pointer, Length, Number, Number, Pointer, Length, Number];
/// `CK_CCM_WRAP_PARAMS`.
pub(super) const CCM_WRAP: Layout = &[Number, Pointer, Length, Number, Number, Pointer, Length, Number];

// Constants for the vendor mechanisms, so that they can be used as patterns.
const CLOUDHSM_AES_GCM: u64 = MechanismType::CLOUDHSM_AES_GCM.0;
const CLOUDHSM_KDF: u64 = MechanismType::CLOUDHSM_SP800_108_COUNTER_KDF.0;
const EXTERNAL_MU: u64 = MechanismType::STRONGROOM_ML_DSA_EXTERNAL_MU.0;

/// `CK_PRF_DATA_PARAM`.
const PRF_DATA: Layout = &[Number, Pointer, Length];
/// `CK_DERIVED_KEY`.
const DERIVED_KEY: Layout = &[Template, Length, Output];
/// `CK_RSA_PKCS_OAEP_PARAMS`.
const OAEP: Layout = &[Number, Number, Number, Pointer, Length];
/// `CK_SSL3_KEY_MAT_OUT`.
const KEY_MATERIAL: Layout = &[Number, Number, Number, Number, Output, Output];

/// Returns the layouts of the structures that a mechanism accepts. The result is empty if the mechanism's
/// parameter is plain bytes, or if it has no parameter.
pub(super) fn for_mechanism(kind: CK_MECHANISM_TYPE) -> &'static [Layout] {
    match kind {
        CKM_AES_CTR => &[&[Number, Number, Number]],
        CKM_AES_GCM | CKM_AES_GMAC | CLOUDHSM_AES_GCM => &[
            &[Pointer, Length, Number, Pointer, Length, Number],
            &[Pointer, Length, Pointer, Length, Number],
        ],
        CKM_AES_CCM => &[&[Number, Pointer, Length, Pointer, Length, Number]],
        CKM_CHACHA20_POLY1305 | CKM_SALSA20_POLY1305 => &[&[Pointer, Length, Pointer, Length]],
        // The counter and the nonce have their lengths in bits, so they can't be pairs of a pointer and a
        // length.
        CKM_CHACHA20 => &[&[Output, Number, Output, Number]],
        CKM_RSA_PKCS_PSS
        | CKM_SHA1_RSA_PKCS_PSS
        | CKM_SHA224_RSA_PKCS_PSS
        | CKM_SHA256_RSA_PKCS_PSS
        | CKM_SHA384_RSA_PKCS_PSS
        | CKM_SHA512_RSA_PKCS_PSS
        | CKM_SHA3_224_RSA_PKCS_PSS
        | CKM_SHA3_256_RSA_PKCS_PSS
        | CKM_SHA3_384_RSA_PKCS_PSS
        | CKM_SHA3_512_RSA_PKCS_PSS => &[&[Number, Number, Number]],
        CKM_RSA_PKCS_OAEP => &[OAEP],
        CKM_RSA_AES_KEY_WRAP => &[&[Number, Structure(OAEP)]],
        CKM_ECDH_AES_KEY_WRAP | CKM_ECDH_X_AES_KEY_WRAP | CKM_ECDH_COF_AES_KEY_WRAP => {
            &[&[Number, Number, LengthFirst, Length]]
        }
        CKM_ECDH1_DERIVE | CKM_ECDH1_COFACTOR_DERIVE | CKM_X9_42_DH_DERIVE => {
            &[&[Number, LengthFirst, Length, LengthFirst, Length]]
        }
        CKM_EDDSA => &[&[Number, LengthFirst, Length]],
        CKM_ML_DSA
        | EXTERNAL_MU
        | CKM_HASH_ML_DSA_SHA224
        | CKM_HASH_ML_DSA_SHA256
        | CKM_HASH_ML_DSA_SHA384
        | CKM_HASH_ML_DSA_SHA512
        | CKM_HASH_ML_DSA_SHA3_224
        | CKM_HASH_ML_DSA_SHA3_256
        | CKM_HASH_ML_DSA_SHA3_384
        | CKM_HASH_ML_DSA_SHA3_512
        | CKM_HASH_ML_DSA_SHAKE128
        | CKM_HASH_ML_DSA_SHAKE256
        | CKM_SLH_DSA
        | CKM_HASH_SLH_DSA_SHA224
        | CKM_HASH_SLH_DSA_SHA256
        | CKM_HASH_SLH_DSA_SHA384
        | CKM_HASH_SLH_DSA_SHA512
        | CKM_HASH_SLH_DSA_SHA3_224
        | CKM_HASH_SLH_DSA_SHA3_256
        | CKM_HASH_SLH_DSA_SHA3_384
        | CKM_HASH_SLH_DSA_SHA3_512
        | CKM_HASH_SLH_DSA_SHAKE128
        | CKM_HASH_SLH_DSA_SHAKE256 => &[&[Number, Pointer, Length]],
        CKM_HASH_ML_DSA | CKM_HASH_SLH_DSA => &[&[Number, Pointer, Length, Number]],
        _ => for_derivation(kind),
    }
}

fn for_derivation(kind: CK_MECHANISM_TYPE) -> &'static [Layout] {
    match kind {
        CKM_SP800_108_COUNTER_KDF | CKM_SP800_108_DOUBLE_PIPELINE_KDF => {
            &[&[Number, Array(PRF_DATA), Length, Array(DERIVED_KEY), Length]]
        }
        CKM_SP800_108_FEEDBACK_KDF => {
            &[&[Number, Array(PRF_DATA), Length, LengthFirst, Length, Array(DERIVED_KEY), Length]]
        }
        CLOUDHSM_KDF => &[&[Number, Array(PRF_DATA), Length]],
        CKM_HKDF_DERIVE | CKM_HKDF_DATA => {
            &[&[Number, Number, Number, Pointer, Length, Number, Pointer, Length]]
        }
        CKM_DSA_PROBABILISTIC_PARAMETER_GEN => &[&[Number, Output, Number, Number]],
        CKM_PKCS5_PBKD2 => &[&[Number, Pointer, Length, Number, Number, Pointer, Length, Pointer, Length]],
        CKM_PBE_SHA1_DES3_EDE_CBC | CKM_PBE_SHA1_DES2_EDE_CBC | CKM_PBA_SHA1_WITH_SHA1_HMAC => {
            &[&[Output, Pointer, Length, Pointer, Length, Number]]
        }
        CKM_CONCATENATE_BASE_AND_DATA
        | CKM_CONCATENATE_DATA_AND_BASE
        | CKM_XOR_BASE_AND_DATA
        | CKM_AES_ECB_ENCRYPT_DATA
        | CKM_DES_ECB_ENCRYPT_DATA
        | CKM_DES3_ECB_ENCRYPT_DATA => &[&[Pointer, Length]],
        CKM_AES_CBC_ENCRYPT_DATA => &[&[Number, Number, Pointer, Length]],
        CKM_DES_CBC_ENCRYPT_DATA | CKM_DES3_CBC_ENCRYPT_DATA => &[&[Number, Pointer, Length]],
        CKM_SSL3_MASTER_KEY_DERIVE
        | CKM_SSL3_MASTER_KEY_DERIVE_DH
        | CKM_TLS_MASTER_KEY_DERIVE
        | CKM_TLS_MASTER_KEY_DERIVE_DH => &[&[Pointer, Length, Pointer, Length, Output]],
        CKM_TLS12_MASTER_KEY_DERIVE | CKM_TLS12_MASTER_KEY_DERIVE_DH => {
            &[&[Pointer, Length, Pointer, Length, Output, Number]]
        }
        CKM_TLS12_EXTENDED_MASTER_KEY_DERIVE | CKM_TLS12_EXTENDED_MASTER_KEY_DERIVE_DH => {
            &[&[Number, Pointer, Length, Output]]
        }
        CKM_SSL3_KEY_AND_MAC_DERIVE | CKM_TLS_KEY_AND_MAC_DERIVE => {
            &[&[Number, Number, Number, Number, Pointer, Length, Pointer, Length, Structure(KEY_MATERIAL)]]
        }
        CKM_TLS12_KEY_AND_MAC_DERIVE | CKM_TLS12_KEY_SAFE_DERIVE => &[&[
            Number,
            Number,
            Number,
            Number,
            Pointer,
            Length,
            Pointer,
            Length,
            Structure(KEY_MATERIAL),
            Number,
        ]],
        CKM_TLS_PRF => &[&[Pointer, Length, Pointer, Length, Output, Structure(&[Number])]],
        CKM_TLS_MAC | CKM_TLS12_MAC => &[&[Number, Number, Number]],
        CKM_TLS_KDF | CKM_TLS12_KDF => {
            &[&[Number, Pointer, Length, Pointer, Length, Pointer, Length, Pointer, Length]]
        }
        CKM_IKE2_PRF_PLUS_DERIVE => &[&[Number, Number, Number, Pointer, Length]],
        CKM_IKE_PRF_DERIVE => &[&[Number, Number, Pointer, Length, Pointer, Length, Number]],
        CKM_IKE1_PRF_DERIVE => &[&[Number, Number, Number, Number, Pointer, Length, Pointer, Length, Number]],
        CKM_IKE1_EXTENDED_DERIVE => &[&[Number, Number, Number, Pointer, Length]],
        _ => &[],
    }
}
