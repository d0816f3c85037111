//! Carries out the trials of mechanisms.

use strongroom_crypto::Key;
use strongroom_model::{AttributeType as A, Attributes, KeyType, MechanismType, ObjectClass};
use strongroom_twin::{Answer, Kind, Measure, Operation, Origin, Question, Subject, Word};

use super::mechanisms::{FAMILIES, Family, Trial, filler, key_size};
use crate::ffi::{Creation, Input};
use crate::objects::KeySpec;
use crate::prober::Prober;

/// The longest data that the questions of single lengths have, and that of `too-long`.
const LONG: usize = 1024;
const VERY_LONG: usize = 65536;
const BLOCK: usize = 16;

/// The output of an operation, or its refusal.
type Output = Result<Vec<u8>, Answer>;

pub(super) fn ask(prober: &mut Prober<'_>, family: &Family) {
    for &mechanism in family.mechanisms {
        let baselines = prober.baselines(family, mechanism);
        for &operation in family.operations {
            ask_operation(prober, operation, mechanism, &baselines);
        }
    }
}

fn ask_operation(
    prober: &mut Prober<'_>,
    operation: Operation,
    mechanism: MechanismType,
    baselines: &[Trial],
) {
    let subject = Subject::Use(operation, mechanism);
    let exists = prober.ask(subject, Word::Plain, |prober| {
        let mut answers = baselines.iter().map(|trial| prober.answer(operation, trial));
        let first = answers.next()?;
        if first == Some(Answer::Ok) || answers.any(|answer| answer == Some(Answer::Ok)) {
            Some(Answer::Ok)
        } else {
            first
        }
    });
    let mut works = |trial: &Trial| {
        exists && prober.ask(subject, trial.question, |prober| prober.answer(operation, trial))
    };
    let working: Vec<_> = baselines.iter().filter(|trial| works(trial)).collect();
    let Some(&baseline) = working.first() else { return };
    for trial in baseline.variations(operation) {
        works(&trial);
    }
    if prober.answers.accepts(subject, Question::Number(Measure::Length, LONG as u64)) {
        ask_limit(prober, subject, operation, baseline);
    }
    if mechanism == MechanismType::AES_GCM && matches!(operation, Operation::Encrypt | Operation::Wrap) {
        prober.ask(subject, Word::GeneratesIv, |prober| {
            let mut trial = baseline.clone();
            prober.perform(operation, &mut trial)?.ok()?;
            Some(Answer::Bool(trial.parameters.mechanism != baseline.parameters.mechanism))
        });
    }
}

/// Finds the most data that one call takes, by bisection.
fn ask_limit(prober: &mut Prober<'_>, subject: Subject, operation: Operation, baseline: &Trial) {
    let answer =
        |prober: &mut Prober<'_>, length| prober.answer(operation, &Trial { length, ..baseline.clone() });
    prober.ask(subject, Word::TooLong, |prober| answer(prober, VERY_LONG));
    if !prober.answers.refuses(subject, Word::TooLong) {
        return;
    }
    prober.ask(subject, Word::MaxData, |prober| {
        let lengths: Vec<_> = (LONG..VERY_LONG).step_by(BLOCK).collect();
        let accepted = lengths.partition_point(|length| answer(prober, *length) == Some(Answer::Ok));
        Some(Answer::Number(*lengths[..accepted].last()? as u64))
    });
}

impl Prober<'_> {
    /// Returns a call that is known to unwrap or derive a kind.
    pub(crate) fn working_creation(&mut self, origin: Origin, kind: Kind) -> Option<Creation> {
        let (operation, question) = if origin == Origin::Unwrap {
            (Operation::Unwrap, Question::Target(kind))
        } else {
            (Operation::Derive, Question::PLAIN)
        };
        let mut all = FAMILIES
            .iter()
            .flat_map(|family| family.mechanisms.iter().map(move |mechanism| (family, *mechanism)));
        let (family, mechanism) =
            all.find(|(_, mechanism)| self.answers.accepts(Subject::Use(operation, *mechanism), question))?;
        let baselines = self.baselines(family, mechanism);
        let baseline = baselines
            .iter()
            .find(|trial| self.answers.accepts(Subject::Use(operation, mechanism), trial.question))?;
        self.creation_by(operation, &mut baseline.asking(question))
    }

    /// Returns the usual ways to use a mechanism, with the layout of `CK_GCM_PARAMS` that the device takes.
    fn baselines(&mut self, family: &Family, mechanism: MechanismType) -> Vec<Trial> {
        let usual = family.baselines(mechanism, &mut self.material);
        if mechanism != MechanismType::AES_GCM {
            return usual;
        }
        let mut short = usual.clone();
        for trial in &mut short {
            trial.parameters.omits_iv_bits = true;
        }
        if self.cache.omits_iv_bits.is_none() {
            let subject = Subject::Use(Operation::Encrypt, mechanism);
            let omits = self.during(subject, Question::PLAIN, |prober| {
                let mut works = |trials: &[Trial]| {
                    trials.iter().any(|trial| prober.answer(Operation::Encrypt, trial) == Some(Answer::Ok))
                };
                Some(!works(&usual) && works(&short))
            });
            self.cache.omits_iv_bits = Some(omits == Some(true));
        }
        if self.cache.omits_iv_bits == Some(true) { short } else { usual }
    }

    fn answer(&mut self, operation: Operation, trial: &Trial) -> Option<Answer> {
        Some(self.perform(operation, &mut trial.clone())?.err().unwrap_or(Answer::Ok))
    }

    /// Returns `None` if the device can't make the trial's keys or input.
    fn perform(&mut self, operation: Operation, trial: &mut Trial) -> Option<Output> {
        let key = self.key_for(operation, trial)?;
        let data = filler(trial.length);
        let input = Input { data: &data, signature: &[], is_multi_part: trial.is(Word::MultiPart) };
        let forward = match operation {
            Operation::Digest | Operation::Sign | Operation::SignRecover | Operation::Encrypt => {
                return Some(self.run(operation, trial, key, Some(&input)));
            }
            Operation::Verify => Operation::Sign,
            Operation::VerifyRecover => Operation::SignRecover,
            Operation::Decrypt => Operation::Encrypt,
            Operation::Wrap => {
                let attributes = [
                    Attributes::new(),
                    Attributes::new().with(A::EXTRACTABLE, !trial.is(Word::Unextractable)),
                ];
                let [_, target] =
                    self.key(&KeySpec { key_type: target(trial).key_type?, size: None, attributes })?;
                return Some(
                    self.call(|session| session.wrap(&mut trial.parameters, key, target))
                        .map_err(Answer::Refused),
                );
            }
            _ => return self.make_key(operation, trial),
        };
        let Some(output) = self.input_from(forward, trial) else {
            // Without input, only a refusal by the `Init` function is an answer.
            return Some(self.run(operation, trial, key, None)).filter(Result::is_err);
        };
        let input = if operation == Operation::Verify {
            Input { signature: &output, ..input }
        } else {
            Input { data: &output, ..input }
        };
        Some(self.run(operation, trial, key, Some(&input)))
    }

    fn run(
        &mut self,
        operation: Operation,
        trial: &mut Trial,
        key: u64,
        input: Option<&Input<'_>>,
    ) -> Output {
        let mut has_begun = false;
        let result = self.call_in_new_session(|session| {
            let result = session.run(operation, &mut trial.parameters, key, input);
            has_begun = result.is_ok();
            result?
        });
        result.map_err(if has_begun { Answer::Later } else { Answer::Refused })
    }

    /// Performs an operation whose result is a key.
    fn make_key(&mut self, operation: Operation, trial: &mut Trial) -> Option<Output> {
        let creation = self.creation_by(operation, trial)?;
        let (origin, kind) = if operation == Operation::Unwrap {
            (Origin::Unwrap, target(trial))
        } else {
            (Origin::Derive, Kind::key(KeyType::Aes))
        };
        let output = self.find_templates(&creation, origin, kind).and_then(|templates| match operation {
            Operation::Encapsulate => {
                self.create_with_output(&creation, &templates).map(|(_, ciphertext)| ciphertext)
            }
            _ => Ok(Vec::new()),
        });
        Some(output.map_err(Answer::Refused))
    }

    fn creation_by(&mut self, operation: Operation, trial: &mut Trial) -> Option<Creation> {
        let key = self.key_for(operation, trial)?;
        Some(match operation {
            Operation::Derive => Creation::Derive(trial.parameters.clone(), key),
            Operation::Encapsulate => Creation::Encapsulate(trial.parameters.clone(), key),
            Operation::Decapsulate => Creation::Decapsulate(
                trial.parameters.clone(),
                key,
                self.input_from(Operation::Encapsulate, trial)?,
            ),
            _ => {
                let wrapped = self.input_from(Operation::Wrap, trial)?;
                Creation::Unwrap(trial.parameters.clone(), key, wrapped)
            }
        })
    }

    /// Returns the signature or the ciphertext that a trial of the reverse operation needs.
    fn input_from(&mut self, forward: Operation, trial: &mut Trial) -> Option<Vec<u8>> {
        let mut whole = if trial.is(Word::MultiPart) { trial.asking(Word::Plain) } else { trial.clone() };
        // What has no answer may have crashed the module.
        let subject = Subject::Use(forward, trial.parameters.mechanism.kind);
        let output = self
            .answers
            .accepts(subject, Word::Plain)
            .then(|| self.perform(forward, &mut whole)?.ok())
            .flatten();
        let mut output = output.or_else(|| self.encrypt_in_software(forward, trial))?;
        trial.parameters = whole.parameters;
        match trial.question {
            Question::Word(Word::TooShort) => drop(output.pop()),
            Question::Word(Word::Damaged) if trial.is_padded() => output.truncate(trial.length),
            Question::Word(Word::Damaged) => *output.last_mut()? ^= 1,
            _ => {}
        }
        Some(output)
    }

    /// Stands in for a device that decrypts or unwraps with RSA, but doesn't encrypt or wrap.
    fn encrypt_in_software(&mut self, forward: Operation, trial: &Trial) -> Option<Vec<u8>> {
        let plain = match (forward, trial.key_type?) {
            (Operation::Encrypt, KeyType::Rsa) => filler(trial.length),
            (Operation::Wrap, KeyType::Rsa) => {
                self.material.of(Origin::Create, target(trial), None)?.bytes(A::VALUE)?.into()
            }
            _ => return None,
        };
        let public = self.key_for(forward, trial)?;
        let parts = [A::MODULUS, A::PUBLIC_EXPONENT]
            .map(|part| Some((part, self.call(|session| session.get(public, part)).ok()?.into())));
        let key = Key::from_attributes(
            ObjectClass::PublicKey,
            KeyType::Rsa,
            &parts.into_iter().collect::<Option<_>>()?,
        )
        .ok()?;
        Some(strongroom_crypto::encrypt(&key, &trial.parameters.mechanism, &plain).ok()?.to_vec())
    }

    /// Returns a key that allows only this operation and its reverse, since some devices refuse more usages.
    fn key_for(&mut self, operation: Operation, trial: &Trial) -> Option<u64> {
        use Operation as O;
        let Some(key_type) = trial.key_type else { return Some(0) };
        let (public, private) = match operation {
            O::Sign | O::Verify => (Some(A::VERIFY), A::SIGN),
            O::SignRecover | O::VerifyRecover => (Some(A::VERIFY_RECOVER), A::SIGN_RECOVER),
            O::Encrypt | O::Decrypt => (Some(A::ENCRYPT), A::DECRYPT),
            O::Wrap | O::Unwrap => (Some(A::WRAP), A::UNWRAP),
            O::Encapsulate | O::Decapsulate => (Some(A::ENCAPSULATE), A::DECAPSULATE),
            _ => (None, A::DERIVE),
        };
        let attributes = [public, Some(private)]
            .map(|usage| usage.map(|usage| (usage, (!trial.is(Word::NoUsage)).into())).into_iter().collect());
        let (key_type, size) = match trial.question {
            Question::Key(kind) => (kind.key_type?, None),
            Question::Number(Measure::KeyLength, length) => (key_type, Some(Question::Size(length))),
            _ => (key_type, key_size(key_type)),
        };
        let [public, private] = self.key(&KeySpec { key_type, size, attributes })?;
        Some(if matches!(operation, O::Verify | O::VerifyRecover | O::Encrypt | O::Wrap | O::Encapsulate) {
            public
        } else {
            private
        })
    }
}

/// Returns the kind of key that a trial wraps or unwraps.
fn target(trial: &Trial) -> Kind {
    if let Question::Target(kind) = trial.question { kind } else { Kind::key(KeyType::Aes) }
}
