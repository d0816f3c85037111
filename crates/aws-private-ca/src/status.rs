//! The states of an authority, and the operations that each allows (AWS Private CA User Guide, "Understand
//! AWS Private CA CA status": <https://docs.aws.amazon.com/privateca/latest/userguide/PcaUpdateStatus.html>).
//! Where tests that run against AWS contradict the guide, the rules follow the tests.

use strongroom_aws::{Exception, choices};

use crate::errors;

choices! {
    /// The state of an authority.
    Status {
        /// Its key isn't ready.
        Creating = "CREATING",
        /// It has a key and a CSR, and no certificate.
        PendingCertificate = "PENDING_CERTIFICATE",
        /// It issues certificates.
        Active = "ACTIVE",
        /// It can be restored for some days.
        Deleted = "DELETED",
        /// It revokes certificates, and issues none.
        Disabled = "DISABLED",
        /// Its certificate has expired.
        Expired = "EXPIRED",
        /// It has no key.
        Failed = "FAILED",
    }
}

use Status::{Active, Creating, Deleted, Disabled, Expired, Failed, PendingCertificate};

/// The states in which an operation works, and what it says in the others.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rule {
    states: &'static [Status],
    /// Terraform looks for some of these sentences.
    otherwise: &'static str,
}

impl Rule {
    pub(crate) const ALWAYS: Self = Self { states: Status::ALL, otherwise: "" };
    pub(crate) const NOT_DELETED: Self = Self {
        states: &[Creating, PendingCertificate, Active, Disabled, Expired, Failed],
        otherwise: "This operation needs another state.",
    };
    pub(crate) const WITH_KEY: Self = Self {
        states: &[PendingCertificate, Active, Disabled, Expired],
        otherwise: "This operation needs the state PENDING_CERTIFICATE, ACTIVE, DISABLED or EXPIRED.",
    };
    pub(crate) const WITH_ISSUED: Self =
        Self { otherwise: "It is not in the correct state to have issued certificates.", ..Self::WITH_KEY };
    pub(crate) const IMPORT: Self = Self {
        states: &[PendingCertificate, Active, Expired],
        otherwise: "An import needs the state PENDING_CERTIFICATE, ACTIVE or EXPIRED.",
    };
    pub(crate) const WITH_CERTIFICATE: Self = Self {
        states: &[Active, Disabled, Expired],
        otherwise: "It has a certificate in the states ACTIVE, DISABLED and EXPIRED.",
    };
    pub(crate) const IN_USE: Self =
        Self { states: &[Active, Disabled], otherwise: "This operation needs the state ACTIVE or DISABLED." };
    pub(crate) const SET_STATUS: Self = Self {
        states: &[Active, Disabled],
        otherwise: "The certificate authority must be in the ACTIVE or DISABLED state to be updated.",
    };
    pub(crate) const ISSUE: Self = Self {
        states: &[Active],
        otherwise: "The certificate authority is not in a valid state for issuing certificates.",
    };
    /// A root needs its own certificate to become active.
    pub(crate) const ISSUE_OWN: Self = Self { states: &[PendingCertificate, Active, Expired], ..Self::ISSUE };
    pub(crate) const DELETE: Self = Self {
        states: &[Creating, PendingCertificate, Disabled, Expired, Failed],
        otherwise: "It can't be deleted in this state.",
    };
    pub(crate) const RESTORE: Self =
        Self { states: &[Deleted], otherwise: "Only a deleted one can be restored." };

    /// Returns whether the operation works in a state.
    pub(crate) fn allows(self, status: Status) -> bool {
        self.states.contains(&status)
    }

    /// Checks that the operation works in a state.
    pub(crate) fn check(self, status: Status) -> Result<(), Exception> {
        if self.allows(status) {
            return Ok(());
        }
        let message = format!("The certificate authority is in the {status} state. {}", self.otherwise);
        Err(errors::invalid_state(match self.remedy(status) {
            Some(remedy) => format!("{message} {remedy}"),
            None => message,
        }))
    }

    /// Returns the step that leads from a state toward one in which the operation works.
    fn remedy(self, status: Status) -> Option<&'static str> {
        Some(match status {
            // Deleting an authority in order to restore it helps nobody.
            _ if self.allows(Deleted) => return None,
            Creating => "Wait until DescribeCertificateAuthority shows another state.",
            PendingCertificate | Expired => {
                "Give it a valid certificate with ImportCertificateAuthorityCertificate. A root CA issues its own with the template RootCACertificate/V1."
            }
            Active => "Disable it with UpdateCertificateAuthority first.",
            Disabled => "Enable it with UpdateCertificateAuthority first.",
            Deleted => "To use it again, call RestoreCertificateAuthority.",
            Failed => "Create a CA with another KeyAlgorithm.",
        })
    }
}
