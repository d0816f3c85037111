//! Converts templates and mechanisms to the C structures that a PKCS#11 module expects.

use std::any::Any;
use std::ffi::c_void;
use std::ptr::null_mut;

use cryptoki_sys::*;
use strongroom_model::algorithm_sizes::AES_BLOCK;
use strongroom_model::{AgreementKdf, Attributes, Hash, Mechanism, MechanismType, Params, Value};
use strongroom_twin::digest_mechanism;

use super::narrow;

/// A mechanism, together with the variations in its C layout that the probe can choose.
#[derive(Clone)]
pub(crate) struct Parameters {
    pub(crate) mechanism: Mechanism,
    /// Whether to pass 0 as OAEP's `source`, as many applications do if there is no label.
    pub(crate) omits_source: bool,
    /// Whether to pass `CK_GCM_PARAMS` without `ulIvBits`, as the text of PKCS#11 2.40 defines the structure.
    pub(crate) omits_iv_bits: bool,
}

/// `CK_GCM_PARAMS` without `ulIvBits`. Like all PKCS#11 structures, it's packed on Windows.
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

/// Owns the memory that the arguments of a call point to.
///
/// Every pointer that a method returns stays valid until the arena is dropped, and the module may write
/// through it.
#[derive(Default)]
pub(super) struct Arena {
    allocations: Vec<Box<dyn Any>>,
    /// The index of the allocation that holds the AES-GCM IV, if any.
    iv_allocation: Option<usize>,
}

/// The address of a C value, and its size in bytes.
type RawValue = (*mut c_void, usize);

impl From<Mechanism> for Parameters {
    fn from(mechanism: Mechanism) -> Self {
        Self { mechanism, omits_source: false, omits_iv_bits: false }
    }
}

impl Arena {
    /// Moves `values` into the arena, and returns the address of the first.
    pub(super) fn array<T: 'static>(&mut self, mut values: Vec<T>) -> *mut T {
        let start = values.as_mut_ptr();
        // Moving a `Vec` doesn't move its elements, so `start` remains valid.
        self.allocations.push(Box::new(values));
        start
    }

    /// Copies bytes into the arena. A NUL follows them, because some modules read labels as C strings.
    pub(super) fn bytes(&mut self, bytes: &[u8]) -> *mut u8 {
        self.array([bytes, &[0]].concat())
    }

    /// Allocates the `CK_ATTRIBUTE` array for a template.
    pub(super) fn template(&mut self, template: &Attributes) -> *mut CK_ATTRIBUTE {
        // Even an empty template is backed by an allocation, so that the module gets no dangling pointer.
        let mut attributes = Vec::with_capacity(template.len().max(1));

        for (attribute, value) in template.iter() {
            let (pointer, length) = self.attribute_value(value);
            attributes.push(CK_ATTRIBUTE {
                type_: narrow(attribute.0),
                pValue: pointer,
                ulValueLen: length as CK_ULONG,
            });
        }

        self.array(attributes)
    }

    /// Allocates a `CK_MECHANISM` without parameters.
    pub(super) fn plain(&mut self, mechanism: MechanismType) -> *mut CK_MECHANISM {
        self.mechanism(&Mechanism::plain(mechanism).into())
    }

    /// Allocates a `CK_MECHANISM` and its parameters.
    pub(super) fn mechanism(&mut self, parameters: &Parameters) -> *mut CK_MECHANISM {
        let (pointer, length) = self.parameter(parameters);
        self.array(vec![CK_MECHANISM {
            mechanism: narrow(parameters.mechanism.kind.0),
            pParameter: pointer,
            ulParameterLen: length as CK_ULONG,
        }])
    }

    /// Copies the IV of AES-GCM back into `parameters`, because the device may have generated a new one.
    pub(super) fn read_iv(&self, parameters: &mut Parameters) {
        if let Some(index) = self.iv_allocation
            && let Params::Gcm { iv, .. } = &mut parameters.mechanism.params
        {
            let buffer = self.allocations[index].downcast_ref::<Vec<u8>>().expect("an IV has bytes");
            *iv = buffer[..iv.len()].into();
        }
    }

    fn attribute_value(&mut self, value: &Value) -> RawValue {
        match value {
            Value::Bool(value) => self.structure(u8::from(*value)),
            Value::Ulong(value) => self.structure(narrow(*value)),
            Value::Bytes(bytes) => (self.bytes(bytes).cast(), bytes.len()),
            Value::Mechanisms(mechanisms) => {
                let numbers = mechanisms.iter().copied().map(narrow).collect();
                (self.array(numbers).cast(), mechanisms.len() * size_of::<CK_ULONG>())
            }
            Value::Template(nested) => {
                (self.template(nested).cast(), nested.len() * size_of::<CK_ATTRIBUTE>())
            }
        }
    }

    /// Allocates the value that `pParameter` of a `CK_MECHANISM` points to.
    fn parameter(&mut self, parameters: &Parameters) -> RawValue {
        let mechanism = &parameters.mechanism;

        match &mechanism.params {
            Params::None => (null_mut(), 0),
            // These derivations wrap their data in a structure. Diffie-Hellman doesn't, so the next arm
            // passes its data directly.
            Params::Data(data) if mechanism.kind != MechanismType::DH_PKCS_DERIVE => {
                let (data, length) = self.bytes_or_null(data);
                self.structure(CK_KEY_DERIVATION_STRING_DATA { pData: data, ulLen: length })
            }
            Params::Iv(bytes) | Params::Data(bytes) => (self.bytes(bytes).cast(), bytes.len()),
            Params::IvAndData { iv, data } => {
                let iv = iv[..].try_into().expect("a block of AES");
                let (data, length) = self.bytes_or_null(data);
                self.structure(CK_AES_CBC_ENCRYPT_DATA_PARAMS { iv, pData: data, length })
            }
            Params::Ctr { bits, block } => {
                self.structure(CK_AES_CTR_PARAMS { ulCounterBits: (*bits).into(), cb: *block })
            }
            Params::Gcm { iv, aad, tag_bits } => {
                self.gcm_params(iv, aad, *tag_bits, parameters.omits_iv_bits)
            }
            Params::Pss { hash, mgf, salt } => self.structure(CK_RSA_PKCS_PSS_PARAMS {
                hashAlg: narrow(digest_mechanism(*hash).0),
                mgf: find_constant(*mgf, Hash::from_mgf),
                sLen: narrow((*salt).into()),
            }),
            Params::Oaep { hash, mgf, label } => {
                self.oaep_params(*hash, *mgf, label, parameters.omits_source)
            }
            Params::Ecdh { kdf, public, .. } => self.ecdh_params(*kdf, public),
            Params::Eddsa { prehash, context } => {
                let (context, length) = self.bytes_or_null(context);
                self.structure(CK_EDDSA_PARAMS {
                    phFlag: (*prehash).into(),
                    ulContextDataLen: length,
                    pContextData: context,
                })
            }
            Params::Context(params) => {
                let (context, length) = self.bytes_or_null(&params.context);
                self.structure(CK_SIGN_ADDITIONAL_CONTEXT {
                    hedgeVariant: CKH_HEDGE_PREFERRED,
                    pContext: context,
                    ulContextLen: length,
                })
            }
            _ => unreachable!("no question has the parameters of {}", mechanism.kind),
        }
    }

    fn gcm_params(&mut self, iv: &[u8], aad: &[u8], tag_bits: u8, omits_iv_bits: bool) -> RawValue {
        // A device that generates the IV may write a whole block, so the buffer has a spare block.
        self.iv_allocation = Some(self.allocations.len());
        let iv_length = iv.len() as CK_ULONG;
        let iv = self.array([iv, &[0; AES_BLOCK]].concat());

        let (aad, aad_length) = self.bytes_or_null(aad);
        let tag_bits = tag_bits.into();

        if omits_iv_bits {
            // A module that ignores `ulParameterLen` reads past the short structure. A second, zeroed
            // structure keeps that read inside the allocation.
            let params = ShortGcmParams { iv, iv_length, aad, aad_length, tag_bits };
            let padded = self.array(vec![params, ShortGcmParams::default()]);
            return (padded.cast(), size_of::<ShortGcmParams>());
        }

        self.structure(CK_GCM_PARAMS {
            pIv: iv,
            ulIvLen: iv_length,
            ulIvBits: iv_length * 8,
            pAAD: aad,
            ulAADLen: aad_length,
            ulTagBits: tag_bits,
        })
    }

    fn oaep_params(&mut self, hash: Hash, mgf: Hash, label: &[u8], omits_source: bool) -> RawValue {
        let (label, length) = self.bytes_or_null(label);
        self.structure(CK_RSA_PKCS_OAEP_PARAMS {
            hashAlg: narrow(digest_mechanism(hash).0),
            mgf: find_constant(mgf, Hash::from_mgf),
            source: if omits_source { 0 } else { CKZ_DATA_SPECIFIED },
            pSourceData: label.cast(),
            ulSourceDataLen: length,
        })
    }

    fn ecdh_params(&mut self, kdf: Option<AgreementKdf>, peer_point: &[u8]) -> RawValue {
        let (peer_point, length) = self.bytes_or_null(peer_point);
        self.structure(CK_ECDH1_DERIVE_PARAMS {
            kdf: kdf.map_or(CKD_NULL, |kdf| find_constant(kdf, AgreementKdf::from_ck)),
            ulSharedDataLen: 0,
            pSharedData: null_mut(),
            ulPublicDataLen: length,
            pPublicData: peer_point,
        })
    }

    /// Returns the pointer and length for an optional buffer. The pointer is null if `bytes` is empty.
    fn bytes_or_null(&mut self, bytes: &[u8]) -> (*mut u8, CK_ULONG) {
        let pointer = if bytes.is_empty() { null_mut() } else { self.bytes(bytes) };
        (pointer, bytes.len() as CK_ULONG)
    }

    /// Moves one value into the arena, and returns its address and size.
    fn structure<T: 'static>(&mut self, value: T) -> RawValue {
        (self.array(vec![value]).cast(), size_of::<T>())
    }
}

/// Inverts `decode`: returns the `CKG_*` or `CKD_*` constant that it maps to `value`. All such constants are
/// below 32, so this simply tries each number.
fn find_constant<T: PartialEq + Copy>(value: T, decode: fn(u64) -> Option<T>) -> CK_ULONG {
    (0..32)
        .find(|number| decode(*number) == Some(value))
        .map(narrow)
        .expect("the questions use only the standard's values")
}
