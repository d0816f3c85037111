//! The members, types and limits of each operation's input, as in the API's published model
//! (<https://github.com/boto/botocore>, botocore/data/acm-pca/2017-08-22/service-2.json).
//!
//! The API server validates each request against these tables before it calls the operation.

use strongroom_aws::tags::{MAX_TAGS, TAG_CHARACTERS, TAG_PATTERN};
use strongroom_aws::{Member, Shape, Text, optional, required, texts};
use strongroom_aws_pki::model::{API_PASSTHROUGH, CONFIGURATION, VALIDITY};
use strongroom_aws_pki::{AuthorityType, RevocationReason, SigningAlgorithm};

use crate::records::{ReportFormat, UsageMode};
use crate::revocation::CrlType;
use crate::status::Status;

// The string types. The arguments are the minimum length, the maximum length, a pattern, and a description of
// the pattern for error messages.
texts! {
    ARN = Text::new(
        5, 200, Some("(?-u)arn:[\\w+=/,.@-]+:acm-pca:[\\w+=/,.@-]*:[0-9]*:[\\w+=,.@-]+(/[\\w+=,.@-]+)*"),
        "an ARN of acm-pca",
    );
    ASSOCIATED_ARN = Text::new(
        5, 256, Some("arn:[a-z0-9][a-z0-9-]*:[a-z0-9-]+:[a-z0-9-]*:([0-9]{0,12}|o-[a-z0-9]{10,32}):.+"),
        "an ARN",
    );
    ACCOUNT = Text::new(12, 12, Some("[0-9]+"), "an account, twelve digits");
    AFFILIATION = Text::new(1, 128, Some("[A-Z][A-Z0-9_]*"), "capital letters, digits and _ only");
    BUCKET = Text::new(3, 63, None, "");
    CLIENT_TOKEN = Text::new(1, 64, Some("[!-~]+"), "printable ASCII characters only");
    CNAME = Text::new(
        0, 253, Some("[-a-zA-Z0-9;/?:@&=+$,%_.!~*()']*"),
        "a host name, which may have a port and a path",
    );
    CRL_BUCKET = Text::new(
        3, 255, Some("[-a-zA-Z0-9._/]+"),
        "letters, digits and the characters - . _ / only",
    );
    CRL_PATH = Text::new(
        0, 253, Some("/|[-a-zA-Z0-9;?:@&=+$,%_.!~*()']+(/[-a-zA-Z0-9;?:@&=+$,%_.!~*()']+)*"),
        "a path without a slash at its ends, or one slash",
    );
    NEXT_TOKEN = Text::new(1, 43_739, None, "");
    POLICY = Text::new(1, 81_920, Some("[\\x09\\x0A\\x0D\\x20-\\u{FF}]+"), "a policy in Latin-1 characters");
    PRINCIPAL = Text::new(0, 128, Some("[^*]+"), "the name of a service, without *");
    REGION = Text::new(1, 64, Some("([a-z]+-){2,3}[0-9]+"), "a region, such as us-east-1");
    REPORT_ID = Text::new(
        36, 36, Some("[a-z0-9]{8}(-[a-z0-9]{4}){3}-[a-z0-9]{12}"),
        "the id of an audit report",
    );
    SERIAL = Text::new(0, 128, None, "");
    TAG_KEY = Text::new(1, 128, Some(TAG_PATTERN), TAG_CHARACTERS);
    TAG_VALUE = Text::new(0, 256, Some(TAG_PATTERN), TAG_CHARACTERS);
    TOKEN = Text::new(1, 36, Some("[\\x09\\x0A\\x0D\\x20-\\u{FF}]*"), "Latin-1 characters only");
}

/// The maximum length of a certificate signing request or of an imported certificate, in bytes.
pub(crate) const MAX_PEM_LEN: usize = 32 * 1024;

// The members and shapes from which the inputs are composed. The two numbers in a shape are a minimum and a
// maximum: of the value for `Number`, of the length for `Bytes`, and of the number of entries for `List`.
const AUTHORITY: Member = required("CertificateAuthorityArn", Shape::Text(&ARN));
const RESOURCE: Member = required("ResourceArn", Shape::Text(&ARN));
const IDEMPOTENCY_TOKEN: Member = optional("IdempotencyToken", Shape::Text(&TOKEN));
const MAX_RESULTS: Member = optional("MaxResults", Shape::Number(1, 1000));
const PAGE_TOKEN: Member = optional("NextToken", Shape::Text(&NEXT_TOKEN));
const REPLICA_REGION: Member = required("ReplicaRegion", Shape::Text(&REGION));
const SERVICE_PRINCIPAL: Member = required("Principal", Shape::Text(&PRINCIPAL));
const SOURCE_ACCOUNT: Member = optional("SourceAccount", Shape::Text(&ACCOUNT));
const ENABLED: Member = required("Enabled", Shape::Boolean);

const TAG: Shape =
    Shape::Structure(&[required("Key", Shape::Text(&TAG_KEY)), optional("Value", Shape::Text(&TAG_VALUE))]);
const TAGS: Shape = Shape::List(&TAG, 1, MAX_TAGS);

const CRL: Shape = Shape::Structure(&[
    ENABLED,
    optional("ExpirationInDays", Shape::Number(1, 5000)),
    optional("CustomCname", Shape::Text(&CNAME)),
    optional("S3BucketName", Shape::Text(&CRL_BUCKET)),
    optional("S3ObjectAcl", Shape::Choice(&["PUBLIC_READ", "BUCKET_OWNER_FULL_CONTROL"])),
    optional(
        "CrlDistributionPointExtensionConfiguration",
        Shape::Structure(&[required("OmitExtension", Shape::Boolean)]),
    ),
    optional("CrlType", Shape::Choice(CrlType::TEXTS)),
    optional("CustomPath", Shape::Text(&CRL_PATH)),
]);
const OCSP: Shape = Shape::Structure(&[ENABLED, optional("OcspCustomCname", Shape::Text(&CNAME))]);
const REVOCATION: Member = optional(
    "RevocationConfiguration",
    Shape::Structure(&[optional("CrlConfiguration", CRL), optional("OcspConfiguration", OCSP)]),
);

const SECURITY_STANDARD: Shape = Shape::Choice(&[
    "FIPS_140_2_LEVEL_2_OR_HIGHER",
    "FIPS_140_2_LEVEL_3_OR_HIGHER",
    "CCPC_LEVEL_1_OR_HIGHER",
]);
const ACTION: Shape = Shape::Choice(&[
    "IssueCertificate",
    "GetCertificate",
    "ListPermissions",
    "CreateCertificateAuthorityAssociation",
    "DescribeCertificateAuthority",
    "GetCertificateAuthorityCertificate",
    "DeleteCertificateAuthorityAssociation",
]);
const REPLICA: Shape = Shape::Structure(&[
    REPLICA_REGION,
    optional("Tags", TAGS),
    required("IdempotencyToken", Shape::Text(&CLIENT_TOKEN)),
]);

// The inputs of the operations. The table in `service.rs` assigns them to the operations.
pub(crate) static ONE_AUTHORITY: &[Member] = &[AUTHORITY];
pub(crate) static ONE_RESOURCE: &[Member] = &[RESOURCE];
pub(crate) static PAGE_OF_AUTHORITY: &[Member] = &[MAX_RESULTS, PAGE_TOKEN, AUTHORITY];
pub(crate) static TAGGING: &[Member] = &[AUTHORITY, required("Tags", TAGS)];
pub(crate) static ASSOCIATION: &[Member] =
    &[AUTHORITY, required("AssociatedResourceArn", Shape::Text(&ASSOCIATED_ARN))];

pub(crate) static CREATE_AUTHORITY: &[Member] = &[
    required("CertificateAuthorityConfiguration", CONFIGURATION),
    REVOCATION,
    required("CertificateAuthorityType", Shape::Choice(AuthorityType::TEXTS)),
    IDEMPOTENCY_TOKEN,
    optional("KeyStorageSecurityStandard", SECURITY_STANDARD),
    optional("Tags", TAGS),
    optional("UsageMode", Shape::Choice(UsageMode::TEXTS)),
    optional(
        "ServiceAffiliation",
        Shape::Structure(&[required("ServiceAffiliationCode", Shape::Text(&AFFILIATION))]),
    ),
];
pub(crate) static CREATE_PERMISSION: &[Member] =
    &[AUTHORITY, SERVICE_PRINCIPAL, SOURCE_ACCOUNT, required("Actions", Shape::List(&ACTION, 1, 4))];
pub(crate) static CREATE_REPLICA: &[Member] = &[
    AUTHORITY,
    REPLICA_REGION,
    optional("Tags", TAGS),
    optional("IdempotencyToken", Shape::Text(&CLIENT_TOKEN)),
];
pub(crate) static CREATE_REPLICAS: &[Member] =
    &[AUTHORITY, required("Replicas", Shape::List(&REPLICA, 1, 20))];
pub(crate) static CREATE_REPORT: &[Member] = &[
    AUTHORITY,
    required("S3BucketName", Shape::Text(&BUCKET)),
    required("AuditReportResponseFormat", Shape::Choice(ReportFormat::TEXTS)),
];
pub(crate) static DELETE_AUTHORITY: &[Member] =
    &[AUTHORITY, optional("PermanentDeletionTimeInDays", Shape::Number(7, 30))];
pub(crate) static DELETE_PERMISSION: &[Member] = &[AUTHORITY, SERVICE_PRINCIPAL, SOURCE_ACCOUNT];
pub(crate) static DESCRIBE_REPORT: &[Member] =
    &[AUTHORITY, required("AuditReportId", Shape::Text(&REPORT_ID))];
pub(crate) static GET_CERTIFICATE: &[Member] = &[AUTHORITY, required("CertificateArn", Shape::Text(&ARN))];
pub(crate) static IMPORT: &[Member] = &[
    AUTHORITY,
    required("Certificate", Shape::Bytes(1, MAX_PEM_LEN)),
    optional("CertificateChain", Shape::Bytes(0, 2 * 1024 * 1024)),
];
pub(crate) static ISSUE: &[Member] = &[
    optional("ApiPassthrough", API_PASSTHROUGH),
    AUTHORITY,
    required("Csr", Shape::Bytes(1, MAX_PEM_LEN)),
    required("SigningAlgorithm", Shape::Choice(SigningAlgorithm::TEXTS)),
    optional("TemplateArn", Shape::Text(&ARN)),
    required("Validity", VALIDITY),
    optional("ValidityNotBefore", VALIDITY),
    IDEMPOTENCY_TOKEN,
    optional("ReturnValues", Shape::Choice(&["ARN", "CERTIFICATE"])),
];
pub(crate) static LIST_AUTHORITIES: &[Member] =
    &[MAX_RESULTS, PAGE_TOKEN, optional("ResourceOwner", Shape::Choice(&["SELF", "OTHER_ACCOUNTS"]))];
pub(crate) static PUT_POLICY: &[Member] = &[RESOURCE, required("Policy", Shape::Text(&POLICY))];
pub(crate) static REVOKE: &[Member] = &[
    AUTHORITY,
    required("CertificateSerial", Shape::Text(&SERIAL)),
    required("RevocationReason", Shape::Choice(RevocationReason::TEXTS)),
];
pub(crate) static UPDATE_AUTHORITY: &[Member] =
    &[AUTHORITY, REVOCATION, optional("Status", Shape::Choice(Status::TEXTS))];
