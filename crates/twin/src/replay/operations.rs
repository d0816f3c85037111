//! Checks the mechanism, the parameters, the key and the data of a cryptographic operation against the
//! answers of the device that a [`Twin`] imitates.
//!
//! Each check returns a [`Rejection`] if the device would reject the call.

use std::cmp::Ordering;

use strongroom_model::{
    AgreementKdf, Hash, KeyType, Mechanism, MechanismType, ObjectInfo, Params, ReturnCode,
};

use crate::{
    Answer, Keyword, Kind, Measure, Operation, Origin, Question, Rejection, Storage, Subject, Twin, point,
};

impl Twin {
    /// Checks that the device supports a mechanism for an operation.
    pub fn check_mechanism(&self, operation: Operation, mechanism: MechanismType) -> Option<Rejection> {
        let question = Question::Mechanism(mechanism);
        let list_entry = self.device.lookup(Subject::Mechanisms, question).map(|(_, entry)| entry);
        let is_rejected_by_name =
            list_entry.is_some_and(|entry| entry.question == question && entry.answer.code().is_some());

        // The result of actually using the mechanism (`plain`) takes precedence over the device's list of
        // mechanisms, unless the list explicitly rejects this mechanism.
        let subject = self.mechanism_subject(operation, mechanism);
        if !is_rejected_by_name && let Some(entry) = self.device.entry(subject, Question::PLAIN) {
            return Rejection::new(subject, entry);
        }

        let list_entry = list_entry?;
        let code = match &list_entry.answer {
            Answer::Mechanism(info) if info.flags & operation.flag() == 0 => ReturnCode::MECHANISM_INVALID,
            answer => answer.code()?,
        };
        Some(Rejection {
            subject: Subject::Mechanisms,
            question,
            code,
            is_after_init: false,
            line: list_entry.line,
        })
    }

    /// Returns the subject that records whether a mechanism works. For a default key generator in a file from
    /// the probe, that is the key's template, because the probe tries generators only together with
    /// templates.
    fn mechanism_subject(&self, operation: Operation, mechanism: MechanismType) -> Subject {
        if let Some(kind) = mechanism.spec().and_then(|spec| spec.key_type).map(Kind::key)
            && kind.generator() == Some(mechanism)
            && self.device.is_probed()
        {
            return Subject::Template(Storage::Any, Origin::Generate, kind);
        }

        Subject::Use(operation, mechanism)
    }

    /// Returns the rejections that apply to the parameters of a mechanism.
    pub fn check_parameters(
        &self,
        operation: Operation,
        mechanism: &Mechanism,
    ) -> impl Iterator<Item = Rejection> {
        let subject = Subject::Use(operation, mechanism.kind);
        parameter_questions(mechanism)
            .into_iter()
            .flatten()
            .filter_map(move |question| self.rejection(subject, question))
    }

    /// Checks the type and length of an operation's key. `get_key` is called only if the device rejects some
    /// keys.
    pub fn check_key(
        &self,
        subject: Subject,
        get_key: impl FnOnce() -> Option<ObjectInfo>,
    ) -> Option<Rejection> {
        let rejects_some_keys = self.rejections(subject).any(|rejection| {
            matches!(rejection.question, Question::Key(_) | Question::Number(Measure::KeyLength, _))
        });
        if !rejects_some_keys {
            return None;
        }

        let key = get_key()?;

        // An answer for the key's type takes precedence over the answers for lengths. Generic secrets are the
        // exception, because the probe uses them to test the lengths.
        let kind = Kind::new(key.class, key.key_type);
        let has_answer_for_type = self.device.get(subject, Question::Key(kind)).is_some();
        if has_answer_for_type && kind.key_type != Some(KeyType::GenericSecret) {
            return self.rejection(subject, Question::Key(kind));
        }

        self.rejection(subject, Question::Number(Measure::KeyLength, key.size.into()))
    }

    /// Checks the length of the data in a single-part operation.
    pub fn check_length(&self, subject: Subject, length: u64) -> Option<Rejection> {
        if let Some(rejection) = self.rejection(subject, Question::Number(Measure::Length, length)) {
            return Some(rejection);
        }

        let limit = self.device.entry(subject, Keyword::MaxData.into())?;
        let Answer::Number(max_length) = limit.answer else { return None };
        if length <= max_length {
            return None;
        }

        let too_long = self.rejection(subject, Keyword::TooLong);
        let code = too_long.map_or(ReturnCode::DATA_LEN_RANGE, |rejection| rejection.code);
        Some(Rejection {
            subject,
            question: Keyword::TooLong.into(),
            code,
            is_after_init: true,
            line: limit.line,
        })
    }
}

/// Returns the questions that a mechanism's parameters match. The result is an array so that checking a call
/// doesn't allocate.
fn parameter_questions(mechanism: &Mechanism) -> [Option<Question>; 4] {
    match &mechanism.params {
        Params::Pss { hash, mgf, salt } => [
            Some(Question::Hash(*hash)),
            question_if(hash != mgf, Keyword::OtherMgf),
            salt_question(*salt, *hash),
            None,
        ],
        Params::Oaep { hash, mgf, label } | Params::RsaAesWrap { hash, mgf, label, .. } => [
            Some(Question::Hash(*hash)),
            question_if(hash != mgf, Keyword::OtherMgf),
            question_if(!label.is_empty(), Keyword::Label),
            None,
        ],
        Params::Gcm { iv, aad, tag_bits } => {
            let iv_content = if iv.iter().all(|byte| *byte == 0) { Keyword::ZeroIv } else { Keyword::OwnIv };
            [
                Some(iv_content.into()),
                Some(Question::Number(Measure::Iv, iv.len() as u64)),
                Some(Question::Number(Measure::Tag, (*tag_bits).into())),
                question_if(!aad.is_empty(), Keyword::Aad),
            ]
        }
        Params::Ecdh { kdf, public, .. } => {
            [kdf_question(*kdf), Some(point::form(public).into()), None, None]
        }
        Params::Eddsa { prehash, context } => [
            question_if(*prehash, Keyword::Prehash),
            question_if(!context.is_empty(), Keyword::Context),
            question_if(!prehash && context.is_empty(), Keyword::Parameters),
            None,
        ],
        Params::Context(params) => {
            [question_if(!params.context.is_empty(), Keyword::Context), None, None, None]
        }
        Params::Ctr { bits, .. } => {
            [Some(Question::Number(Measure::Counter, (*bits).into())), None, None, None]
        }
        Params::Iv(_) => [Some(Keyword::OwnIv.into()), None, None, None],
        _ => [None; 4],
    }
}

fn question_if(condition: bool, keyword: Keyword) -> Option<Question> {
    if condition { Some(keyword.into()) } else { None }
}

/// Returns the question about a PSS salt, or `None` in the default case that the salt is as long as the hash.
fn salt_question(salt_len: u32, hash: Hash) -> Option<Question> {
    if salt_len == 0 {
        return Some(Keyword::NoSalt.into());
    }

    match (salt_len as usize).cmp(&hash.len()) {
        Ordering::Less => Some(Keyword::ShortSalt.into()),
        Ordering::Equal => None,
        Ordering::Greater => Some(Keyword::LongSalt.into()),
    }
}

fn kdf_question(kdf: Option<AgreementKdf>) -> Option<Question> {
    match kdf {
        None => Some(Keyword::NoKdf.into()),
        Some(AgreementKdf::X963(hash) | AgreementKdf::Sp800(hash)) => Some(Question::Hash(hash)),
        Some(AgreementKdf::X942Asn1) => None,
    }
}
