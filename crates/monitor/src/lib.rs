//! Shows what a daemon does: a console in the browser, and metrics for Prometheus.
//!
//! The daemon implements [`Source`]. The console's page is in `page/`; it needs no build step and loads nothing from elsewhere.

#![forbid(unsafe_code)]

mod console;
mod figures;
mod metrics;
mod metrics_format;
mod page;

use serde::Deserialize;
use serde_json::Value;

pub use console::Console;
pub use figures::*;
pub use metrics::Metrics;

/// What the console and the metrics show.
pub trait Source: Send + Sync + 'static {
    /// Returns the clusters with their nodes, statistics and fault plans.
    fn overview(&self) -> Value;

    /// Returns a part of a cluster.
    ///
    /// # Errors
    ///
    /// A message for the user.
    fn part(&self, cluster: &str, part: &Part) -> Result<Value, String>;

    /// Carries out what the user has asked for. Returns a text to show, if there is any.
    ///
    /// # Errors
    ///
    /// A message for the user.
    fn act(&self, cluster: &str, action: Action) -> Result<Value, String>;

    /// Returns the present figures.
    fn figures(&self) -> Figures;
}

/// A part of a cluster that is too long for the overview.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// Its users.
    Users,
    /// A page of its token objects.
    Objects {
        /// The last object of the page before.
        after: Option<u64>,
        /// Only objects whose labels contain this.
        search: String,
    },
    /// The calls since a number.
    Calls {
        /// The number; `None` begins with the next call.
        from: Option<u64>,
    },
}

/// Something that a button does.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case", tag = "action", deny_unknown_fields)]
pub enum Action {
    /// Stops a node.
    Stop {
        /// The node.
        node: u16,
    },
    /// Disconnects a node from its cluster.
    Disconnect {
        /// The node.
        node: u16,
    },
    /// Delays the answers of a node.
    Delay {
        /// The node.
        node: u16,
        /// Milliseconds.
        ms: u32,
    },
    /// Ends all faults of a node.
    Restore {
        /// The node.
        node: u16,
    },
    /// Loads a fault plan.
    LoadPlan {
        /// The plan.
        plan: String,
    },
    /// Clears the fault plan.
    ClearPlan {},
}
