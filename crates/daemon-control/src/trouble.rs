//! The messages about what is wrong with clusters.

use serde::{Deserialize, Serialize};
use strongroom_model::{NodeId, ReturnCode};

/// What is wrong with a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterTroubles {
    /// Its name.
    pub name: String,
    /// Its troubles, the worst first.
    pub troubles: Vec<Trouble>,
}

/// Something that is wrong. The texts are sentences without a full stop, and may contain labels and other
/// texts of users.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trouble {
    /// How bad it is.
    pub severity: Severity,
    /// What is wrong.
    pub text: String,
    /// Why, if the daemon knows that.
    pub cause: Option<String>,
    /// When it began, in milliseconds since 1970, if the daemon knows that.
    pub since_ms: Option<u64>,
    /// Where to find out more.
    pub about: About,
}

/// How bad a trouble is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// The cluster works, but somebody should look at it.
    Warning,
    /// A part of the cluster doesn't work.
    Bad,
}

/// What a trouble is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum About {
    /// The whole cluster.
    Cluster,
    /// A node.
    Node(NodeId),
    /// The calls that failed with a code.
    Result(ReturnCode),
    /// A user.
    User {
        /// The name.
        name: String,
        /// The role.
        role: String,
    },
    /// The fault plan.
    Plan,
    /// The daemon or its installation, and no single cluster.
    Daemon,
}

impl ClusterTroubles {
    /// Returns the severity of the worst trouble; `None` if there is none.
    pub fn severity(&self) -> Option<Severity> {
        self.troubles.iter().map(|trouble| trouble.severity).max()
    }
}

impl Trouble {
    /// Creates a trouble without a cause and a time.
    pub const fn new(severity: Severity, text: String, about: About) -> Self {
        Self { severity, text, cause: None, since_ms: None, about }
    }
}
