//! `strongroom crypto sign` and `crypto verify`, which print the same JSON as cloudhsm-cli.

mod input;

use serde_json::json;
use strongroom_crypto::x509::ecdsa_der_to_raw;
use strongroom_model::{
    Algorithm, Blob, Error, Handle, KeyType, Mechanism, MechanismType, ObjectClass, ObjectInfo, ReturnCode,
    Role,
};
use strongroom_wire::{Operation, Request};

use self::input::{Scheme, SignatureInput};
use super::key::{self, find_one};
use crate::args::{
    Access, ApprovalOption, CryptoCommand, Pss, Sign, SignCommand, SignWhole, SignatureOption, Verify,
    VerifyCommand, VerifyWhole,
};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::session::{Session, SessionManager};
use crate::system::files;
use crate::tokens::{from_base64, possible_decodings, to_base64};

/// The size of Ed25519's field in bits, which nodes report as the size of an Ed25519 key.
const ED25519_BITS: u32 = 255;

/// Runs a subcommand of `crypto`.
pub(crate) fn run(sessions: &SessionManager, command: &CryptoCommand) -> Result<Output, CliError> {
    match command {
        CryptoCommand::Sign(command) => run_sign(sessions, command),
        CryptoCommand::Verify(command) => run_verify(sessions, command),
    }
}

fn run_sign(sessions: &SessionManager, command: &SignCommand) -> Result<Output, CliError> {
    match command {
        SignCommand::Ecdsa(sign) => sign_digest(sessions, sign, Algorithm::Ecdsa, None),
        SignCommand::RsaPkcs(sign) => sign_digest(sessions, sign, Algorithm::RsaPkcs, None),
        SignCommand::RsaPkcsPss { sign, pss } => sign_digest(sessions, sign, Algorithm::RsaPss, Some(*pss)),
        SignCommand::MlDsa { sign, .. } => sign_message(sessions, sign, Scheme::MlDsa),
        SignCommand::Ed25519(sign) => sign_message(sessions, sign, Scheme::Ed25519),
        SignCommand::Ed25519ph { sign, prehash } => {
            sign_message(sessions, sign, Scheme::Ed25519ph(prehash.hash_function))
        }
    }
}

fn run_verify(sessions: &SessionManager, command: &VerifyCommand) -> Result<Output, CliError> {
    match command {
        VerifyCommand::Ecdsa(verify) => verify_digest(sessions, verify, Algorithm::Ecdsa, None),
        VerifyCommand::RsaPkcs(verify) => verify_digest(sessions, verify, Algorithm::RsaPkcs, None),
        VerifyCommand::RsaPkcsPss { verify, pss } => {
            verify_digest(sessions, verify, Algorithm::RsaPss, Some(*pss))
        }
        VerifyCommand::MlDsa { verify, .. } => verify_message(sessions, verify, Scheme::MlDsa),
        VerifyCommand::Ed25519(verify) => verify_message(sessions, verify, Scheme::Ed25519),
        VerifyCommand::Ed25519ph { verify, prehash } => {
            verify_message(sessions, verify, Scheme::Ed25519ph(prehash.hash_function))
        }
    }
}

fn sign_digest(
    sessions: &SessionManager,
    arguments: &Sign,
    algorithm: Algorithm,
    pss: Option<Pss>,
) -> Result<Output, CliError> {
    let input = SignatureInput::for_digest(&arguments.message, ObjectClass::PrivateKey, algorithm, pss)?;
    sign(sessions, &arguments.access, &arguments.approval, input)
}

fn sign_message(
    sessions: &SessionManager,
    arguments: &SignWhole,
    scheme: Scheme,
) -> Result<Output, CliError> {
    let input = SignatureInput::for_message(&arguments.message, ObjectClass::PrivateKey, scheme)?;
    sign(sessions, &arguments.access, &arguments.approval, input)
}

fn sign(
    sessions: &SessionManager,
    access: &Access,
    approval: &ApprovalOption,
    input: SignatureInput,
) -> Result<Output, CliError> {
    let SignatureInput { filter, mechanism, data, digested } = input;
    let (session, extras) = sessions.login_with_approval(access, Role::CryptoUser, approval)?;
    let key = find_one(&session, &filter, "so nothing was signed")?;
    check_curve(&key, &mechanism)?;

    let request = Request::Sign { operation: Operation { key: key.handle, mechanism, data }, digested };
    let signature = session.call_with_extras(Some(key.handle), &extras, &request)?.into_bytes()?;
    let signature = to_base64(&signature);

    let text = paragraph(format!(
        "Signed with the key {} {}. The signature in base64:",
        key::display_name(&session, key.handle),
        session.describe_login()
    ));
    let data = json!({"key-reference": key.handle.reference(), "signature": signature});
    Ok(text.copyable(&signature).with_json(data))
}

fn verify_digest(
    sessions: &SessionManager,
    arguments: &Verify,
    algorithm: Algorithm,
    pss: Option<Pss>,
) -> Result<Output, CliError> {
    let input = SignatureInput::for_digest(&arguments.message, ObjectClass::PublicKey, algorithm, pss)?;
    verify(sessions, &arguments.access, &arguments.signature, input)
}

fn verify_message(
    sessions: &SessionManager,
    arguments: &VerifyWhole,
    scheme: Scheme,
) -> Result<Output, CliError> {
    let input = SignatureInput::for_message(&arguments.message, ObjectClass::PublicKey, scheme)?;
    verify(sessions, &arguments.access, &arguments.signature, input)
}

/// Verifies a signature. A signature file can be base64 or binary, and an ECDSA signature has two formats. So
/// each candidate is tried in turn, and one valid candidate is enough.
fn verify(
    sessions: &SessionManager,
    access: &Access,
    signature: &SignatureOption,
    input: SignatureInput,
) -> Result<Output, CliError> {
    let SignatureInput { filter, mechanism, data, digested } = input;
    let decodings = read_signature(signature)?;

    let session = sessions.login(access, Role::CryptoUser)?;
    let key = find_one(&session, &filter, "so nothing was verified")?;
    check_curve(&key, &mechanism)?;

    let operation = Operation { key: key.handle, mechanism, data };
    for signature in decodings.into_iter().flat_map(|decoding| signature_formats(&key, decoding)) {
        let request = Request::Verify { operation: operation.clone(), digested, signature };
        if is_valid(&session, key.handle, &request)? {
            let name = key::display_name(&session, key.handle);
            let text = paragraph(format!("The signature is valid for the key {name}."));
            return Ok(text.with_json(json!({"message": "Signature verified successfully"})));
        }
    }
    Err(CliError::verbatim("Signature verification failed"))
}

/// Returns the signature from `--signature`, or the possible decodings of the file that `--signature-path`
/// names.
fn read_signature(option: &SignatureOption) -> Result<Vec<Blob>, CliError> {
    if let Some(text) = &option.signature {
        let message =
            "--signature isn't base64: to pass raw bytes, put them in a file and use --signature-path";
        let signature = from_base64(text).ok_or_else(|| CliError::new(ErrorCode::Usage, message))?;
        return Ok(vec![signature]);
    }

    let Some(path) = &option.signature_path else {
        let message = "there is no signature: pass --signature or --signature-path";
        return Err(CliError::new(ErrorCode::Usage, message));
    };
    Ok(possible_decodings(files::read_output(path)?, "signature"))
}

/// Returns the formats in which to try a signature.
///
/// OpenSSL and Java encode ECDSA signatures in DER, whereas PKCS#11 concatenates `r` and `s`. So a signature
/// that parses as DER is tried in converted form first, and then unchanged.
fn signature_formats(key: &ObjectInfo, signature: Blob) -> Vec<Blob> {
    if key.key_type == Some(KeyType::Ec)
        && let Some(converted) = ecdsa_der_to_raw(&signature, key.size)
    {
        return vec![converted, signature];
    }
    vec![signature]
}

/// Sends a verification request, and returns whether the signature is valid.
fn is_valid(session: &Session, key: Handle, request: &Request) -> Result<bool, CliError> {
    match session.try_call_for_object(key, request) {
        Ok(response) => {
            response.into_done()?;
            Ok(true)
        }
        Err(Error { code: ReturnCode::SIGNATURE_INVALID | ReturnCode::SIGNATURE_LEN_RANGE, .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Fails if an Ed25519 command has selected a key on another Edwards curve. All Edwards curves share one
/// mechanism, so the node wouldn't reject the key.
fn check_curve(key: &ObjectInfo, mechanism: &Mechanism) -> Result<(), CliError> {
    let is_other_curve = key.key_type == Some(KeyType::EcEdwards) && key.size != ED25519_BITS;
    if mechanism.kind == MechanismType::EDDSA && is_other_curve {
        let message = format!(
            "the key {} isn't an Ed25519 key: add attr.curve=ed25519 to the filter",
            key.handle.reference()
        );
        return Err(CliError::new(ErrorCode::Key, message));
    }
    Ok(())
}
