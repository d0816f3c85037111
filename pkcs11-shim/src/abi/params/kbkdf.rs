//! Parses the parameters of the key derivation functions of NIST SP 800-108, in the standard's form
//! (PKCS#11 3.2, section 6.42) and in AWS CloudHSM's.
//!
//! AWS CloudHSM's structures and constants are defined in `cloudhsm_pkcs11_vendor_defs.h`
//! (<https://github.com/aws-samples/aws-cloudhsm-pkcs11-examples>).

use cryptoki_sys::*;
use strongroom_model::{Blob, Handle, Kbkdf, KbkdfField, NumberFormat, Params, Result, limits};

use super::{MAX_KDF_INPUT_LEN, Parameter, copy_bytes};
use crate::abi::template::Template;
use crate::abi::widen;

/// AWS CloudHSM's version of `CK_SP800_108_KDF_PARAMS`, which has no additional derived keys.
#[repr(C, packed)]
#[derive(Clone, Copy)]
struct VendorKdfParams {
    prf: CK_ULONG,
    count: CK_ULONG,
    fields: *const CK_PRF_DATA_PARAM,
}

/// AWS CloudHSM's version of `CK_SP800_108_DKM_LENGTH_FORMAT`. The length is always big-endian.
#[repr(C, packed)]
#[derive(Clone, Copy)]
struct VendorLengthFormat {
    method: CK_ULONG,
    bits: CK_ULONG,
}

/// AWS CloudHSM's types of PRF input fields.
///
/// An application describes the PRF's input in one of two ways:
///
/// - It lists iteration variables, lengths and byte arrays, which are used in the given order.
/// - It passes a counter format, a label, a context and a length format. Each has a [`FixedPosition`].
mod vendor {
    use cryptoki_sys::CK_ULONG;

    pub(super) const ITERATION_VARIABLE: CK_ULONG = 1;
    pub(super) const DKM_LENGTH: CK_ULONG = 2;
    pub(super) const BYTE_ARRAY: CK_ULONG = 3;
    pub(super) const COUNTER_FORMAT: CK_ULONG = 4;
    pub(super) const PRF_LABEL: CK_ULONG = 5;
    pub(super) const PRF_CONTEXT: CK_ULONG = 6;
    pub(super) const DKM_FORMAT: CK_ULONG = 7;
    pub(super) const SP800_108_BYTE_ARRAY: CK_ULONG = 8;
}

/// The modes of iteration in NIST SP 800-108.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KbkdfMode {
    Counter,
    Feedback,
    DoublePipeline,
}

/// A field's position in the PRF's input, if the application leaves the order to AWS CloudHSM.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FixedPosition {
    Counter,
    Label,
    /// A zero byte, which the application doesn't pass.
    Separator,
    Context,
    Length,
}

/// In these methods, `self` is the mechanism's raw parameter. The text that they pass to `invalid` completes
/// the error message "the mechanism ...".
impl Parameter {
    /// Reads `CK_SP800_108_KDF_PARAMS`, for the counter mode or the double pipeline mode.
    ///
    /// # Safety
    ///
    /// The parameter, its two arrays, and the values and templates that their entries point to must each be
    /// null or readable for their length.
    pub(super) unsafe fn kbkdf(self, mode: KbkdfMode) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_SP800_108_KDF_PARAMS = unsafe { self.structure()? };
        // SAFETY: The caller guarantees that the arrays in `ck`, and what their entries point to, are
        // readable.
        unsafe { self.kbkdf_inputs(ck, mode, Blob::new()) }
    }

    /// Reads `CK_SP800_108_FEEDBACK_KDF_PARAMS`, which adds an IV to the structure of the other modes.
    ///
    /// # Safety
    ///
    /// The parameter, its `pIV`, its two arrays, and the values and templates that their entries point to
    /// must each be null or readable for their length.
    pub(super) unsafe fn kbkdf_feedback(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_SP800_108_FEEDBACK_KDF_PARAMS = unsafe { self.structure()? };
        // SAFETY: The caller guarantees that `pIV` is null or readable for `ulIVLen` bytes.
        let iv = unsafe { copy_bytes(ck.pIV, ck.ulIVLen, MAX_KDF_INPUT_LEN)? };

        let common = CK_SP800_108_KDF_PARAMS {
            prfType: ck.prfType,
            ulNumberOfDataParams: ck.ulNumberOfDataParams,
            pDataParams: ck.pDataParams,
            ulAdditionalDerivedKeys: ck.ulAdditionalDerivedKeys,
            pAdditionalDerivedKeys: ck.pAdditionalDerivedKeys,
        };
        // SAFETY: `common` has the arrays of `ck`. The caller guarantees that they, and what their entries
        // point to, are readable.
        unsafe { self.kbkdf_inputs(common, KbkdfMode::Feedback, iv) }
    }

    /// Reads what all three modes share: the PRF, its input fields, and the templates of additional keys.
    ///
    /// # Safety
    ///
    /// The two arrays in `ck`, and the values and templates that their entries point to, must each be null or
    /// readable for their length.
    unsafe fn kbkdf_inputs(self, ck: CK_SP800_108_KDF_PARAMS, mode: KbkdfMode, iv: Blob) -> Result<Params> {
        // SAFETY: The caller guarantees that `pDataParams` is null or has `ulNumberOfDataParams` readable
        // entries.
        let raw_fields =
            unsafe { self.array(ck.pDataParams, ck.ulNumberOfDataParams, limits::MAX_PRF_FIELDS)? };
        // SAFETY: The caller guarantees that `pAdditionalDerivedKeys` is null or has
        // `ulAdditionalDerivedKeys` readable entries.
        let additional_keys = unsafe {
            self.array(ck.pAdditionalDerivedKeys, ck.ulAdditionalDerivedKeys, limits::MAX_FURTHER_KEYS)?
        };

        let mut fields = Vec::new();
        for field in raw_fields {
            // SAFETY: The caller guarantees that each field's `pValue` is null or readable for `ulValueLen`
            // bytes.
            fields.push(unsafe { self.prf_field(field, mode)? });
        }

        let mut templates = Vec::new();
        for key in additional_keys {
            // SAFETY: The caller guarantees that each key's `pTemplate` is null or a readable template of
            // `ulAttributeCount` attributes.
            templates.push(unsafe { Template::new(key.pTemplate, key.ulAttributeCount) }.attributes()?);
        }

        Ok(Params::Kbkdf(Kbkdf { prf: self.prf(ck.prfType)?, fields, iv, further: templates }))
    }

    /// Reads one field of the PRF's input. In counter mode, the iteration variable is the counter. The other
    /// modes have a separate, optional counter field.
    ///
    /// # Safety
    ///
    /// `field.pValue` must be null or readable for `field.ulValueLen` bytes.
    unsafe fn prf_field(self, field: CK_PRF_DATA_PARAM, mode: KbkdfMode) -> Result<KbkdfField> {
        let value = self.field_value(field);
        let counter_type =
            if mode == KbkdfMode::Counter { CK_SP800_108_ITERATION_VARIABLE } else { CK_SP800_108_COUNTER };

        // The structure is packed on Windows, where a match guard can't borrow its fields. So copy the type.
        let field_type = field.type_;
        match field_type {
            kind if kind == counter_type => {
                // SAFETY: The caller guarantees that the field's value is null or readable for its length.
                let ck: CK_SP800_108_COUNTER_FORMAT = unsafe { value.structure()? };
                Ok(KbkdfField::Counter(self.number_format(ck.bLittleEndian, ck.ulWidthInBits)?))
            }
            CK_SP800_108_ITERATION_VARIABLE if field.ulValueLen == 0 => Ok(KbkdfField::Iteration),
            CK_SP800_108_DKM_LENGTH => {
                // SAFETY: The caller guarantees that the field's value is null or readable for its length.
                let ck: CK_SP800_108_DKM_LENGTH_FORMAT = unsafe { value.structure()? };
                Ok(KbkdfField::Length {
                    of_segments: self.is_sum_of_segments(ck.dkmLengthMethod)?,
                    format: self.number_format(ck.bLittleEndian, ck.ulWidthInBits)?,
                })
            }
            CK_SP800_108_BYTE_ARRAY => {
                // SAFETY: The caller guarantees that the field's value is null or readable for its length.
                let data = unsafe { copy_bytes(value.pointer, value.len, MAX_KDF_INPUT_LEN)? };
                Ok(KbkdfField::Bytes(data))
            }
            CK_SP800_108_KEY_HANDLE => {
                // SAFETY: The caller guarantees that the field's value is null or readable for its length.
                let handle: CK_OBJECT_HANDLE = unsafe { value.structure()? };
                Ok(KbkdfField::Key(Handle(widen(handle))))
            }
            _ => Err(self.invalid("takes only the data types that its mode allows")),
        }
    }

    /// Reads the parameters of AWS CloudHSM's `CKM_CLOUDHSM_SP800_108_COUNTER_KDF`.
    ///
    /// # Safety
    ///
    /// The parameter, its array of fields, and each field's `pValue` must be null or readable for their
    /// length.
    pub(super) unsafe fn vendor_kbkdf(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: VendorKdfParams = unsafe { self.structure()? };
        // SAFETY: The caller guarantees that `fields` is null or has `count` readable entries.
        let raw_fields = unsafe { self.array(ck.fields, ck.count, limits::MAX_PRF_FIELDS)? };
        let has_fixed_order = raw_fields.iter().any(|field| {
            matches!(
                field.type_,
                vendor::COUNTER_FORMAT | vendor::PRF_LABEL | vendor::PRF_CONTEXT | vendor::DKM_FORMAT
            )
        });

        let mut fields = Vec::with_capacity(raw_fields.len() + 1);
        for field in raw_fields {
            // SAFETY: The caller guarantees that each field's `pValue` is null or readable for `ulValueLen`
            // bytes.
            fields.push(unsafe { self.vendor_prf_field(field, has_fixed_order)? });
        }
        if has_fixed_order {
            fields.push((FixedPosition::Separator, KbkdfField::Bytes(Blob::from([0]))));
            fields.sort_by_key(|(position, _)| *position);
        }

        let fields = fields.into_iter().map(|(_, field)| field).collect();
        Ok(Params::Kbkdf(Kbkdf { prf: self.prf(ck.prf)?, fields, iv: Blob::new(), further: Vec::new() }))
    }

    /// Reads one PRF input field of AWS CloudHSM's mechanism. Also returns the field's position, which the
    /// caller ignores unless `has_fixed_order` is true.
    ///
    /// # Safety
    ///
    /// `field.pValue` must be null or readable for `field.ulValueLen` bytes.
    unsafe fn vendor_prf_field(
        self,
        field: CK_PRF_DATA_PARAM,
        has_fixed_order: bool,
    ) -> Result<(FixedPosition, KbkdfField)> {
        let value = self.field_value(field);
        match field.type_ {
            vendor::ITERATION_VARIABLE | vendor::COUNTER_FORMAT => {
                // SAFETY: The caller guarantees that the field's value is null or readable for its length.
                let bits: CK_ULONG = unsafe { value.structure()? };
                if !matches!(bits, 16 | 32) {
                    return Err(self.invalid("takes a counter of 16 or 32 bits"));
                }
                Ok((FixedPosition::Counter, KbkdfField::Counter(self.big_endian_format(bits)?)))
            }
            vendor::DKM_LENGTH | vendor::DKM_FORMAT => {
                // SAFETY: The caller guarantees that the field's value is null or readable for its length.
                let ck: VendorLengthFormat = unsafe { value.structure()? };
                if !matches!(ck.bits, 8 | 16 | 32 | 64) || self.is_sum_of_segments(ck.method)? {
                    return Err(self.invalid(
                        "takes a length field of 8, 16, 32 or 64 bits that is the sum of the keys' lengths",
                    ));
                }
                let format = self.big_endian_format(ck.bits)?;
                Ok((FixedPosition::Length, KbkdfField::Length { of_segments: false, format }))
            }
            vendor::BYTE_ARRAY | vendor::SP800_108_BYTE_ARRAY if has_fixed_order => {
                Err(self.invalid("takes labels and contexts, or arrays of bytes, but not both"))
            }
            vendor::BYTE_ARRAY | vendor::SP800_108_BYTE_ARRAY | vendor::PRF_LABEL | vendor::PRF_CONTEXT => {
                // SAFETY: The caller guarantees that the field's value is null or readable for its length.
                let data = unsafe { copy_bytes(value.pointer, value.len, MAX_KDF_INPUT_LEN)? };
                let is_context = field.type_ == vendor::PRF_CONTEXT;
                let position = if is_context { FixedPosition::Context } else { FixedPosition::Label };
                Ok((position, KbkdfField::Bytes(data)))
            }
            _ => Err(self.invalid("takes only AWS CloudHSM's data types")),
        }
    }

    /// Wraps a field's value, so that it can be read like a mechanism's parameter.
    fn field_value(self, field: CK_PRF_DATA_PARAM) -> Self {
        Self { pointer: field.pValue.cast(), len: field.ulValueLen, ..self }
    }

    /// Validates the encoding of a counter or a length in the PRF's input.
    fn number_format(self, little_endian: CK_BBOOL, bits: CK_ULONG) -> Result<NumberFormat> {
        match u8::try_from(bits) {
            Ok(bits @ 8..=64) if bits.is_multiple_of(8) => {
                Ok(NumberFormat { little_endian: little_endian != CK_FALSE, bits })
            }
            _ => Err(self.invalid("takes numbers of 8 to 64 bits, in steps of 8")),
        }
    }

    fn big_endian_format(self, bits: CK_ULONG) -> Result<NumberFormat> {
        self.number_format(CK_FALSE, bits)
    }

    /// Returns whether the length field counts all segments that the PRF outputs, rather than only the keys.
    fn is_sum_of_segments(self, method: CK_ULONG) -> Result<bool> {
        match method {
            CK_SP800_108_DKM_LENGTH_SUM_OF_KEYS => Ok(false),
            CK_SP800_108_DKM_LENGTH_SUM_OF_SEGMENTS => Ok(true),
            _ => {
                Err(self
                    .invalid("takes a length field that is the sum of the keys' or the segments' lengths"))
            }
        }
    }
}
