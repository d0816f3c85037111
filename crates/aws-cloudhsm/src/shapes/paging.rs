//! Pages of lists, and the positions at which pages end.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// One page of a list.
#[derive(Debug, Clone, PartialEq)]
pub struct Page<T> {
    /// The page's items, in the order of the list.
    pub items: Vec<T>,
    /// The position of the page's last item, if more pages follow.
    pub next_token: Option<Position>,
}

/// The sort key of an item in a list, which callers receive inside `NextToken`.
///
/// The next page starts after the position of the previous page's last item, even if items were added or
/// deleted in the meantime. The text form is the time in milliseconds, a space, and the ID.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Position {
    /// The item's creation time, or 0 in a list whose items have no creation time.
    pub created: Timestamp,
    /// The item's ID or key, which is unique within the list.
    pub id: String,
}

impl FromStr for Position {
    type Err = PositionError;

    fn from_str(text: &str) -> Result<Self, PositionError> {
        if let Some((millis, id)) = text.split_once(' ')
            && let Ok(millis) = millis.parse()
        {
            return Ok(Self { created: Timestamp::from_millis(millis), id: id.to_owned() });
        }
        Err(PositionError)
    }
}

impl TryFrom<String> for Position {
    type Error = PositionError;

    fn try_from(text: String) -> Result<Self, PositionError> {
        text.parse()
    }
}

impl From<Position> for String {
    fn from(position: Position) -> Self {
        format!("{} {}", position.created.millis(), position.id)
    }
}

/// A string that isn't the text form of a [`Position`].
#[derive(Debug, PartialEq, Eq)]
pub struct PositionError;

impl fmt::Display for PositionError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("isn't a position in a list")
    }
}

impl std::error::Error for PositionError {}
