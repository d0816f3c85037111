//! The operations of the emulated AWS APIs, with names such as `kms:Encrypt`.
//!
//! Fault plans (lists of failures to inject) and call recordings use these names alongside those of PKCS#11
//! functions, which is why an operation is also called a *function* here.
//!
//! A test of the daemon checks that these lists match the operations that it serves.

/// The result that recordings and the console show for a successful AWS call.
pub const AWS_OK: &str = "OK";
/// The result that is shown for an AWS call if a fault plan has closed its connection.
pub const AWS_NO_REPLY: &str = "ConnectionClosed";
/// The exception with which all three APIs reject calls that exceed a rate limit.
pub const AWS_THROTTLING: &str = "ThrottlingException";
/// The name under which an issued certificate is listed among the AWS resources. It's the only kind of
/// resource that can't be deleted.
pub const ISSUED_CERTIFICATE: &str = "Private CA certificate";

/// Expands to a list of names of the form `PREFIX:Operation`.
macro_rules! functions {
    ($prefix:literal: $($operation:ident)*) => { &[$(concat!($prefix, ":", stringify!($operation))),*] };
}

/// An emulated AWS API, with its operations and its common exceptions.
#[derive(Debug)]
pub struct AwsService {
    /// The service prefix of the API's IAM actions, such as `kms`.
    pub prefix: &'static str,
    /// The operations that don't change any resource.
    pub reading: &'static [&'static str],
    /// The operations that create, change or delete a resource.
    pub changing: &'static [&'static str],
    /// The operations that return a paginated list.
    pub paged: &'static [&'static str],
    /// The name of the exception for an internal error (HTTP status 500).
    pub internal: &'static str,
    /// The name of the exception for a caller without permission.
    pub denied: &'static str,
    /// The name of the exception for a resource that doesn't exist.
    pub not_found: &'static str,
}

impl AwsService {
    /// AWS Key Management Service.
    pub const KMS: Self = Self {
        prefix: "kms",
        reading: functions! { "kms":
            Decapsulate Decrypt DeriveSharedSecret DescribeCustomKeyStores DescribeKey Encapsulate Encrypt
            GenerateDataKey GenerateDataKeyPair GenerateDataKeyPairWithoutPlaintext
            GenerateDataKeyWithoutPlaintext GenerateMac GenerateRandom GetKeyLastUsage GetKeyPolicy
            GetKeyRotationStatus GetParametersForImport GetPublicKey ListAliases ListGrants ListKeyPolicies
            ListKeyRotations ListKeys ListResourceTags ListRetirableGrants ReEncrypt Sign Verify VerifyMac
        },
        changing: functions! { "kms":
            CancelKeyDeletion ConnectCustomKeyStore CreateAlias CreateCustomKeyStore CreateGrant CreateKey
            DeleteAlias DeleteCustomKeyStore DeleteImportedKeyMaterial DisableKey DisableKeyRotation
            DisconnectCustomKeyStore EnableKey EnableKeyRotation ImportKeyMaterial PutKeyPolicy ReplicateKey
            RetireGrant RevokeGrant RotateKeyOnDemand ScheduleKeyDeletion TagResource UntagResource
            UpdateAlias UpdateCustomKeyStore UpdateKeyDescription UpdatePrimaryRegion
        },
        paged: functions! { "kms":
            DescribeCustomKeyStores ListAliases ListGrants ListKeyPolicies ListKeyRotations ListKeys
            ListResourceTags ListRetirableGrants
        },
        internal: "KMSInternalException",
        denied: "AccessDeniedException",
        not_found: "NotFoundException",
    };

    /// AWS Private Certificate Authority.
    pub const PRIVATE_CA: Self = Self {
        prefix: "acm-pca",
        reading: functions! { "acm-pca":
            DescribeCertificateAuthority DescribeCertificateAuthorityAuditReport GetCertificate
            GetCertificateAuthorityCertificate GetCertificateAuthorityCsr GetPolicy
            ListCertificateAuthorities ListCertificateAuthorityAssociations ListCertificateAuthorityReplicas
            ListPermissions ListTags
        },
        changing: functions! { "acm-pca":
            BatchCreateCertificateAuthorityReplica CreateCertificateAuthority
            CreateCertificateAuthorityAssociation CreateCertificateAuthorityAuditReport
            CreateCertificateAuthorityReplica CreatePermission DeleteCertificateAuthority
            DeleteCertificateAuthorityAssociation DeletePermission DeletePolicy
            ImportCertificateAuthorityCertificate IssueCertificate PutPolicy RestoreCertificateAuthority
            RevokeCertificate TagCertificateAuthority UntagCertificateAuthority UpdateCertificateAuthority
        },
        paged: functions! { "acm-pca":
            ListCertificateAuthorities ListCertificateAuthorityAssociations ListCertificateAuthorityReplicas
            ListPermissions ListTags
        },
        internal: "InternalFailure",
        denied: "AccessDeniedException",
        not_found: "ResourceNotFoundException",
    };

    /// The management API of AWS CloudHSM.
    pub const CLOUDHSM: Self = Self {
        prefix: "cloudhsm",
        reading: functions! { "cloudhsm":
            DescribeBackups DescribeClusters GetResourcePolicy ListTags
        },
        changing: functions! { "cloudhsm":
            CopyBackupToRegion CreateCluster CreateHsm DeleteBackup DeleteCluster DeleteHsm
            DeleteResourcePolicy InitializeCluster ModifyBackupAttributes ModifyCluster PutResourcePolicy
            RestoreBackup TagResource UntagResource
        },
        paged: functions! { "cloudhsm": DescribeBackups DescribeClusters ListTags },
        internal: "CloudHsmInternalFailureException",
        denied: "CloudHsmAccessDeniedException",
        not_found: "CloudHsmResourceNotFoundException",
    };

    /// All emulated services.
    pub const ALL: [&'static Self; 3] = [&Self::KMS, &Self::PRIVATE_CA, &Self::CLOUDHSM];

    /// Returns the service that a name such as `kms:Encrypt` belongs to, or `None` for a PKCS#11 function.
    pub fn of(function: &str) -> Option<&'static Self> {
        let (prefix, _) = function.split_once(':')?;
        Self::ALL.into_iter().find(|service| service.prefix.eq_ignore_ascii_case(prefix))
    }

    /// Returns the names of the service's operations.
    pub fn functions(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.reading.iter().chain(self.changing).copied()
    }

    /// Returns the names of the operations of all services.
    pub fn all_functions() -> impl Iterator<Item = &'static str> {
        Self::ALL.into_iter().flat_map(Self::functions)
    }
}
