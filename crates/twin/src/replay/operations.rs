//! Checks mechanisms, their parameters and their data.

use std::cmp::Ordering;

use strongroom_model::{AgreementKdf, KeyType, Mechanism, MechanismType, ObjectInfo, Params, ReturnCode};

use crate::{
    Answer, Kind, Measure, Operation, Origin, Question, Refusal, Storage, Subject, Twin, Word, point,
};

impl Twin {
    /// Checks that the device has a mechanism for an operation.
    pub fn check_mechanism(&self, operation: Operation, mechanism: MechanismType) -> Option<Refusal> {
        let question = Question::Mechanism(mechanism);
        let listed = self.device.lookup(Subject::Mechanisms, question).map(|(_, entry)| entry);
        let is_removed =
            listed.is_some_and(|entry| entry.question == question && entry.answer.code().is_some());
        let subject = match mechanism.spec().and_then(|spec| spec.key_type).map(Kind::key) {
            Some(kind) if kind.generator() == Some(mechanism) && self.device.is_probed() => {
                Subject::Template(Storage::Any, Origin::Generate, kind)
            }
            _ => Subject::Use(operation, mechanism),
        };
        // What the device did counts for more than what it lists.
        if let Some(tried) = self.device.entry(subject, Question::PLAIN).filter(|_| !is_removed) {
            return Refusal::new(subject, tried);
        }
        let code = match &listed?.answer {
            Answer::Mechanism(info) if info.flags & operation.flag() == 0 => ReturnCode::MECHANISM_INVALID,
            answer => answer.code()?,
        };
        Some(Refusal { subject: Subject::Mechanisms, question, code, is_later: false, line: listed?.line })
    }

    /// Checks the parameters of a mechanism.
    pub fn check_parameters(
        &self,
        operation: Operation,
        mechanism: &Mechanism,
    ) -> impl Iterator<Item = Refusal> {
        let subject = Subject::Use(operation, mechanism.kind);
        parameter_questions(mechanism)
            .into_iter()
            .flatten()
            .filter_map(move |question| self.refusal(subject, question))
    }

    /// Checks the key of an operation. Calls `key` only if the device refuses some keys.
    pub fn check_key(&self, subject: Subject, key: impl FnOnce() -> Option<ObjectInfo>) -> Option<Refusal> {
        self.refusals(subject).find(|refusal| {
            matches!(refusal.question, Question::Key(_) | Question::Number(Measure::KeyLength, _))
        })?;
        let key = key()?;
        let kind = Kind::new(key.class, key.key_type);
        let is_other_type = kind.key_type != Some(KeyType::GenericSecret)
            && self.device.get(subject, Question::Key(kind)).is_some();
        self.refusal(
            subject,
            if is_other_type {
                Question::Key(kind)
            } else {
                Question::Number(Measure::KeyLength, key.size.into())
            },
        )
    }

    /// Checks the length of the data in a single-part operation.
    pub fn check_length(&self, subject: Subject, length: u64) -> Option<Refusal> {
        self.refusal(subject, Question::Number(Measure::Length, length)).or_else(|| {
            let limit = self.device.entry(subject, Word::MaxData.into())?;
            matches!(limit.answer, Answer::Number(most) if length > most).then(|| {
                let code = self
                    .refusal(subject, Word::TooLong)
                    .map_or(ReturnCode::DATA_LEN_RANGE, |refusal| refusal.code);
                Refusal { subject, question: Word::TooLong.into(), code, is_later: true, line: limit.line }
            })
        })
    }
}

fn parameter_questions(mechanism: &Mechanism) -> [Option<Question>; 4] {
    let when = |holds: bool, word: Word| holds.then_some(word.into());
    let number = |measure, number: usize| Some(Question::Number(measure, number as u64));
    match &mechanism.params {
        Params::Pss { hash, mgf, salt } => {
            let salt = match (*salt as usize).cmp(&hash.len()) {
                _ if *salt == 0 => Some(Word::NoSalt),
                Ordering::Less => Some(Word::ShortSalt),
                Ordering::Equal => None,
                Ordering::Greater => Some(Word::LongSalt),
            };
            [Some(Question::Hash(*hash)), when(hash != mgf, Word::OtherMgf), salt.map(Question::Word), None]
        }
        Params::Oaep { hash, mgf, label } | Params::RsaAesWrap { hash, mgf, label, .. } => [
            Some(Question::Hash(*hash)),
            when(hash != mgf, Word::OtherMgf),
            when(!label.is_empty(), Word::Label),
            None,
        ],
        Params::Gcm { iv, aad, tag_bits } => {
            let content = if iv.iter().all(|byte| *byte == 0) { Word::ZeroIv } else { Word::OwnIv };
            [
                Some(content.into()),
                number(Measure::Iv, iv.len()),
                number(Measure::Tag, (*tag_bits).into()),
                when(!aad.is_empty(), Word::Aad),
            ]
        }
        Params::Ecdh { kdf, public, .. } => {
            let kdf = match kdf {
                Some(AgreementKdf::X963(hash) | AgreementKdf::Sp800(hash)) => Some(Question::Hash(*hash)),
                _ => when(kdf.is_none(), Word::NoKdf),
            };
            [kdf, Some(point::form(public).into()), None, None]
        }
        Params::Eddsa { prehash, context } => [
            when(*prehash, Word::Prehash),
            when(!context.is_empty(), Word::Context),
            when(!prehash && context.is_empty(), Word::Parameters),
            None,
        ],
        Params::Context(parameters) => {
            [when(!parameters.context.is_empty(), Word::Context), None, None, None]
        }
        Params::Ctr { bits, .. } => [number(Measure::Counter, (*bits).into()), None, None, None],
        Params::Iv(_) => [Some(Word::OwnIv.into()), None, None, None],
        _ => [None; 4],
    }
}
