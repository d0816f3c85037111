//! The key-based KDF of NIST SP 800-108r1 in counter, feedback and double-pipeline mode (PKCS#11 3.2 section
//! 6.42).
//!
//! The KDF computes its output block by block, by applying a PRF that is keyed with the base key. The caller
//! defines the PRF's input as a list of fields. One field is the iteration variable, which makes the input
//! differ for each block:
//!
//! - In counter mode, it's the number of the block.
//! - In feedback mode, it's the previous block of output, or the IV for the first block.
//! - In double-pipeline mode, it's the next value of a second chain of PRF calls.

use strongroom_model::{Algorithm, Blob, Error, Kbkdf, KbkdfField, NumberFormat, Result, ReturnCode, limits};

use super::{missing_len, other_key, prf, validated_len};
use crate::operations::family::{DerivationRequest, Derived};
use crate::symmetric::secret::SecretKey;

/// Derives the requested key and any additional keys. Each key starts at a new block of the PRF's output, so
/// no two keys share a block.
pub(super) fn derive(
    mode: Algorithm,
    base: &SecretKey,
    params: &Kbkdf,
    request: &DerivationRequest<'_>,
) -> Result<Derived> {
    check_fields(mode, params)?;
    prf::check_key(params.prf, base)?;

    let first_len = request.len.ok_or_else(missing_len)?;
    let key_lens = std::iter::once(first_len)
        .chain(request.additional_key_lens.iter().copied())
        .map(|len| validated_len(len, limits::MAX_SECRET))
        .collect::<Result<Vec<_>>>()?;
    let block_len = params.prf.len();
    let block_count: usize = key_lens.iter().map(|len| len.div_ceil(block_len)).sum();

    let input = PrfInput::new(params, request, &key_lens, block_count)?;
    let output = input.generate(mode, &base.value, block_count)?;

    let mut remaining = &output[..];
    let mut keys = Vec::with_capacity(key_lens.len());
    for len in key_lens {
        let (key_blocks, rest) = remaining.split_at(len.next_multiple_of(block_len));
        keys.push(Blob::from(&key_blocks[..len]));
        remaining = rest;
    }
    Ok(Derived { keys, output: Blob::new() })
}

/// Checks that the PRF's input has the fields that the mode requires, and that their widths are supported.
fn check_fields(mode: Algorithm, params: &Kbkdf) -> Result<()> {
    let fields = &params.fields;
    let iterations = fields.iter().filter(|field| matches!(field, KbkdfField::Iteration)).count();
    let counters = fields.iter().filter(|field| matches!(field, KbkdfField::Counter(_))).count();
    let lengths = fields.iter().filter(|field| matches!(field, KbkdfField::Length { .. })).count();

    // In counter mode, the iteration variable is a `Counter` field. The other modes need an `Iteration`
    // field, and may have a counter in addition.
    let has_one_iteration_variable = match mode {
        Algorithm::KbkdfCounter => iterations == 0 && counters == 1,
        _ => iterations == 1 && counters <= 1,
    };
    if !has_one_iteration_variable || lengths > 1 {
        return Err(invalid_params(
            "the iteration variable must appear exactly once, and a counter and a length at most once",
        ));
    }

    if mode != Algorithm::KbkdfFeedback && !params.iv.is_empty() {
        return Err(invalid_params("only the feedback mode has an initialization vector"));
    }
    if !fields.iter().all(has_valid_width) {
        return Err(invalid_params("a counter has 8 to 32 bits and a length 8 to 64, in steps of 8"));
    }
    Ok(())
}

fn has_valid_width(field: &KbkdfField) -> bool {
    match field {
        KbkdfField::Counter(format) => matches!(format.bits, 8 | 16 | 24 | 32),
        KbkdfField::Length { format, .. } => format.bits.is_multiple_of(8) && (8..=64).contains(&format.bits),
        _ => true,
    }
}

/// The layout of the PRF's input. The fields that are the same for each block are already resolved to bytes.
struct PrfInput<'a> {
    params: &'a Kbkdf,
    parts: Vec<Part<'a>>,
}

/// One resolved field of the PRF's input.
enum Part<'a> {
    /// The caller's bytes, or the encoded length of the output.
    Fixed(Blob),
    /// The value of a key that the parameters refer to.
    Key(&'a [u8]),
    /// The number of the block, starting at 1.
    Counter(NumberFormat),
    /// The iteration variable of feedback or double-pipeline mode.
    Iteration,
}

impl<'a> PrfInput<'a> {
    /// Resolves the fields for an output of `block_count` blocks, which holds keys of `key_lens` bytes.
    fn new(
        params: &'a Kbkdf,
        request: &DerivationRequest<'a>,
        key_lens: &[usize],
        block_count: usize,
    ) -> Result<Self> {
        let mut parts = Vec::with_capacity(params.fields.len());
        let mut key_index = 0;

        for field in &params.fields {
            parts.push(match field {
                KbkdfField::Iteration => Part::Iteration,
                KbkdfField::Counter(format) => {
                    if encode_number(*format, block_count as u64).is_none() {
                        return Err(output_too_long("the counter is too narrow for that much key material"));
                    }
                    Part::Counter(*format)
                }
                KbkdfField::Length { of_segments: counts_whole_blocks, format } => {
                    let len = if *counts_whole_blocks {
                        block_count * params.prf.len()
                    } else {
                        key_lens.iter().sum()
                    };
                    let len_bits = 8 * len as u64;
                    let encoded = encode_number(*format, len_bits);
                    Part::Fixed(
                        encoded.ok_or_else(|| output_too_long("the field for the length is too narrow"))?,
                    )
                }
                KbkdfField::Bytes(bytes) => Part::Fixed(bytes.clone()),
                KbkdfField::Key(_) => {
                    let value = other_key(request, key_index)?;
                    key_index += 1;
                    Part::Key(value)
                }
            });
        }
        Ok(Self { params, parts })
    }

    /// Runs the KDF with the base key `key`, and returns `block_count` blocks of output.
    fn generate(&self, mode: Algorithm, key: &[u8], block_count: usize) -> Result<Blob> {
        let prf = self.params.prf;
        let mut output = Blob::zeroed(block_count * prf.len());
        // Counter mode has no `Part::Iteration`, so it never reads this variable.
        let mut iteration_variable = match mode {
            Algorithm::KbkdfFeedback => self.params.iv.clone(),
            _ => self.fixed_input(),
        };

        for (counter, block) in (1u64..).zip(output.chunks_exact_mut(prf.len())) {
            if mode == Algorithm::KbkdfDoublePipeline {
                let mut next = Blob::zeroed(prf.len());
                prf::apply(prf, key, &[&iteration_variable], &mut next)?;
                iteration_variable = next;
            }

            prf::apply(prf, key, &[&self.block_input(counter, &iteration_variable)], block)?;

            if mode == Algorithm::KbkdfFeedback {
                iteration_variable = Blob::from(&*block);
            }
        }
        Ok(output)
    }

    /// Concatenates the parts that are the same for each block. In double-pipeline mode, the result starts
    /// the second chain, and the standard calls it A(0).
    fn fixed_input(&self) -> Blob {
        let mut input = Blob::new();
        for part in &self.parts {
            match part {
                Part::Fixed(bytes) => input.extend(bytes),
                Part::Key(bytes) => input.extend(bytes),
                Part::Counter(_) | Part::Iteration => {}
            }
        }
        input
    }

    /// Concatenates all parts into the PRF's input for one block.
    fn block_input(&self, counter: u64, iteration_variable: &[u8]) -> Blob {
        let mut input = Blob::new();
        for part in &self.parts {
            match part {
                Part::Fixed(bytes) => input.extend(bytes),
                Part::Key(bytes) => input.extend(bytes),
                Part::Counter(format) => input.extend(
                    &encode_number(*format, counter).expect("`new` has checked that the last counter fits"),
                ),
                Part::Iteration => input.extend(iteration_variable),
            }
        }
        input
    }
}

/// Encodes a number with the width and the byte order of `format`. Returns `None` if the number doesn't fit.
fn encode_number(format: NumberFormat, number: u64) -> Option<Blob> {
    if format.bits < 64 && number >> format.bits != 0 {
        return None;
    }

    let width = usize::from(format.bits / 8);
    Some(if format.little_endian {
        Blob::from(&number.to_le_bytes()[..width])
    } else {
        Blob::from(&number.to_be_bytes()[8 - width..])
    })
}

fn invalid_params(problem: &str) -> Error {
    Error::new(ReturnCode::MECHANISM_PARAM_INVALID, format!("SP 800-108 key derivation: {problem}"))
}

fn output_too_long(problem: &str) -> Error {
    Error::new(ReturnCode::KEY_SIZE_RANGE, format!("SP 800-108 key derivation: {problem}"))
}
