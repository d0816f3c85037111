//! Finds the rules in a twin file that no call can trigger. A rule is one question with its answer.
//!
//! An ineffective rule causes a warning instead of an error, because released versions accept such files.

use strongroom_model::function::{Scope, Stage};
use strongroom_model::{Algorithm, Family, Function, MechanismSpec, MechanismType};

use super::CALLER_MISTAKES;
use crate::{Answer, Keyword, Measure, Operation, Question, Subject, Twin};

impl Twin {
    /// Returns the line number and a message for each rule that can't apply to its subject, sorted by line.
    pub fn ineffective_rules(&self) -> Vec<(u32, String)> {
        let mut found = Vec::new();
        for (&subject, table) in &self.device.tables {
            for entry in table {
                // These answers don't make the twin do anything, so they can't mislead the file's author.
                if matches!(entry.answer, Answer::Ok | Answer::Bool(false)) {
                    continue;
                }

                if let Some(reason) = self.ineffective_reason(subject, entry.question) {
                    let message = format!("\"{}\" has no effect in \"{subject}\": {reason}", entry.question);
                    found.push((entry.line, message));
                }
            }
        }

        found.sort();
        found
    }

    /// Returns why no call of `subject` can match `question`, or `None` if some call can.
    fn ineffective_reason(&self, subject: Subject, question: Question) -> Option<&'static str> {
        match (subject, question) {
            (Subject::Function(_) | Subject::Use(..), Question::Keyword(keyword))
                if CALLER_MISTAKES.contains(&keyword) =>
            {
                // A twin recognizes a caller's mistake by the cluster's return code, so the rule needs such a
                // code in the `standard` profile. Files from the probe get no warning, because they also
                // record answers that only serve to compare devices.
                let has_standard_code = self.standard.get(subject, keyword).and_then(Answer::code).is_some();
                if has_standard_code || self.device.is_probed() {
                    return None;
                }
                Some("a twin can't detect that mistake in this subject")
            }
            (Subject::Function(function), Question::Keyword(keyword))
                if !can_be_in_situation(function, keyword) =>
            {
                Some("that situation never occurs for this function")
            }
            (Subject::Use(operation, mechanism), _) => {
                unmet_requirement(operation, mechanism.spec()?, question)
            }
            _ => None,
        }
    }
}

/// Returns whether a call of `function` can occur in a situation such as `read-only`.
fn can_be_in_situation(function: Function, situation: Keyword) -> bool {
    let has_session = function.scope() == Scope::Session;
    match situation {
        Keyword::Callback => function == Function::C_OpenSession,
        Keyword::ReadOnly => has_session || function == Function::C_OpenSession,
        Keyword::DuringSearch | Keyword::DuringDigest => has_session,
        _ => true,
    }
}

/// Returns why a question doesn't apply to an operation with this mechanism, or `None` if it does apply.
fn unmet_requirement(operation: Operation, spec: &MechanismSpec, question: Question) -> Option<&'static str> {
    let (is_met, reason) = match question {
        Question::PLAIN => return None,
        Question::Keyword(Keyword::MultiPart) => {
            (has_stage(operation, Stage::Update), "it has no multi-part operations")
        }
        Question::Keyword(Keyword::MaxData | Keyword::TooLong) | Question::Number(Measure::Length, _) => {
            (has_stage(operation, Stage::Single), "it takes no data")
        }
        Question::Key(_) | Question::Number(Measure::KeyLength, _) => {
            (operation.uses_key(), "it uses no key; a subject such as \"size generate aes\" limits new keys")
        }
        Question::Target(_) => {
            (matches!(operation, Operation::Wrap | Operation::Unwrap), "only wrap and unwrap have a target")
        }
        Question::Keyword(Keyword::GeneratesIv) => (
            spec.kind == MechanismType::AES_GCM && matches!(operation, Operation::Encrypt | Operation::Wrap),
            "a twin generates IVs only when AES_GCM encrypts or wraps",
        ),
        _ => (has_parameter(spec, question), "a twin doesn't check this parameter of this mechanism"),
    };

    if is_met { None } else { Some(reason) }
}

/// Returns whether PKCS#11 has a function for this stage of an operation.
fn has_stage(operation: Operation, stage: Stage) -> bool {
    Function::ALL.iter().any(|function| function.operation() == Some(operation) && function.stage() == stage)
}

/// Returns whether a mechanism has the parameter that a question is about, so that
/// [`Twin::check_parameters`] can match the question.
fn has_parameter(spec: &MechanismSpec, question: Question) -> bool {
    use Algorithm::{AesCtr, AesGcm, AesGmac, Ecdh, Eddsa, RsaAesKeyWrap, RsaOaep, RsaPss};
    use Keyword::*;

    let algorithm = spec.algorithm;
    let is_gcm = matches!(algorithm, AesGcm | AesGmac);
    match question {
        Question::Hash(_) => matches!(algorithm, RsaPss | RsaOaep | RsaAesKeyWrap | Ecdh),
        Question::Keyword(OtherMgf) => matches!(algorithm, RsaPss | RsaOaep | RsaAesKeyWrap),
        Question::Keyword(Label) => matches!(algorithm, RsaOaep | RsaAesKeyWrap),
        Question::Keyword(NoSource) => algorithm == RsaOaep,
        Question::Keyword(NoSalt | ShortSalt | LongSalt) => algorithm == RsaPss,
        Question::Keyword(Aad | ZeroIv) | Question::Number(Measure::Iv | Measure::Tag, _) => is_gcm,
        Question::Keyword(OwnIv) => is_gcm || algorithm.iv_len().is_some(),
        Question::Number(Measure::Counter, _) => algorithm == AesCtr,
        Question::Keyword(Parameters | Prehash) => algorithm == Eddsa,
        Question::Keyword(Context) => {
            algorithm == Eddsa || matches!(algorithm.family(), Family::MlDsa | Family::SlhDsa)
        }
        Question::Keyword(NoKdf | DerPoint) => algorithm == Ecdh,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::Profile;

    use super::*;
    use crate::Answers;

    #[test]
    fn probed_files_have_no_ineffective_rule() {
        for profile in [Profile::Standard, Profile::CloudHsm, Profile::Strict] {
            assert_eq!(Twin::new(Answers::of_profile(profile), false).unwrap().ineffective_rules(), []);
        }
    }

    #[test]
    fn rule_that_cannot_apply_is_named_with_its_line() {
        for (question, effective, ineffective) in [
            ("key-length=16", "unwrap AES_KEY_WRAP", "generate AES_KEY_GEN"),
            ("multi-part", "digest SHA256", "sign-recover RSA_PKCS"),
            ("length=8", "verify-recover RSA_PKCS", "wrap AES_KEY_WRAP"),
            ("target=aes", "wrap AES_GCM", "encrypt AES_GCM"),
            ("tag=96", "encrypt AES_GCM", "encrypt AES_CBC"),
            ("own-iv", "encrypt AES_CBC", "encrypt AES_ECB"),
            ("unextractable", "wrap AES_GCM", "sign ECDSA"),
            ("callback", "C_OpenSession", "C_Sign"),
        ] {
            let tables = [effective, ineffective]
                .map(|subject| format!("['{subject}']\nDEVICE_ERROR = ['{question}']\n"));

            let found = Twin::new(tables.concat().parse().unwrap(), false).unwrap().ineffective_rules();

            assert!(
                matches!(&found[..], [(4, message)] if message.contains(question)),
                "{question}: {found:?}"
            );
        }
    }
}
