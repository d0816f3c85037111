//! The failures that `explore` tries.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A way in which real HSMs fail. The order is that of the rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "`meaning` describes each")]
pub enum FailureKind {
    Error,
    Outage,
    LostReply,
    Logout,
    Removed,
    NoSessionKeys,
    NoKey,
    Slow,
    Code,
    Node,
    Broken,
    Hang,
}

impl FailureKind {
    /// All kinds.
    pub const ALL: [Self; 12] = [
        Self::Error,
        Self::Outage,
        Self::LostReply,
        Self::Logout,
        Self::Removed,
        Self::NoSessionKeys,
        Self::NoKey,
        Self::Slow,
        Self::Code,
        Self::Node,
        Self::Broken,
        Self::Hang,
    ];

    /// Returns the name in options and reports.
    pub const fn name(self) -> &'static str {
        self.row().0
    }

    /// Returns the round, from 1 to 3. Earlier rounds find more.
    pub const fn round(self) -> u8 {
        self.row().1
    }

    /// Returns what happens, as a clause.
    pub const fn meaning(self) -> &'static str {
        self.row().2
    }

    const fn row(self) -> (&'static str, u8, &'static str) {
        match self {
            Self::Error => ("error", 1, "this one call returns CKR_DEVICE_ERROR"),
            Self::Outage => ("outage", 1, "the HSM is gone: this call and all later ones fail"),
            Self::LostReply => ("lost-reply", 1, "the HSM does the work, but its reply is lost"),
            Self::Logout => ("logout", 1, "the login ends before this call"),
            Self::Removed => {
                ("removed", 2, "the token is removed for half a second, which closes all sessions")
            }
            Self::NoSessionKeys => {
                ("no-session-keys", 2, "the HSM loses its session keys and unfinished operations")
            }
            Self::NoKey => ("no-key", 2, "the HSM that gets this call lacks the key"),
            Self::Slow => ("slow", 2, "this call takes three seconds"),
            Self::Code => ("code", 3, "this one call returns another error code"),
            Self::Node => ("node", 3, "one HSM of the cluster crashes"),
            Self::Broken => ("broken", 3, "the connection breaks before the HSM gets this call"),
            Self::Hang => ("hang", 3, "this call gets no answer for two minutes"),
        }
    }
}

impl fmt::Display for FailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
