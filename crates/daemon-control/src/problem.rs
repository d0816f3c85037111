//! The messages about what is wrong with the daemon and its clusters.

use serde::{Deserialize, Serialize};
use strongroom_model::{NodeId, ReturnCode};
use strongroom_text::CommandTarget;

/// What is wrong with a cluster, or with the daemon itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterTroubles {
    /// The cluster's name, or [`Self::DAEMON`].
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
    /// Everything works, but somebody should look at it.
    Warning,
    /// Something doesn't work.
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
    /// Several nodes of the cluster, or all.
    Nodes,
    /// Calls of an AWS API that failed.
    AwsCalls,
}

impl ClusterTroubles {
    /// The name under which the daemon's own troubles are listed. No cluster can have it.
    pub const DAEMON: &str = "(daemon)";

    /// Returns whether these are the daemon's own troubles.
    pub fn is_of_daemon(&self) -> bool {
        self.name == Self::DAEMON
    }

    /// Adds the options that select a target to the commands that the causes suggest.
    pub fn complete_commands(&mut self, target: &CommandTarget) {
        for cause in self.troubles.iter_mut().filter_map(|trouble| trouble.cause.as_mut()) {
            *cause = target.complete(cause).into_owned();
        }
    }

    /// Returns the severity of the worst trouble; `None` if there is none.
    pub fn severity(&self) -> Option<Severity> {
        self.troubles.iter().map(|trouble| trouble.severity).max()
    }
}

impl Trouble {
    /// The text of the daemon's trouble while it can't reach etcd, which disconnects all its nodes.
    pub const ETCD_UNREACHABLE: &str = "The daemon can't reach etcd";

    /// Returns the text of the daemon's trouble while a name means another cluster on another machine.
    pub fn name_conflict_text(cluster: &str) -> String {
        format!("The name {cluster} means different clusters on different machines")
    }

    /// Creates a trouble without a cause and a time.
    pub const fn new(severity: Severity, text: String, about: About) -> Self {
        Self { severity, text, cause: None, since_ms: None, about }
    }

    /// Creates a trouble of the daemon as a whole. The cause includes the remedy.
    pub fn of_daemon(severity: Severity, text: impl Into<String>, cause: impl ToString) -> Self {
        Self::new(severity, text.into(), About::Daemon).because(cause.to_string())
    }

    /// Returns the trouble with a cause.
    #[must_use]
    pub fn because(self, cause: impl Into<String>) -> Self {
        Self { cause: Some(cause.into()), ..self }
    }

    /// Returns whether `status --check` fails for it. Containers use that as their health check, so it
    /// ignores what tests inject and what any client can cause.
    pub fn fails_check(&self) -> bool {
        self.severity == Severity::Bad && matches!(self.about, About::Daemon | About::Cluster)
    }
}
