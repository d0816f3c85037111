//! Challenges of the nodes, which a user signs to register a key or to log in with a second factor.

use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::files::PRIVATE;
use strongroom_model::{Blob, Hash};
use strongroom_wire::SignedChallenge;

use super::encoding::{from_base64, to_base64, to_json, write_new};
use super::signing::SigningKey;
use super::subject::Subject;
use crate::error::{CliError, ErrorCode};
use crate::system::files::read_text;

const VERSION: &str = "2.0";
/// The length of an RSA-2048 signature in bytes.
pub(super) const SIGNATURE: usize = 256;
/// The length of a SHA-256 digest in bytes.
const DIGEST: usize = 32;

/// The two formats of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChallengeFormat {
    /// To register an approver's key: the file has the challenges.
    Registration,
    /// For a second factor: the file has only their digests.
    SecondFactor,
}

/// The file. Unknown members have no effect, and stay when it's signed.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct File {
    version: String,
    tokens: Vec<Token>,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Token {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    approval_data: Option<String>,
    unsigned: String,
    signed: String,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

impl File {
    /// Returns whether the file has digests without their challenges, as that for a second factor does.
    pub(super) fn has_only_digests(&self) -> bool {
        let is_digest = |token: &Token| {
            token.approval_data.is_none()
                && from_base64(&token.unsigned).is_some_and(|digest| digest.len() == DIGEST)
        };
        !self.tokens.is_empty() && self.tokens.iter().all(is_digest)
    }

    /// Returns what the challenges say, if each fits its digest.
    pub(super) fn subject(&self) -> Option<Subject> {
        let challenges: Vec<Blob> = self.tokens.iter().map(stated).collect::<Option<_>>()?;
        Subject::of(challenges.iter().map(|challenge| &challenge[..]))
    }

    /// Signs all digests.
    pub(super) fn sign(&mut self, key: &SigningKey) -> Result<(), CliError> {
        for token in &mut self.tokens {
            token.signed = key.sign(&from_base64(&token.unsigned).unwrap_or_default())?;
        }
        Ok(())
    }
}

/// Writes the challenges, with an entry for each.
pub(crate) fn write_challenges(
    path: &Path,
    challenges: &[Blob],
    form: ChallengeFormat,
) -> Result<(), CliError> {
    let tokens = challenges.iter().map(|challenge| Token {
        approval_data: (form == ChallengeFormat::Registration).then(|| to_base64(challenge)),
        unsigned: to_base64(&unsigned(challenge)),
        signed: String::new(),
        unknown: Map::new(),
    });
    // cloudhsm-cli writes this member too.
    let unknown = Map::from_iter(
        (form == ChallengeFormat::Registration).then(|| ("signatures".to_owned(), Value::Array(Vec::new()))),
    );
    let file = File { version: VERSION.into(), tokens: tokens.collect(), unknown };
    write_new(path, PRIVATE, &to_json(&file)?)
}

/// Reads signed challenges. All of them must be signed, in any order. `known` has the challenges for a file that contains only
/// their digests.
pub(crate) fn read_signed_challenges(
    path: &Path,
    known: Option<&[Blob]>,
) -> Result<Vec<SignedChallenge>, CliError> {
    let shown = path.display();
    let file = parse(path, &read_text(path)?)?;
    if file.tokens.is_empty() || file.tokens.iter().all(|token| token.signed.is_empty()) {
        return Err(CliError::verbatim("No token signatures provided"));
    }
    let all = file.tokens.len();
    let mut signed: Vec<SignedChallenge> = Vec::with_capacity(all);
    for (at, token) in file.tokens.iter().enumerate() {
        let number = at + 1;
        let data = match known {
            Some(known) => known
                .iter()
                .find(|challenge| to_base64(&unsigned(challenge)) == token.unsigned)
                .cloned()
                .ok_or_else(|| {
                    CliError::new(
                        ErrorCode::TokenFile,
                        format!(
                            "token {number} of {shown} isn't from this command: sign the file that it wrote"
                        ),
                    )
                })?,
            None => stated(token).ok_or_else(|| {
                CliError::new(
                    ErrorCode::TokenFile,
                    format!(
                        "token {number} of {shown} was edited: `unsigned` isn't the SHA-256 of \
                         `approval_data`. Generate a new file"
                    ),
                )
            })?,
        };
        if token.signed.is_empty() {
            return Err(CliError::new(
                ErrorCode::TokenFile,
                format!(
                    "token {number} of {all} in {shown} isn't signed: sign all of them, one for each node"
                ),
            ));
        }
        let signature = from_base64(&token.signed).filter(|signature| signature.len() == SIGNATURE);
        let signature = signature.ok_or_else(|| {
            CliError::new(ErrorCode::TokenFile, format!(
                "InvalidQuorumSignature: `signed` of token {number} in {shown} isn't an RSA-2048 signature in base64"
            ))
        })?;
        if signed.iter().any(|earlier| earlier.data == data) {
            return Err(CliError::new(ErrorCode::TokenFile, format!("{shown} has token {number} twice")));
        }
        signed.push(SignedChallenge { data, signature });
    }
    if let Some(known) = known.filter(|known| known.len() != signed.len()) {
        return Err(CliError::new(
            ErrorCode::TokenFile,
            format!("{shown} has {all} tokens, but {} were written: it may be truncated", known.len()),
        ));
    }
    Ok(signed)
}

/// Parses a file, with or without signatures.
pub(super) fn parse(path: &Path, text: &str) -> Result<File, CliError> {
    let shown = path.display();
    let file: File = strongroom_text::from_json(text).map_err(|error| {
        CliError::new(
            ErrorCode::TokenFile,
            format!("{shown} isn't a token file: {error}. It may be truncated or edited: generate a new one"),
        )
    })?;
    if file.version != VERSION {
        return Err(CliError::new(
            ErrorCode::TokenFile,
            format!("{shown} has version {:?}, but this command reads version {VERSION:?}", file.version),
        ));
    }
    Ok(file)
}

/// Returns the digest that the user signs.
fn unsigned(challenge: &[u8]) -> Vec<u8> {
    digest(Hash::Sha256, &[challenge])
}

/// Returns the challenge of an entry if the digest fits it.
fn stated(token: &Token) -> Option<Blob> {
    let data = from_base64(token.approval_data.as_deref()?)?;
    let to_sign = from_base64(&token.unsigned)?;
    (unsigned(&data) == *to_sign).then_some(data)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn drawn() -> Vec<Blob> {
        (1..=3).map(|node: u8| Blob::from(vec![node; 80])).collect()
    }

    /// Writes a file, changes it with `edit`, and reads it.
    fn after(form: ChallengeFormat, edit: impl FnOnce(&mut Value)) -> Result<Vec<SignedChallenge>, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token.json");
        write_challenges(&path, &drawn(), form).unwrap();
        let mut file: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        for token in file["tokens"].as_array_mut().unwrap() {
            token["signed"] = to_base64(&[7; SIGNATURE]).into();
        }
        edit(&mut file);
        std::fs::write(&path, file.to_string()).unwrap();
        let known = drawn();
        read_signed_challenges(&path, (form == ChallengeFormat::SecondFactor).then_some(known.as_slice()))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn signed_files_are_read_in_any_order_and_with_fields_of_others() {
        for form in [ChallengeFormat::Registration, ChallengeFormat::SecondFactor] {
            let signed = after(form, |file| {
                file["tokens"].as_array_mut().unwrap().reverse();
                file["signatures"] = json!([]);
                file["tokens"][0]["comment"] = "mine".into();
            });
            let datas: Vec<Blob> = signed.unwrap().into_iter().rev().map(|signed| signed.data).collect();
            assert_eq!(datas, drawn());
        }
    }

    #[test]
    fn the_second_form_shows_only_what_is_to_be_signed() {
        after(ChallengeFormat::SecondFactor, |file| {
            assert!(file["tokens"][0].get("approval_data").is_none())
        })
        .unwrap();
        after(ChallengeFormat::Registration, |file| {
            assert!(file["tokens"][0].get("approval_data").is_some())
        })
        .unwrap();
    }

    #[test]
    fn malformed_challenge_file_is_refused_with_reason() {
        let said = |edit: fn(&mut Value)| after(ChallengeFormat::Registration, edit).unwrap_err();
        assert!(said(|file| file["version"] = "1.0".into()).contains("version"));
        assert_eq!(said(|file| file["tokens"] = json!([])), "No token signatures provided");
        assert!(said(|file| file["tokens"][1]["signed"] = "".into()).contains("token 2 of 3"));
        assert!(
            said(|file| file["tokens"][1]["signed"] = "AQID".into()).starts_with("InvalidQuorumSignature")
        );
        assert!(said(|file| file["tokens"][1]["signed"] = "*".into()).starts_with("InvalidQuorumSignature"));
        assert!(said(|file| file["tokens"][2]["unsigned"] = "AQID".into()).contains("was edited"));
        assert!(said(|file| file["tokens"][2] = file["tokens"][1].clone()).contains("twice"));
        assert!(said(|file| *file = json!("text")).contains("isn't a token file"));
        let cut = after(ChallengeFormat::SecondFactor, |file| {
            file["tokens"].as_array_mut().unwrap().pop();
        });
        assert!(cut.unwrap_err().contains("truncated"));
    }
}
