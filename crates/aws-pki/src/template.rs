//! The certificate templates of AWS Private CA
//! (<https://docs.aws.amazon.com/privateca/latest/userguide/template-definitions.html>).
//!
//! A template fixes some extensions of a certificate. Other extensions can be *passed through*, which means
//! copied from the CSR or from the request's `ApiPassthrough` member, if the template's variety allows it.

use std::fmt;

use strongroom_aws::quoted;
use x509_cert::ext::pkix::KeyUsages::{self, CRLSign, DigitalSignature, KeyCertSign, KeyEncipherment};

use self::Role::{CriticalLeaf, Leaf, Root, Subordinate};
use self::Variety::{Api, ApiAndCsr, Base, Csr};
use crate::usage::Purpose::{self, ClientAuth, CodeSigning, OcspSigning, ServerAuth};
use crate::{PkiError, Result};

/// A group of templates that differ only in their path length and their passthrough variety.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Family {
    name: &'static str,
    pub(crate) role: Role,
    /// The content of KeyUsage. If the list is empty, the extension can be passed through instead.
    pub(crate) key_usages: &'static [KeyUsages],
    /// The content of ExtendedKeyUsage. If the list is empty, the extension can be passed through instead.
    pub(crate) purposes: &'static [Purpose],
    path_lengths: &'static [Option<u8>],
    varieties: &'static [Variety],
}

/// The kind of certificate that a template issues, which determines its BasicConstraints extension.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// An end entity. This is the only role in which BasicConstraints isn't critical.
    Leaf,
    /// An end entity with critical BasicConstraints.
    CriticalLeaf,
    Subordinate,
    Root,
}

/// The sources from which a template passes extensions through: none, the CSR, `ApiPassthrough`, or both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Variety {
    Base,
    Csr,
    Api,
    ApiAndCsr,
}

// The key usages, path lengths and varieties that several rows of `FAMILIES` share.
const TLS_USAGES: &[KeyUsages] = &[DigitalSignature, KeyEncipherment];
const CA_USAGES: &[KeyUsages] = &[DigitalSignature, KeyCertSign, CRLSign];
const NO_LENGTH: &[Option<u8>] = &[None];
const LENGTHS_0_TO_3: &[Option<u8>] = &[Some(0), Some(1), Some(2), Some(3)];
const ANY_LENGTH: &[Option<u8>] = &[None, Some(0), Some(1), Some(2), Some(3)];
const ALL_VARIETIES: &[Variety] = &[Base, Csr, Api, ApiAndCsr];
const PASSTHROUGH: &[Variety] = &[Csr, Api, ApiAndCsr];

macro_rules! families {
    ($($name:literal: $role:expr, $key_usages:expr, $purposes:expr, $path_lengths:expr, $varieties:expr;)+) => {
        &[$(Family {
            name: $name,
            role: $role,
            key_usages: $key_usages,
            purposes: $purposes,
            path_lengths: $path_lengths,
            varieties: $varieties,
        },)+]
    };
}

/// All templates. The columns are: name, role, key usages, extended key usages, path lengths and varieties.
static FAMILIES: &[Family] = families! {
    "EndEntityCertificate": Leaf, TLS_USAGES, &[ServerAuth, ClientAuth], NO_LENGTH, ALL_VARIETIES;
    "EndEntityClientAuthCertificate": Leaf, TLS_USAGES, &[ClientAuth], NO_LENGTH, ALL_VARIETIES;
    "EndEntityServerAuthCertificate": Leaf, TLS_USAGES, &[ServerAuth], NO_LENGTH, ALL_VARIETIES;
    "CodeSigningCertificate": Leaf, &[DigitalSignature], &[CodeSigning], NO_LENGTH, ALL_VARIETIES;
    "OCSPSigningCertificate": Leaf, &[DigitalSignature], &[OcspSigning], NO_LENGTH, ALL_VARIETIES;
    "BlankEndEntityCertificate": Leaf, &[], &[], NO_LENGTH, PASSTHROUGH;
    "BlankEndEntityCertificate_CriticalBasicConstraints": CriticalLeaf, &[], &[], NO_LENGTH, PASSTHROUGH;
    "SubordinateCACertificate": Subordinate, CA_USAGES, &[], LENGTHS_0_TO_3, ALL_VARIETIES;
    "BlankSubordinateCACertificate": Subordinate, &[], &[], LENGTHS_0_TO_3, PASSTHROUGH;
    "RootCACertificate": Root, CA_USAGES, &[], NO_LENGTH, &[Base, Api];
    "BlankRootCACertificate": Root, &[], &[], ANY_LENGTH, &[Api];
};

/// The templates that a CA's resource policy can make available to other accounts
/// (<https://docs.aws.amazon.com/privateca/latest/userguide/pca-rbp.html>).
const FOR_OTHER_ACCOUNTS: [&str; 6] = [
    "EndEntityCertificate",
    "EndEntityClientAuthCertificate",
    "EndEntityServerAuthCertificate",
    "BlankEndEntityCertificate_APIPassthrough",
    "BlankEndEntityCertificate_APICSRPassthrough",
    "SubordinateCACertificate_PathLen0",
];

/// A certificate template: one family, with one of its path lengths and one of its varieties. The default
/// template is `EndEntityCertificate`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Template {
    pub(crate) family: &'static Family,
    pub(crate) path_length: Option<u8>,
    variety: Variety,
}

impl Template {
    /// Looks up a template by its ARN in the given partition.
    ///
    /// # Errors
    /// Returns [`PkiError::InvalidArgs`] if the ARN is malformed or names no template.
    pub fn read(arn: &str, partition: &str) -> Result<Self> {
        let prefix = arn_prefix(partition);
        let Some(name) = arn.strip_prefix(&prefix).and_then(|rest| rest.strip_suffix("/V1")) else {
            return Err(PkiError::InvalidArgs(format!(
                "TemplateArn must begin with {prefix} and end with /V1, and is {}.",
                quoted(arn)
            )));
        };

        templates_like(name)
            .find(|template| template.to_string() == name)
            .ok_or_else(|| unknown_template(name))
    }

    /// Returns the template's ARN in the given partition.
    pub fn arn(self, partition: &str) -> String {
        format!("{}{self}/V1", arn_prefix(partition))
    }

    /// Returns whether the template issues a root CA's own certificate.
    pub fn is_root(self) -> bool {
        self.family.role == Root
    }

    /// Returns whether a CA's resource policy can make the template available to other accounts.
    pub fn is_for_other_accounts(self) -> bool {
        FOR_OTHER_ACCOUNTS.contains(&self.to_string().as_str())
    }

    pub(crate) fn is_authority(self) -> bool {
        matches!(self.family.role, Root | Subordinate)
    }

    /// Returns whether the subject and the extensions in `ApiPassthrough` are used.
    pub(crate) fn passes_api(self) -> bool {
        matches!(self.variety, Api | ApiAndCsr)
    }

    /// Returns whether the CSR's extensions are copied to the certificate.
    pub(crate) fn passes_csr(self) -> bool {
        matches!(self.variety, Csr | ApiAndCsr)
    }

    /// Returns whether the template marks ExtendedKeyUsage as critical.
    pub(crate) fn has_critical_purposes(self) -> bool {
        matches!(self.family.purposes, [CodeSigning | OcspSigning])
    }

    /// Returns whether the certificate may have the CRLDistributionPoints extension.
    ///
    /// A root can't be revoked, so root templates normally exclude the extension. AWS's blank root templates
    /// allow it, because mobile driver's licenses (ISO/IEC 18013-5) require it.
    pub(crate) fn allows_crl_distribution_points(self) -> bool {
        let is_blank = self.family.key_usages.is_empty();
        !self.is_root() || is_blank
    }
}

impl Default for Template {
    fn default() -> Self {
        Self { family: &FAMILIES[0], path_length: None, variety: Base }
    }
}

/// Formats the template's name, such as `SubordinateCACertificate_PathLen0_APIPassthrough`.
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

/// Returns the templates of each family whose name is a prefix of `name`.
fn templates_like(name: &str) -> impl Iterator<Item = Template> {
    FAMILIES.iter().filter(move |family| name.starts_with(family.name)).flat_map(Family::templates)
}

/// Returns the error for an unknown template name. The message suggests similar templates, or else one
/// template of each family.
fn unknown_template(name: &str) -> PkiError {
    let mut suggestions: Vec<_> = templates_like(name).collect();
    if suggestions.is_empty() {
        suggestions = FAMILIES.iter().filter_map(|family| family.templates().next()).collect();
    }

    let suggestions: Vec<_> = suggestions.iter().map(Template::to_string).collect();
    PkiError::InvalidArgs(format!(
        "TemplateArn names the template {}, which doesn't exist: use one such as {}.",
        quoted(name),
        suggestions.join(", ")
    ))
}

fn arn_prefix(partition: &str) -> String {
    format!("arn:{partition}:acm-pca:::template/")
}
