//! The control messages that report the problems of the daemon and its clusters, such as a full disk or a
//! stopped node. `strongroom status` and the web console show them. `docs/reference/problems.md` lists them
//! for users. The JSON output and the metrics call them *troubles*.

use serde::{Deserialize, Serialize};
use strongroom_model::{NodeId, ReturnCode};
use strongroom_text::CommandTarget;

/// The current problems of one cluster, or of the daemon itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterProblems {
    /// The cluster's name, or [`Self::DAEMON`] for the daemon's own problems.
    pub name: String,
    /// The problems, most severe first.
    pub troubles: Vec<Problem>,
}

/// A problem that needs the operator's attention.
///
/// `text` and `cause` have no final period. They may contain labels and other strings that users have chosen.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Problem {
    /// Whether the problem keeps something from working.
    pub severity: Severity,
    /// The message that describes the problem.
    pub text: String,
    /// The message that explains the cause of the problem, if the daemon knows the cause.
    pub cause: Option<String>,
    /// When the problem started, in milliseconds since 1970, if the daemon knows the time.
    pub since_ms: Option<u64>,
    /// The subject of the problem, which tells the user where to look for details.
    pub about: About,
}

/// The severity of a problem. A more severe problem compares as greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Everything still works, but the operator should look into the problem.
    Warning,
    /// The problem keeps something from working.
    Bad,
}

/// The subject of a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum About {
    /// The cluster as a whole.
    Cluster,
    /// One node of the cluster.
    Node(NodeId),
    /// The PKCS#11 calls that failed with this return code.
    Result(ReturnCode),
    /// One user of the cluster.
    User {
        /// The user's name.
        name: String,
        /// The name of the user's role.
        role: String,
    },
    /// The cluster's fault plan.
    Plan,
    /// The daemon or its files, as opposed to a single cluster.
    Daemon,
    /// Several or all nodes of the cluster.
    Nodes,
    /// The failed calls of an AWS API.
    AwsCalls,
}

impl ClusterProblems {
    /// The name under which the daemon's own problems are listed. No cluster can have this name.
    pub const DAEMON: &str = "(daemon)";

    /// Returns whether these problems belong to the daemon itself and not to a cluster.
    pub fn is_of_daemon(&self) -> bool {
        self.name == Self::DAEMON
    }

    /// Adds the `--home` and `--cluster` options for `target` to each command that a problem's `cause`
    /// suggests.
    pub fn complete_commands(&mut self, target: &CommandTarget) {
        for cause in self.troubles.iter_mut().filter_map(|problem| problem.cause.as_mut()) {
            *cause = target.complete(cause).into_owned();
        }
    }

    /// Returns the highest severity among the problems, or `None` if there are no problems.
    pub fn severity(&self) -> Option<Severity> {
        self.troubles.iter().map(|problem| problem.severity).max()
    }
}

impl Problem {
    /// The `text` of the problem that the daemon reports while it can't reach etcd. All of the daemon's nodes
    /// are disconnected during that time.
    pub const ETCD_UNREACHABLE: &str = "The daemon can't reach etcd";

    /// Returns the `text` of the problem that the daemon reports while two machines use the name `cluster`
    /// for different clusters.
    pub fn name_conflict_text(cluster: &str) -> String {
        format!("The name {cluster} means different clusters on different machines")
    }

    /// Creates a problem whose cause and start time are unknown.
    pub const fn new(severity: Severity, text: String, about: About) -> Self {
        Self { severity, text, cause: None, since_ms: None, about }
    }

    /// Creates a problem of the daemon as a whole. `cause` should also tell the operator how to fix the
    /// problem.
    pub fn of_daemon(severity: Severity, text: impl Into<String>, cause: impl ToString) -> Self {
        Self::new(severity, text.into(), About::Daemon).because(cause.to_string())
    }

    /// Returns the problem with `cause` as its explanation.
    #[must_use]
    pub fn because(self, cause: impl Into<String>) -> Self {
        Self { cause: Some(cause.into()), ..self }
    }

    /// Returns whether this problem makes `strongroom status --check` fail.
    ///
    /// Containers use that command as their health check. The check therefore ignores problems about nodes,
    /// plans, calls and users, because tests inject those on purpose, or any client can cause them.
    pub fn fails_check(&self) -> bool {
        self.severity == Severity::Bad && matches!(self.about, About::Daemon | About::Cluster)
    }
}
