//! Validates the two inputs with which a customer initializes a cluster: the *signed certificate*, which the
//! customer's CA has issued for the cluster's key, and the *trust anchor*, which identifies that CA.
//!
//! The trust anchor is a self-signed certificate, or a chain that ends in one. "Initialize the cluster in AWS
//! CloudHSM" in the AWS CloudHSM User Guide specifies this, as well as the allowed keys and the maximum
//! length of a chain (<https://docs.aws.amazon.com/cloudhsm/latest/userguide/initialize-cluster.html>). All
//! other checks are Strongroom's own.

use strongroom_crypto::x509::{AuthorityError, Certificate, PemKind, all_from_pem, check_authority};
use strongroom_model::{Error, ReturnCode};
use strongroom_tls::{TlsError, check_node_certificate};

use crate::ClusterError;

/// The maximum length of a certificate as PEM, in characters (AWS CloudHSM API Reference, "Certificates":
/// <https://docs.aws.amazon.com/cloudhsm/latest/APIReference/API_Certificates.html>).
const MAX_PEM_LEN: usize = 20_000;
/// The maximum number of certificates in a trust anchor.
const MAX_CHAIN_LEN: usize = 4;

/// The certificate that an error is about. It is displayed as the subject of the error message.
#[derive(Clone, Copy, Debug)]
pub(super) enum Input {
    /// The cluster's certificate, which the customer has signed.
    Signed,
    TrustAnchor,
    /// The certificate at this position, counted from 1, if the trust anchor is a chain.
    ChainEntry(usize),
    /// Any certificate in the trust anchor after the first.
    ParentCa,
}

/// The reason why a customer's certificates are rejected. Each message says what to correct.
#[derive(Debug, thiserror::Error)]
pub(super) enum CertificateError {
    #[error("{input} has {len} characters, and the maximum is {MAX_PEM_LEN}")]
    TooLong { input: Input, len: usize },
    #[error(
        "{input} has the character {character:?}, which PEM doesn't allow: give only the lines from BEGIN to END (run `openssl x509 -in FILE`)"
    )]
    InvalidCharacter { input: Input, character: char },
    /// The certificate can't be parsed, or uses an unsupported algorithm.
    #[error("{input} {}", error.message)]
    Unusable { input: Input, error: Error },
    /// Holds the number of certificates in the trust anchor.
    #[error("the trust anchor has {0} certificates, and the maximum is {MAX_CHAIN_LEN}")]
    ChainTooLong(usize),
    #[error(
        "{0} isn't self-signed, because its issuer isn't its subject: append the CAs above it, up to the root certificate"
    )]
    RootMissing(Input),
    #[error(
        "{0} is out of order: start with the CA that signed the request, and end with the root certificate"
    )]
    OutOfOrder(Input),
    #[error("{input} {error}: it must be signed by its own key")]
    BadRootSignature { input: Input, error: AuthorityError },
    #[error("{input} {error}: it must be signed by the next certificate's key")]
    BadChainSignature { input: Input, error: AuthorityError },
    #[error("{input} {error}")]
    InvalidAuthority { input: Input, error: AuthorityError },
    #[error(
        "the issuer of the signed certificate is {issuer:?}, but the trust anchor is {anchor:?}: give the certificate that signed it"
    )]
    WrongIssuer { issuer: String, anchor: String },
    #[error("the signed certificate {} by the trust anchor's key: sign the cluster's request again", .0.message)]
    BadSignature(Error),
    #[error("{}", .0.message)]
    UnreadableKey(Error),
    #[error(
        "the signed certificate has a different key than the cluster: sign the cluster's current signing \
         request"
    )]
    WrongKey,
    #[error("the signed certificate is a CA certificate (CA:TRUE): sign the request without this extension")]
    SignedIsAuthority,
    #[error("{input} isn't valid yet ({validity}): create it again, and check this machine's clock")]
    NotYetValid { input: Input, validity: String },
    #[error("{input} has expired ({validity}): create it again, and check this machine's clock")]
    Expired { input: Input, validity: String },
    #[error(
        "Strongroom's clients would reject the signed certificate, because {0}. They can't verify ECDSA \
         with P-521 or SHA-512, and if the certificate lists extended key usages, they must include \
         serverAuth: sign the cluster's request again"
    )]
    RejectedByClients(TlsError),
}

impl std::fmt::Display for Input {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Signed => f.write_str("the signed certificate"),
            Self::TrustAnchor => f.write_str("the trust anchor"),
            Self::ChainEntry(position) => write!(f, "certificate {position} of the trust anchor"),
            Self::ParentCa => f.write_str("a CA in the trust anchor"),
        }
    }
}

impl From<CertificateError> for ClusterError {
    fn from(error: CertificateError) -> Self {
        Self::Rejected(error.to_string())
    }
}

/// Checks that the `signed` certificate has one of the cluster's `public_keys`, and was issued by the first
/// certificate in `trust_anchor`. Both inputs are PEM. Returns the signed certificate and its issuer's
/// certificate.
pub(super) fn check_certificates(
    public_keys: &[&[u8]],
    signed: &str,
    trust_anchor: &str,
    now: u64,
) -> Result<(Certificate, Certificate), CertificateError> {
    let signed = Certificate::from_pem(check_pem_text(Input::Signed, signed)?)
        .map_err(|error| CertificateError::Unusable { input: Input::Signed, error })?;
    let mut chain = parse_chain(check_pem_text(Input::TrustAnchor, trust_anchor)?)
        .map_err(|error| CertificateError::Unusable { input: Input::TrustAnchor, error })?;
    check_chain(&chain)?;

    let anchor = chain.remove(0);
    check_issued_by(&signed, &anchor)?;

    let public_key = signed.public_key_info().map_err(CertificateError::UnreadableKey)?;
    if !public_keys.contains(&public_key.as_slice()) {
        return Err(CertificateError::WrongKey);
    }
    if signed.is_authority() == Some(true) {
        return Err(CertificateError::SignedIsAuthority);
    }

    check_validity(Input::Signed, &signed, now)?;
    check_validity(Input::TrustAnchor, &anchor, now)?;
    for parent in &chain {
        check_validity(Input::ParentCa, parent, now)?;
    }

    // Finally, verify the certificate as clients will. They use `ring`, which supports fewer algorithms than
    // the daemon, so they could reject a certificate that has passed the checks above.
    check_node_certificate(signed.der(), anchor.der(), now).map_err(CertificateError::RejectedByClients)?;
    Ok((signed, anchor))
}

/// Checks the length and the characters of PEM text as the AWS API does. Returns the text without a byte
/// order mark, which some editors add.
fn check_pem_text(input: Input, text: &str) -> Result<&str, CertificateError> {
    let text = text.trim_start_matches('\u{feff}');
    if text.len() > MAX_PEM_LEN {
        return Err(CertificateError::TooLong { input, len: text.len() });
    }

    if let Some(character) = text.chars().find(|character| !is_allowed_in_pem(*character)) {
        return Err(CertificateError::InvalidCharacter { input, character });
    }
    Ok(text)
}

/// Returns whether the AWS API's pattern for certificates allows `character`. The `+-/` in that pattern is a
/// range, so it includes the comma and the period.
fn is_allowed_in_pem(character: char) -> bool {
    character.is_ascii_alphanumeric() || "+,-./=".contains(character) || character.is_whitespace()
}

fn parse_chain(pem: &str) -> Result<Vec<Certificate>, Error> {
    all_from_pem(PemKind::Certificate, pem)?.iter().map(|der| Certificate::from_der(der)).collect()
}

/// Checks that each certificate in `chain` is a CA that was issued by the next one, and that the last is
/// self-signed.
fn check_chain(chain: &[Certificate]) -> Result<(), CertificateError> {
    if chain.len() > MAX_CHAIN_LEN {
        return Err(CertificateError::ChainTooLong(chain.len()));
    }

    for (index, authority) in chain.iter().enumerate() {
        let input = if chain.len() > 1 { Input::ChainEntry(index + 1) } else { Input::TrustAnchor };
        check_chain_entry(input, authority, chain.get(index + 1))?;
    }
    Ok(())
}

/// Checks a CA's certificate against the next certificate in the chain. `issuer` is `None` for the last
/// certificate.
fn check_chain_entry(
    input: Input,
    authority: &Certificate,
    issuer: Option<&Certificate>,
) -> Result<(), CertificateError> {
    let is_self_issued = authority.claims_issuer(authority);
    if issuer.is_none() && !is_self_issued {
        return Err(CertificateError::RootMissing(input));
    }

    // Only the last certificate may be self-issued, and each other one must name the next as its issuer.
    if issuer.is_some_and(|issuer| is_self_issued || !authority.claims_issuer(issuer)) {
        return Err(CertificateError::OutOfOrder(input));
    }

    check_authority(authority, Some(issuer.unwrap_or(authority))).map_err(|error| match error {
        AuthorityError::Signature(_) if is_self_issued => CertificateError::BadRootSignature { input, error },
        AuthorityError::Signature(_) => CertificateError::BadChainSignature { input, error },
        _ => CertificateError::InvalidAuthority { input, error },
    })
}

/// Checks that `signed` names `anchor` as its issuer, and carries a valid signature by the anchor's key.
fn check_issued_by(signed: &Certificate, anchor: &Certificate) -> Result<(), CertificateError> {
    if signed.issuer() != anchor.subject() || !signed.claims_issuer(anchor) {
        return Err(CertificateError::WrongIssuer { issuer: signed.issuer(), anchor: anchor.subject() });
    }

    signed.check_signature(anchor).map_err(|error| match error.code {
        // The message for an unsupported algorithm already says what to change.
        ReturnCode::MECHANISM_INVALID => CertificateError::Unusable { input: Input::Signed, error },
        _ => CertificateError::BadSignature(error),
    })
}

fn check_validity(input: Input, certificate: &Certificate, now: u64) -> Result<(), CertificateError> {
    if now < certificate.not_before() {
        return Err(CertificateError::NotYetValid { input, validity: certificate.validity() });
    }
    if now > certificate.not_after() {
        return Err(CertificateError::Expired { input, validity: certificate.validity() });
    }
    Ok(())
}
