//! The statuses of a CA, and the operations that each status allows (AWS Private CA User Guide, "Understand
//! AWS Private CA CA status":
//! <https://docs.aws.amazon.com/privateca/latest/userguide/PcaUpdateStatus.html>).
//!
//! Where tests that run against AWS contradict the guide, the rules follow those tests.

use strongroom_aws::{Exception, choices};

use crate::errors;
use Status::{Active, Creating, Deleted, Disabled, Expired, Failed, PendingCertificate};

choices! {
    /// The status of a CA, as `DescribeCertificateAuthority` reports it.
    Status {
        /// The CA is new, and its key isn't ready yet.
        Creating = "CREATING",
        /// The CA has a key and a certificate signing request, but no certificate yet.
        PendingCertificate = "PENDING_CERTIFICATE",
        /// The CA can issue and revoke certificates.
        Active = "ACTIVE",
        /// The CA is deleted, but can be restored until its restoration period ends.
        Deleted = "DELETED",
        /// The CA can revoke certificates, but can't issue any.
        Disabled = "DISABLED",
        /// The CA's certificate has expired.
        Expired = "EXPIRED",
        /// The CA has no key, because clusters don't support its key algorithm.
        Failed = "FAILED",
    }
}

/// The statuses in which a group of operations is allowed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StatusRule {
    allowed: &'static [Status],
    /// The error message for any other status. Terraform looks for some of these messages, so keep their
    /// wording.
    message: &'static str,
}

impl StatusRule {
    pub(crate) const ALWAYS: Self = Self { allowed: Status::ALL, message: "" };

    pub(crate) const NOT_DELETED: Self = Self {
        allowed: &[Creating, PendingCertificate, Active, Disabled, Expired, Failed],
        message: "This operation needs another state.",
    };

    pub(crate) const WITH_KEY: Self = Self {
        allowed: &[PendingCertificate, Active, Disabled, Expired],
        message: "This operation needs the state PENDING_CERTIFICATE, ACTIVE, DISABLED or EXPIRED.",
    };

    /// The rule for operations on certificates that the CA has issued.
    pub(crate) const WITH_ISSUED: Self =
        Self { message: "It is not in the correct state to have issued certificates.", ..Self::WITH_KEY };

    pub(crate) const IMPORT: Self = Self {
        allowed: &[PendingCertificate, Active, Expired],
        message: "An import needs the state PENDING_CERTIFICATE, ACTIVE or EXPIRED.",
    };

    pub(crate) const WITH_CERTIFICATE: Self = Self {
        allowed: &[Active, Disabled, Expired],
        message: "It has a certificate in the states ACTIVE, DISABLED and EXPIRED.",
    };

    /// The rule for revocations, CRLs, OCSP and new audit reports.
    pub(crate) const IN_USE: Self =
        Self { allowed: &[Active, Disabled], message: "This operation needs the state ACTIVE or DISABLED." };

    pub(crate) const SET_STATUS: Self = Self {
        allowed: &[Active, Disabled],
        message: "The certificate authority must be in the ACTIVE or DISABLED state to be updated.",
    };

    pub(crate) const ISSUE: Self = Self {
        allowed: &[Active],
        message: "The certificate authority is not in a valid state for issuing certificates.",
    };

    /// The rule for issuing a root CA's own certificate, which the CA needs before it can become active.
    pub(crate) const ISSUE_SELF_SIGNED: Self =
        Self { allowed: &[PendingCertificate, Active, Expired], ..Self::ISSUE };

    pub(crate) const DELETE: Self = Self {
        allowed: &[Creating, PendingCertificate, Disabled, Expired, Failed],
        message: "It can't be deleted in this state.",
    };

    pub(crate) const RESTORE: Self =
        Self { allowed: &[Deleted], message: "Only a deleted one can be restored." };

    pub(crate) fn allows(self, status: Status) -> bool {
        self.allowed.contains(&status)
    }

    /// Fails with `InvalidStateException` unless the rule allows `status`.
    pub(crate) fn check(self, status: Status) -> Result<(), Exception> {
        if self.allows(status) {
            return Ok(());
        }

        let message = format!("The certificate authority is in the {status} state. {}", self.message);
        // A failing rule that allows `Deleted` is `RESTORE`, applied to a CA that isn't deleted. Omit the
        // hint, because advice on leaving the current status would be advice on deleting the CA.
        if self.allows(Deleted) {
            return Err(errors::invalid_state(message));
        }
        Err(errors::invalid_state(format!("{message} {}", status.hint())))
    }
}

impl Status {
    /// Returns advice on how to leave this status, for an operation that the status doesn't allow.
    fn hint(self) -> &'static str {
        match self {
            Creating => "Wait until DescribeCertificateAuthority shows another state.",
            PendingCertificate | Expired => {
                "Give it a valid certificate with ImportCertificateAuthorityCertificate. A root CA issues \
                 its own with the template RootCACertificate/V1."
            }
            Active => "Disable it with UpdateCertificateAuthority first.",
            Disabled => "Enable it with UpdateCertificateAuthority first.",
            Deleted => "To use it again, call RestoreCertificateAuthority.",
            Failed => "Create a CA with another KeyAlgorithm.",
        }
    }
}
