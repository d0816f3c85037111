//! Builds templates and parameter structures in C memory, as the fuzzer's input describes them.

use std::ptr;

use cryptoki_sys::{CK_ATTRIBUTE, CK_ULONG};
use strongroom_model::{AttributeType, MECHANISMS, Shape};

use super::layouts::{Field, Layout};

/// Lengths that exceed every limit. The module must reject them before it reads or allocates anything.
const HUGE_LENGTHS: [u64; 6] = [1 << 24, 1 << 32, 1 << 47, 1 << 61, i64::MAX as u64 + 1, u64::MAX];
/// The maximum nesting depth of generated templates, which is deeper than the module allows.
const MAX_DEPTH: usize = 6;
const ATTRIBUTE_SIZE: usize = size_of::<CK_ATTRIBUTE>();
/// The size of an output buffer in bytes. It exceeds any tag, the only such output that the targets write.
const OUTPUT_SIZE: usize = 64;

/// A reader of the fuzzer's input. Reading past the end yields zeros.
pub(super) struct Input<'a>(&'a [u8]);

/// The owner of all generated buffers. Each buffer is a separate allocation of exactly its length.
#[derive(Default)]
pub(super) struct Memory {
    buffers: Vec<*mut [u8]>,
    /// The generated templates with their numbers of attributes, which nested templates can point back to.
    arrays: Vec<(*mut CK_ATTRIBUTE, u64)>,
}

impl<'a> Input<'a> {
    pub(super) const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(super) fn byte(&mut self) -> u8 {
        let Some((first, rest)) = self.0.split_first() else { return 0 };
        self.0 = rest;
        *first
    }

    pub(super) fn short(&mut self) -> u16 {
        u16::from_le_bytes([self.byte(), self.byte()])
    }

    /// Returns zero, a small number, a mechanism type, a huge length, or an arbitrary number.
    fn number(&mut self) -> u64 {
        match self.byte() % 8 {
            0 => 0,
            1 | 2 => u64::from(self.byte() % 20),
            3 | 4 => MECHANISMS[usize::from(self.short()) % MECHANISMS.len()].kind.0,
            5 => u64::from(self.short()),
            6 => self.huge_len(),
            _ => u64::from_le_bytes(std::array::from_fn(|_| self.byte())),
        }
    }

    fn huge_len(&mut self) -> u64 {
        HUGE_LENGTHS[usize::from(self.byte()) % HUGE_LENGTHS.len()]
    }

    /// Fills the start of `buffer` with as much input as is left.
    fn fill(&mut self, buffer: &mut [u8]) {
        let (taken, rest) = self.0.split_at(self.0.len().min(buffer.len()));
        buffer[..taken.len()].copy_from_slice(taken);
        self.0 = rest;
    }
}

impl Memory {
    /// Allocates a buffer, and fills it from the input.
    fn allocate(&mut self, input: &mut Input<'_>, len: usize) -> *mut u8 {
        let mut buffer = vec![0; len].into_boxed_slice();
        input.fill(&mut buffer);
        self.keep(buffer)
    }

    /// Takes ownership of a buffer until `self` is dropped, and returns a pointer to it.
    fn keep(&mut self, buffer: Box<[u8]>) -> *mut u8 {
        let buffer = Box::into_raw(buffer);
        self.buffers.push(buffer);
        buffer.cast()
    }

    /// Returns a pointer and a length: a valid buffer, NULL, or unless `is_output`, a buffer with a huge
    /// length.
    fn span(&mut self, input: &mut Input<'_>, is_output: bool) -> (*mut u8, u64) {
        match input.byte() % 10 {
            0 => (ptr::null_mut(), 0),
            1 => (ptr::null_mut(), input.number()),
            2 if !is_output => (self.allocate(input, 1), input.huge_len()),
            3 => (self.allocate(input, 0), 0),
            4 => {
                let len = usize::from(input.short()) % 4096;
                (self.allocate(input, len), len as u64)
            }
            _ => {
                let len = usize::from(input.byte());
                (self.allocate(input, len), len as u64)
            }
        }
    }

    /// Returns an array of attributes and their number. If `is_output`, every value is writable for its
    /// stated length, and no nested template is shared.
    pub(super) fn template(
        &mut self,
        input: &mut Input<'_>,
        depth: usize,
        is_output: bool,
    ) -> (*mut CK_ATTRIBUTE, u64) {
        let count = match input.byte() % 16 {
            0 => return (ptr::null_mut(), input.number()),
            1 => return (self.allocate(input, ATTRIBUTE_SIZE).cast(), input.huge_len()),
            2 => usize::from(input.byte()) % 129,
            few => usize::from(few) % 9,
        };

        // Half of the arrays start at an odd address, to test misaligned access.
        let misalignment = usize::from(input.byte() % 2);
        let start = self.keep(vec![0; count * ATTRIBUTE_SIZE + misalignment].into_boxed_slice());
        let start = start.wrapping_add(misalignment).cast::<CK_ATTRIBUTE>();
        self.arrays.push((start, count as u64));

        for at in 0..count {
            let attribute = self.attribute(input, depth, is_output);
            // SAFETY: The buffer behind `start` was allocated for `count` attributes, and `at` is below
            // `count`.
            unsafe { start.wrapping_add(at).write_unaligned(attribute) };
        }
        (start, count as u64)
    }

    fn attribute(&mut self, input: &mut Input<'_>, depth: usize, is_output: bool) -> CK_ATTRIBUTE {
        let type_ = match input.byte() {
            0..8 => input.number(),
            pick => AttributeType::ALL[usize::from(pick) % AttributeType::ALL.len()].0,
        };
        let (value, len) = match AttributeType(type_).shape() {
            Some(Shape::Template) => self.nested(input, depth, is_output),
            Some(Shape::Bool) if !input.byte().is_multiple_of(4) => (self.allocate(input, 1), 1),
            Some(Shape::Ulong | Shape::Date) if !input.byte().is_multiple_of(4) => {
                (self.allocate(input, 8), 8)
            }
            _ => self.span(input, is_output),
        };
        CK_ATTRIBUTE { type_, pValue: value.cast(), ulValueLen: len }
    }

    /// Returns the value of a nested template: a new template, an existing template (possibly the enclosing
    /// one), or invalid bytes.
    fn nested(&mut self, input: &mut Input<'_>, depth: usize, is_output: bool) -> (*mut u8, u64) {
        let (start, count) = match input.byte() % 4 {
            0 | 1 if depth < MAX_DEPTH => self.template(input, depth + 1, is_output),
            2 if !is_output => self.arrays[usize::from(input.byte()) % self.arrays.len()],
            _ => {
                let len = usize::from(input.byte() % 23) + 1;
                return if is_output {
                    (ptr::null_mut(), 0)
                } else {
                    (self.allocate(input, len), len as u64)
                };
            }
        };

        // A nested template always has its true length, because the module may write to it.
        match count.checked_mul(ATTRIBUTE_SIZE as u64) {
            Some(size) if size < HUGE_LENGTHS[0] && !start.is_null() => (start.cast(), size),
            _ => (ptr::null_mut(), 0),
        }
    }

    /// Returns a parameter and its length: a structure with one of the layouts, or plain bytes if there is
    /// none.
    pub(super) fn parameter(&mut self, input: &mut Input<'_>, layouts: &[Layout]) -> (*mut u8, u64) {
        let pick = usize::from(input.byte());
        let Some(layout) = layouts.get(pick % layouts.len().max(1)) else {
            return self.span(input, false);
        };

        let bytes = to_bytes(&self.words(input, layout));
        let len = bytes.len();
        let misalignment = usize::from(input.byte() % 2);
        let start =
            self.keep([vec![0; misalignment], bytes].concat().into_boxed_slice()).wrapping_add(misalignment);

        match input.byte() % 16 {
            0 => (ptr::null_mut(), len as u64),
            1 => (start, input.huge_len()),
            2 => {
                // A shortened length must not be that of another layout, which has pointers at other
                // positions.
                let shorter = usize::from(input.byte()) % (len + 1);
                let matches_a_layout = layouts.iter().any(|layout| layout.len() * 8 == shorter);
                (start, if matches_a_layout { len } else { shorter } as u64)
            }
            _ => (start, len as u64),
        }
    }

    /// Generates the words of a structure.
    fn words(&mut self, input: &mut Input<'_>, layout: &[Field]) -> Vec<u64> {
        let mut words = Vec::new();
        for (position, field) in layout.iter().enumerate() {
            // The second word of a pair has been generated together with the first.
            if position < words.len() {
                continue;
            }

            match field {
                Field::Number | Field::Length => words.push(input.number()),
                Field::Pointer => {
                    let (start, len) = self.span(input, false);
                    words.extend([start as u64, len]);
                }
                Field::LengthFirst => {
                    let (start, len) = self.span(input, false);
                    words.extend([len, start as u64]);
                }
                Field::Output => words.push(self.output(input) as u64),
                Field::Structure(layout) => words.push(self.structure(input, layout) as u64),
                Field::Array(layout) => {
                    let (start, count) = self.array(input, layout);
                    words.extend([count, start as u64]);
                }
                Field::Template => {
                    let (start, count) = self.template(input, 0, false);
                    words.extend([start as u64, count]);
                }
            }
        }
        words
    }

    /// Returns a pointer to a structure with this layout, or NULL.
    fn structure(&mut self, input: &mut Input<'_>, layout: &[Field]) -> *mut u8 {
        let bytes = to_bytes(&self.words(input, layout));
        if input.byte().is_multiple_of(8) { ptr::null_mut() } else { self.keep(bytes.into_boxed_slice()) }
    }

    /// Returns an array of structures and their number. The pointer may be NULL, or the number may be huge.
    fn array(&mut self, input: &mut Input<'_>, layout: &[Field]) -> (*mut u8, u64) {
        let count = u64::from(input.byte() % 6);
        let words: Vec<u64> = (0..count).flat_map(|_| self.words(input, layout)).collect();
        let start = self.keep(to_bytes(&words).into_boxed_slice());

        match input.byte() % 12 {
            0 => (ptr::null_mut(), count),
            1 => (start, input.huge_len()),
            _ => (start, count),
        }
    }

    /// Returns an output buffer, or NULL.
    fn output(&mut self, input: &mut Input<'_>) -> *mut u8 {
        if input.byte().is_multiple_of(4) {
            ptr::null_mut()
        } else {
            self.keep(vec![0; OUTPUT_SIZE].into_boxed_slice())
        }
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        for buffer in self.buffers.drain(..) {
            // SAFETY: `keep` has obtained the pointer from `Box::into_raw` and stored it once, and the fuzz
            // targets use no pointer after dropping the `Memory`.
            drop(unsafe { Box::from_raw(buffer) });
        }
    }
}

fn to_bytes(words: &[u64]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_ne_bytes()).collect()
}

// The layouts assume that numbers and pointers both have 64 bits.
const _: () = assert!(size_of::<CK_ULONG>() == 8 && size_of::<*mut u8>() == 8);
