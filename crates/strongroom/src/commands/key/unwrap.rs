//! `strongroom key unwrap`.

use strongroom_model::{AttributeType as A, Blob, Mechanism, MechanismType, ObjectClass, Role};
use strongroom_wire::{Request, UnexpectedResponse};

use super::template::{self, KeyOrigin};
use super::wrap::{NO_PAD, PKCS5_PAD, ZERO_PAD, gcm, oaep, rsa_aes};
use super::{find_one, id, made};
use crate::args::{Unwrap, UnwrapCommand};
use crate::attributes::{Filter, parse_hex};
use crate::error::{CliError, ErrorCode};
use crate::output::Output;
use crate::session::SessionManager;
use crate::system::files::read_output;
use crate::tokens::{from_base64, possible_decodings, read_tokens};

/// Unwraps a key.
pub(super) fn run(sessions: &SessionManager, command: &UnwrapCommand) -> Result<Output, CliError> {
    let plain = Mechanism::plain;
    match command {
        UnwrapCommand::AesGcm { unwrap, gcm: arguments, initial_vector } => {
            let iv = parse_hex(initial_vector)?;
            if iv.is_empty() {
                return Err(CliError::new(
                    ErrorCode::Usage,
                    "--initial-vector is empty: give the IV that `key wrap` printed",
                ));
            }
            with(sessions, unwrap, gcm(MechanismType::AES_GCM, arguments, iv)?, wrapped(unwrap)?)
        }
        UnwrapCommand::CloudhsmAesGcm { unwrap, gcm: arguments } => {
            let mechanism = gcm(MechanismType::CLOUDHSM_AES_GCM, arguments, Blob::new())?;
            with(sessions, unwrap, mechanism, wrapped(unwrap)?)
        }
        UnwrapCommand::AesNoPad(unwrap) => with(sessions, unwrap, plain(NO_PAD), wrapped(unwrap)?),
        UnwrapCommand::AesPkcs5Pad(unwrap) => with(sessions, unwrap, plain(PKCS5_PAD), wrapped(unwrap)?),
        UnwrapCommand::AesZeroPad(unwrap) => with(sessions, unwrap, plain(ZERO_PAD), wrapped(unwrap)?),
        UnwrapCommand::RsaOaep { unwrap, oaep: arguments } => {
            with(sessions, unwrap, oaep(arguments), wrapped(unwrap)?)
        }
        UnwrapCommand::RsaPkcs(unwrap) => {
            with(sessions, unwrap, plain(MechanismType::RSA_PKCS), wrapped(unwrap)?)
        }
        UnwrapCommand::RsaAes { unwrap, oaep: arguments } => {
            with(sessions, unwrap, rsa_aes(arguments), wrapped(unwrap)?)
        }
    }
}

/// Returns the wrapped key, or all that the file can mean.
fn wrapped(arguments: &Unwrap) -> Result<Vec<Blob>, CliError> {
    match (&arguments.data, &arguments.data_path) {
        (Some(text), _) => from_base64(text).map(|wrapped| vec![wrapped]).ok_or_else(|| {
            CliError::new(ErrorCode::Usage, "--data isn't base64: give the bytes in a file with --data-path")
        }),
        (None, Some(path)) => Ok(possible_decodings(read_output(path)?, "wrapped_key_data")),
        (None, None) => {
            Err(CliError::new(ErrorCode::Usage, "there is no wrapped key: give --data or --data-path"))
        }
    }
}

fn with(
    sessions: &SessionManager,
    arguments: &Unwrap,
    mechanism: Mechanism,
    wrapped: Vec<Blob>,
) -> Result<Output, CliError> {
    let (class, key_type) = (arguments.key_type_class.class(), arguments.key_type_class.key_type());
    if class == ObjectClass::PublicKey {
        return Err(CliError::new(
            ErrorCode::Usage,
            "a public key can't be unwrapped: import it with `strongroom key import pem`",
        ));
    }
    let template = template::of(sessions, &arguments.new_key, class, key_type, KeyOrigin::Unwrap)?;
    let filter = Filter::parse(&arguments.filter)?;
    let tokens = read_tokens([&arguments.approval])?;
    let session = sessions.login(&arguments.new_key.access, Role::CryptoUser)?;

    let mut template =
        template.for_session(&session)?.with(A::CLASS, class.to_ck()).with(A::KEY_TYPE, key_type.to_ck());
    let mut extras = template::terms(&session, &arguments.acl)?;
    extras.approvals = session.approval_extras(tokens)?.approvals;
    // Giving such a key an ID later would need approvals.
    if extras.terms.manage_quorum > 1 {
        id::for_generated(&session, &mut [&mut template])?;
    }

    let unwrapping = find_one(&session, &filter, "so there is nothing to unwrap with")?.handle;
    let mut refused = None;
    for wrapped in wrapped {
        let request =
            Request::Unwrap { mechanism: mechanism.clone(), unwrapping, wrapped, template: template.clone() };
        match session.call_with_extras(Some(unwrapping), &extras, &request) {
            Ok(response) => {
                let key = response.into_object()?;
                id::for_unwrapped(&session, &template, &key)?;
                return made("Unwrapped", &session, &key, &arguments.new_key.attributes);
            }
            // The first meaning is the likely one, so its failure is the one to report.
            Err(error) => refused = refused.or(Some(error)),
        }
    }
    Err(refused.unwrap_or_else(|| UnexpectedResponse.into()))
}
