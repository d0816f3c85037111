//! `strongroom key unwrap`, which creates a key in the cluster by decrypting a wrapped key.

use strongroom_model::{AttributeType as A, Blob, Mechanism, MechanismType, ObjectClass, Role};
use strongroom_wire::{Request, UnexpectedResponse};

use super::describe::Creation;
use super::template::{self, KeyOrigin, Template};
use super::wrap_mechanisms::{AES_NO_PAD, AES_PKCS5_PAD, AES_ZERO_PAD, aes_gcm, rsa_aes, rsa_oaep};
use super::{find_one, id, report_new_key};
use crate::args::{Unwrap, UnwrapCommand};
use crate::attributes::{Filter, parse_hex};
use crate::error::{CliError, ErrorCode};
use crate::output::Output;
use crate::session::SessionManager;
use crate::system::files::read_output;
use crate::tokens::{from_base64, possible_decodings, read_tokens};

/// Unwraps a key with the mechanism that the subcommand selects.
pub(super) fn run(sessions: &SessionManager, command: &UnwrapCommand) -> Result<Output, CliError> {
    let (arguments, mechanism) = match command {
        UnwrapCommand::AesGcm { unwrap, gcm, initial_vector } => {
            (unwrap, aes_gcm(MechanismType::AES_GCM, gcm, parse_iv(initial_vector)?)?)
        }
        UnwrapCommand::CloudhsmAesGcm { unwrap, gcm } => {
            (unwrap, aes_gcm(MechanismType::CLOUDHSM_AES_GCM, gcm, Blob::new())?)
        }
        UnwrapCommand::AesNoPad(unwrap) => (unwrap, Mechanism::plain(AES_NO_PAD)),
        UnwrapCommand::AesPkcs5Pad(unwrap) => (unwrap, Mechanism::plain(AES_PKCS5_PAD)),
        UnwrapCommand::AesZeroPad(unwrap) => (unwrap, Mechanism::plain(AES_ZERO_PAD)),
        UnwrapCommand::RsaOaep { unwrap, oaep } => (unwrap, rsa_oaep(oaep)),
        UnwrapCommand::RsaPkcs(unwrap) => (unwrap, Mechanism::plain(MechanismType::RSA_PKCS)),
        UnwrapCommand::RsaAes { unwrap, oaep } => (unwrap, rsa_aes(oaep)),
    };

    let decodings = read_wrapped_key(arguments)?;
    unwrap_key(sessions, arguments, &mechanism, decodings)
}

/// Unwraps a key. `decodings` are the possible contents of the input, such as decoded base64 and raw bytes,
/// and are tried in turn until the cluster accepts one.
fn unwrap_key(
    sessions: &SessionManager,
    arguments: &Unwrap,
    mechanism: &Mechanism,
    decodings: Vec<Blob>,
) -> Result<Output, CliError> {
    let class = arguments.key_type_class.class();
    let key_type = arguments.key_type_class.key_type();
    if class == ObjectClass::PublicKey {
        let message = "a public key can't be unwrapped: import it with `strongroom key import pem`";
        return Err(CliError::new(ErrorCode::Usage, message));
    }

    let template = Template::from_args(sessions, &arguments.new_key, class, key_type, KeyOrigin::Unwrap)?;
    let filter = Filter::parse(&arguments.filter)?;
    let tokens = read_tokens([&arguments.approval])?;
    let session = sessions.login(&arguments.new_key.access, Role::CryptoUser)?;

    let mut template =
        template.for_session(&session)?.with(A::CLASS, class.to_ck()).with(A::KEY_TYPE, key_type.to_ck());
    let mut extras = template::acl_extras_from_args(&session, &arguments.acl)?;
    extras.approvals = session.approval_extras(tokens)?.approvals;

    // An ID is normally set after unwrapping, but with a management quorum that change would need approvals.
    // So such a key gets its ID in the template.
    if extras.acl.manage_quorum > 1 {
        id::add_to_generated(&session, &mut [&mut template])?;
    }

    let unwrapping = find_one(&session, &filter, "so there is nothing to unwrap with")?.handle;
    let mut first_error = None;
    for wrapped in decodings {
        let request =
            Request::Unwrap { mechanism: mechanism.clone(), unwrapping, wrapped, template: template.clone() };
        match session.call_with_extras(Some(unwrapping), &extras, &request) {
            Ok(response) => {
                let key = response.into_object()?;
                id::set_on_unwrapped(&session, &template, &key)?;
                return report_new_key(Creation::Unwrapped, &session, &key, &arguments.new_key.attributes);
            }
            // A file with a wrapped key may be base64 or raw bytes, so each possible decoding is tried. The
            // first is the most likely one, so its error is reported if all fail.
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Err(first_error.unwrap_or_else(|| UnexpectedResponse.into()))
}

fn parse_iv(hex: &str) -> Result<Blob, CliError> {
    let iv = parse_hex(hex)?;
    if iv.is_empty() {
        let message = "--initial-vector is empty: pass the IV that `key wrap` printed";
        return Err(CliError::new(ErrorCode::Usage, message));
    }
    Ok(iv)
}

/// Returns the wrapped key from `--data`, or the possible decodings of the file that `--data-path` names.
fn read_wrapped_key(arguments: &Unwrap) -> Result<Vec<Blob>, CliError> {
    if let Some(text) = &arguments.data {
        let message = "--data isn't base64: to pass raw bytes, put them in a file and use --data-path";
        let wrapped = from_base64(text).ok_or_else(|| CliError::new(ErrorCode::Usage, message))?;
        return Ok(vec![wrapped]);
    }

    let Some(path) = &arguments.data_path else {
        return Err(CliError::new(ErrorCode::Usage, "there is no wrapped key: pass --data or --data-path"));
    };
    Ok(possible_decodings(read_output(path)?, "wrapped_key_data"))
}
