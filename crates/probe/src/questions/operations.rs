//! Asks a device about its cryptographic operations.
//!
//! A [`Trial`] is one use of a mechanism with specific parameters. For each mechanism, the probe first tries
//! the *baselines*, which have the most common parameters, and then varies the first baseline that works.

use strongroom_crypto::Key;
use strongroom_model::ck::CK_INVALID_HANDLE;
use strongroom_model::{AttributeType as A, Attributes, KeyType, MechanismType, ObjectClass};
use strongroom_twin::{Answer, Keyword, Kind, Measure, Operation, Origin, Question, Subject};

use super::mechanisms::{FAMILIES, Family, key_size};
use super::trial::{Trial, sample_data};
use crate::ffi::{Creation, Input};
use crate::objects::KeySpec;
use crate::prober::Prober;

/// The maximum `N` in the questions of the form `length=N`, in bytes.
const LONG_DATA_LEN: usize = 1024;
/// The length of the data in the question `too-long`, in bytes.
const TOO_LONG_DATA_LEN: usize = 65536;
/// The step of the search for the maximum data length, in bytes. It's a multiple of every cipher's block
/// size.
const LENGTH_STEP: usize = 16;

/// The output of an operation, or the answer that describes its rejection.
type Output = Result<Vec<u8>, Answer>;

/// Asks about every operation with every mechanism of a family.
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
    if !prober.ask(subject, Keyword::Plain, |prober| prober.try_baselines(operation, baselines)) {
        return;
    }

    // Each baseline (a basic way to use the mechanism) is asked as its own question. The first that works is
    // the starting point for the variations.
    let mut first_working = None;
    for trial in baselines {
        if ask_trial(prober, operation, trial) {
            first_working.get_or_insert(trial);
        }
    }
    let Some(baseline) = first_working else { return };

    for trial in baseline.variations(operation) {
        ask_trial(prober, operation, &trial);
    }

    if prober.answers.accepts(subject, Question::Number(Measure::Length, LONG_DATA_LEN as u64)) {
        ask_max_length(prober, operation, baseline);
    }
    if mechanism == MechanismType::AES_GCM && matches!(operation, Operation::Encrypt | Operation::Wrap) {
        ask_generates_iv(prober, operation, baseline);
    }
}

/// Asks the question of a trial, and returns whether the device accepts it.
fn ask_trial(prober: &mut Prober<'_>, operation: Operation, trial: &Trial) -> bool {
    let subject = Subject::Use(operation, trial.mechanism());
    prober.ask(subject, trial.question, |prober| prober.try_trial(operation, trial))
}

/// Asks whether the device limits the data in one call, and finds that limit by bisection.
fn ask_max_length(prober: &mut Prober<'_>, operation: Operation, baseline: &Trial) {
    let subject = Subject::Use(operation, baseline.mechanism());
    prober.ask(subject, Keyword::TooLong, |prober| {
        prober.try_trial(operation, &baseline.with_data_len(TOO_LONG_DATA_LEN))
    });
    if !prober.answers.rejects(subject, Keyword::TooLong) {
        return;
    }

    prober.ask(subject, Keyword::MaxData, |prober| {
        let lengths: Vec<_> = (LONG_DATA_LEN..TOO_LONG_DATA_LEN).step_by(LENGTH_STEP).collect();
        // The bisection assumes that the device accepts every length up to its limit, and none above it.
        let accepted_count = lengths.partition_point(|length| {
            prober.try_trial(operation, &baseline.with_data_len(*length)) == Some(Answer::Ok)
        });

        let max_length = lengths[..accepted_count].last()?;
        Some(Answer::Number(*max_length as u64))
    });
}

/// Asks whether the device overwrites the caller's AES-GCM IV with one that it generates.
fn ask_generates_iv(prober: &mut Prober<'_>, operation: Operation, baseline: &Trial) {
    prober.ask(Subject::Use(operation, baseline.mechanism()), Keyword::GeneratesIv, |prober| {
        let mut trial = baseline.clone();
        prober.perform(operation, &mut trial)?.ok()?;
        Some(Answer::Bool(trial.parameters.mechanism != baseline.parameters.mechanism))
    });
}

impl Prober<'_> {
    /// Returns a call that can unwrap or derive a key of `kind`, according to the answers so far.
    pub(crate) fn working_creation(&mut self, origin: Origin, kind: Kind) -> Option<Creation> {
        let (operation, question) = match origin {
            Origin::Unwrap => (Operation::Unwrap, Question::Target(kind)),
            _ => (Operation::Derive, Question::PLAIN),
        };

        let (family, mechanism) = FAMILIES
            .iter()
            .flat_map(|family| family.mechanisms.iter().map(move |mechanism| (family, *mechanism)))
            .find(|(_, mechanism)| self.answers.accepts(Subject::Use(operation, *mechanism), question))?;

        let subject = Subject::Use(operation, mechanism);
        let baselines = self.baselines(family, mechanism);
        let baseline = baselines.iter().find(|trial| self.answers.accepts(subject, trial.question))?;
        self.creation_for_trial(operation, &mut baseline.for_question(question))
    }

    /// Returns the baselines of a mechanism. For AES-GCM, the first call also finds out which of the two
    /// layouts of `CK_GCM_PARAMS` the device accepts, and the baselines use that layout.
    fn baselines(&mut self, family: &Family, mechanism: MechanismType) -> Vec<Trial> {
        let baselines = family.baselines(mechanism, &mut self.material);
        if mechanism != MechanismType::AES_GCM {
            return baselines;
        }

        let mut without_iv_bits = baselines.clone();
        for trial in &mut without_iv_bits {
            trial.parameters.omits_iv_bits = true;
        }

        if self.cache.omits_iv_bits.is_none() {
            let subject = Subject::Use(Operation::Encrypt, mechanism);
            let needs_short_layout = self.run_question(subject, Question::PLAIN, |prober| {
                let full_layout_works = prober.any_trial_works(Operation::Encrypt, &baselines);
                Some(!full_layout_works && prober.any_trial_works(Operation::Encrypt, &without_iv_bits))
            });
            self.cache.omits_iv_bits = Some(needs_short_layout == Some(true));
        }

        if self.cache.omits_iv_bits == Some(true) { without_iv_bits } else { baselines }
    }

    /// Returns [`Answer::Ok`] if any baseline works, or else the answer for the first baseline.
    fn try_baselines(&mut self, operation: Operation, baselines: &[Trial]) -> Option<Answer> {
        let (first, others) = baselines.split_first()?;

        let first_answer = self.try_trial(operation, first);
        if first_answer != Some(Answer::Ok) && self.any_trial_works(operation, others) {
            return Some(Answer::Ok);
        }
        first_answer
    }

    fn any_trial_works(&mut self, operation: Operation, trials: &[Trial]) -> bool {
        trials.iter().any(|trial| self.try_trial(operation, trial) == Some(Answer::Ok))
    }

    /// Performs a trial, and returns the device's answer without the output.
    fn try_trial(&mut self, operation: Operation, trial: &Trial) -> Option<Answer> {
        match self.perform(operation, &mut trial.clone())? {
            Ok(_) => Some(Answer::Ok),
            Err(rejection) => Some(rejection),
        }
    }

    /// Performs a trial. Returns `None` if the device can't create the keys or the input for it.
    ///
    /// If the device generates an IV, it's stored in the trial's parameters.
    fn perform(&mut self, operation: Operation, trial: &mut Trial) -> Option<Output> {
        let key = self.key_for(operation, trial)?;

        match operation {
            Operation::Digest | Operation::Sign | Operation::SignRecover | Operation::Encrypt => {
                let data = sample_data(trial.data_len);
                let input =
                    Input { data: &data, signature: &[], is_multi_part: trial.asks(Keyword::MultiPart) };
                Some(self.run_operation(operation, trial, key, Some(&input)))
            }
            Operation::Verify => self.perform_reverse(operation, Operation::Sign, trial, key),
            Operation::VerifyRecover => self.perform_reverse(operation, Operation::SignRecover, trial, key),
            Operation::Decrypt => self.perform_reverse(operation, Operation::Encrypt, trial, key),
            Operation::Wrap => self.perform_wrap(trial, key),
            _ => self.perform_key_creation(operation, trial),
        }
    }

    /// Performs an operation that verifies or decrypts the output of the operation `forward`.
    fn perform_reverse(
        &mut self,
        operation: Operation,
        forward: Operation,
        trial: &mut Trial,
        key: u64,
    ) -> Option<Output> {
        let Some(forward_output) = self.produce_input(forward, trial) else {
            // Without input, only the `Init` function can run. Its failure is an answer, but its success says
            // nothing about the rest of the operation.
            return match self.run_operation(operation, trial, key, None) {
                Ok(_) => None,
                Err(rejection) => Some(Err(rejection)),
            };
        };

        let message = sample_data(trial.data_len);
        let is_multi_part = trial.asks(Keyword::MultiPart);
        let input = if operation == Operation::Verify {
            Input { data: &message, signature: &forward_output, is_multi_part }
        } else {
            Input { data: &forward_output, signature: &[], is_multi_part }
        };
        Some(self.run_operation(operation, trial, key, Some(&input)))
    }

    fn perform_wrap(&mut self, trial: &mut Trial, wrapping_key: u64) -> Option<Output> {
        let is_extractable = !trial.asks(Keyword::Unextractable);
        let attributes = [Attributes::new(), Attributes::new().with(A::EXTRACTABLE, is_extractable)];
        let spec = KeySpec { key_type: trial.target().key_type?, size: None, attributes };
        let target = self.get_or_create_key(&spec)?.private;

        let wrapped = self.call(|session| session.wrap(&mut trial.parameters, wrapping_key, target));
        Some(wrapped.map_err(Answer::Rejected))
    }

    /// Performs an operation whose result is a key. Only an encapsulation also has an output.
    fn perform_key_creation(&mut self, operation: Operation, trial: &mut Trial) -> Option<Output> {
        let creation = self.creation_for_trial(operation, trial)?;
        let (origin, kind) = match operation {
            Operation::Unwrap => (Origin::Unwrap, trial.target()),
            _ => (Origin::Derive, Kind::key(KeyType::Aes)),
        };

        // Finding the templates already makes the call. An encapsulation is repeated to get its ciphertext.
        let output = match self.find_templates(&creation, origin, kind) {
            Ok(templates) if operation == Operation::Encapsulate => {
                self.create_with_ciphertext(&creation, &templates).map(|(_, ciphertext)| ciphertext)
            }
            Ok(_) => Ok(Vec::new()),
            Err(code) => Err(code),
        };
        Some(output.map_err(Answer::Rejected))
    }

    /// Runs an operation that has an `Init` function. A rejection shows whether that function or a later one
    /// failed.
    fn run_operation(
        &mut self,
        operation: Operation,
        trial: &mut Trial,
        key: u64,
        input: Option<&Input<'_>>,
    ) -> Output {
        let mut init_succeeded = false;
        let result = self.call_in_new_session(|session| {
            let init_result = session.run(operation, &mut trial.parameters, key, input);
            init_succeeded = init_result.is_ok();
            init_result.flatten()
        });

        result.map_err(if init_succeeded { Answer::RejectedAfterInit } else { Answer::Rejected })
    }

    /// Returns the call with which a trial derives, encapsulates, decapsulates or unwraps a key.
    fn creation_for_trial(&mut self, operation: Operation, trial: &mut Trial) -> Option<Creation> {
        let key = self.key_for(operation, trial)?;

        let creation = match operation {
            Operation::Derive => Creation::Derive(trial.parameters.clone(), key),
            Operation::Encapsulate => Creation::Encapsulate(trial.parameters.clone(), key),
            Operation::Decapsulate => {
                let parameters = trial.parameters.clone();
                Creation::Decapsulate(parameters, key, self.produce_input(Operation::Encapsulate, trial)?)
            }
            _ => {
                // Wrapping comes first, because it can change the IV in the parameters.
                let wrapped = self.produce_input(Operation::Wrap, trial)?;
                Creation::Unwrap(trial.parameters.clone(), key, wrapped)
            }
        };
        Some(creation)
    }

    /// Runs the operation `forward` to get the signature or ciphertext for a trial of the reverse operation.
    /// The result is shortened or corrupted if the trial's question requires that.
    fn produce_input(&mut self, forward: Operation, trial: &mut Trial) -> Option<Vec<u8>> {
        // A multi-part trial tests only the reverse operation, so its input is produced in a single part.
        let mut forward_trial =
            if trial.asks(Keyword::MultiPart) { trial.for_question(Keyword::Plain) } else { trial.clone() };

        // The device performs the forward operation only if that is known to work. A missing answer could
        // mean that the operation crashed the module.
        let subject = Subject::Use(forward, trial.mechanism());
        let mut output = if self.answers.accepts(subject, Keyword::Plain)
            && let Some(Ok(output)) = self.perform(forward, &mut forward_trial)
        {
            output
        } else {
            self.encrypt_in_software(forward, trial)?
        };

        // The reverse operation needs the IV that the device may have generated.
        trial.parameters = forward_trial.parameters;

        match trial.question {
            Question::Keyword(Keyword::TooShort) => {
                output.pop();
            }
            // This question needs corrupt input. Flipping a bit could leave the padding valid by chance, so a
            // padded ciphertext loses its last block instead. It then decrypts to data without valid padding.
            Question::Keyword(Keyword::Damaged) if trial.is_padded() => output.truncate(trial.data_len),
            Question::Keyword(Keyword::Damaged) => *output.last_mut()? ^= 1,
            _ => {}
        }
        Some(output)
    }

    /// Encrypts or wraps with the device's RSA public key in software. This provides input for a device that
    /// can only decrypt or unwrap.
    fn encrypt_in_software(&mut self, forward: Operation, trial: &Trial) -> Option<Vec<u8>> {
        if trial.key_type != Some(KeyType::Rsa) {
            return None;
        }

        let plaintext = match forward {
            Operation::Encrypt => sample_data(trial.data_len),
            Operation::Wrap => {
                self.material.content(Origin::Create, trial.target(), None)?.bytes(A::VALUE)?.into()
            }
            _ => return None,
        };

        let handle = self.key_for(forward, trial)?;
        let modulus = self.call(|session| session.get(handle, A::MODULUS));
        let exponent = self.call(|session| session.get(handle, A::PUBLIC_EXPONENT));
        let attributes =
            Attributes::new().with(A::MODULUS, modulus.ok()?).with(A::PUBLIC_EXPONENT, exponent.ok()?);
        let public_key = Key::from_attributes(ObjectClass::PublicKey, KeyType::Rsa, &attributes).ok()?;

        let ciphertext =
            strongroom_crypto::encrypt(&public_key, &trial.parameters.mechanism, &plaintext).ok()?;
        Some(ciphertext.to_vec())
    }

    /// Returns the handle of the key for a trial. A digest needs no key, and gets `CK_INVALID_HANDLE`.
    fn key_for(&mut self, operation: Operation, trial: &Trial) -> Option<u64> {
        let Some(key_type) = trial.key_type else { return Some(CK_INVALID_HANDLE) };

        let (key_type, size) = match trial.question {
            Question::Key(kind) => (kind.key_type?, None),
            Question::Number(Measure::KeyLength, length) => (key_type, Some(Question::Size(length))),
            _ => (key_type, key_size(key_type)),
        };
        let is_allowed = !trial.asks(Keyword::NoUsage);
        let attributes = usage_attributes(operation, is_allowed);
        let handles = self.get_or_create_key(&KeySpec { key_type, size, attributes })?;

        Some(if uses_public_key(operation) { handles.public } else { handles.private })
    }
}

/// Returns the usage attributes for the public and the private key, in that order. They allow or forbid the
/// operation and its reverse. No other usage is set, because some devices reject keys with several purposes.
fn usage_attributes(operation: Operation, is_allowed: bool) -> [Attributes; 2] {
    let usages = match operation {
        Operation::Sign | Operation::Verify => [A::VERIFY, A::SIGN],
        Operation::SignRecover | Operation::VerifyRecover => [A::VERIFY_RECOVER, A::SIGN_RECOVER],
        Operation::Encrypt | Operation::Decrypt => [A::ENCRYPT, A::DECRYPT],
        Operation::Wrap | Operation::Unwrap => [A::WRAP, A::UNWRAP],
        Operation::Encapsulate | Operation::Decapsulate => [A::ENCAPSULATE, A::DECAPSULATE],
        _ => return [Attributes::new(), Attributes::new().with(A::DERIVE, is_allowed)],
    };

    usages.map(|usage| Attributes::new().with(usage, is_allowed))
}

fn uses_public_key(operation: Operation) -> bool {
    use Operation::{Encapsulate, Encrypt, Verify, VerifyRecover, Wrap};
    matches!(operation, Verify | VerifyRecover | Encrypt | Wrap | Encapsulate)
}
