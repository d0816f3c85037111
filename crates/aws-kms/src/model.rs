//! The members, types and limits of each operation's input, as in the API's published model
//! (<https://github.com/boto/botocore>, botocore/data/kms/2014-11-01/service-2.json).
//!
//! The API server validates each request against these tables before it calls the operation.

use strongroom_aws::{Member, Shape, Text, optional, required, texts};

use crate::keys::specs::{KeyOrigin, KeySpec, KeyUsage};

// The string types. The arguments are the minimum length, the maximum length, a pattern, and a description of
// the pattern for error messages.
texts! {
    KEY_ID = Text::new(1, 2048, None, "");
    ALIAS = Text::new(1, 256, Some("[a-zA-Z0-9:/_-]+"), "letters, digits and the characters : / _ - only");
    STORE_ID = Text::new(1, 64, None, "");
    STORE_NAME = Text::new(1, 256, None, "");
    CLUSTER_ID = Text::new(
        19, 24, Some("cluster-[2-7a-zA-Z]{11,16}"),
        "cluster- and 11 to 16 of the characters 2-7, a-z and A-Z",
    );
    TRUST_ANCHOR = Text::new(1, 5000, None, "");
    STORE_PASSWORD = Text::new(7, 32, None, "").secret();
    XKS_ENDPOINT = Text::new(
        10, 128, Some("https://[a-zA-Z0-9.-]+"),
        "https:// and a host name, without a port",
    );
    XKS_PATH = Text::new(
        10, 128, Some("(/[a-zA-Z0-9/_-]+/kms/xks/v\\d{1,2})|(/kms/xks/v\\d{1,2})"),
        "a path that ends with /kms/xks/v1",
    );
    XKS_SERVICE = Text::new(
        20, 64, Some("(com|eu)\\.amazonaws\\.vpce\\.([a-z]+-){2,3}\\d+\\.vpce-svc-[0-9a-z]+"),
        "the name of a VPC endpoint service",
    );
    XKS_OWNER = Text::new(12, 12, Some("[0-9]{12}"), "an account, twelve digits");
    XKS_ACCESS_KEY = Text::new(20, 30, Some("[A-Z2-7]+"), "letters A-Z and digits 2-7").secret();
    XKS_SECRET_KEY = Text::new(
        43, 64, Some("[a-zA-Z0-9/+=]+"),
        "letters, digits and the characters / + =",
    ).secret();
    XKS_KEY_ID = Text::new(
        1, 128, Some("[a-zA-Z0-9\\-_.]+"),
        "letters, digits and the characters - _ . only",
    );
    PRINCIPAL = Text::new(1, 256, Some("[\\w+=,.@:/-]+"), "the ARN of a user, a role or an account");
    SERVICE_PRINCIPAL = Text::new(
        1, 128, Some("([A-Za-z0-9\\-]+)\\.([A-Za-z0-9\\-]+)(\\.[A-Za-z0-9\\-]+)+"),
        "the name of a service, such as s3.amazonaws.com",
    );
    SOURCE_ARN = Text::new(
        20, 512, Some("arn:aws[a-z0-9-]*:[a-z0-9-]+:[a-z0-9-]*:[0-9]{12}:.+"),
        "an ARN with an account",
    );
    GRANT_TOKEN = Text::new(1, 8192, None, "");
    GRANT_ID = Text::new(1, 128, None, "");
    POLICY = Text::new(1, 131_072, Some("[\\x09\\x0A\\x0D\\x20-\\u{FF}]+"), "a policy in Latin-1 characters");
    POLICY_NAME = Text::new(1, 128, Some("[\\w]+"), "letters, digits and _ only");
    DESCRIPTION = Text::new(0, 8192, None, "");
    TAG_KEY = Text::new(1, 128, None, "");
    TAG_VALUE = Text::new(0, 256, None, "");
    REGION = Text::new(1, 32, Some("([a-z]+-){2,3}\\d+"), "a region, such as us-east-1");
    MARKER = Text::new(1, 1024, Some("[\\x20-\\u{FF}]*"), "the NextMarker of the previous page");
    CONTEXT_STRING = Text::new(0, 8192, None, "");
    MATERIAL_ID = Text::new(64, 64, Some("[a-f0-9]+"), "64 hexadecimal digits in lower case");
    MATERIAL_DESCRIPTION = Text::new(
        0, 256, Some("[a-zA-Z0-9:/_\\s.-]+"),
        "letters, digits, spaces and the characters : / _ . - only",
    );
}

// In the shapes below, the two numbers are a minimum and a maximum: of the value for `Number`, of the length
// for `Bytes`, and of the number of entries for `List`.

/// The maximum number of entries in a list for which the published model has no limit.
const MAX_LIST_ENTRIES: usize = 1000;

const ENCRYPTION_ALGORITHM: Shape =
    Shape::Choice(&["SYMMETRIC_DEFAULT", "RSAES_OAEP_SHA_1", "RSAES_OAEP_SHA_256", "SM2PKE"]);
const SIGNING_ALGORITHM: Shape = Shape::Choice(&[
    "RSASSA_PSS_SHA_256",
    "RSASSA_PSS_SHA_384",
    "RSASSA_PSS_SHA_512",
    "RSASSA_PKCS1_V1_5_SHA_256",
    "RSASSA_PKCS1_V1_5_SHA_384",
    "RSASSA_PKCS1_V1_5_SHA_512",
    "ECDSA_SHA_256",
    "ECDSA_SHA_384",
    "ECDSA_SHA_512",
    "SM2DSA",
    "ML_DSA_SHAKE_256",
    "ED25519_SHA_512",
    "ED25519_PH_SHA_512",
]);
/// The key specs that the model accepts: all that Strongroom supports, followed by SM2. `CreateKey` rejects
/// SM2 later, as unsupported.
const KEY_SPECS: &[&str] = &{
    let mut specs = ["SM2"; KeySpec::TEXTS.len() + 1];
    let mut index = 0;
    while index < KeySpec::TEXTS.len() {
        specs[index] = KeySpec::TEXTS[index];
        index += 1;
    }
    specs
};
const MAC_ALGORITHM: Shape = Shape::Choice(&["HMAC_SHA_224", "HMAC_SHA_256", "HMAC_SHA_384", "HMAC_SHA_512"]);
const MESSAGE_TYPE: Shape = Shape::Choice(&["RAW", "DIGEST", "EXTERNAL_MU", "PRE_HASH"]);
const PAIR_SPEC: Shape = Shape::Choice(&[
    "RSA_2048",
    "RSA_3072",
    "RSA_4096",
    "ECC_NIST_P256",
    "ECC_NIST_P384",
    "ECC_NIST_P521",
    "ECC_SECG_P256K1",
    "SM2",
    "ECC_NIST_EDWARDS25519",
    "ML_KEM_512",
    "ML_KEM_768",
    "ML_KEM_1024",
]);
const DATA_KEY_SPEC: Shape = Shape::Choice(&["AES_256", "AES_128"]);
const GRANT_OPERATION: Shape = Shape::Choice(crate::access::grants::GRANT_OPERATIONS);

// The members and shapes that several operations share.
const KEY: Member = required("KeyId", Shape::Text(&KEY_ID));
const DRY_RUN: Member = optional("DryRun", Shape::Boolean);
const GRANT_TOKEN_SHAPE: Shape = Shape::Text(&GRANT_TOKEN);
const GRANT_TOKENS: Member = optional("GrantTokens", Shape::List(&GRANT_TOKEN_SHAPE, 0, 10));
const ENCRYPTION_CONTEXT: Member = optional("EncryptionContext", Shape::Map(&CONTEXT_STRING));
/// The page size. The API reference gives a lower maximum for most operations, but AWS enforces only the
/// model's maximum, which is therefore the one used here.
const LIMIT: Member = optional("Limit", Shape::Number(1, 1000));
const PAGE_MARKER: Member = optional("Marker", Shape::Text(&MARKER));
const PLAINTEXT: Shape = Shape::Bytes(1, 4096);
const CIPHERTEXT: Shape = Shape::Bytes(1, 6144);
const RECIPIENT: Member = optional(
    "Recipient",
    Shape::Structure(&[
        optional("KeyEncryptionAlgorithm", Shape::Choice(&["RSAES_OAEP_SHA_256"])),
        optional("AttestationDocument", Shape::Bytes(1, 262_144)),
    ]),
);
const TAGS: Shape = Shape::List(
    &Shape::Structure(&[
        required("TagKey", Shape::Text(&TAG_KEY)),
        required("TagValue", Shape::Text(&TAG_VALUE)),
    ]),
    0,
    MAX_LIST_ENTRIES,
);
const BYPASS_LOCKOUT_CHECK: Member = optional("BypassPolicyLockoutSafetyCheck", Shape::Boolean);
const DRY_RUN_MODIFIERS: Member =
    optional("DryRunModifiers", Shape::List(&Shape::Choice(&["IGNORE_CIPHERTEXT"]), 0, MAX_LIST_ENTRIES));
const STORE: Member = required("CustomKeyStoreId", Shape::Text(&STORE_ID));
const CREDENTIAL: Shape = Shape::Structure(&[
    required("AccessKeyId", Shape::Text(&XKS_ACCESS_KEY)),
    required("RawSecretAccessKey", Shape::Text(&XKS_SECRET_KEY)),
]);
const CONNECTIVITY: Shape = Shape::Choice(&["PUBLIC_ENDPOINT", "VPC_ENDPOINT_SERVICE"]);

/// The input of the operations that take only a key.
pub(crate) static ONE_KEY: &[Member] = &[KEY];
/// The input of the operations that take only a custom key store.
pub(crate) static ONE_STORE: &[Member] = &[STORE];

// The inputs of the other operations. The table in `service.rs` assigns them to the operations.
pub(crate) static ALIAS_AND_KEY: &[Member] =
    &[required("AliasName", Shape::Text(&ALIAS)), required("TargetKeyId", Shape::Text(&KEY_ID))];
pub(crate) static DELETE_ALIAS: &[Member] = &[required("AliasName", Shape::Text(&ALIAS))];
pub(crate) static CREATE_CUSTOM_KEY_STORE: &[Member] = &[
    required("CustomKeyStoreName", Shape::Text(&STORE_NAME)),
    optional("CloudHsmClusterId", Shape::Text(&CLUSTER_ID)),
    optional("TrustAnchorCertificate", Shape::Text(&TRUST_ANCHOR)),
    optional("KeyStorePassword", Shape::Text(&STORE_PASSWORD)),
    optional("CustomKeyStoreType", Shape::Choice(&["AWS_CLOUDHSM", "EXTERNAL_KEY_STORE"])),
    optional("XksProxyUriEndpoint", Shape::Text(&XKS_ENDPOINT)),
    optional("XksProxyUriPath", Shape::Text(&XKS_PATH)),
    optional("XksProxyVpcEndpointServiceName", Shape::Text(&XKS_SERVICE)),
    optional("XksProxyVpcEndpointServiceOwner", Shape::Text(&XKS_OWNER)),
    optional("XksProxyAuthenticationCredential", CREDENTIAL),
    optional("XksProxyConnectivity", CONNECTIVITY),
];
pub(crate) static CREATE_GRANT: &[Member] = &[
    KEY,
    optional("GranteePrincipal", Shape::Text(&PRINCIPAL)),
    optional("RetiringPrincipal", Shape::Text(&PRINCIPAL)),
    required("Operations", Shape::List(&GRANT_OPERATION, 1, MAX_LIST_ENTRIES)),
    optional(
        "Constraints",
        Shape::Structure(&[
            optional("EncryptionContextSubset", Shape::Map(&CONTEXT_STRING)),
            optional("EncryptionContextEquals", Shape::Map(&CONTEXT_STRING)),
            optional("SourceArn", Shape::Text(&SOURCE_ARN)),
        ]),
    ),
    GRANT_TOKENS,
    // A grant's name has the same limits as an alias.
    optional("Name", Shape::Text(&ALIAS)),
    DRY_RUN,
    optional("GranteeServicePrincipal", Shape::Text(&SERVICE_PRINCIPAL)),
    optional("RetiringServicePrincipal", Shape::Text(&SERVICE_PRINCIPAL)),
];
pub(crate) static CREATE_KEY: &[Member] = &[
    optional("Policy", Shape::Text(&POLICY)),
    optional("Description", Shape::Text(&DESCRIPTION)),
    optional("KeyUsage", Shape::Choice(KeyUsage::TEXTS)),
    optional("CustomerMasterKeySpec", Shape::Choice(KEY_SPECS)),
    optional("KeySpec", Shape::Choice(KEY_SPECS)),
    optional("Origin", Shape::Choice(KeyOrigin::TEXTS)),
    optional("CustomKeyStoreId", Shape::Text(&STORE_ID)),
    BYPASS_LOCKOUT_CHECK,
    optional("Tags", TAGS),
    optional("MultiRegion", Shape::Boolean),
    optional("XksKeyId", Shape::Text(&XKS_KEY_ID)),
];
pub(crate) static DECAPSULATE: &[Member] = &[
    KEY,
    required("SharedSecretCiphertextBlob", CIPHERTEXT),
    required("EncapsulationAlgorithm", Shape::Choice(&["ML_KEM"])),
    GRANT_TOKENS,
    DRY_RUN,
];
pub(crate) static DECRYPT: &[Member] = &[
    optional("CiphertextBlob", CIPHERTEXT),
    ENCRYPTION_CONTEXT,
    GRANT_TOKENS,
    optional("KeyId", Shape::Text(&KEY_ID)),
    optional("EncryptionAlgorithm", ENCRYPTION_ALGORITHM),
    RECIPIENT,
    DRY_RUN,
    DRY_RUN_MODIFIERS,
];
pub(crate) static DELETE_IMPORTED: &[Member] = &[KEY, optional("KeyMaterialId", Shape::Text(&MATERIAL_ID))];
pub(crate) static DERIVE_SHARED_SECRET: &[Member] = &[
    KEY,
    required("KeyAgreementAlgorithm", Shape::Choice(&["ECDH"])),
    required("PublicKey", Shape::Bytes(1, 8192)),
    GRANT_TOKENS,
    DRY_RUN,
    RECIPIENT,
];
pub(crate) static DESCRIBE_STORES: &[Member] = &[
    optional("CustomKeyStoreId", Shape::Text(&STORE_ID)),
    optional("CustomKeyStoreName", Shape::Text(&STORE_NAME)),
    LIMIT,
    PAGE_MARKER,
];
pub(crate) static KEY_AND_TOKENS: &[Member] = &[KEY, GRANT_TOKENS];
pub(crate) static ENABLE_ROTATION: &[Member] =
    &[KEY, optional("RotationPeriodInDays", Shape::Number(90, 2560))];
pub(crate) static ENCAPSULATE: &[Member] =
    &[KEY, required("EncapsulationAlgorithm", Shape::Choice(&["ML_KEM"])), GRANT_TOKENS, DRY_RUN];
pub(crate) static ENCRYPT: &[Member] = &[
    KEY,
    required("Plaintext", PLAINTEXT),
    ENCRYPTION_CONTEXT,
    GRANT_TOKENS,
    optional("EncryptionAlgorithm", ENCRYPTION_ALGORITHM),
    DRY_RUN,
];
pub(crate) static GENERATE_DATA_KEY: &[Member] = &[
    KEY,
    ENCRYPTION_CONTEXT,
    optional("NumberOfBytes", Shape::Number(1, 1024)),
    optional("KeySpec", DATA_KEY_SPEC),
    GRANT_TOKENS,
    RECIPIENT,
    DRY_RUN,
];
pub(crate) static GENERATE_DATA_KEY_PAIR: &[Member] =
    &[ENCRYPTION_CONTEXT, KEY, required("KeyPairSpec", PAIR_SPEC), GRANT_TOKENS, RECIPIENT, DRY_RUN];
pub(crate) static GENERATE_MAC: &[Member] =
    &[required("Message", PLAINTEXT), KEY, required("MacAlgorithm", MAC_ALGORITHM), GRANT_TOKENS, DRY_RUN];
pub(crate) static GENERATE_RANDOM: &[Member] = &[
    optional("NumberOfBytes", Shape::Number(1, 1024)),
    optional("CustomKeyStoreId", Shape::Text(&STORE_ID)),
    RECIPIENT,
];
pub(crate) static GET_KEY_POLICY: &[Member] = &[KEY, optional("PolicyName", Shape::Text(&POLICY_NAME))];
pub(crate) static GET_PARAMETERS_FOR_IMPORT: &[Member] = &[
    KEY,
    required(
        "WrappingAlgorithm",
        Shape::Choice(&[
            "RSAES_PKCS1_V1_5",
            "RSAES_OAEP_SHA_1",
            "RSAES_OAEP_SHA_256",
            "RSA_AES_KEY_WRAP_SHA_1",
            "RSA_AES_KEY_WRAP_SHA_256",
            "SM2PKE",
        ]),
    ),
    required("WrappingKeySpec", Shape::Choice(&["RSA_2048", "RSA_3072", "RSA_4096", "SM2"])),
];
pub(crate) static IMPORT_KEY_MATERIAL: &[Member] = &[
    KEY,
    required("ImportToken", CIPHERTEXT),
    required("EncryptedKeyMaterial", CIPHERTEXT),
    optional("ValidTo", Shape::Time),
    optional("ExpirationModel", Shape::Choice(&["KEY_MATERIAL_EXPIRES", "KEY_MATERIAL_DOES_NOT_EXPIRE"])),
    optional("ImportType", Shape::Choice(&["NEW_KEY_MATERIAL", "EXISTING_KEY_MATERIAL"])),
    optional("KeyMaterialDescription", Shape::Text(&MATERIAL_DESCRIPTION)),
    optional("KeyMaterialId", Shape::Text(&MATERIAL_ID)),
];
pub(crate) static LIST_ALIASES: &[Member] = &[optional("KeyId", Shape::Text(&KEY_ID)), LIMIT, PAGE_MARKER];
pub(crate) static LIST_GRANTS: &[Member] = &[
    LIMIT,
    PAGE_MARKER,
    KEY,
    optional("GrantId", Shape::Text(&GRANT_ID)),
    optional("GranteePrincipal", Shape::Text(&PRINCIPAL)),
    optional("GranteeServicePrincipal", Shape::Text(&SERVICE_PRINCIPAL)),
];
pub(crate) static LIST_KEY_POLICIES: &[Member] = &[KEY, LIMIT, PAGE_MARKER];
pub(crate) static LIST_RESOURCE_TAGS: &[Member] = &[KEY, LIMIT, PAGE_MARKER];
pub(crate) static LIST_ROTATIONS: &[Member] = &[
    KEY,
    optional("IncludeKeyMaterial", Shape::Choice(&["ALL_KEY_MATERIAL", "ROTATIONS_ONLY"])),
    LIMIT,
    PAGE_MARKER,
];
pub(crate) static LIST_KEYS: &[Member] = &[
    LIMIT,
    PAGE_MARKER,
    optional("ResourceOwners", Shape::List(&Shape::Choice(&["SELF", "OTHER_ACCOUNTS_VIA_RAM"]), 1, 2)),
];
pub(crate) static LIST_RETIRABLE: &[Member] = &[
    LIMIT,
    PAGE_MARKER,
    optional("RetiringPrincipal", Shape::Text(&PRINCIPAL)),
    optional("RetiringServicePrincipal", Shape::Text(&SERVICE_PRINCIPAL)),
];
pub(crate) static PUT_KEY_POLICY: &[Member] = &[
    KEY,
    optional("PolicyName", Shape::Text(&POLICY_NAME)),
    required("Policy", Shape::Text(&POLICY)),
    BYPASS_LOCKOUT_CHECK,
];
pub(crate) static RE_ENCRYPT: &[Member] = &[
    optional("CiphertextBlob", CIPHERTEXT),
    optional("SourceEncryptionContext", Shape::Map(&CONTEXT_STRING)),
    optional("SourceKeyId", Shape::Text(&KEY_ID)),
    required("DestinationKeyId", Shape::Text(&KEY_ID)),
    optional("DestinationEncryptionContext", Shape::Map(&CONTEXT_STRING)),
    optional("SourceEncryptionAlgorithm", ENCRYPTION_ALGORITHM),
    optional("DestinationEncryptionAlgorithm", ENCRYPTION_ALGORITHM),
    GRANT_TOKENS,
    DRY_RUN,
    DRY_RUN_MODIFIERS,
];
pub(crate) static REPLICATE_KEY: &[Member] = &[
    KEY,
    required("ReplicaRegion", Shape::Text(&REGION)),
    optional("Policy", Shape::Text(&POLICY)),
    BYPASS_LOCKOUT_CHECK,
    optional("Description", Shape::Text(&DESCRIPTION)),
    optional("Tags", TAGS),
];
pub(crate) static RETIRE_GRANT: &[Member] = &[
    optional("GrantToken", Shape::Text(&GRANT_TOKEN)),
    optional("KeyId", Shape::Text(&KEY_ID)),
    optional("GrantId", Shape::Text(&GRANT_ID)),
    DRY_RUN,
];
pub(crate) static REVOKE_GRANT: &[Member] = &[KEY, required("GrantId", Shape::Text(&GRANT_ID)), DRY_RUN];
pub(crate) static SCHEDULE_DELETION: &[Member] =
    &[KEY, optional("PendingWindowInDays", Shape::Number(7, 30))];
pub(crate) static SIGN: &[Member] = &[
    KEY,
    required("Message", PLAINTEXT),
    optional("MessageType", MESSAGE_TYPE),
    GRANT_TOKENS,
    required("SigningAlgorithm", SIGNING_ALGORITHM),
    DRY_RUN,
];
pub(crate) static TAG_RESOURCE: &[Member] = &[KEY, required("Tags", TAGS)];
pub(crate) static UNTAG_RESOURCE: &[Member] =
    &[KEY, required("TagKeys", Shape::List(&Shape::Text(&TAG_KEY), 0, MAX_LIST_ENTRIES))];
pub(crate) static UPDATE_CUSTOM_KEY_STORE: &[Member] = &[
    STORE,
    optional("NewCustomKeyStoreName", Shape::Text(&STORE_NAME)),
    optional("KeyStorePassword", Shape::Text(&STORE_PASSWORD)),
    optional("CloudHsmClusterId", Shape::Text(&CLUSTER_ID)),
    optional("XksProxyUriEndpoint", Shape::Text(&XKS_ENDPOINT)),
    optional("XksProxyUriPath", Shape::Text(&XKS_PATH)),
    optional("XksProxyVpcEndpointServiceName", Shape::Text(&XKS_SERVICE)),
    optional("XksProxyVpcEndpointServiceOwner", Shape::Text(&XKS_OWNER)),
    optional("XksProxyAuthenticationCredential", CREDENTIAL),
    optional("XksProxyConnectivity", CONNECTIVITY),
];
pub(crate) static UPDATE_DESCRIPTION: &[Member] = &[KEY, required("Description", Shape::Text(&DESCRIPTION))];
pub(crate) static UPDATE_PRIMARY_REGION: &[Member] = &[KEY, required("PrimaryRegion", Shape::Text(&REGION))];
pub(crate) static VERIFY: &[Member] = &[
    KEY,
    required("Message", PLAINTEXT),
    optional("MessageType", MESSAGE_TYPE),
    required("Signature", CIPHERTEXT),
    required("SigningAlgorithm", SIGNING_ALGORITHM),
    GRANT_TOKENS,
    DRY_RUN,
];
pub(crate) static VERIFY_MAC: &[Member] = &[
    required("Message", PLAINTEXT),
    KEY,
    required("MacAlgorithm", MAC_ALGORITHM),
    required("Mac", CIPHERTEXT),
    GRANT_TOKENS,
    DRY_RUN,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_anchored() {
        assert!(POLICY.violation("{\"a\":\n\t\"é\"}").is_none() && POLICY.violation("\u{100}").is_some());
        assert!(
            XKS_PATH.violation("/a/kms/xks/v1").is_none() && XKS_PATH.violation("/kms/xks/v1x").is_some()
        );
    }
}
