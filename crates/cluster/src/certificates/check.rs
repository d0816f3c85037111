//! Checks the certificates with which a customer initializes a cluster.
//!
//! The trust anchor is a self-signed certificate, or a chain that ends in one (AWS CloudHSM User Guide,
//! "Initialize the cluster in AWS CloudHSM":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/initialize-cluster.html>). That page also has the
//! keys and the length of a chain. The other checks are Strongroom's.

use strongroom_crypto::x509::{AuthorityError, Certificate, PemKind, all_from_pem, check_authority};
use strongroom_model::ReturnCode;
use strongroom_tls::check_node_certificate;

/// The greatest length of a certificate as PEM, in characters, as in the API's model (AWS CloudHSM API Reference,
/// "Certificates": <https://docs.aws.amazon.com/cloudhsm/latest/APIReference/API_Certificates.html>).
const MAX_TEXT: usize = 20_000;
/// The most certificates in a trust anchor.
const MAX_CHAIN: usize = 4;

/// Checks that the anchor has signed the other certificate, and that this has one of the cluster's keys.
/// Returns that certificate and its issuer's. Errors are messages for users.
pub(super) fn check(
    public_keys: &[&[u8]],
    signed: &str,
    trust_anchor: &str,
    now: u64,
) -> Result<(Certificate, Certificate), String> {
    let signed = Certificate::from_pem(checked_text("the signed certificate", signed)?)
        .map_err(|error| format!("the signed certificate {}", error.message))?;
    let mut chain = all_from_pem(PemKind::Certificate, checked_text("the trust anchor", trust_anchor)?)
        .and_then(|all| all.iter().map(|der| Certificate::from_der(der)).collect::<Result<Vec<_>, _>>())
        .map_err(|error| format!("the trust anchor {}", error.message))?;
    check_chain(&chain)?;

    let anchor = chain.remove(0);
    if signed.issuer() != anchor.subject() || !signed.names_as_issuer(&anchor) {
        return Err(format!(
            "the issuer of the signed certificate is {:?}, but the trust anchor is {:?}: give the certificate that signed it",
            signed.issuer(),
            anchor.subject()
        ));
    }
    signed.check_signature(&anchor).map_err(|error| match error.code {
        // This message already says what to change.
        ReturnCode::MECHANISM_INVALID => format!("the signed certificate {}", error.message),
        _ => format!(
            "the signed certificate {} by the trust anchor's key: sign the cluster's request again",
            error.message
        ),
    })?;
    if !public_keys.contains(&signed.public_key_info().map_err(|error| error.message)?.as_slice()) {
        return Err(
            "the signed certificate has another key than the cluster: sign the request that the cluster shows now"
                .to_owned(),
        );
    }
    if signed.is_authority() == Some(true) {
        return Err(
            "the signed certificate is a CA certificate (CA:TRUE): sign the request without this extension"
                .to_owned(),
        );
    }
    within("the signed certificate", &signed, now)?;
    within("the trust anchor", &anchor, now)?;
    chain.iter().try_for_each(|above| within("a CA in the trust anchor", above, now))?;

    // Clients verify with *ring*, which has fewer algorithms than the daemon.
    check_node_certificate(signed.der(), anchor.der(), now).map_err(|error| {
        format!(
            "Strongroom's clients would refuse the signed certificate, because {error}. They can't verify ECDSA with P-521 \
             or SHA-512, and need serverAuth among any extended key usages: sign the cluster's request again"
        )
    })?;
    Ok((signed, anchor))
}

fn checked_text<'a>(what: &str, text: &'a str) -> Result<&'a str, String> {
    // Some editors begin a file with a byte-order mark.
    let text = text.trim_start_matches('\u{feff}');
    if text.len() > MAX_TEXT {
        return Err(format!("{what} has {} characters, and the maximum is {MAX_TEXT}", text.len()));
    }
    // These are the characters that the API's pattern for certificates allows. Its `+-/` is a range.
    let fits = |char: char| char.is_ascii_alphanumeric() || "+,-./=".contains(char) || char.is_whitespace();
    if let Some(odd) = text.chars().find(|char| !fits(*char)) {
        return Err(format!(
            "{what} has the character {odd:?}, which PEM doesn't allow: give only the lines from BEGIN to END (run `openssl x509 -in FILE`)"
        ));
    }
    Ok(text)
}

fn check_chain(chain: &[Certificate]) -> Result<(), String> {
    if chain.len() > MAX_CHAIN {
        return Err(format!(
            "the trust anchor has {} certificates, and the maximum is {MAX_CHAIN}",
            chain.len()
        ));
    }

    for (at, authority) in chain.iter().enumerate() {
        let position = if chain.len() > 1 { format!("certificate {} of ", at + 1) } else { String::new() };
        check_link(authority, chain.get(at + 1))
            .map_err(|why| format!("{position}the trust anchor {why}"))?;
    }
    Ok(())
}

/// Checks a CA's certificate and its place in the chain. Only the root has no `issuer`.
fn check_link(authority: &Certificate, issuer: Option<&Certificate>) -> Result<(), String> {
    let refused = |why: &str| Err(why.to_owned());
    let is_self_issued = authority.names_as_issuer(authority);
    if issuer.is_none() && !is_self_issued {
        return refused(
            "isn't self-signed, because its issuer isn't its subject: append the CAs above it, up to the root certificate",
        );
    }
    if issuer.is_some_and(|issuer| is_self_issued || !authority.names_as_issuer(issuer)) {
        return refused(
            "is out of order: begin with the CA that has signed the request, and end with its root",
        );
    }

    check_authority(authority, Some(issuer.unwrap_or(authority))).map_err(|error| match error {
        AuthorityError::Signature(_) if is_self_issued => {
            format!("{error}: it must be signed by its own key")
        }
        AuthorityError::Signature(_) => format!("{error}: it must be signed by the next certificate's key"),
        _ => error.to_string(),
    })
}

fn within(what: &str, certificate: &Certificate, now: u64) -> Result<(), String> {
    let (from, to) = (certificate.not_before(), certificate.not_after());
    let why = if now < from {
        "isn't valid yet"
    } else if now > to {
        "has expired"
    } else {
        return Ok(());
    };
    Err(format!("{what} {why} ({}): create it again, and check this machine's clock", certificate.validity()))
}
