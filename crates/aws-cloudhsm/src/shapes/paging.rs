//! Pages of lists, and positions in them.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// A part of a list.
#[derive(Debug, Clone, PartialEq)]
pub struct Page<T> {
    /// The items.
    pub items: Vec<T>,
    /// The position of the page's end, if there are more pages.
    pub next_token: Option<Position>,
}

/// The position of a page's last item in the order of the list. The next page begins after it, even if items
/// were added or deleted. Callers see it as `NextToken`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Position {
    /// The creation time of the last item, or 0 in lists without times.
    pub created: Timestamp,
    /// The id or key of the last item, which is unique in the list.
    pub id: String,
}

impl FromStr for Position {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.split_once(' ')
            .and_then(|(millis, id)| {
                Some(Self { created: Timestamp::from_millis(millis.parse().ok()?), id: id.to_owned() })
            })
            .ok_or_else(|| "isn't a position in a list".to_owned())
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
