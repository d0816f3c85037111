//! The mechanisms that the probe tries, and the ways in which it varies their use. For all others, a twin
//! goes by the device's list.

use strongroom_model::{
    AgreementKdf, Algorithm, AttributeType, Blob, Hash, KeyType, Mechanism, MechanismType as M, Params,
    SignContext,
};
use strongroom_twin::Operation::{
    self, Decapsulate, Decrypt, Derive, Digest, Encapsulate, Encrypt, Sign, SignRecover, Unwrap, Verify,
    VerifyRecover, Wrap,
};
use strongroom_twin::{Curve, Kind, Measure, Origin, Question, Word, point};

use crate::ffi::Parameters;
use crate::material::Material;

/// Mechanisms with the same type of key and the same operations.
pub(crate) struct Family {
    pub(super) name: &'static str,
    pub(super) key_type: Option<KeyType>,
    pub(super) operations: &'static [Operation],
    pub(super) mechanisms: &'static [M],
}

/// One use of a mechanism.
#[derive(Clone)]
pub(super) struct Trial {
    /// What sets it apart from the others.
    pub(super) question: Question,
    pub(super) parameters: Parameters,
    pub(super) key_type: Option<KeyType>,
    /// The bytes of its data.
    pub(super) length: usize,
}

const HASHES: [Hash; 5] = [Hash::Sha256, Hash::Sha1, Hash::Sha224, Hash::Sha384, Hash::Sha512];
const SIGNING: &[Operation] = &[Sign, Verify];
const CIPHERING: &[Operation] = &[Encrypt, Decrypt, Wrap, Unwrap];
/// The bytes of the modulus in operations with RSA.
const MODULUS: usize = 256;

macro_rules! families {
    ($($name:literal, $key_type:expr, $operations:expr => $($mechanism:ident)*;)*) => {
        &[$(Family {
            name: $name, key_type: $key_type, operations: $operations, mechanisms: &[$(M::$mechanism),*],
        }),*]
    };
}

pub(super) static FAMILIES: &[Family] = families! {
    "digests", None, &[Digest] => MD5 SHA_1 SHA224 SHA256 SHA384 SHA512 SHA512_256 SHA3_256;
    "ECDSA", Some(KeyType::Ec), SIGNING => ECDSA ECDSA_SHA1 ECDSA_SHA224 ECDSA_SHA256 ECDSA_SHA384 ECDSA_SHA512;
    "AES", Some(KeyType::Aes), CIPHERING =>
        AES_KEY_WRAP AES_KEY_WRAP_PAD AES_KEY_WRAP_KWP AES_CBC_PAD AES_GCM AES_CBC AES_ECB AES_CTR;
    "RSA encryption", Some(KeyType::Rsa), CIPHERING => RSA_PKCS_OAEP RSA_PKCS RSA_X_509;
    "RSA signatures", Some(KeyType::Rsa), SIGNING =>
        RSA_PKCS RSA_X_509 MD5_RSA_PKCS SHA1_RSA_PKCS SHA224_RSA_PKCS SHA256_RSA_PKCS SHA384_RSA_PKCS
        SHA512_RSA_PKCS RSA_PKCS_PSS SHA1_RSA_PKCS_PSS SHA224_RSA_PKCS_PSS SHA256_RSA_PKCS_PSS
        SHA384_RSA_PKCS_PSS SHA512_RSA_PKCS_PSS;
    "RSA with recovery", Some(KeyType::Rsa), &[SignRecover, VerifyRecover] => RSA_PKCS RSA_X_509;
    "EdDSA", Some(KeyType::EcEdwards), SIGNING => EDDSA;
    "DSA", Some(KeyType::Dsa), SIGNING => DSA DSA_SHA1 DSA_SHA256;
    "HMAC", Some(KeyType::GenericSecret), SIGNING =>
        MD5_HMAC SHA_1_HMAC SHA224_HMAC SHA256_HMAC SHA384_HMAC SHA512_HMAC;
    "AES MACs", Some(KeyType::Aes), SIGNING => AES_CMAC AES_MAC;
    "Triple DES", Some(KeyType::Des3), CIPHERING => DES3_CBC_PAD DES3_CBC DES3_ECB;
    "Triple DES MACs", Some(KeyType::Des3), SIGNING => DES3_CMAC DES3_MAC;
    "ECDH", Some(KeyType::Ec), &[Derive] => ECDH1_DERIVE;
    "Diffie-Hellman", Some(KeyType::Dh), &[Derive] => DH_PKCS_DERIVE;
    "derivation by AES", Some(KeyType::Aes), &[Derive] => AES_ECB_ENCRYPT_DATA AES_CBC_ENCRYPT_DATA;
    "other derivations", Some(KeyType::GenericSecret), &[Derive] =>
        CONCATENATE_BASE_AND_DATA SHA256_KEY_DERIVATION;
    "ML-DSA", Some(KeyType::MlDsa), SIGNING => ML_DSA HASH_ML_DSA_SHA512;
    "SLH-DSA", Some(KeyType::SlhDsa), SIGNING => SLH_DSA;
    "ML-KEM", Some(KeyType::MlKem), &[Encapsulate, Decapsulate] => ML_KEM;
};

/// Returns the size of the keys in operations, where the data or the other party depends on it.
pub(super) fn key_size(key_type: KeyType) -> Option<Question> {
    match key_type {
        KeyType::Rsa | KeyType::Dh => Some(Question::Size(MODULUS as u64 * 8)),
        KeyType::Ec => Some(Question::Curve(Curve::P256)),
        KeyType::GenericSecret => Some(Question::Size(64)),
        _ => None,
    }
}

impl Family {
    /// Returns the usual ways to use a mechanism. A device has the mechanism if one of them works.
    pub(super) fn baselines(&self, kind: M, material: &mut Material) -> Vec<Trial> {
        let spec = kind.spec().expect("the families have only known mechanisms");
        let trial = |question, params, length| Trial {
            question,
            parameters: Mechanism { kind, params }.into(),
            key_type: self.key_type,
            length,
        };
        let mut peer = |key_type, attribute| {
            let public = material.of(Origin::Create, Kind::key(key_type).generated()[0], key_size(key_type));
            Blob::from(
                public.as_ref().and_then(|public| public.bytes(attribute)).expect("Strongroom has such keys"),
            )
        };
        let params = match kind {
            _ if spec.algorithm == Algorithm::RsaPss => {
                let hashes = HASHES.into_iter().filter(|hash| spec.hash.is_none_or(|own| own == *hash));
                return hashes
                    .map(|hash| {
                        trial(
                            Question::Hash(hash),
                            Params::Pss { hash, mgf: hash, salt: hash.len() as u32 },
                            hash.len(),
                        )
                    })
                    .collect();
            }
            M::RSA_PKCS_OAEP => {
                return HASHES
                    .map(|hash| {
                        trial(Question::Hash(hash), Params::Oaep { hash, mgf: hash, label: Blob::new() }, 32)
                    })
                    .into();
            }
            M::AES_GCM => {
                let with_iv = |(word, iv): (Word, _)| {
                    trial(word.into(), Params::Gcm { iv, aad: Blob::new(), tag_bits: 128 }, 32)
                };
                return [(Word::OwnIv, filler(12)), (Word::ZeroIv, Blob::zeroed(12))].map(with_iv).into();
            }
            M::AES_CTR => {
                return [128, 64, 32, 16]
                    .map(|bits| {
                        trial(
                            Question::Number(Measure::Counter, bits.into()),
                            Params::Ctr { bits, block: [0; 16] },
                            32,
                        )
                    })
                    .into();
            }
            M::ECDH1_DERIVE => {
                let public = point::convert(&peer(KeyType::Ec, AttributeType::EC_POINT), Word::RawPoint);
                let with_kdf = |hash: Option<Hash>| {
                    let params = Params::Ecdh {
                        kdf: hash.map(AgreementKdf::X963),
                        shared: Blob::new(),
                        public: public[..].into(),
                    };
                    trial(hash.map_or(Word::NoKdf.into(), Question::Hash), params, 0)
                };
                return [None].into_iter().chain(HASHES.map(Some)).map(with_kdf).collect();
            }
            M::RSA_X_509 => return vec![trial(Question::PLAIN, Params::None, MODULUS)],
            M::DSA => return vec![trial(Question::PLAIN, Params::None, 20)],
            M::AES_CBC | M::AES_CBC_PAD => Params::Iv(filler(16)),
            M::DES3_CBC | M::DES3_CBC_PAD => Params::Iv(filler(8)),
            M::DH_PKCS_DERIVE => Params::Data(peer(KeyType::Dh, AttributeType::VALUE)),
            M::AES_ECB_ENCRYPT_DATA | M::CONCATENATE_BASE_AND_DATA => Params::Data(filler(32)),
            M::AES_CBC_ENCRYPT_DATA => Params::IvAndData { iv: filler(16), data: filler(32) },
            _ => Params::None,
        };
        vec![trial(Question::PLAIN, params, 32)]
    }
}

impl Trial {
    pub(super) fn asking(&self, question: impl Into<Question>) -> Self {
        let question = question.into();
        let length = if let Question::Number(Measure::Length, length) = question {
            length as usize
        } else {
            self.length
        };
        Self { question, length, ..self.clone() }
    }

    pub(super) fn is(&self, word: Word) -> bool {
        self.question == word.into()
    }

    pub(super) fn is_padded(&self) -> bool {
        matches!(self.parameters.mechanism.kind, M::AES_CBC_PAD | M::DES3_CBC_PAD)
    }

    /// Returns the trials that differ from this one in one respect.
    pub(super) fn variations(&self, operation: Operation) -> Vec<Self> {
        let with_params = |(question, params): (Question, Params)| {
            let mut trial = self.asking(question);
            trial.parameters.mechanism.params = params;
            trial.parameters.omits_source = trial.is(Word::NoSource);
            trial
        };
        let situations = self.situations(operation).into_iter().map(|question| self.asking(question));
        self.other_params().into_iter().map(with_params).chain(situations).collect()
    }

    fn other_params(&self) -> Vec<(Question, Params)> {
        let Mechanism { kind, params } = &self.parameters.mechanism;
        let other = |hash| if hash == Hash::Sha256 { Hash::Sha1 } else { Hash::Sha256 };
        let by_word = match (*kind, params) {
            (_, &Params::Pss { hash, mgf, salt }) => vec![
                (Word::OtherMgf, Params::Pss { hash, mgf: other(hash), salt }),
                (Word::NoSalt, Params::Pss { hash, mgf, salt: 0 }),
                (Word::ShortSalt, Params::Pss { hash, mgf, salt: 10 }),
                (Word::LongSalt, Params::Pss { hash, mgf, salt: MODULUS as u32 - 2 - salt }),
            ],
            (_, &Params::Oaep { hash, mgf, .. }) => vec![
                (Word::OtherMgf, Params::Oaep { hash, mgf: other(hash), label: Blob::new() }),
                (Word::Label, Params::Oaep { hash, mgf, label: filler(5) }),
                (Word::NoSource, params.clone()),
            ],
            (_, Params::Gcm { iv, .. }) => {
                let gcm = |length, aad, tag_bits| Params::Gcm {
                    iv: vec![iv[0]; length].into(),
                    aad: filler(aad),
                    tag_bits,
                };
                let ivs =
                    [8, 16].map(|length| (Question::Number(Measure::Iv, length as u64), gcm(length, 0, 128)));
                let tags = [32, 64, 96, 104, 112, 120]
                    .map(|bits: u8| (Question::Number(Measure::Tag, bits.into()), gcm(12, 0, bits)));
                return ivs.into_iter().chain(tags).chain([(Word::Aad.into(), gcm(12, 3, 128))]).collect();
            }
            (_, Params::Ecdh { kdf, public, .. }) => {
                let public = point::convert(public, Word::DerPoint).into();
                vec![(Word::DerPoint, Params::Ecdh { kdf: *kdf, shared: Blob::new(), public })]
            }
            (M::EDDSA, _) => vec![
                (Word::Parameters, Params::Eddsa { prehash: false, context: Blob::new() }),
                (Word::Prehash, Params::Eddsa { prehash: true, context: Blob::new() }),
                (Word::Context, Params::Eddsa { prehash: false, context: filler(5) }),
            ],
            (M::ML_DSA | M::HASH_ML_DSA_SHA512 | M::SLH_DSA, _) => vec![(
                Word::Context,
                Params::Context(SignContext { context: filler(5), ..SignContext::default() }),
            )],
            (M::AES_KEY_WRAP, _) => vec![(Word::OwnIv, Params::Iv(filler(8)))],
            (M::AES_ECB_ENCRYPT_DATA, _) => vec![(Word::TooShort, Params::Data(filler(16)))],
            (_, Params::IvAndData { iv, .. }) => {
                vec![(Word::TooShort, Params::IvAndData { iv: iv.clone(), data: filler(16) })]
            }
            _ => Vec::new(),
        };
        by_word.into_iter().map(|(word, params)| (word.into(), params)).collect()
    }

    /// Returns the questions about data and keys.
    fn situations(&self, operation: Operation) -> Vec<Question> {
        let kind = self.parameters.mechanism.kind;
        let is_padded = self.is_padded();
        let is_authenticated = matches!(
            kind,
            M::AES_GCM | M::RSA_PKCS_OAEP | M::AES_KEY_WRAP | M::AES_KEY_WRAP_PAD | M::AES_KEY_WRAP_KWP
        );
        let words = [
            (Word::NoUsage, operation != Digest),
            (Word::MultiPart, matches!(operation, Digest | Sign | Verify | Encrypt | Decrypt)),
            (Word::Unextractable, operation == Wrap),
            // Whether other mechanisms notice damage is a matter of chance.
            (Word::Damaged, operation == Verify || (operation == Decrypt && (is_authenticated || is_padded))),
            (
                Word::TooShort,
                operation == Verify
                    || (operation == Decrypt && !is_authenticated && self.key_type != Some(KeyType::Rsa)),
            ),
        ];
        let mut questions: Vec<_> =
            words.into_iter().filter(|(_, applies)| *applies).map(|(word, _)| word.into()).collect();
        let lengths: &[u64] = match kind {
            _ if !matches!(operation, Digest | Sign | Verify | Encrypt) => &[],
            M::RSA_PKCS_PSS | M::SLH_DSA => &[],
            M::RSA_PKCS | M::RSA_X_509 | M::RSA_PKCS_OAEP | M::ECDSA | M::DSA => &[20, 32, 48, 64],
            _ => &[0, 1, 20, 64, 1024],
        };
        questions.extend(lengths.iter().map(|length| Question::Number(Measure::Length, *length)));
        if self.key_type == Some(KeyType::GenericSecret) && operation != Derive {
            questions.push(Question::Key(Kind::key(KeyType::Aes)));
            questions.extend([16, 20, 32, 48].map(|length| Question::Number(Measure::KeyLength, length)));
        }
        if matches!(operation, Wrap | Unwrap) {
            // The length of an encoded private key varies, so only a mechanism for all lengths has one
            // answer.
            let takes_any = is_padded
                || matches!(kind, M::AES_KEY_WRAP_PAD | M::AES_KEY_WRAP_KWP | M::AES_GCM | M::AES_CTR);
            let targets =
                [KeyType::Aes, KeyType::GenericSecret, KeyType::Des3, KeyType::Ec, KeyType::Rsa].into_iter();
            questions.extend(
                targets
                    .filter(|target| takes_any || target.is_secret())
                    .map(|target| Question::Target(Kind::key(target))),
            );
        }
        questions
    }
}

/// Returns bytes that are no valid padding, and as a number are less than any modulus of their length.
pub(super) fn filler(length: usize) -> Blob {
    vec![0x5a; length].into()
}
