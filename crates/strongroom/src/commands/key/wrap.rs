//! `strongroom key wrap`.

use serde_json::json;
use strongroom_daemon_home::files::PRIVATE;
use strongroom_model::{Blob, Mechanism, MechanismType, ObjectLocation, Params, Role};
use strongroom_wire::{Request, UnexpectedResponse};

use super::find_one;
use crate::args::{Gcm, Oaep, Wrap, WrapCommand};
use crate::attributes::{Filter, hex, parse_hex};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph, plain_text};
use crate::session::SessionManager;
use crate::tokens::{read_tokens, to_base64, write_new};

/// The length of the IV that a node generates for AES-GCM (SP 800-38D, section 8.2.2).
const IV: usize = 12;

/// Where the command returns the IV that a node puts before the wrapped key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Iv {
    /// The IV stays there, or there is none.
    InPlace,
    /// The IV becomes a member of its own.
    Separate,
}

/// Wraps a key with another.
pub(super) fn run(sessions: &SessionManager, command: &WrapCommand) -> Result<Output, CliError> {
    let plain = Mechanism::plain;
    match command {
        WrapCommand::AesGcm { wrap, gcm: arguments } => {
            with(sessions, wrap, gcm(MechanismType::AES_GCM, arguments, Blob::new())?, Iv::Separate)
        }
        WrapCommand::CloudhsmAesGcm { wrap, gcm: arguments } => {
            with(sessions, wrap, gcm(MechanismType::CLOUDHSM_AES_GCM, arguments, Blob::new())?, Iv::InPlace)
        }
        WrapCommand::AesNoPad(wrap) => with(sessions, wrap, plain(NO_PAD), Iv::InPlace),
        WrapCommand::AesPkcs5Pad(wrap) => with(sessions, wrap, plain(PKCS5_PAD), Iv::InPlace),
        WrapCommand::AesZeroPad(wrap) => with(sessions, wrap, plain(ZERO_PAD), Iv::InPlace),
        WrapCommand::RsaOaep { wrap, oaep: arguments } => with(sessions, wrap, oaep(arguments), Iv::InPlace),
        WrapCommand::RsaPkcs(wrap) => with(sessions, wrap, plain(MechanismType::RSA_PKCS), Iv::InPlace),
        WrapCommand::RsaAes { wrap, oaep: arguments } => {
            with(sessions, wrap, rsa_aes(arguments), Iv::InPlace)
        }
    }
}

/// The mechanisms of AES key wrap (AWS CloudHSM User Guide, "AES key wrapping in AWS CloudHSM":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-aes-key-wrapping.html>).
pub(super) const NO_PAD: MechanismType = MechanismType::CLOUDHSM_AES_KEY_WRAP_NO_PAD;
pub(super) const PKCS5_PAD: MechanismType = MechanismType::CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD;
pub(super) const ZERO_PAD: MechanismType = MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD;

/// Returns the mechanism for AES-GCM. Without an IV, the node generates one.
pub(super) fn gcm(kind: MechanismType, arguments: &Gcm, iv: Blob) -> Result<Mechanism, CliError> {
    let tag_bits = arguments.tag_length_bits;
    if !(64..=128).contains(&tag_bits) || !tag_bits.is_multiple_of(8) {
        return Err(CliError::new(
            ErrorCode::Usage,
            format!("a tag can't have {tag_bits} bits: --tag-length-bits is 64 to 128, in steps of 8"),
        ));
    }
    let aad = arguments.aad.as_deref().map(parse_hex).transpose()?.unwrap_or_else(Blob::new);
    Ok(Mechanism { kind, params: Params::Gcm { iv, aad, tag_bits } })
}

/// Returns the mechanism for RSA-OAEP.
pub(super) fn oaep(arguments: &Oaep) -> Mechanism {
    let hash = arguments.hash_function.hash();
    let mgf = arguments.mgf.map_or(hash, crate::args::MgfName::hash);
    Mechanism { kind: MechanismType::RSA_PKCS_OAEP, params: Params::Oaep { hash, mgf, label: Blob::new() } }
}

/// CKM_RSA_AES_KEY_WRAP: a new AES-256 key wraps the key (RFC 5649), and RSA-OAEP wraps the AES key.
pub(super) fn rsa_aes(arguments: &Oaep) -> Mechanism {
    let hash = arguments.hash_function.hash();
    let mgf = arguments.mgf.map_or(hash, crate::args::MgfName::hash);
    let params = Params::RsaAesWrap { key_len: 32, hash, mgf, label: Blob::new() };
    Mechanism { kind: MechanismType::RSA_AES_KEY_WRAP, params }
}

fn with(
    sessions: &SessionManager,
    arguments: &Wrap,
    mechanism: Mechanism,
    iv: Iv,
) -> Result<Output, CliError> {
    let (payload, wrapping) =
        (Filter::parse(&arguments.payload_filter)?, Filter::parse(&arguments.wrapping_filter)?);
    let tokens = read_tokens([&arguments.payload_approval, &arguments.wrapping_approval])?;
    let session = sessions.login(&arguments.access, Role::CryptoUser)?;
    let extras = session.approval_extras(tokens)?;

    let payload = find_one(&session, &payload, "so there is nothing to wrap")?.handle;
    let wrapping = find_one(&session, &wrapping, "so there is nothing to wrap with")?.handle;
    let request = Request::Wrap { mechanism, wrapping, key: payload };
    // If one of the keys is a session key, only its node can wrap.
    let at = if payload.location() == ObjectLocation::Cluster { wrapping } else { payload };
    let mut wrapped = session.call_with_extras(Some(at), &extras, &request)?.into_bytes()?;
    let mut data = json!({
        "payload_key_reference": payload.reference(),
        "wrapping_key_reference": wrapping.reference(),
    });
    if iv == Iv::Separate {
        let (generated, rest) = wrapped.split_at_checked(IV).ok_or(UnexpectedResponse)?;
        data["iv"] = hex(generated).into();
        wrapped = Blob::from(rest);
    }
    let [payload, wrapping] = [payload, wrapping].map(|key| super::named(&session, key));
    let text = paragraph(format!("Wrapped the key {payload} with the key {wrapping}."))
        .fields([("iv", plain_text(&data["iv"]))]);
    let text = match &arguments.path {
        Some(path) => {
            write_new(path, PRIVATE, &wrapped)?;
            data["path"] = json!(path);
            text.paragraph(format!("Wrote the wrapped key to {}.", path.display()))
        }
        None => {
            data["wrapped_key_data"] = to_base64(&wrapped).into();
            text.paragraph("The wrapped key in base64:").copyable(plain_text(&data["wrapped_key_data"]))
        }
    };
    Ok(text.with_json(data))
}
