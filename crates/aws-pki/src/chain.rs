//! The certificate of an authority, and those above it.

use strongroom_aws::shown;
use strongroom_crypto::x509::is_blank;
use strongroom_text::{blocks, decode, is_der};

use crate::asn1::find;
use crate::certificate::{Certificate, certificate_pem};
use crate::constraints::Constraints;
use crate::names::{AlternativeName, Name};
use crate::{AuthorityType, PkiError, Result, import, oid};

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";
/// The longest line of Base64 that is served as it came. PEM has 64 characters, and MIME 76.
const MAX_LINE: usize = 76;
/// The greatest number of certificates in `CertificateChain`. AWS supports five levels, and each level checks
/// all names below it.
const MAX_PARENTS: usize = 16;
/// The longest serial number in bytes. RFC 5280 allows 20, which some authorities exceed.
const MAX_SERIAL: usize = 64;

/// The imported certificate of an authority, and those above it.
#[derive(Debug)]
pub struct Chain {
    /// The authority's own certificate first, and the root's last.
    pub(crate) links: Vec<Link>,
    certificate_text: String,
    chain_text: Option<String>,
    for_issued: String,
}

/// A certificate in a chain.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) certificate: Certificate,
    constraints: Option<Constraints>,
}

impl Chain {
    /// Reads and checks the members of an import. `public_key_info` is that of the authority's key.
    ///
    /// # Errors
    /// `MalformedCertificate`, `CertificateMismatch`, `InvalidRequest`, `Validation`.
    pub fn import(
        certificate: &[u8],
        chain: Option<&[u8]>,
        kind: AuthorityType,
        public_key_info: &[u8],
        now: i64,
    ) -> Result<Self> {
        let certificate = text_of(certificate, "Certificate")?;
        let chain = chain.map(|chain| text_of(chain, "CertificateChain")).transpose()?;
        let read = Self::restore(&certificate, chain.as_deref())?;
        import::check(&read, kind, public_key_info, now)?;
        Ok(read)
    }

    /// Reads the texts of an earlier import, without its checks.
    ///
    /// # Errors
    /// `MalformedCertificate`.
    pub fn restore(certificate: &str, chain: Option<&str>) -> Result<Self> {
        let chain = chain.filter(|chain| !chain.trim_matches(is_blank).is_empty());
        let mut all = certificates(certificate, "Certificate")?;
        if all.is_empty() {
            return Err(malformed("Certificate", "is empty: give the CA's certificate in PEM"));
        }
        if all.len() > 1 {
            let why =
                "has several PEM blocks: give the CA's certificate alone, and the others as CertificateChain";
            return Err(malformed("Certificate", why));
        }
        all.extend(certificates(chain.unwrap_or_default(), "CertificateChain")?);
        if all.len() > 1 + MAX_PARENTS {
            let why = format!(
                "has more than {MAX_PARENTS} certificates: give only those between the CA and its root"
            );
            return Err(malformed("CertificateChain", &why));
        }
        let for_issued = encode(&all);
        let certificate_text = served_text(certificate, &all[..1]);
        let chain_text = chain.map(|chain| served_text(chain, &all[1..]));
        let links =
            all.into_iter().enumerate().map(|(level, der)| Link::read(der, level)).collect::<Result<_>>()?;
        Ok(Self { links, certificate_text, chain_text, for_issued })
    }

    /// Returns `Certificate` in PEM that all clients read: as it came, or else encoded again.
    pub fn certificate_text(&self) -> &str {
        &self.certificate_text
    }

    /// Returns `CertificateChain` in the same way; `None` for a root.
    pub fn chain_text(&self) -> Option<&str> {
        self.chain_text.as_deref()
    }

    /// Returns the `CertificateChain` of an issued certificate: the issuer first, and no line feed at the
    /// end.
    pub fn for_issued(&self) -> &str {
        &self.for_issued
    }

    /// Returns the serial number of the authority's certificate, in decimal.
    pub fn serial(&self) -> String {
        oid::decimal(self.own().content.serial.as_bytes().iter().copied(), 256)
    }

    /// Returns the first second of the authority's certificate.
    pub fn not_before(&self) -> i64 {
        self.own().not_before()
    }

    /// Returns the last second of the authority's certificate.
    pub fn not_after(&self) -> i64 {
        self.own().not_after()
    }

    /// Returns whether both give the authority the same subject and key identifier. Clients match a
    /// certificate with its CRL by these.
    pub fn is_same_issuer(&self, other: &Self) -> bool {
        let (own, other) = (self.own(), other.own());
        own.subject.encoded == other.subject.encoded && own.key_id == other.key_id
    }

    /// Returns the authority's certificate.
    pub(crate) fn own(&self) -> &Certificate {
        &self.links[0].certificate
    }
}

/// Returns how many authorities can follow below the first of some links, and the certificate that sets this
/// limit. A negative number means that the first is one too many. Certificates that only renew a key don't
/// count (RFC 5280 section 6.1.4).
pub(crate) fn levels_below(links: &[Link]) -> Option<(i128, &Certificate)> {
    let mut between = 0;
    let limits = links.iter().filter_map(|Link { certificate, .. }| {
        let left = certificate.path_length().map(|length| (i128::from(length) - between, certificate));
        between += i128::from(!certificate.is_self_issued);
        left
    });
    limits.min_by_key(|(left, _)| *left)
}

/// Checks the names of a certificate against the name constraints of the links above it. `members` are the
/// sources of both.
pub(crate) fn check_names(
    above: &[Link],
    subject: &Name,
    names: &[AlternativeName],
    members: [&str; 2],
) -> Result<()> {
    for link in above {
        let Some(constraints) = &link.constraints else { continue };
        let refused = |member: &str, name: String| {
            PkiError::Validation(format!(
                "{member} has {name}, which the name constraints of {} don't permit: use a name within them, or another CA.",
                shown(&link.certificate.subject.to_string())
            ))
        };
        constraints.check_subject(subject).map_err(|name| refused(members[0], name))?;
        names
            .iter()
            .try_for_each(|name| constraints.check(name))
            .map_err(|name| refused(members[1], name))?;
    }
    Ok(())
}

/// Returns the member of an import that has the certificate of a level.
pub(crate) fn member(level: usize) -> String {
    if level == 0 { "Certificate".to_owned() } else { format!("Certificate {level} in CertificateChain") }
}

/// Returns the refusal of a member. The text continues a sentence that begins with its name.
pub(crate) fn malformed(member: &str, why: &str) -> PkiError {
    PkiError::MalformedCertificate(format!("{member} {why}."))
}

impl Link {
    fn read(der: Vec<u8>, level: usize) -> Result<Self> {
        let refused = |why: &str| malformed(&member(level), why);
        let certificate = Certificate::read(der).map_err(|error| {
            refused(&format!("isn't a valid X.509 certificate ({error}): use the original file"))
        })?;
        if certificate.content.serial.as_bytes().len() > MAX_SERIAL {
            return Err(refused(
                "has a serial number that is too long: issue it with one of at most 20 bytes",
            ));
        }
        let constraints = find(certificate.extensions(), &oid::NAME_CONSTRAINTS).map(Constraints::read);
        Ok(Self { constraints: constraints.transpose().map_err(|why| refused(&why))?, certificate })
    }
}

fn text_of(file: &[u8], member: &str) -> Result<String> {
    if is_der(file) {
        return Err(malformed(
            member,
            "is in DER, and must be in PEM: convert it with openssl x509 -inform DER",
        ));
    }
    decode(file).map(|text| text.to_string()).map_err(|why| malformed(member, &why.to_string()))
}

/// Decodes the certificates in a text. Other text can stand around them (RFC 7468 section 2).
fn certificates(text: &str, member: &str) -> Result<Vec<Vec<u8>>> {
    let blocks = blocks(text);
    if let Some(other) = blocks.iter().find(|block| block.label() != "CERTIFICATE") {
        return Err(malformed(
            member,
            &format!("has a PEM block of {}: give only certificates", shown(other.label())),
        ));
    }
    let is_other_text = blocks.is_empty() && !text.trim_matches(is_blank).is_empty();
    if is_other_text || text.matches(END).count() > blocks.len() {
        return Err(malformed(member, &format!("isn't PEM: each certificate must begin with {BEGIN}")));
    }
    blocks
        .iter()
        .map(|block| block.der().map(|der| der.to_vec()).map_err(|why| malformed(member, &why)))
        .collect()
}

/// Returns the text that clients get for an imported one. It stays as it came if they can read it, because
/// Terraform compares both, and repeats the import if they differ.
fn served_text(imported: &str, certificates: &[Vec<u8>]) -> String {
    if is_plain_pem(imported) { imported.to_owned() } else { encode(certificates) }
}

/// Returns whether each line is a boundary, Base64 inside a block, or empty between blocks.
fn is_plain_pem(text: &str) -> bool {
    let is_base64 = |line: &str| {
        (1..=MAX_LINE).contains(&line.len())
            && line.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
    };
    let ends_inside = text.lines().try_fold(false, |is_inside, line| match (is_inside, line) {
        (false, "") | (true, END) => Some(false),
        (false, BEGIN) => Some(true),
        _ => (is_inside && is_base64(line)).then_some(true),
    });
    ends_inside == Some(false)
}

fn encode(certificates: &[Vec<u8>]) -> String {
    certificates.iter().map(|der| certificate_pem(der)).collect::<Vec<_>>().join("\n")
}
