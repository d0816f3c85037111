/* Builds AWS CloudHSM's mechanisms with parameters from the header that `cloudhsm on` installs. */

/* The few types of PKCS#11 2.40 that the header needs. The system's own header may be of version 3. */
typedef unsigned char CK_BBOOL, *CK_BYTE_PTR;
typedef unsigned long CK_ULONG;
typedef CK_ULONG CK_MECHANISM_TYPE;
typedef void *CK_VOID_PTR;
#define CKM_SHA256_HMAC 0x251UL

#include "vendor_defs.h"

static CK_SP800_108_COUNTER_FORMAT counter = {.ulWidthInBits = 16};
static CK_SP800_108_DKM_LENGTH_FORMAT length = {
    .dkmLengthMethod = SP800_108_DKM_LENGTH_SUM_OF_KEYS,
    .ulWidthInBits = 32,
};

static CK_PRF_DATA_PARAM ordered_fields[] = {
    {CK_SP800_108_ITERATION_VARIABLE, &counter, sizeof counter},
    {CK_SP800_108_BYTE_ARRAY, "label", 6},
    {SP800_108_BYTE_ARRAY, "context", 7},
    {CK_SP800_108_DKM_LENGTH, &length, sizeof length},
};
static CK_PRF_DATA_PARAM named_fields[] = {
    {SP800_108_DKM_FORMAT, &length, sizeof length},
    {SP800_108_PRF_CONTEXT, "context", 7},
    {SP800_108_PRF_LABEL, "label", 5},
    {SP800_108_COUNTER_FORMAT, &counter, sizeof counter},
};

static CK_SP800_108_KDF_PARAMS parameters[] = {
    {.prftype = CKM_SHA256_HMAC, .ulNumberOfDataParams = 4, .pDataParams = ordered_fields},
    {.prftype = CKM_SHA256_HMAC, .ulNumberOfDataParams = 4, .pDataParams = named_fields},
};

struct mechanism {
    CK_MECHANISM_TYPE type;
    CK_VOID_PTR parameter;
    CK_ULONG length;
};

/* Both describe the same input: a counter, "label", a zero byte, "context" and the length. */
struct mechanism ordered = {CKM_SP800_108_COUNTER_KDF, &parameters[0], sizeof parameters[0]};
struct mechanism named = {CKM_CLOUDHSM_SP800_108_COUNTER_KDF, &parameters[1], sizeof parameters[1]};

static CK_EDDSA_PARAMS with_hash = {.phFlag = 1, .ulContextDataLen = 0, .pContextData = 0};
struct mechanism ed25519ph = {CKM_CLOUDHSM_EDDSA, &with_hash, sizeof with_hash};
