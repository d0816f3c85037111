//! Checks the attributes of certificates (PKCS#11 3.2 section 4.6) and of trust objects (section 4.7).

use strongroom_model::{AttributeType as A, Attributes, Error, Result, ReturnCode, ck};

use super::errors::missing_attribute;

/// The columns of [`ATTRIBUTES_BY_TYPE`].
const X509_COLUMN: usize = 0;
const X509_ATTRIBUTE_COLUMN: usize = 1;
const WTLS_COLUMN: usize = 2;

/// The attributes that depend on the type of a certificate. The other attributes of certificates apply to all
/// types.
///
/// Each row has one letter for each type: X.509 public-key, X.509 attribute, and WTLS certificates. `M` means
/// that the template must have the attribute, `Y` that it may, and `N` that it must not.
#[rustfmt::skip]
static ATTRIBUTES_BY_TYPE: &[(A, &[u8; 3])] = &[
    (A::SUBJECT,                    b"MNM"),
    (A::ID,                         b"YNN"),
    (A::ISSUER,                     b"YNY"),
    (A::SERIAL_NUMBER,              b"YYN"),
    (A::URL,                        b"YNY"),
    (A::HASH_OF_SUBJECT_PUBLIC_KEY, b"YNY"),
    (A::HASH_OF_ISSUER_PUBLIC_KEY,  b"YNY"),
    (A::NAME_HASH_ALGORITHM,        b"YNY"),
    (A::JAVA_MIDP_SECURITY_DOMAIN,  b"YNN"),
    (A::OWNER,                      b"NMN"),
    (A::AC_ISSUER,                  b"NYN"),
    (A::ATTR_TYPES,                 b"NYN"),
];

/// The attributes of a trust object that state its level of trust for one purpose.
const TRUST_ATTRIBUTES: [A; 7] = [
    A::TRUST_SERVER_AUTH,
    A::TRUST_CLIENT_AUTH,
    A::TRUST_CODE_SIGNING,
    A::TRUST_EMAIL_PROTECTION,
    A::TRUST_IPSEC_IKE,
    A::TRUST_TIME_STAMPING,
    A::TRUST_OCSP_SIGNING,
];

/// Checks that a template has the attributes of its type of certificate.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID` for an unknown type, `CKR_TEMPLATE_INCONSISTENT` for an attribute of another
/// type, and `CKR_TEMPLATE_INCOMPLETE` for a missing attribute.
pub(super) fn check_certificate(template: &Attributes) -> Result<()> {
    let column = type_column(template)?;
    for (attribute, letters) in ATTRIBUTES_BY_TYPE {
        let is_present = template.contains(*attribute);
        match letters[column] {
            b'N' if is_present => {
                let message = format!("certificates of this type have no {attribute}");
                return Err(Error::new(ReturnCode::TEMPLATE_INCONSISTENT, message));
            }
            b'M' if !is_present => return Err(missing_attribute(*attribute)),
            _ => {}
        }
    }

    if has_bytes(template, A::VALUE) {
        return Ok(());
    }

    // A template without the certificate itself needs the certificate's URL, and the hashes of both public
    // keys.
    if !has_bytes(template, A::URL) {
        return Err(missing_attribute(A::VALUE));
    }
    for attribute in [A::HASH_OF_SUBJECT_PUBLIC_KEY, A::HASH_OF_ISSUER_PUBLIC_KEY] {
        if !has_bytes(template, attribute) {
            return Err(missing_attribute(attribute));
        }
    }
    Ok(())
}

/// Removes the attributes that belong only to other types of certificates. Filling in the defaults has added
/// them.
pub(super) fn remove_inapplicable(attributes: &mut Attributes) {
    // `ATTRIBUTES_BY_TYPE` has a column for each certificate type that gets here, except SoftHSM's type for
    // OpenPGP. That type has the attributes of X.509.
    let column = type_column(attributes).unwrap_or(X509_COLUMN);
    for (attribute, _) in ATTRIBUTES_BY_TYPE.iter().filter(|(_, letters)| letters[column] == b'N') {
        attributes.remove(*attribute);
    }
}

/// Checks a trust object's levels of trust. An object that grants any trust must identify its certificate by
/// a hash.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID` for an unknown level, `CKR_TEMPLATE_INCOMPLETE` if the hash or its algorithm
/// is missing.
pub(super) fn check_trust(template: &Attributes) -> Result<()> {
    let mut grants_trust = false;
    for attribute in TRUST_ATTRIBUTES {
        let Some(level) = template.ulong(attribute) else { continue };
        // This level has the highest number that PKCS#11 defines.
        if level > ck::CKT_TRUST_MUST_VERIFY_TRUST {
            let message = format!("{attribute} can't have the value {level}");
            return Err(Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, message));
        }
        grants_trust |= !matches!(level, ck::CKT_TRUST_UNKNOWN | ck::CKT_NOT_TRUSTED);
    }
    if !grants_trust {
        return Ok(());
    }

    for attribute in [A::HASH_OF_CERTIFICATE, A::NAME_HASH_ALGORITHM] {
        if !template.contains(attribute) || template.bytes(attribute).is_some_and(<[u8]>::is_empty) {
            return Err(missing_attribute(attribute));
        }
    }
    Ok(())
}

/// Returns the column of [`ATTRIBUTES_BY_TYPE`] for a template's `CKA_CERTIFICATE_TYPE`.
fn type_column(template: &Attributes) -> Result<usize> {
    match template.ulong(A::CERTIFICATE_TYPE) {
        None => Err(missing_attribute(A::CERTIFICATE_TYPE)),
        Some(ck::CKC_X_509) => Ok(X509_COLUMN),
        Some(ck::CKC_X_509_ATTR_CERT) => Ok(X509_ATTRIBUTE_COLUMN),
        Some(ck::CKC_WTLS) => Ok(WTLS_COLUMN),
        Some(unknown) => {
            let message = format!("there are no certificates of type {unknown:#x}");
            Err(Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, message))
        }
    }
}

/// Returns whether a template has a non-empty byte string for an attribute.
fn has_bytes(template: &Attributes, attribute: A) -> bool {
    template.bytes(attribute).is_some_and(|value| !value.is_empty())
}
