//! The daemon's monitoring: a console for the browser, and metrics for Prometheus.
//!
//! The daemon implements [`Source`], and keeps a [`Timeline`] of each cluster's recent calls and events. The
//! console's web page is in the directory `page/`. The page needs no build step and loads nothing from other
//! sites.

#![forbid(unsafe_code)]

mod clock;
mod console;
mod metrics;
mod page;
mod request;
mod timeline;

use serde_json::Value;

pub use clock::{Clock, Epoch, Moment};
pub use console::Console;
pub use metrics::MetricsServer;
pub use metrics::snapshot::*;
pub use request::{Action, Part, Search, SourceError};
pub use timeline::{CallFilter, ErrorGroup, ListedCall, Mark, MarkKind, RecentTotals, Timeline, Totals};

/// The interface through which the console and the metrics server read the daemon's state and act on it.
pub trait Source: Send + Sync + 'static {
    /// Returns the JSON for the console's overview: all clusters with their nodes, their call rates, and the
    /// problems that need an operator's attention.
    ///
    /// # Errors
    ///
    /// Returns an error whose message the console shows to the user.
    fn overview(&self) -> Result<Value, SourceError>;

    /// Returns the JSON for one detailed view of a cluster.
    ///
    /// # Errors
    ///
    /// Returns [`SourceError::Missing`] if the cluster or the requested object doesn't exist. The console
    /// shows the message of any error to the user.
    fn part(&self, cluster: &str, part: &Part) -> Result<Value, SourceError>;

    /// Performs an action that the user has requested in the console.
    ///
    /// # Errors
    ///
    /// Returns an error whose message the console shows to the user.
    fn act(&self, cluster: &str, action: Action) -> Result<(), SourceError>;

    /// Returns the current values of all metrics.
    fn metrics(&self) -> DaemonMetrics;
}
