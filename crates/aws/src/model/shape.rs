//! Shapes: the types and constraints with which an API's model describes the input of each operation.

use crate::Text;

/// The maximum number of filters in a [`Shape::Filters`].
pub const MAX_FILTERS: usize = 30;
/// The maximum number of values in one filter.
pub const MAX_FILTER_VALUES: usize = 1000;

/// The type of a value, and the constraints on it. All minimums and maximums are inclusive.
#[derive(Debug)]
pub enum Shape {
    /// A string with a constraint on its length and pattern.
    Text(&'static Text),
    /// A string that must be one of the listed values.
    Choice(&'static [&'static str]),
    /// The string `true` or `false`, in any letter case.
    TextOfBoolean,
    /// A string of up to three digits, with a minimum and a maximum value.
    TextOfNumber(u32, u32),
    /// An unsigned 32-bit integer with a minimum and a maximum.
    Number(u32, u32),
    /// A signed 64-bit integer with a minimum and a maximum.
    Long(i64, i64),
    /// A point in time, in seconds since 1970.
    Time,
    /// `true` or `false`, without quotes.
    Boolean,
    /// A blob with a minimum and a maximum length in bytes.
    Bytes(usize, usize),
    /// A list with the shape of its items, and a minimum and a maximum length.
    List(&'static Shape, usize, usize),
    /// A structure with the listed members.
    Structure(&'static [Member]),
    /// A map from strings to strings. The constraint applies to both keys and values.
    Map(&'static Text),
    /// A map from filter names to lists of values. Each pair in the slice is an allowed name, and the shape
    /// of that filter's values.
    Filters(&'static [(&'static str, Shape)]),
}

/// A member of a structure.
#[derive(Debug)]
pub struct Member {
    /// The member's name on the wire, such as `ClusterId`.
    pub name: &'static str,
    /// Whether a request must contain the member.
    pub required: bool,
    /// The type of the member's value, and the constraints on the value.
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

/// Converts a member name such as `TagKey` to `tagKey`, the spelling in AWS's validation messages and in
/// CloudTrail records.
pub(crate) fn lower_camel_case(member_name: &str) -> String {
    let mut name = member_name.to_owned();
    if let Some(initial) = name.get_mut(..1) {
        initial.make_ascii_lowercase();
    }
    name
}
