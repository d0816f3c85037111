//! `strongroom key generate-file`.

use std::fmt::Write;
use std::path::Path;

use pem_rfc7468::LineEnding;
use serde_json::json;
use strongroom_crypto::Key;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_model::{AttributeType as A, Attributes, Blob, ObjectClass, ObjectInfo, Role, Value};
use strongroom_reference_pem::der::element;
use strongroom_reference_pem::{Encoded, encode, with_public_key};

use super::{find, find_half};
use crate::args::{Encoding, OneKey};
use crate::attributes::{Filter, class_name, percent_encoded};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::session::{Session, SessionManager};
use crate::tokens::write_new;

/// The label and version in files of OpenSSL's PKCS#11 provider.
const PROVIDER_LABEL: &str = "PKCS#11 PROVIDER URI";
const PROVIDER_VERSION: &str = "PKCS#11 Provider URI v1.0";

const EXPORTED: &str = "Successfully exported key in PEM format";
const GENERATED: &str = "Successfully generated PEM reference";
const GENERATED_URI_INSTEAD: &str = "Successfully generated PEM reference, as pkcs11-uri-pem, because CloudHSM has no form for this type of key";
const NOT_FOR_PROVIDER: &str = "no file was written, because the provider cloudhsm has only RSA, EC, Ed25519 \
                                and ML-DSA keys: use --encoding pkcs11-uri-pem with pkcs11-provider";

/// Writes a public key, or a reference to a private key.
pub(super) fn run(
    sessions: &SessionManager,
    OneKey { access, filter }: &OneKey,
    encoding: Encoding,
    path: &Path,
) -> Result<Output, CliError> {
    let filter = Filter::parse(filter)?;
    let session = sessions.login(access, Role::CryptoUser)?;
    let class = if encoding == Encoding::Pem { ObjectClass::PublicKey } else { ObjectClass::PrivateKey };
    let key = find_half(&session, &filter, class, "so no file was written")?;
    let (Encoded { label, der }, message) = match encoding {
        Encoding::Pem => (Encoded { label: "PUBLIC KEY", der: public_key(&session, &key)? }, EXPORTED),
        Encoding::ReferencePem => {
            check_private(&key, "reference-pem")?;
            let [public_half] = bytes(&session, &key, [A::PUBLIC_HALF])?;
            match encode(&public_half, key.handle.0) {
                Some(reference) => (reference, GENERATED),
                None => (provider_key(&uri(&session, &key)?), GENERATED_URI_INSTEAD),
            }
        }
        Encoding::ProviderReferencePem => {
            check_private(&key, "provider-reference-pem")?;
            let [public_half] = bytes(&session, &key, [A::PUBLIC_HALF])?;
            let reference = with_public_key::encode(&public_half, key.handle.0);
            (reference.ok_or_else(|| CliError::new(ErrorCode::Key, NOT_FOR_PROVIDER))?, GENERATED)
        }
        Encoding::Pkcs11UriPem => {
            check_private(&key, "pkcs11-uri-pem")?;
            (provider_key(&uri(&session, &key)?), GENERATED)
        }
    };
    let pem = pem_rfc7468::encode_string(label, LineEnding::LF, &der).map_err(|error| {
        CliError::new(ErrorCode::Internal, format!("the key can't be written as PEM: {error}"))
    })?;
    write_new(path, PUBLIC, pem.as_bytes())?;
    let content = match label {
        "PUBLIC KEY" => "the public key",
        PROVIDER_LABEL => "the PKCS#11 URI of the private key",
        _ => "a reference to the private key",
    };
    Ok(paragraph(format!("Wrote {content} to {}.", path.display()))
        .with_json(json!({"message": format!("{message}: {}", path.display())})))
}

fn public_key(session: &Session, key: &ObjectInfo) -> Result<Vec<u8>, CliError> {
    if key.class != ObjectClass::PublicKey {
        return Err(CliError::new(
            ErrorCode::Key,
            format!(
                "the key is a {}, but --encoding pem needs a public key: add attr.class=public-key to \
                 the filter",
                class_name(key.class)
            ),
        ));
    }
    let [info] = bytes(session, key, [A::PUBLIC_KEY_INFO])?;
    if !info.is_empty() {
        return Ok(info.to_vec());
    }
    // Under the profile `cloudhsm` keys don't have CKA_PUBLIC_KEY_INFO, only its parts.
    let parts = [A::MODULUS, A::PUBLIC_EXPONENT, A::EC_PARAMS, A::EC_POINT];
    let values = parts.into_iter().zip(bytes(session, key, parts)?).filter(|(_, value)| !value.is_empty());
    let attributes =
        values.fold(Attributes::new(), |all, (attribute, value)| all.with(attribute, Value::Bytes(value)));
    let key_type = key.key_type.ok_or_else(|| CliError::new(ErrorCode::Key, "the key has no type"))?;
    Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes)
        .and_then(|key| key.public_key_info())
        .map_err(|error| {
            CliError::new(
                ErrorCode::Key,
                format!("the public key can't be read from the key's attributes: {error}"),
            )
        })
}

fn check_private(key: &ObjectInfo, encoding: &str) -> Result<(), CliError> {
    if key.class != ObjectClass::PrivateKey {
        return Err(CliError::new(
            ErrorCode::Key,
            format!(
                "the key is a {}, but --encoding {encoding} needs a private key: add \
                 attr.class=private-key to the filter",
                class_name(key.class)
            ),
        ));
    }
    Ok(())
}

/// Returns the PKCS#11 URI (RFC 7512) that matches only this private key.
fn uri(session: &Session, key: &ObjectInfo) -> Result<String, CliError> {
    let [id, label] = bytes(session, key, [A::ID, A::LABEL])?;
    let template = Attributes::new()
        .with(A::CLASS, ObjectClass::PrivateKey.to_ck())
        .with(A::ID, Value::Bytes(id.clone()))
        .with(A::LABEL, Value::Bytes(label.clone()));
    let alike = find(session, &Filter { reference: None, template })?.len();
    if alike > 1 || (id.is_empty() && label.is_empty()) {
        return Err(CliError::new(
            ErrorCode::Key,
            format!(
                "the key has no label and id of its own ({alike} private keys have the same): set one \
                 with `strongroom key set-attribute`"
            ),
        ));
    }

    let (token, serial) = session.label_and_serial()?;
    let (serial, _) = strongroom_model::split_serial(&serial);
    let mut uri = format!(
        "pkcs11:token={};serial={}",
        percent_encoded(token.as_bytes()),
        percent_encoded(serial.as_bytes())
    );
    for (name, value) in [("id", &id), ("object", &label)] {
        if !value.is_empty() {
            let _ = write!(uri, ";{name}={}", percent_encoded(value));
        }
    }
    Ok(uri + ";type=private")
}

/// Encodes a DER sequence of a VisibleString, the version, and a UTF8String, the URI.
fn provider_key(uri: &str) -> Encoded {
    let content = [element(0x1a, PROVIDER_VERSION.as_bytes()), element(0x0c, uri.as_bytes())].concat();
    Encoded { label: PROVIDER_LABEL, der: element(0x30, &content) }
}

/// Reads attributes whose values are bytes. Missing ones are empty.
pub(super) fn bytes<const N: usize>(
    session: &Session,
    key: &ObjectInfo,
    types: [A; N],
) -> Result<[Blob; N], CliError> {
    let attributes = session.attributes(key.handle, &types)?;
    Ok(types.map(|attribute| attributes.bytes(attribute).unwrap_or_default().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_uri_characters_are_percent_encoded() {
        assert_eq!(percent_encoded("a-b_c;d=é".as_bytes()), "a-b_c%3Bd%3D%C3%A9");
    }
}
