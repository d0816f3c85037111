//! Shows what a daemon does: a console in the browser, and metrics for Prometheus.
//!
//! The daemon implements [`Source`], and keeps a [`Timeline`] of each cluster. The console's page is in `page/`; it needs no build step and loads nothing from elsewhere.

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
pub use metrics::Metrics;
pub use metrics::snapshot::*;
pub use request::{Action, Part, Search, SourceError, short, short_reason};
pub use timeline::{CallFilter, Errors, ListedCall, Mark, MarkKind, Recent, Timeline, Totals};

/// What the console and the metrics show.
pub trait Source: Send + Sync + 'static {
    /// Returns the clusters with their troubles, nodes and rates.
    ///
    /// # Errors
    ///
    /// A message for the user.
    fn overview(&self) -> Result<Value, SourceError>;

    /// Returns a part of a cluster.
    ///
    /// # Errors
    ///
    /// A message for the user.
    fn part(&self, cluster: &str, part: &Part) -> Result<Value, SourceError>;

    /// Carries out what the user has asked for.
    ///
    /// # Errors
    ///
    /// A message for the user.
    fn act(&self, cluster: &str, action: Action) -> Result<(), SourceError>;

    /// Returns the present figures.
    fn figures(&self) -> Figures;
}
