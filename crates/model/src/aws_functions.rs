//! The operations of the AWS APIs, as fault plans and recordings name them: `kms:Encrypt`. A test of the
//! daemon compares the lists with what it serves.

/// The result of a successful AWS call, in recordings and in the console.
pub const AWS_OK: &str = "OK";
/// The result of an AWS call whose connection a fault plan has closed.
pub const AWS_NO_REPLY: &str = "ConnectionClosed";
/// The exception with which all APIs refuse too many calls.
pub const AWS_THROTTLING: &str = "ThrottlingException";
/// The only kind of AWS resource that can't be deleted.
pub const ISSUED_CERTIFICATE: &str = "Private CA certificate";

macro_rules! functions {
    ($prefix:literal: $($operation:ident)*) => { &[$(concat!($prefix, ":", stringify!($operation))),*] };
}

/// An AWS API whose calls a plan can fail.
#[derive(Debug)]
pub struct AwsService {
    /// The prefix of its actions in IAM.
    pub prefix: &'static str,
    /// The functions that change nothing.
    pub reading: &'static [&'static str],
    /// The functions that create, change or delete something.
    pub changing: &'static [&'static str],
    /// The functions that return a list in pages.
    pub paged: &'static [&'static str],
    /// Its exception with the status 500.
    pub internal: &'static str,
    /// Its exception for a caller without permission.
    pub denied: &'static str,
    /// Its exception for a resource that doesn't exist.
    pub not_found: &'static str,
}

impl AwsService {
    /// KMS.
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
    /// Private CA.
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
    /// The CloudHSM API.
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
    /// All three.
    pub const ALL: [&'static Self; 3] = [&Self::KMS, &Self::PRIVATE_CA, &Self::CLOUDHSM];

    /// Returns the service of a function; `None` for a function of PKCS#11.
    pub fn of(function: &str) -> Option<&'static Self> {
        let (prefix, _) = function.split_once(':')?;
        Self::ALL.into_iter().find(|service| service.prefix.eq_ignore_ascii_case(prefix))
    }

    /// Returns the service's functions.
    pub fn functions(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.reading.iter().chain(self.changing).copied()
    }

    /// Returns the functions of all services.
    pub fn all_functions() -> impl Iterator<Item = &'static str> {
        Self::ALL.into_iter().flat_map(Self::functions)
    }
}
