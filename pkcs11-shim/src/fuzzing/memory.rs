//! C memory with the content that a fuzzer's input describes.

use std::ptr;

use cryptoki_sys::{CK_ATTRIBUTE, CK_ULONG};
use strongroom_model::{AttributeType, MECHANISMS, Shape};

use super::layouts::{Field, Layout};

/// Lengths above every limit. The module must reject them before it reads or allocates anything.
const HUGE: [u64; 6] = [1 << 24, 1 << 32, 1 << 47, 1 << 61, i64::MAX as u64 + 1, u64::MAX];
/// The deepest nesting of templates, which is deeper than the module allows.
const DEPTH: usize = 6;
/// Bytes of a `CK_ATTRIBUTE`.
const ATTRIBUTE_SIZE: usize = size_of::<CK_ATTRIBUTE>();

/// The fuzzer's input. After its end come zeros.
pub(super) struct Input<'a>(&'a [u8]);

/// Buffers, each a separate allocation of exactly its length.
#[derive(Default)]
pub(super) struct Memory {
    pieces: Vec<*mut [u8]>,
    /// Arrays of attributes, and how many each has.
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

    /// Returns a number of the standard, a small number, or any number.
    fn number(&mut self) -> u64 {
        match self.byte() % 8 {
            0 => 0,
            1 | 2 => u64::from(self.byte() % 20),
            3 | 4 => MECHANISMS[usize::from(self.short()) % MECHANISMS.len()].kind.0,
            5 => u64::from(self.short()),
            6 => HUGE[usize::from(self.byte()) % HUGE.len()],
            _ => u64::from_le_bytes(std::array::from_fn(|_| self.byte())),
        }
    }

    fn fill(&mut self, piece: &mut [u8]) {
        let given = self.0.len().min(piece.len());
        let (now, later) = self.0.split_at(given);
        piece[..given].copy_from_slice(now);
        self.0 = later;
    }
}

impl Memory {
    /// Allocates a buffer with content from the input.
    fn piece(&mut self, input: &mut Input<'_>, len: usize) -> *mut u8 {
        let mut piece = vec![0; len].into_boxed_slice();
        input.fill(&mut piece);
        self.keep(piece)
    }

    fn keep(&mut self, piece: Box<[u8]>) -> *mut u8 {
        let piece = Box::into_raw(piece);
        self.pieces.push(piece);
        piece.cast()
    }

    /// Returns a pointer and a length: right, NULL, or with an impossible length.
    fn span(&mut self, input: &mut Input<'_>, honest: bool) -> (*mut u8, u64) {
        match input.byte() % 10 {
            0 => (ptr::null_mut(), 0),
            1 => (ptr::null_mut(), input.number()),
            2 if !honest => (self.piece(input, 1), HUGE[usize::from(input.byte()) % HUGE.len()]),
            3 => (self.piece(input, 0), 0),
            4 => {
                let len = usize::from(input.short()) % 4096;
                (self.piece(input, len), len as u64)
            }
            _ => {
                let len = usize::from(input.byte());
                (self.piece(input, len), len as u64)
            }
        }
    }

    /// Returns an array of attributes. If `honest`, all are writable, and none appears twice.
    pub(super) fn template(
        &mut self,
        input: &mut Input<'_>,
        depth: usize,
        honest: bool,
    ) -> (*mut CK_ATTRIBUTE, u64) {
        let count = match input.byte() % 16 {
            0 => return (ptr::null_mut(), input.number()),
            1 => {
                return (
                    self.piece(input, ATTRIBUTE_SIZE).cast(),
                    HUGE[usize::from(input.byte()) % HUGE.len()],
                );
            }
            2 => usize::from(input.byte()) % 129,
            few => usize::from(few) % 9,
        };
        // Every other array is misaligned.
        let odd = usize::from(input.byte() % 2);
        let start = self.keep(vec![0; count * ATTRIBUTE_SIZE + odd].into_boxed_slice());
        let start = start.wrapping_add(odd).cast::<CK_ATTRIBUTE>();
        self.arrays.push((start, count as u64));
        for at in 0..count {
            let attribute = self.attribute(input, depth, honest);
            // SAFETY: the piece has room for `count` of them.
            unsafe { start.wrapping_add(at).write_unaligned(attribute) };
        }
        (start, count as u64)
    }

    fn attribute(&mut self, input: &mut Input<'_>, depth: usize, honest: bool) -> CK_ATTRIBUTE {
        let type_ = match input.byte() {
            0..8 => input.number(),
            pick => AttributeType::ALL[usize::from(pick) % AttributeType::ALL.len()].0,
        };
        let (value, len) = match AttributeType(type_).shape() {
            Some(Shape::Template) => self.nested(input, depth, honest),
            Some(Shape::Bool) if !input.byte().is_multiple_of(4) => (self.piece(input, 1), 1),
            Some(Shape::Ulong | Shape::Date) if !input.byte().is_multiple_of(4) => (self.piece(input, 8), 8),
            _ => self.span(input, honest),
        };
        CK_ATTRIBUTE { type_, pValue: value.cast(), ulValueLen: len }
    }

    /// Returns the value of a nested template: a new one, an existing one (even itself), or invalid bytes.
    fn nested(&mut self, input: &mut Input<'_>, depth: usize, honest: bool) -> (*mut u8, u64) {
        let (start, count) = match input.byte() % 4 {
            0 | 1 if depth < DEPTH => self.template(input, depth + 1, honest),
            2 if !honest => self.arrays[usize::from(input.byte()) % self.arrays.len()],
            _ => {
                let len = usize::from(input.byte() % 23) + 1;
                return if honest { (ptr::null_mut(), 0) } else { (self.piece(input, len), len as u64) };
            }
        };
        let size = count.checked_mul(ATTRIBUTE_SIZE as u64);
        // An application must pass the right length for a nested template that the module writes to.
        match size {
            Some(size) if size < HUGE[0] && !start.is_null() => (start.cast(), size),
            _ => (ptr::null_mut(), 0),
        }
    }

    /// Returns parameters with one of the layouts, or bytes without a layout.
    pub(super) fn parameter(&mut self, input: &mut Input<'_>, layouts: &[Layout]) -> (*mut u8, u64) {
        let pick = usize::from(input.byte());
        let Some(layout) = layouts.get(pick % layouts.len().max(1)) else {
            return self.span(input, false);
        };
        let words = self.words(input, layout);
        let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_ne_bytes()).collect();
        let (len, odd) = (bytes.len(), usize::from(input.byte() % 2));
        let start = self.keep([vec![0; odd], bytes].concat().into_boxed_slice()).wrapping_add(odd);
        match input.byte() % 16 {
            0 => (ptr::null_mut(), len as u64),
            1 => (start, HUGE[usize::from(input.byte()) % HUGE.len()]),
            // Too short, but never as long as another layout, which would have pointers at other positions.
            2 => {
                let shorter = usize::from(input.byte()) % (len + 1);
                let other = layouts.iter().any(|layout| layout.len() * 8 == shorter);
                (start, if other { len } else { shorter } as u64)
            }
            _ => (start, len as u64),
        }
    }

    fn words(&mut self, input: &mut Input<'_>, layout: &[Field]) -> Vec<u64> {
        let mut words = Vec::new();
        // The first word of a pair also creates the second one.
        let mut second = None;
        for part in layout {
            let word = match (second.take(), part) {
                (Some(word), _) => word,
                (None, Field::Number | Field::Length) => input.number(),
                (None, Field::Pointer) => {
                    let (start, len) = self.span(input, false);
                    second = Some(len);
                    start as u64
                }
                (None, Field::LengthFirst) => {
                    let (start, len) = self.span(input, false);
                    second = Some(start as u64);
                    len
                }
                (None, Field::Output) => self.output(input) as u64,
                (None, Field::Structure(layout)) => {
                    let words = self.words(input, layout);
                    let bytes = words.iter().flat_map(|word| word.to_ne_bytes()).collect::<Vec<u8>>();
                    if input.byte().is_multiple_of(8) {
                        0
                    } else {
                        self.keep(bytes.into_boxed_slice()) as u64
                    }
                }
                (None, Field::Array(layout)) => {
                    let count = input.byte() % 6;
                    let all: Vec<u64> = (0..count).flat_map(|_| self.words(input, layout)).collect();
                    let bytes = all.iter().flat_map(|word| word.to_ne_bytes()).collect::<Vec<u8>>();
                    let start = self.keep(bytes.into_boxed_slice());
                    let (count, start) = match input.byte() % 12 {
                        0 => (u64::from(count), ptr::null_mut()),
                        1 => (HUGE[usize::from(input.byte()) % HUGE.len()], start),
                        _ => (u64::from(count), start),
                    };
                    second = Some(start as u64);
                    count
                }
                (None, Field::Template) => {
                    let (start, count) = self.template(input, 0, false);
                    second = Some(count);
                    start as u64
                }
            };
            words.push(word);
        }
        words
    }

    /// Returns an output buffer that is larger than any output, or NULL.
    fn output(&mut self, input: &mut Input<'_>) -> *mut u8 {
        if input.byte().is_multiple_of(4) {
            ptr::null_mut()
        } else {
            self.keep(vec![0; 64].into_boxed_slice())
        }
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        for piece in self.pieces.drain(..) {
            // SAFETY: it came from a box, and there are no pointers to it any more.
            drop(unsafe { Box::from_raw(piece) });
        }
    }
}

/// Layouts assume words of this size.
const _: () = assert!(size_of::<CK_ULONG>() == 8 && size_of::<*mut u8>() == 8);
