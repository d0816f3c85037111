//! Lays out templates and mechanisms as C structures.

use std::any::Any;
use std::ffi::c_void;
use std::ptr::null_mut;

use cryptoki_sys::*;
use strongroom_model::{AgreementKdf, Attributes, Hash, Mechanism, MechanismType, Params, Value};
use strongroom_twin::digest_mechanism;

use super::narrow;

/// A mechanism as the probe sends it.
#[derive(Clone)]
pub(crate) struct Parameters {
    pub(crate) mechanism: Mechanism,
    /// True to send OAEP's `source` as 0, which many applications do if there is no label.
    pub(crate) omits_source: bool,
    /// True to send `CK_GCM_PARAMS` without `ulIvBits`, as the text of PKCS#11 2.40 has it.
    pub(crate) omits_iv_bits: bool,
}

/// `CK_GCM_PARAMS` without `ulIvBits`. It's packed where that is.
#[derive(Default)]
#[repr(C)]
#[cfg_attr(target_family = "windows", repr(packed))]
struct ShortGcmParams {
    iv: *mut u8,
    iv_length: CK_ULONG,
    aad: *mut u8,
    aad_length: CK_ULONG,
    tag_bits: CK_ULONG,
}

/// Owns the memory that the arguments of calls point to. A module may write to all of it.
#[derive(Default)]
pub(super) struct Arena {
    blocks: Vec<Box<dyn Any>>,
    /// The block with GCM's IV.
    iv: Option<usize>,
}

impl From<Mechanism> for Parameters {
    fn from(mechanism: Mechanism) -> Self {
        Self { mechanism, omits_source: false, omits_iv_bits: false }
    }
}

impl Arena {
    pub(super) fn bytes(&mut self, bytes: &[u8]) -> *mut u8 {
        // Some modules read labels as C strings.
        self.array([bytes, &[0]].concat())
    }

    pub(super) fn template(&mut self, template: &Attributes) -> *mut CK_ATTRIBUTE {
        let mut attributes = Vec::with_capacity(template.len().max(1));
        for (attribute, value) in template.iter() {
            let (pointer, length) = match value {
                Value::Bool(value) => self.structure(u8::from(*value)),
                Value::Ulong(value) => self.structure(narrow(*value)),
                Value::Bytes(bytes) => (self.bytes(bytes).cast(), bytes.len()),
                Value::Mechanisms(all) => (
                    self.array(all.iter().copied().map(narrow).collect()).cast(),
                    all.len() * size_of::<CK_ULONG>(),
                ),
                Value::Template(inner) => {
                    (self.template(inner).cast(), inner.len() * size_of::<CK_ATTRIBUTE>())
                }
            };
            attributes.push(CK_ATTRIBUTE {
                type_: narrow(attribute.0),
                pValue: pointer,
                ulValueLen: length as CK_ULONG,
            });
        }
        self.array(attributes)
    }

    pub(super) fn plain(&mut self, mechanism: MechanismType) -> *mut CK_MECHANISM {
        self.mechanism(&Mechanism::plain(mechanism).into())
    }

    pub(super) fn mechanism(&mut self, parameters: &Parameters) -> *mut CK_MECHANISM {
        let (pointer, length) = self.parameter(parameters);
        self.array(vec![CK_MECHANISM {
            mechanism: narrow(parameters.mechanism.kind.0),
            pParameter: pointer,
            ulParameterLen: length as CK_ULONG,
        }])
    }

    /// Takes over an IV that the device has generated.
    pub(super) fn read_iv(&self, parameters: &mut Parameters) {
        if let (Some(block), Params::Gcm { iv, .. }) = (self.iv, &mut parameters.mechanism.params) {
            *iv = self.blocks[block].downcast_ref::<Vec<u8>>().expect("an IV has bytes")[..iv.len()].into();
        }
    }

    fn parameter(&mut self, parameters: &Parameters) -> (*mut c_void, usize) {
        let Parameters { mechanism, omits_source, omits_iv_bits } = parameters;
        match &mechanism.params {
            Params::None => (null_mut(), 0),
            Params::Data(data) if mechanism.kind != MechanismType::DH_PKCS_DERIVE => {
                let (data, length) = self.optional(data);
                self.structure(CK_KEY_DERIVATION_STRING_DATA { pData: data, ulLen: length })
            }
            Params::Iv(bytes) | Params::Data(bytes) => (self.bytes(bytes).cast(), bytes.len()),
            Params::IvAndData { iv, data } => {
                let (data, length) = self.optional(data);
                self.structure(CK_AES_CBC_ENCRYPT_DATA_PARAMS {
                    iv: iv[..].try_into().expect("a block of AES"),
                    pData: data,
                    length,
                })
            }
            Params::Ctr { bits, block } => {
                self.structure(CK_AES_CTR_PARAMS { ulCounterBits: (*bits).into(), cb: *block })
            }
            Params::Gcm { iv, aad, tag_bits } => {
                self.iv = Some(self.blocks.len());
                // A device that generates the IV may write a whole block.
                let room = self.array([&iv[..], &[0; 16]].concat());
                let length = iv.len() as CK_ULONG;
                let (aad, aad_length) = self.optional(aad);
                let tag_bits = (*tag_bits).into();
                if *omits_iv_bits {
                    let short = ShortGcmParams { iv: room, iv_length: length, aad, aad_length, tag_bits };
                    // A module that ignores the length reads the zeros behind it.
                    let both = self.array(vec![short, ShortGcmParams::default()]);
                    return (both.cast(), size_of::<ShortGcmParams>());
                }
                self.structure(CK_GCM_PARAMS {
                    pIv: room,
                    ulIvLen: length,
                    ulIvBits: length * 8,
                    pAAD: aad,
                    ulAADLen: aad_length,
                    ulTagBits: tag_bits,
                })
            }
            Params::Pss { hash, mgf, salt } => self.structure(CK_RSA_PKCS_PSS_PARAMS {
                hashAlg: narrow(digest_mechanism(*hash).0),
                mgf: number(*mgf, Hash::from_mgf),
                sLen: narrow((*salt).into()),
            }),
            Params::Oaep { hash, mgf, label } => {
                let (label, length) = self.optional(label);
                let source = if *omits_source { 0 } else { CKZ_DATA_SPECIFIED };
                self.structure(CK_RSA_PKCS_OAEP_PARAMS {
                    hashAlg: narrow(digest_mechanism(*hash).0),
                    mgf: number(*mgf, Hash::from_mgf),
                    source,
                    pSourceData: label.cast(),
                    ulSourceDataLen: length,
                })
            }
            Params::Ecdh { kdf, public, .. } => {
                let (public, length) = self.optional(public);
                let kdf = kdf.map_or(CKD_NULL, |kdf| number(kdf, AgreementKdf::from_ck));
                self.structure(CK_ECDH1_DERIVE_PARAMS {
                    kdf,
                    ulSharedDataLen: 0,
                    pSharedData: null_mut(),
                    ulPublicDataLen: length,
                    pPublicData: public,
                })
            }
            Params::Eddsa { prehash, context } => {
                let (context, length) = self.optional(context);
                self.structure(CK_EDDSA_PARAMS {
                    phFlag: (*prehash).into(),
                    ulContextDataLen: length,
                    pContextData: context,
                })
            }
            Params::Context(parameters) => {
                let (context, length) = self.optional(&parameters.context);
                self.structure(CK_SIGN_ADDITIONAL_CONTEXT {
                    hedgeVariant: CKH_HEDGE_PREFERRED,
                    pContext: context,
                    ulContextLen: length,
                })
            }
            _ => unreachable!("no question has the parameters of {}", mechanism.kind),
        }
    }

    fn optional(&mut self, bytes: &[u8]) -> (*mut u8, CK_ULONG) {
        (if bytes.is_empty() { null_mut() } else { self.bytes(bytes) }, bytes.len() as CK_ULONG)
    }

    fn structure<T: 'static>(&mut self, value: T) -> (*mut c_void, usize) {
        (self.array(vec![value]).cast(), size_of::<T>())
    }

    pub(super) fn array<T: 'static>(&mut self, mut values: Vec<T>) -> *mut T {
        let start = values.as_mut_ptr();
        self.blocks.push(Box::new(values));
        start
    }
}

/// Returns the `CKG_*` or `CKD_*` that `decode` turns into this value.
fn number<T: PartialEq + Copy>(value: T, decode: fn(u64) -> Option<T>) -> CK_ULONG {
    (0..32)
        .find(|number| decode(*number) == Some(value))
        .map(narrow)
        .expect("the questions use only the standard's values")
}
