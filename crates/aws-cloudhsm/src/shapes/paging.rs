//! Pages of lists, and the positions at which pages end.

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

/// The sort key of an item in a list. The next page starts after the position of the previous page's last
/// item, even if items were added or deleted in the meantime. Callers receive the position inside
/// `NextToken`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Position {
    /// The item's creation time, or 0 in a list whose items have no creation time.
    pub created: Timestamp,
    /// The item's ID or key, which is unique within the list.
    pub id: String,
}

impl FromStr for Position {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some((millis, id)) = text.split_once(' ')
            && let Ok(millis) = millis.parse()
        {
            return Ok(Self { created: Timestamp::from_millis(millis), id: id.to_owned() });
        }
        Err("isn't a position in a list".to_owned())
    }
}

impl TryFrom<String> for Position {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Position> for String {
    fn from(position: Position) -> Self {
        format!("{} {}", position.created.millis(), position.id)
    }
}
