/*
 * Strongroom's definitions of the names that programs for AWS CloudHSM use. This is not AWS's header.
 *
 * Include it after a PKCS#11 header. A number that is marked GUESS works with Strongroom, but may be wrong
 * for a real HSM. So compile your program again with AWS's own header before it runs there.
 */

#ifndef STRONGROOM_CLOUDHSM_VENDOR_DEFS_H
#define STRONGROOM_CLOUDHSM_VENDOR_DEFS_H

/* Encryption. The HSM generates the IV, and puts it before the ciphertext. */
#define CKM_CLOUDHSM_AES_GCM 0x80001087UL

/* Key wrapping: RFC 3394 without padding, RFC 3394 after PKCS #5 padding, and RFC 5649. */
#define CKM_CLOUDHSM_AES_KEY_WRAP_NO_PAD 0x80002109UL
#define CKM_CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD 0x8000210aUL
#define CKM_CLOUDHSM_AES_KEY_WRAP_ZERO_PAD 0x8000216fUL

/* Ed25519 without a parameter, and Ed25519ph with one. A header that has CKM_EDDSA defines the structure. */
#define CKM_CLOUDHSM_EDDSA 0x80001057UL

#ifndef CKM_EDDSA
typedef struct CK_EDDSA_PARAMS {
    CK_BBOOL phFlag;
    CK_ULONG ulContextDataLen;
    CK_BYTE_PTR pContextData;
} CK_EDDSA_PARAMS, *CK_EDDSA_PARAMS_PTR;
#endif

/* ML-DSA. Real clusters list both numbers for signatures, but it's unknown which has which name. */
#define CKM_CLOUDHSM_ML_DSA_KEY_PAIR_GEN 0x8000001cUL
#define CKM_CLOUDHSM_ML_DSA 0x8000001dUL /* GUESS */
#define CKM_CLOUDHSM_EXT_MU_ML_DSA 0x8000001eUL /* GUESS */

/* The size of an ML-DSA key. AWS's numbers aren't public, so these are those of PKCS#11 3.2. */
typedef CK_ULONG CK_CLOUDHSM_ML_DSA_PARAMETER_SET_TYPE;
#define CKA_CLOUDHSM_PARAMETER_SET 0x61dUL /* GUESS */
#define CKP_CLOUDHSM_ML_DSA_44 0x1UL /* GUESS */
#define CKP_CLOUDHSM_ML_DSA_65 0x2UL /* GUESS */
#define CKP_CLOUDHSM_ML_DSA_87 0x3UL /* GUESS */

/* ECDH with the KDF of ANSI X9.63. AWS's numbers aren't public, so these are the standard's CKD_SHA*_KDF. */
#define CKD_CLOUDHSM_X963_SHA1_KDF 0x2UL /* GUESS */
#define CKD_CLOUDHSM_X963_SHA224_KDF 0x5UL /* GUESS */
#define CKD_CLOUDHSM_X963_SHA256_KDF 0x6UL /* GUESS */
#define CKD_CLOUDHSM_X963_SHA384_KDF 0x7UL /* GUESS */
#define CKD_CLOUDHSM_X963_SHA512_KDF 0x8UL /* GUESS */

/*
 * The KDF of NIST SP 800-108 in counter mode.
 *
 * PKCS#11 3.0 gives the same names to other numbers and structures. With such a header, use the standard's
 * CKM_SP800_108_COUNTER_KDF, or include a header of version 2.40 for the definitions below.
 */
#define CKM_CLOUDHSM_SP800_108_COUNTER_KDF 0x80000001UL

#ifndef CK_SP800_108_ITERATION_VARIABLE

#ifndef CKM_SP800_108_COUNTER_KDF
#define CKM_SP800_108_COUNTER_KDF CKM_CLOUDHSM_SP800_108_COUNTER_KDF
#endif

/* Input fields that the KDF concatenates in the given order. */
#define CK_SP800_108_ITERATION_VARIABLE 0x1UL
#define CK_SP800_108_DKM_LENGTH 0x2UL
#define CK_SP800_108_BYTE_ARRAY 0x3UL
#define SP800_108_BYTE_ARRAY 0x8UL

/* Input fields that the KDF arranges as counter, label, zero byte, context and length. */
#define SP800_108_COUNTER_FORMAT 0x4UL
#define SP800_108_PRF_LABEL 0x5UL
#define SP800_108_PRF_CONTEXT 0x6UL
#define SP800_108_DKM_FORMAT 0x7UL

/* What the length field counts. Only the first is accepted. */
#define SP800_108_DKM_LENGTH_SUM_OF_KEYS 0x1UL
#define SP800_108_DKM_LENGTH_SUM_OF_SEGMENTS 0x2UL

typedef CK_MECHANISM_TYPE CK_PRF_TYPE;
typedef CK_ULONG CK_PRF_DATA_TYPE;

typedef struct CK_SP800_108_COUNTER_FORMAT {
    CK_ULONG ulWidthInBits; /* 16 or 32 */
} CK_SP800_108_COUNTER_FORMAT, *CK_SP800_108_COUNTER_FORMAT_PTR;

typedef struct CK_SP800_108_DKM_LENGTH_FORMAT {
    CK_ULONG dkmLengthMethod;
    CK_ULONG ulWidthInBits; /* 8, 16, 32 or 64 */
} CK_SP800_108_DKM_LENGTH_FORMAT, *CK_SP800_108_DKM_LENGTH_FORMAT_PTR;

typedef struct CK_PRF_DATA_PARAM {
    CK_PRF_DATA_TYPE type;
    CK_VOID_PTR pValue;
    CK_ULONG ulValueLen;
} CK_PRF_DATA_PARAM, *CK_PRF_DATA_PARAM_PTR;

typedef struct CK_SP800_108_KDF_PARAMS {
    CK_PRF_TYPE prftype; /* an HMAC or CMAC mechanism */
    CK_ULONG ulNumberOfDataParams;
    CK_PRF_DATA_PARAM_PTR pDataParams;
} CK_SP800_108_KDF_PARAMS, *CK_SP800_108_KDF_PARAMS_PTR;

#endif /* CK_SP800_108_ITERATION_VARIABLE */

#endif /* STRONGROOM_CLOUDHSM_VENDOR_DEFS_H */
