//! The shapes of the request structures that this crate reads, with the limits of Private CA's published
//! model (<https://github.com/boto/botocore>, botocore/data/acm-pca/2017-08-22/service-2.json).

use strongroom_aws::{Shape, Text, optional, required};

use crate::configuration::AccessMethodType;
use crate::usage::Purpose;
use crate::validity::ValidityType;
use crate::{KeyAlgorithm, SigningAlgorithm};

/// Creates a constraint on a string's length alone. Without a pattern, no description is needed.
const fn with_length(min: usize, max: usize) -> Text {
    Text::new(min, max, None, "")
}

static UP_TO_3: Text = with_length(0, 3);
static UP_TO_5: Text = with_length(0, 5);
static UP_TO_16: Text = with_length(0, 16);
static UP_TO_39: Text = with_length(0, 39);
static UP_TO_40: Text = with_length(0, 40);
static UP_TO_64: Text = with_length(0, 64);
static UP_TO_128: Text = with_length(0, 128);
static UP_TO_253: Text = with_length(0, 253);
static UP_TO_256: Text = with_length(0, 256);
static ATTRIBUTE_VALUE: Text = with_length(1, 256);
static COUNTRY: Text = Text::new(2, 2, Some("[A-Za-z]{2}"), "two letters, such as US");
static PRINTABLE: Text = Text::new(
    0,
    64,
    Some("[a-zA-Z0-9'()+,.?:/= -]*"),
    "letters, digits, spaces and the characters ' ( ) + , - . ? : / = only",
);
static OID: Text = Text::new(
    0,
    64,
    Some("[0-2]\\.[0-3]?[0-9](\\.[0-9]+)*"),
    "an object identifier, such as 1.3.6.1.4.1.32473.1",
);
static BASE64: Text = Text::new(
    1,
    4096,
    Some("([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?"),
    "Base64 in one line",
);

/// The maximum number of entries in `SubjectInformationAccess`. The published model sets no limit.
const MAX_ACCESS_DESCRIPTIONS: usize = 150;

/// The shape of [`Configuration`](crate::Configuration), which AWS calls `CertificateAuthorityConfiguration`.
pub const CONFIGURATION: Shape = Shape::Structure(&[
    required("KeyAlgorithm", Shape::Choice(KeyAlgorithm::TEXTS)),
    required("SigningAlgorithm", Shape::Choice(SigningAlgorithm::TEXTS)),
    required("Subject", SUBJECT),
    optional("CsrExtensions", CSR_EXTENSIONS),
]);

/// The shape of [`ApiPassthrough`](crate::ApiPassthrough).
pub const API_PASSTHROUGH: Shape =
    Shape::Structure(&[optional("Extensions", EXTENSIONS), optional("Subject", SUBJECT)]);

/// The shape of [`Validity`](crate::Validity).
pub const VALIDITY: Shape = Shape::Structure(&[
    required("Value", Shape::Long(1, i64::MAX)),
    required("Type", Shape::Choice(ValidityType::TEXTS)),
]);

const SUBJECT: Shape = Shape::Structure(&[
    optional("Country", Shape::Text(&COUNTRY)),
    optional("Organization", Shape::Text(&UP_TO_64)),
    optional("OrganizationalUnit", Shape::Text(&UP_TO_64)),
    optional("DistinguishedNameQualifier", Shape::Text(&PRINTABLE)),
    optional("State", Shape::Text(&UP_TO_128)),
    optional("CommonName", Shape::Text(&UP_TO_64)),
    optional("SerialNumber", Shape::Text(&PRINTABLE)),
    optional("Locality", Shape::Text(&UP_TO_128)),
    optional("Title", Shape::Text(&UP_TO_64)),
    optional("Surname", Shape::Text(&UP_TO_40)),
    optional("GivenName", Shape::Text(&UP_TO_16)),
    optional("Initials", Shape::Text(&UP_TO_5)),
    optional("Pseudonym", Shape::Text(&UP_TO_128)),
    optional("GenerationQualifier", Shape::Text(&UP_TO_3)),
    optional("CustomAttributes", Shape::List(&CUSTOM_ATTRIBUTE, 1, 150)),
]);

const CUSTOM_ATTRIBUTE: Shape = Shape::Structure(&[
    required("ObjectIdentifier", Shape::Text(&OID)),
    required("Value", Shape::Text(&ATTRIBUTE_VALUE)),
]);

const GENERAL_NAME: Shape = Shape::Structure(&[
    optional("OtherName", OTHER_NAME),
    optional("Rfc822Name", Shape::Text(&UP_TO_256)),
    optional("DnsName", Shape::Text(&UP_TO_253)),
    optional("DirectoryName", SUBJECT),
    optional("EdiPartyName", EDI_PARTY_NAME),
    optional("UniformResourceIdentifier", Shape::Text(&UP_TO_253)),
    optional("IpAddress", Shape::Text(&UP_TO_39)),
    optional("RegisteredId", Shape::Text(&OID)),
]);

const OTHER_NAME: Shape =
    Shape::Structure(&[required("TypeId", Shape::Text(&OID)), required("Value", Shape::Text(&UP_TO_256))]);

const EDI_PARTY_NAME: Shape = Shape::Structure(&[
    required("PartyName", Shape::Text(&UP_TO_256)),
    optional("NameAssigner", Shape::Text(&UP_TO_256)),
]);

const KEY_USAGE: Shape = Shape::Structure(&[
    optional("DigitalSignature", Shape::Boolean),
    optional("NonRepudiation", Shape::Boolean),
    optional("KeyEncipherment", Shape::Boolean),
    optional("DataEncipherment", Shape::Boolean),
    optional("KeyAgreement", Shape::Boolean),
    optional("KeyCertSign", Shape::Boolean),
    optional("CRLSign", Shape::Boolean),
    optional("EncipherOnly", Shape::Boolean),
    optional("DecipherOnly", Shape::Boolean),
]);

const CSR_EXTENSIONS: Shape = Shape::Structure(&[
    optional("KeyUsage", KEY_USAGE),
    optional("SubjectInformationAccess", Shape::List(&ACCESS_DESCRIPTION, 0, MAX_ACCESS_DESCRIPTIONS)),
]);

const ACCESS_DESCRIPTION: Shape =
    Shape::Structure(&[required("AccessMethod", ACCESS_METHOD), required("AccessLocation", GENERAL_NAME)]);

const ACCESS_METHOD: Shape = Shape::Structure(&[
    optional("CustomObjectIdentifier", Shape::Text(&OID)),
    optional("AccessMethodType", Shape::Choice(AccessMethodType::TEXTS)),
]);

const EXTENSIONS: Shape = Shape::Structure(&[
    optional("CertificatePolicies", Shape::List(&POLICY, 1, 20)),
    optional("ExtendedKeyUsage", Shape::List(&EXTENDED_KEY_USAGE, 1, 20)),
    optional("KeyUsage", KEY_USAGE),
    optional("SubjectAlternativeNames", Shape::List(&GENERAL_NAME, 1, 150)),
    optional("CustomExtensions", Shape::List(&CUSTOM_EXTENSION, 1, 150)),
]);

const POLICY: Shape = Shape::Structure(&[
    required("CertPolicyId", Shape::Text(&OID)),
    optional("PolicyQualifiers", Shape::List(&POLICY_QUALIFIER, 1, 20)),
]);

const POLICY_QUALIFIER: Shape = Shape::Structure(&[
    required("PolicyQualifierId", Shape::Choice(&["CPS"])),
    required("Qualifier", QUALIFIER),
]);

const QUALIFIER: Shape = Shape::Structure(&[required("CpsUri", Shape::Text(&UP_TO_256))]);

const EXTENDED_KEY_USAGE: Shape = Shape::Structure(&[
    optional("ExtendedKeyUsageType", Shape::Choice(Purpose::TEXTS)),
    optional("ExtendedKeyUsageObjectIdentifier", Shape::Text(&OID)),
]);

const CUSTOM_EXTENSION: Shape = Shape::Structure(&[
    required("ObjectIdentifier", Shape::Text(&OID)),
    required("Value", Shape::Text(&BASE64)),
    optional("Critical", Shape::Boolean),
]);
