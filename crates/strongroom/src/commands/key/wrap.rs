//! `strongroom key wrap`, which exports a key, the *payload*, encrypted under a wrapping key.

use serde_json::json;
use strongroom_daemon_home::files::PRIVATE;
use strongroom_model::{Blob, Mechanism, MechanismType, ObjectLocation, Role};
use strongroom_wire::{Request, UnexpectedResponse};

use super::wrap_mechanisms::{AES_NO_PAD, AES_PKCS5_PAD, AES_ZERO_PAD, aes_gcm, rsa_aes, rsa_oaep};
use super::{display_name, find_one};
use crate::args::{Wrap, WrapCommand};
use crate::attributes::{Filter, hex};
use crate::error::CliError;
use crate::output::{Output, paragraph, plain_text};
use crate::session::SessionManager;
use crate::tokens::{read_tokens, to_base64, write_new};

/// The length in bytes of the IV that a node generates for AES-GCM (NIST SP 800-38D, section 8.2.2).
const GCM_IV_LEN: usize = 12;

/// Wraps a key with the mechanism that the subcommand selects.
pub(super) fn run(sessions: &SessionManager, command: &WrapCommand) -> Result<Output, CliError> {
    let (arguments, mechanism) = match command {
        WrapCommand::AesGcm { wrap, gcm } => (wrap, aes_gcm(MechanismType::AES_GCM, gcm, Blob::new())?),
        WrapCommand::CloudhsmAesGcm { wrap, gcm } => {
            (wrap, aes_gcm(MechanismType::CLOUDHSM_AES_GCM, gcm, Blob::new())?)
        }
        WrapCommand::AesNoPad(wrap) => (wrap, Mechanism::plain(AES_NO_PAD)),
        WrapCommand::AesPkcs5Pad(wrap) => (wrap, Mechanism::plain(AES_PKCS5_PAD)),
        WrapCommand::AesZeroPad(wrap) => (wrap, Mechanism::plain(AES_ZERO_PAD)),
        WrapCommand::RsaOaep { wrap, oaep } => (wrap, rsa_oaep(oaep)),
        WrapCommand::RsaPkcs(wrap) => (wrap, Mechanism::plain(MechanismType::RSA_PKCS)),
        WrapCommand::RsaAes { wrap, oaep } => (wrap, rsa_aes(oaep)),
    };

    wrap_key(sessions, arguments, mechanism)
}

fn wrap_key(sessions: &SessionManager, arguments: &Wrap, mechanism: Mechanism) -> Result<Output, CliError> {
    let payload_filter = Filter::parse(&arguments.payload_filter)?;
    let wrapping_filter = Filter::parse(&arguments.wrapping_filter)?;
    let tokens = read_tokens([&arguments.payload_approval, &arguments.wrapping_approval])?;

    let session = sessions.login(&arguments.access, Role::CryptoUser)?;
    let extras = session.approval_extras(tokens)?;
    let payload = find_one(&session, &payload_filter, "so there is nothing to wrap")?.handle;
    let wrapping = find_one(&session, &wrapping_filter, "so there is nothing to wrap with")?.handle;

    // If either key is a session key, the request must go to the node that holds that key.
    let routing_key = if payload.location() == ObjectLocation::Cluster { wrapping } else { payload };
    let has_separate_iv = mechanism.kind == MechanismType::AES_GCM;
    let request = Request::Wrap { mechanism, wrapping, key: payload };
    let mut wrapped = session.call_with_extras(Some(routing_key), &extras, &request)?.into_bytes()?;

    let mut data = json!({
        "payload_key_reference": payload.reference(),
        "wrapping_key_reference": wrapping.reference(),
    });

    // The node prepends the IV that it has generated to the wrapped key. For `aes-gcm`, the IV is split off
    // and reported separately. For `cloudhsm-aes-gcm`, it remains part of the wrapped key.
    if has_separate_iv {
        let (iv, ciphertext) = wrapped.split_at_checked(GCM_IV_LEN).ok_or(UnexpectedResponse)?;
        data["iv"] = hex(iv).into();
        wrapped = Blob::from(ciphertext);
    }

    let payload_name = display_name(&session, payload);
    let wrapping_name = display_name(&session, wrapping);
    let text = paragraph(format!("Wrapped the key {payload_name} with the key {wrapping_name}."))
        .fields([("iv", plain_text(&data["iv"]))]);

    if let Some(path) = &arguments.path {
        write_new(path, PRIVATE, &wrapped)?;
        data["path"] = json!(path.to_string_lossy());
        return Ok(text.paragraph(format!("Wrote the wrapped key to {}.", path.display())).with_json(data));
    }

    let base64 = to_base64(&wrapped);
    let text = text.paragraph("The wrapped key in base64:").copyable(&base64);
    data["wrapped_key_data"] = base64.into();
    Ok(text.with_json(data))
}
