//! Checks the certificates with which a customer initializes a cluster.
//!
//! AWS requires a self-signed certificate after RFC 5280 (AWS CloudHSM User Guide, "Initialize the cluster in AWS CloudHSM":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/initialize-cluster.html>). It doesn't document its other checks, so the
//! rest of these are Strongroom's.

use strongroom_crypto::x509::Certificate;
use strongroom_model::{KeyType, ReturnCode};

/// The greatest length of a certificate as PEM, in characters, as in the API's model (AWS CloudHSM API Reference,
/// "Certificates": <https://docs.aws.amazon.com/cloudhsm/latest/APIReference/API_Certificates.html>).
const MAX_TEXT: usize = 20_000;
/// The sizes of a customer's RSA key, in bits.
const ANCHOR_BITS: [u32; 2] = [2048, 4096];

/// Reads both certificates, and checks that the anchor signed the other and that this has one of the
/// cluster's keys. Returns errors as messages for users.
pub(super) fn check(
    public_keys: &[&[u8]],
    signed: &str,
    trust_anchor: &str,
    now: u64,
) -> Result<(Certificate, Certificate), String> {
    let signed = read("the signed certificate", signed)?;
    let anchor = read("the trust anchor", trust_anchor)?;
    check_anchor(&anchor)?;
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
    Ok((signed, anchor))
}

fn read(what: &str, text: &str) -> Result<Certificate, String> {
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
    Certificate::from_pem(text).map_err(|error| format!("{what} {}", error.message))
}

fn check_anchor(anchor: &Certificate) -> Result<(), String> {
    let refused = |why: &str| Err(format!("the trust anchor {why}"));
    if !anchor.names_as_issuer(anchor) {
        return refused(
            "isn't self-signed, because its issuer isn't its subject: give the root certificate of your CA",
        );
    }
    let (key_type, key) = anchor
        .public_key()
        .map_err(|error| format!("the trust anchor has a key that can't be used: {}", error.message))?;
    if key_type != KeyType::Rsa || !ANCHOR_BITS.contains(&key.size()) {
        let found = match key_type {
            KeyType::Rsa => format!("an RSA key of {} bits", key.size()),
            other => format!("a key of type {other:?}"),
        };
        return refused(&format!("has {found}: create it again with an RSA key of 2048 or 4096 bits"));
    }
    if anchor.has_extensions() && anchor.is_authority() != Some(true) {
        return refused(
            "has extensions without BasicConstraints CA:TRUE: create it again with that extension",
        );
    }
    if !anchor.may_sign_certificates() {
        return refused(
            "has a KeyUsage without keyCertSign, so it can't sign certificates: create it again with that usage",
        );
    }
    anchor
        .check_signature(anchor)
        .map_err(|error| format!("the trust anchor {}: it must be signed by its own key", error.message))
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
