//! What the console's page asks for.

use std::collections::HashMap;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_model::{Handle, NodeId};

use crate::CallFilter;
use crate::timeline::KEPT;

/// The most characters of a user's text in a list. Labels can have thousands.
const MAX_TEXT: usize = 200;
/// The most characters of the reason for a failed call. Its end says what to do.
const MAX_REASON: usize = 400;
/// The number of lines in a list, unless the page asks for another, and the most that it can ask for.
const LINES: usize = 100;
const MAX_LINES: usize = 500;

/// A part of a cluster that is too long for the overview.
#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    /// The plots and the marks of its last seconds.
    Timeline {
        /// How many.
        seconds: u64,
    },
    /// Its latest calls.
    Calls(CallFilter),
    /// A page of its token objects.
    Objects {
        /// Their label or handle.
        search: Search,
        /// Their owner, or a user with whom they are shared.
        user: Option<String>,
        /// The last object of the page before.
        after: Option<Handle>,
        /// The most objects.
        limit: usize,
    },
    /// One token object.
    Object(Handle),
    /// Its users.
    Users,
    /// Its fault plan.
    Plan,
}

impl Part {
    /// Returns the part at a path. A parameter that is empty or can't be read counts as missing.
    pub(crate) fn at(path: &str, query: &Query) -> Option<Self> {
        let search = |name| Search::new(query.text(name).as_deref().unwrap_or_default());
        let handle = |name| query.text(name).as_deref().and_then(handle);
        let limit = query.number("limit").unwrap_or(LINES).min(MAX_LINES);
        Some(match path {
            "/timeline" => Self::Timeline { seconds: query.number("seconds").unwrap_or(300).clamp(60, KEPT) },
            "/calls" => Self::Calls(CallFilter {
                result: query.text("result"),
                function: query.text("function"),
                key: search("key"),
                handle: handle("handle"),
                user: query.text("user"),
                node: query.number("node").map(NodeId),
                until: query.number("until"),
                limit,
            }),
            "/objects" => Self::Objects {
                search: search("search"),
                user: query.text("user"),
                after: handle("after"),
                limit,
            },
            "/object" => Self::Object(handle("handle")?),
            "/users" => Self::Users,
            "/plan" => Self::Plan,
            _ => return None,
        })
    }
}

/// Something that a button does. Those for nodes have the names of `strongroom fault node`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case", tag = "action", deny_unknown_fields)]
#[allow(missing_docs)]
pub enum Action {
    Stop {
        node: u16,
    },
    Start {
        node: u16,
    },
    Disconnect {
        node: u16,
    },
    Reconnect {
        node: u16,
    },
    Delay {
        node: u16,
        ms: u32,
    },
    #[serde(alias = "restore")]
    Clear {
        node: u16,
    },
    LoadPlan {
        plan: String,
    },
    CheckPlan {
        plan: String,
    },
    ClearPlan {},
}

/// Why the daemon can't answer. Each text is for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SourceError {
    /// There is no such cluster or object.
    Missing(String),
    /// It can't do that.
    Failed(String),
    /// A plan has a mistake.
    Mistake {
        /// What is wrong.
        message: String,
        /// The line, from 1.
        line: usize,
        /// The column, from 1.
        column: usize,
    },
}

impl SourceError {
    /// Returns the status and the content of the answer.
    pub(crate) fn answer(self) -> (u16, Value) {
        match self {
            Self::Missing(message) => (404, json!({ "message": message })),
            Self::Failed(message) => (400, json!({ "message": message })),
            Self::Mistake { message, line, column } => {
                (400, json!({ "message": message, "line": line, "column": column }))
            }
        }
    }
}

/// What a user types to find keys: a part of a label in any case, or a handle. An empty text finds all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Search {
    lowercase: String,
    handle: Option<Handle>,
}

impl Search {
    /// Reads the text.
    pub fn new(text: &str) -> Self {
        let lowercase = text.trim().to_lowercase();
        Self { handle: handle(&lowercase), lowercase }
    }

    /// Reports whether it finds a key.
    pub fn finds(&self, handle: Option<Handle>, label: &str) -> bool {
        self.lowercase.is_empty()
            || (handle.is_some() && handle == self.handle)
            || label.to_lowercase().contains(&self.lowercase)
    }
}

/// The parameters of a request.
#[derive(Debug)]
pub(crate) struct Query(HashMap<String, String>);

impl Query {
    pub(crate) fn read(text: &str) -> Self {
        Self(form_urlencoded::parse(text.as_bytes()).into_owned().collect())
    }

    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.0.get(name).filter(|value| !value.is_empty()).cloned()
    }

    fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.0.get(name)?.parse().ok()
    }
}

/// Reads a handle as the command prints it, or as the decimal number that applications print.
fn handle(text: &str) -> Option<Handle> {
    text.strip_prefix("0x")
        .map_or_else(|| text.parse(), |digits| u64::from_str_radix(digits, 16))
        .ok()
        .map(Handle)
}

/// Returns the beginning of a user's text, for a list.
pub fn short(text: &str) -> String {
    beginning(text, MAX_TEXT)
}

/// Returns the beginning of the reason for a failed call, which can quote a user's text.
pub fn short_reason(reason: &str) -> String {
    beginning(reason, MAX_REASON)
}

fn beginning(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
