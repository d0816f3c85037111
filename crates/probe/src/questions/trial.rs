//! A [`Trial`] is one concrete use of a mechanism, which the probe runs on a device to answer one question.
//!
//! A trial with the most common parameters is a *baseline*. This file derives the variations of a baseline.

use strongroom_model::{Blob, Hash, KeyType, Mechanism, MechanismType as M, Params, SignContext};
use strongroom_twin::Operation::{self, Decrypt, Derive, Digest, Encrypt, Sign, Unwrap, Verify, Wrap};
use strongroom_twin::{Keyword, Kind, Measure, Question, point};

use crate::ffi::Parameters;

/// The length in bytes of the RSA modulus or Diffie-Hellman prime in all trials.
pub(super) const MODULUS_LEN: usize = 256;
/// The length in bytes of an AES-GCM IV, unless the question is about that length.
const DEFAULT_IV_LEN: usize = 12;
/// The length in bits of an AES-GCM tag, unless the question is about that length.
const DEFAULT_TAG_BITS: u8 = 128;

/// One use of a mechanism, with specific parameters and data.
#[derive(Clone)]
pub(super) struct Trial {
    /// The question that the trial answers, which distinguishes it from the mechanism's other trials.
    pub(super) question: Question,
    pub(super) parameters: Parameters,
    /// The type of the key, or `None` for a digest.
    pub(super) key_type: Option<KeyType>,
    /// The length of the input in bytes.
    pub(super) data_len: usize,
}

impl Trial {
    /// Returns a copy of the trial for another question. A question about a length also sets the data's
    /// length.
    pub(super) fn for_question(&self, question: impl Into<Question>) -> Self {
        let mut trial = Self { question: question.into(), ..self.clone() };
        if let Question::Number(Measure::Length, length) = trial.question {
            trial.data_len = length as usize;
        }
        trial
    }

    pub(super) fn with_data_len(&self, data_len: usize) -> Self {
        Self { data_len, ..self.clone() }
    }

    /// Returns whether the trial answers the question `keyword`.
    pub(super) fn asks(&self, keyword: Keyword) -> bool {
        self.question == keyword.into()
    }

    pub(super) fn mechanism(&self) -> M {
        self.parameters.mechanism.kind
    }

    /// Returns whether the mechanism uses PKCS#7 padding.
    pub(super) fn is_padded(&self) -> bool {
        matches!(self.mechanism(), M::AES_CBC_PAD | M::DES3_CBC_PAD)
    }

    /// Returns the kind of key that the trial wraps or unwraps. It's AES unless the question names another.
    pub(super) fn target(&self) -> Kind {
        match self.question {
            Question::Target(kind) => kind,
            _ => Kind::key(KeyType::Aes),
        }
    }

    /// Returns the trials that each differ from this trial in one respect.
    pub(super) fn variations(&self, operation: Operation) -> Vec<Self> {
        let mut trials = Vec::new();
        for (question, params) in self.varied_params() {
            let mut trial = self.for_question(question);
            trial.parameters.mechanism.params = params;
            trial.parameters.omits_source = trial.asks(Keyword::NoSource);
            trials.push(trial);
        }

        let questions = [
            self.situation_questions(operation),
            self.length_questions(operation),
            self.key_questions(operation),
            self.target_questions(operation),
        ];
        trials.extend(questions.into_iter().flatten().map(|question| self.for_question(question)));
        trials
    }

    /// Returns the other parameters to try, each with the question that it answers.
    fn varied_params(&self) -> Vec<(Question, Params)> {
        let Mechanism { kind, params } = &self.parameters.mechanism;

        let variations = match params {
            &Params::Pss { hash, mgf, salt } => {
                // The salt, the hash and two more bytes must fit into the modulus (RFC 8017). In a baseline,
                // `salt` equals the length of the hash.
                let max_salt = MODULUS_LEN as u32 - 2 - salt;
                vec![
                    (Keyword::OtherMgf, Params::Pss { hash, mgf: other_hash(hash), salt }),
                    (Keyword::NoSalt, Params::Pss { hash, mgf, salt: 0 }),
                    (Keyword::ShortSalt, Params::Pss { hash, mgf, salt: 10 }),
                    (Keyword::LongSalt, Params::Pss { hash, mgf, salt: max_salt }),
                ]
            }
            &Params::Oaep { hash, mgf, .. } => vec![
                (Keyword::OtherMgf, Params::Oaep { hash, mgf: other_hash(hash), label: Blob::new() }),
                (Keyword::Label, Params::Oaep { hash, mgf, label: sample_data(5) }),
                // The parameters are unchanged, because `variations` sets `omits_source` for this question.
                (Keyword::NoSource, params.clone()),
            ],
            Params::Gcm { iv, .. } => return varied_gcm_params(iv[0]),
            Params::Ecdh { kdf, public, .. } => {
                let public = point::convert(public, Keyword::DerPoint).into();
                vec![(Keyword::DerPoint, Params::Ecdh { kdf: *kdf, shared: Blob::new(), public })]
            }
            Params::IvAndData { iv, .. } => {
                vec![(Keyword::TooShort, Params::IvAndData { iv: iv.clone(), data: sample_data(16) })]
            }
            _ => varied_params_by_mechanism(*kind),
        };

        variations.into_iter().map(|(keyword, params)| (keyword.into(), params)).collect()
    }

    /// Returns the questions about multi-part operations and about a caller's mistakes.
    fn situation_questions(&self, operation: Operation) -> Vec<Question> {
        let is_authenticated = matches!(
            self.mechanism(),
            M::AES_GCM | M::RSA_PKCS_OAEP | M::AES_KEY_WRAP | M::AES_KEY_WRAP_PAD | M::AES_KEY_WRAP_KWP
        );
        let is_rsa = self.key_type == Some(KeyType::Rsa);

        let mut questions = Vec::new();
        if operation != Digest {
            questions.push(Keyword::NoUsage.into());
        }
        if matches!(operation, Digest | Sign | Verify | Encrypt | Decrypt) {
            questions.push(Keyword::MultiPart.into());
        }
        if operation == Wrap {
            questions.push(Keyword::Unextractable.into());
        }

        // Corrupt input is tried only where it must be detected. Other ciphers would detect it only by
        // chance, so their answer wouldn't be reproducible.
        if operation == Verify || (operation == Decrypt && (is_authenticated || self.is_padded())) {
            questions.push(Keyword::Damaged.into());
        }
        if operation == Verify || (operation == Decrypt && !is_authenticated && !is_rsa) {
            questions.push(Keyword::TooShort.into());
        }
        questions
    }

    /// Returns the questions about other lengths of data.
    fn length_questions(&self, operation: Operation) -> Vec<Question> {
        if !matches!(operation, Digest | Sign | Verify | Encrypt) {
            return Vec::new();
        }

        let lengths: &[u64] = match self.mechanism() {
            M::RSA_PKCS_PSS | M::SLH_DSA => &[],
            // Without a hash of their own, these mechanisms take only short input, so the probe tries the
            // lengths of common digests.
            M::RSA_PKCS | M::RSA_X_509 | M::RSA_PKCS_OAEP | M::ECDSA | M::DSA => &[20, 32, 48, 64],
            _ => &[0, 1, 20, 64, 1024],
        };
        lengths.iter().map(|length| Question::Number(Measure::Length, *length)).collect()
    }

    /// Returns the questions about the type and the length of an HMAC's key.
    fn key_questions(&self, operation: Operation) -> Vec<Question> {
        if self.key_type != Some(KeyType::GenericSecret) || operation == Derive {
            return Vec::new();
        }

        let mut questions = vec![Question::Key(Kind::key(KeyType::Aes))];
        questions.extend([16, 20, 32, 48].map(|length| Question::Number(Measure::KeyLength, length)));
        questions
    }

    /// Returns the questions about the kinds of keys that can be wrapped or unwrapped.
    fn target_questions(&self, operation: Operation) -> Vec<Question> {
        if !matches!(operation, Wrap | Unwrap) {
            return Vec::new();
        }

        // The length of an encoded private key varies. Private keys are therefore tried only with mechanisms
        // that accept input of any length, because the answer wouldn't be reproducible otherwise.
        let accepts_any_length = self.is_padded()
            || matches!(
                self.mechanism(),
                M::AES_KEY_WRAP_PAD | M::AES_KEY_WRAP_KWP | M::AES_GCM | M::AES_CTR
            );

        [KeyType::Aes, KeyType::GenericSecret, KeyType::Des3, KeyType::Ec, KeyType::Rsa]
            .into_iter()
            .filter(|target| accepts_any_length || target.is_secret())
            .map(|target| Question::Target(Kind::key(target)))
            .collect()
    }
}

/// Returns test data. Its bytes aren't valid padding, and as an integer they are less than any RSA modulus of
/// the same length.
pub(super) fn sample_data(length: usize) -> Blob {
    vec![0x5a; length].into()
}

/// Returns a hash that differs from `hash`.
fn other_hash(hash: Hash) -> Hash {
    if hash == Hash::Sha256 { Hash::Sha1 } else { Hash::Sha256 }
}

/// Returns AES-GCM parameters with other lengths of the IV and the tag, and with additional data. Each IV
/// repeats `iv_byte`, so that it's all zeros if the baseline's IV is.
fn varied_gcm_params(iv_byte: u8) -> Vec<(Question, Params)> {
    let default_iv = Blob::from(vec![iv_byte; DEFAULT_IV_LEN]);

    let mut variations = Vec::new();
    for iv_len in [8, 16] {
        let iv = vec![iv_byte; iv_len].into();
        let params = Params::Gcm { iv, aad: Blob::new(), tag_bits: DEFAULT_TAG_BITS };
        variations.push((Question::Number(Measure::Iv, iv_len as u64), params));
    }
    for tag_bits in [32_u8, 64, 96, 104, 112, 120] {
        let params = Params::Gcm { iv: default_iv.clone(), aad: Blob::new(), tag_bits };
        variations.push((Question::Number(Measure::Tag, tag_bits.into()), params));
    }

    let params = Params::Gcm { iv: default_iv, aad: sample_data(3), tag_bits: DEFAULT_TAG_BITS };
    variations.push((Keyword::Aad.into(), params));
    variations
}

/// Returns the variations that depend only on the mechanism, and not on the baseline's parameters. Most of
/// them supply optional parameters.
fn varied_params_by_mechanism(mechanism: M) -> Vec<(Keyword, Params)> {
    match mechanism {
        M::EDDSA => vec![
            (Keyword::Parameters, Params::Eddsa { prehash: false, context: Blob::new() }),
            (Keyword::Prehash, Params::Eddsa { prehash: true, context: Blob::new() }),
            (Keyword::Context, Params::Eddsa { prehash: false, context: sample_data(5) }),
        ],
        M::ML_DSA | M::HASH_ML_DSA_SHA512 | M::SLH_DSA => {
            let context = SignContext { context: sample_data(5), ..SignContext::default() };
            vec![(Keyword::Context, Params::Context(context))]
        }
        M::AES_KEY_WRAP => vec![(Keyword::OwnIv, Params::Iv(sample_data(8)))],
        M::AES_ECB_ENCRYPT_DATA => vec![(Keyword::TooShort, Params::Data(sample_data(16)))],
        _ => Vec::new(),
    }
}
