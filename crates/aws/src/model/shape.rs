//! The types of a model.

use crate::Text;

/// The constraint on a value.
#[derive(Debug)]
pub enum Shape {
    /// A text.
    Text(&'static Text),
    /// One of these texts.
    Choice(&'static [&'static str]),
    /// `true` or `false` as text, in upper or lower case.
    TextOfBoolean,
    /// An integer between two limits, as text.
    TextOfNumber(u32, u32),
    /// An integer between two limits.
    Number(u32, u32),
    /// An integer between two limits that may need 64 bits.
    Long(i64, i64),
    /// A point in time, in seconds since 1970.
    Time,
    /// `true` or `false`.
    Boolean,
    /// Bytes with a least and a greatest length.
    Bytes(usize, usize),
    /// A list with a least and a greatest length.
    List(&'static Shape, usize, usize),
    /// A structure.
    Structure(&'static [Member]),
    /// A map from texts to texts.
    Map(&'static Text),
    /// A map from these names to lists of texts.
    Filters(&'static [(&'static str, Shape)]),
}

/// A member of a structure.
#[derive(Debug)]
pub struct Member {
    /// Its name.
    pub name: &'static str,
    /// Whether it must have a value.
    pub required: bool,
    /// The constraint on its value.
    pub shape: Shape,
}

/// Creates a member that must have a value.
pub const fn required(name: &'static str, shape: Shape) -> Member {
    Member { name, required: true, shape }
}

/// Creates a member that may be missing.
pub const fn optional(name: &'static str, shape: Shape) -> Member {
    Member { name, required: false, shape }
}

/// The greatest number of names in [`Shape::Filters`].
pub const MAX_FILTERS: usize = 30;
/// The greatest number of values in a filter.
pub const MAX_FILTER_VALUES: usize = 1000;
