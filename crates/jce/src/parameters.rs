//! Reads a mechanism and its parameters from a message, as `Mechanism.java` writes them.

use strongroom_model::{
    AgreementKdf, Algorithm, Blob, Hash, Kbkdf, KbkdfField, Mechanism, MechanismType, NumberFormat, Params,
    Prf, Result,
};

use crate::message::{Reader, malformed};

/// The length of an AES-GCM tag in bits. AWS's provider supports no other length.
const TAG_BITS: u8 = 128;
/// The width of the AES-CTR counter in bits, which is the whole block.
const COUNTER_BITS: u8 = 128;
/// The length in bytes of the ephemeral AES key in `CKM_RSA_AES_KEY_WRAP`.
const WRAPPING_KEY_LEN: u8 = 32;

impl Reader<'_> {
    /// Reads a mechanism's type, and then the parameters that the mechanism's algorithm takes.
    pub(crate) fn mechanism(&mut self) -> Result<Mechanism> {
        let kind = MechanismType(self.number()?);

        let params = match kind.spec().ok_or_else(malformed)?.algorithm {
            Algorithm::AesCbc | Algorithm::DesCbc => Params::Iv(self.blob()?),
            Algorithm::AesCtr => {
                Params::Ctr { bits: COUNTER_BITS, block: self.bytes()?.try_into().map_err(|_| malformed())? }
            }
            Algorithm::AesGcm => Params::Gcm { iv: self.blob()?, aad: self.blob()?, tag_bits: TAG_BITS },
            Algorithm::RsaPss => Params::Pss { hash: self.hash()?, mgf: self.hash()?, salt: self.number()? },
            Algorithm::RsaOaep => Params::Oaep { hash: self.hash()?, mgf: self.hash()?, label: self.blob()? },
            Algorithm::RsaAesKeyWrap => Params::RsaAesWrap {
                key_len: WRAPPING_KEY_LEN,
                hash: self.hash()?,
                mgf: self.hash()?,
                label: self.blob()?,
            },
            Algorithm::Eddsa => Params::Eddsa { prehash: self.flag()?, context: Blob::new() },
            Algorithm::Ecdh => {
                let has_kdf = self.flag()?;
                let kdf = if has_kdf { Some(AgreementKdf::X963(self.hash()?)) } else { None };
                Params::Ecdh { kdf, shared: self.blob()?, public: self.blob()? }
            }
            Algorithm::KbkdfCounter => Params::Kbkdf(self.counter_kdf()?),
            _ => Params::None,
        };
        Ok(Mechanism { kind, params })
    }

    fn hash(&mut self) -> Result<Hash> {
        Hash::from_mechanism(MechanismType(self.number()?)).ok_or_else(malformed)
    }

    /// Reads the input of the SP 800-108 counter KDF: the data before the counter, the counter's width in
    /// bits, and the data after the counter.
    fn counter_kdf(&mut self) -> Result<Kbkdf> {
        let mut fields = vec![
            KbkdfField::Bytes(self.blob()?),
            KbkdfField::Counter(NumberFormat { little_endian: false, bits: self.number()? }),
            KbkdfField::Bytes(self.blob()?),
        ];

        // Java always sends both byte strings. An empty one means that the field is absent.
        fields.retain(|field| !matches!(field, KbkdfField::Bytes(bytes) if bytes.is_empty()));
        Ok(Kbkdf { prf: Prf::Cmac, fields, iv: Blob::new(), further: Vec::new() })
    }
}
