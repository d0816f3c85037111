//! The requests that the console's page sends to the daemon, and how they are parsed from a URL.

use std::collections::HashMap;
use std::str::FromStr;

use serde::Deserialize;
use strongroom_model::{Handle, NodeId};

use crate::timeline::{CallFilter, RETENTION_SECONDS};

/// The number of rows in a list if the request has no `limit` parameter.
const DEFAULT_LIMIT: usize = 100;
/// The maximum value of the `limit` parameter.
const MAX_LIMIT: usize = 500;
/// The time span of the plots if the request has no `seconds` parameter.
const DEFAULT_PLOT_SECONDS: u64 = 300;
/// The minimum value of the `seconds` parameter.
const MIN_PLOT_SECONDS: u64 = 60;

/// A detailed view of one cluster, which the page requests separately from the overview.
#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    /// The plots of the cluster's recent calls, and the marks for other events in that time.
    Timeline {
        /// The length of the time span, which ends now.
        seconds: u64,
    },
    /// The latest calls that match a filter.
    Calls(CallFilter),
    /// One page of the list of token objects.
    Objects {
        /// The label or handle to search for.
        search: Search,
        /// If set, only objects that this user owns, or that are shared with this user, are listed.
        user: Option<String>,
        /// The handle of the last object on the previous page.
        after: Option<Handle>,
        /// The maximum number of objects on the page.
        limit: usize,
    },
    /// The details of one token object.
    Object(Handle),
    /// The cluster's users.
    Users,
    /// The cluster's fault plan.
    Plan,
}

/// An action that the user triggers with a button. The actions on nodes have the same names as the
/// subcommands of `strongroom fault node`, and `node` is the node's number.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case", tag = "action", deny_unknown_fields)]
#[allow(missing_docs)]
pub enum Action {
    /// Stops a node abruptly, as a crash does.
    Stop { node: u16 },
    /// Starts a stopped node again.
    Start { node: u16 },
    /// Disconnects a node from its cluster.
    Disconnect { node: u16 },
    /// Connects a disconnected node to its cluster again.
    Reconnect { node: u16 },
    /// Delays each of a node's replies by `ms` milliseconds.
    Delay { node: u16, ms: u32 },
    /// Ends all faults of a node.
    #[serde(alias = "restore")]
    Clear { node: u16 },
    /// Loads a fault plan from its TOML text.
    LoadPlan { plan: String },
    /// Validates the TOML text of a fault plan without loading the plan.
    CheckPlan { plan: String },
    /// Clears the cluster's fault plan.
    ///
    /// The braces make serde reject unknown members, which it would ignore for a unit variant.
    ClearPlan {},
}

/// The reason why the daemon can't fulfill a request from the console. Each message is shown to the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SourceError {
    /// The requested cluster or object doesn't exist.
    Missing(String),
    /// The request is invalid, or the daemon failed to execute it.
    Failed(String),
    /// A fault plan has an error, which the page's editor highlights.
    InvalidPlan {
        /// The description of the error.
        message: String,
        /// The line of the error, starting at 1.
        line: usize,
        /// The column of the error, starting at 1.
        column: usize,
    },
}

/// A search for keys, as typed by a user: either part of a label, ignoring case, or a handle. An empty search
/// matches all keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Search {
    /// The trimmed input, in lowercase.
    lowercase: String,
    /// The input as a handle, if it's a number.
    handle: Option<Handle>,
}

/// The parameters in the query string of a URL. A parameter that is empty or malformed counts as missing.
#[derive(Debug)]
pub(crate) struct Query(HashMap<String, String>);

impl Part {
    /// Returns the view that a URL requests, or `None` if the path is unknown or a required parameter is
    /// missing.
    pub(crate) fn from_request(path: &str, query: &Query) -> Option<Self> {
        let limit = query.number("limit").unwrap_or(DEFAULT_LIMIT).min(MAX_LIMIT);

        let part = match path {
            "/timeline" => {
                let seconds = query.number("seconds").unwrap_or(DEFAULT_PLOT_SECONDS);
                Self::Timeline { seconds: seconds.clamp(MIN_PLOT_SECONDS, RETENTION_SECONDS) }
            }
            "/calls" => Self::Calls(CallFilter {
                result: query.string("result"),
                function: query.string("function"),
                key: query.search("key"),
                handle: query.handle("handle"),
                user: query.string("user"),
                node: query.number("node").map(NodeId),
                until: query.number("until"),
                limit,
            }),
            "/objects" => Self::Objects {
                search: query.search("search"),
                user: query.string("user"),
                after: query.handle("after"),
                limit,
            },
            "/object" => Self::Object(query.handle("handle")?),
            "/users" => Self::Users,
            "/plan" => Self::Plan,
            _ => return None,
        };
        Some(part)
    }
}

impl Search {
    /// Creates a search from the user's input, ignoring surrounding whitespace.
    pub fn new(input: &str) -> Self {
        let lowercase = input.trim().to_lowercase();
        Self { handle: parse_handle(&lowercase), lowercase }
    }

    /// Returns whether the search matches a key with this handle and label.
    pub fn finds(&self, handle: Option<Handle>, label: &str) -> bool {
        self.lowercase.is_empty()
            || (handle.is_some() && handle == self.handle)
            || label.to_lowercase().contains(&self.lowercase)
    }
}

impl Query {
    pub(crate) fn parse(query_string: &str) -> Self {
        Self(form_urlencoded::parse(query_string.as_bytes()).into_owned().collect())
    }

    pub(crate) fn string(&self, name: &str) -> Option<String> {
        self.0.get(name).filter(|value| !value.is_empty()).cloned()
    }

    fn number<T: FromStr>(&self, name: &str) -> Option<T> {
        self.0.get(name)?.parse().ok()
    }

    fn handle(&self, name: &str) -> Option<Handle> {
        parse_handle(self.0.get(name)?)
    }

    fn search(&self, name: &str) -> Search {
        self.0.get(name).map(|input| Search::new(input)).unwrap_or_default()
    }
}

/// Parses a handle in hexadecimal with `0x`, as the `strongroom` command prints it, or in decimal, as
/// applications print it.
fn parse_handle(text: &str) -> Option<Handle> {
    let number = match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    number.ok().map(Handle)
}
