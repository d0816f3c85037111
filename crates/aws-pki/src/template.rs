//! The templates of certificates
//! (<https://docs.aws.amazon.com/privateca/latest/userguide/template-definitions.html>).

use std::fmt;

use strongroom_aws::shown;
use x509_cert::ext::pkix::KeyUsages::{self, CRLSign, DigitalSignature, KeyCertSign, KeyEncipherment};

use self::Role::{CriticalLeaf, Leaf, Root, Subordinate};
use self::Variety::{Api, ApiAndCsr, Base, Csr};
use crate::usage::Purpose::{self, Client, Code, Ocsp, Server};
use crate::{PkiError, Result};

/// The templates that differ only in their path length and in what passes through.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Family {
    name: &'static str,
    pub(crate) role: Role,
    /// If this or the next list is empty, its extension can pass through.
    pub(crate) uses: &'static [KeyUsages],
    pub(crate) purposes: &'static [Purpose],
    path_lengths: &'static [Option<u8>],
    varieties: &'static [Variety],
}

/// What BasicConstraints says. The extension is critical, except in a `Leaf`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Leaf,
    CriticalLeaf,
    Subordinate,
    Root,
}

/// The sources whose extensions pass through.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Variety {
    Base,
    Csr,
    Api,
    ApiAndCsr,
}

const TLS: &[KeyUsages] = &[DigitalSignature, KeyEncipherment];
const ISSUING: &[KeyUsages] = &[DigitalSignature, KeyCertSign, CRLSign];
const NO_LENGTH: &[Option<u8>] = &[None];
const LENGTHS: &[Option<u8>] = &[Some(0), Some(1), Some(2), Some(3)];
const ANY_LENGTH: &[Option<u8>] = &[None, Some(0), Some(1), Some(2), Some(3)];
const ALL: &[Variety] = &[Base, Csr, Api, ApiAndCsr];
const PASSING: &[Variety] = &[Csr, Api, ApiAndCsr];

macro_rules! families {
    ($($name:literal: $role:expr, $uses:expr, $purposes:expr, $path_lengths:expr, $varieties:expr;)+) => {
        &[$(Family {
            name: $name,
            role: $role,
            uses: $uses,
            purposes: $purposes,
            path_lengths: $path_lengths,
            varieties: $varieties,
        },)+]
    };
}

static FAMILIES: &[Family] = families! {
    "EndEntityCertificate": Leaf, TLS, &[Server, Client], NO_LENGTH, ALL;
    "EndEntityClientAuthCertificate": Leaf, TLS, &[Client], NO_LENGTH, ALL;
    "EndEntityServerAuthCertificate": Leaf, TLS, &[Server], NO_LENGTH, ALL;
    "CodeSigningCertificate": Leaf, &[DigitalSignature], &[Code], NO_LENGTH, ALL;
    "OCSPSigningCertificate": Leaf, &[DigitalSignature], &[Ocsp], NO_LENGTH, ALL;
    "BlankEndEntityCertificate": Leaf, &[], &[], NO_LENGTH, PASSING;
    "BlankEndEntityCertificate_CriticalBasicConstraints": CriticalLeaf, &[], &[], NO_LENGTH, PASSING;
    "SubordinateCACertificate": Subordinate, ISSUING, &[], LENGTHS, ALL;
    "BlankSubordinateCACertificate": Subordinate, &[], &[], LENGTHS, PASSING;
    "RootCACertificate": Root, ISSUING, &[], NO_LENGTH, &[Base, Api];
    "BlankRootCACertificate": Root, &[], &[], ANY_LENGTH, &[Api];
};

/// The templates that a policy can allow to other accounts
/// (<https://docs.aws.amazon.com/privateca/latest/userguide/pca-rbp.html>).
const FOR_OTHER_ACCOUNTS: [&str; 6] = [
    "EndEntityCertificate",
    "EndEntityClientAuthCertificate",
    "EndEntityServerAuthCertificate",
    "BlankEndEntityCertificate_APIPassthrough",
    "BlankEndEntityCertificate_APICSRPassthrough",
    "SubordinateCACertificate_PathLen0",
];

/// A template: the extensions that a certificate must have, and the sources of the others. The default is
/// `EndEntityCertificate`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Template {
    pub(crate) family: &'static Family,
    pub(crate) path_length: Option<u8>,
    variety: Variety,
}

impl Template {
    /// Reads the ARN of a template in a partition.
    ///
    /// # Errors
    /// `InvalidArgs`.
    pub fn read(arn: &str, partition: &str) -> Result<Self> {
        let name = arn.strip_prefix(&prefix(partition)).and_then(|rest| rest.strip_suffix("/V1"));
        let Some(name) = name else {
            return Err(PkiError::InvalidArgs(format!(
                "TemplateArn must begin with {} and end with /V1, and is {}.",
                prefix(partition),
                shown(arn)
            )));
        };
        let like =
            || FAMILIES.iter().filter(|family| name.starts_with(family.name)).flat_map(Family::templates);
        like().find(|template| template.to_string() == name).ok_or_else(|| {
            let mut others: Vec<_> = like().map(|template| template.to_string()).collect();
            if others.is_empty() {
                others = FAMILIES
                    .iter()
                    .flat_map(|family| family.templates().take(1))
                    .map(|one| one.to_string())
                    .collect();
            }
            PkiError::InvalidArgs(format!(
                "TemplateArn names the template {}, which doesn't exist: use one such as {}.",
                shown(name),
                others.join(", ")
            ))
        })
    }

    /// Returns its ARN in a partition.
    pub fn arn(self, partition: &str) -> String {
        format!("{}{self}/V1", prefix(partition))
    }

    /// Returns whether it's for a root's own certificate.
    pub fn is_root(self) -> bool {
        self.family.role == Root
    }

    /// Returns whether a policy can allow it to other accounts.
    pub fn is_for_other_accounts(self) -> bool {
        FOR_OTHER_ACCOUNTS.contains(&self.to_string().as_str())
    }

    pub(crate) fn is_authority(self) -> bool {
        matches!(self.family.role, Root | Subordinate)
    }

    pub(crate) fn passes_api(self) -> bool {
        matches!(self.variety, Api | ApiAndCsr)
    }

    pub(crate) fn passes_csr(self) -> bool {
        matches!(self.variety, Csr | ApiAndCsr)
    }

    /// Returns whether its ExtendedKeyUsage is critical.
    pub(crate) fn has_critical_purposes(self) -> bool {
        matches!(self.family.purposes, [Code | Ocsp])
    }

    /// Returns whether a certificate can name a CRL. Nobody can revoke a root, but mobile driving licences
    /// (ISO/IEC 18013-5) want the extension, and AWS has the blank templates for them.
    pub(crate) fn can_name_crl(self) -> bool {
        !self.is_root() || self.family.uses.is_empty()
    }
}

impl Default for Template {
    fn default() -> Self {
        Self { family: &FAMILIES[0], path_length: None, variety: Base }
    }
}

/// Its name, such as `SubordinateCACertificate_PathLen0_APIPassthrough`.
impl fmt::Display for Template {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.family.name)?;
        if let Some(length) = self.path_length {
            write!(out, "_PathLen{length}")?;
        }
        out.write_str(match self.variety {
            Base => "",
            Csr => "_CSRPassthrough",
            Api => "_APIPassthrough",
            ApiAndCsr => "_APICSRPassthrough",
        })
    }
}

impl Family {
    fn templates(&'static self) -> impl Iterator<Item = Template> {
        self.path_lengths.iter().flat_map(move |&path_length| {
            self.varieties.iter().map(move |&variety| Template { family: self, path_length, variety })
        })
    }
}

fn prefix(partition: &str) -> String {
    format!("arn:{partition}:acm-pca:::template/")
}
