//! The failures that `explore` tries.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use strongroom_model::{AWS_THROTTLING, AwsService};

use crate::functions;
use crate::recording::RecordedCall;

/// How long [`FailureKind::Removed`] lasts.
pub(crate) const REMOVAL: Duration = Duration::from_millis(500);
/// How long a call takes with [`FailureKind::Slow`].
const DELAY: Duration = Duration::from_secs(3);

/// A way in which real HSMs fail. The order is that of the rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "`meaning` describes each")]
pub enum FailureKind {
    Error,
    Outage,
    LostReply,
    Logout,
    Restart,
    Throttled,
    Stale,
    Removed,
    NoSessionKeys,
    NoKey,
    Slow,
    Reinitialize,
    Busy,
    Full,
    Denied,
    Code,
    Node,
    Broken,
    Hang,
}

impl FailureKind {
    /// All kinds.
    pub const ALL: [Self; 19] = [
        Self::Error,
        Self::Outage,
        Self::LostReply,
        Self::Logout,
        Self::Restart,
        Self::Throttled,
        Self::Stale,
        Self::Removed,
        Self::NoSessionKeys,
        Self::NoKey,
        Self::Slow,
        Self::Reinitialize,
        Self::Busy,
        Self::Full,
        Self::Denied,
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

    /// Returns how much longer a run must be allowed to take.
    pub const fn delay(self) -> Duration {
        if matches!(self, Self::Slow) { DELAY } else { Duration::ZERO }
    }

    /// Returns how long the failure lasts, if it ends by itself.
    pub const fn duration(self) -> Duration {
        if matches!(self, Self::Removed) { REMOVAL } else { self.delay() }
    }

    /// Names what a program must restore after the failure. It's empty if a retry is enough.
    pub(crate) const fn loss(self) -> &'static str {
        match self {
            Self::Logout => "its login",
            Self::Restart | Self::Removed => "its sessions",
            Self::Reinitialize => "the module's connection",
            Self::NoSessionKeys => "its session keys",
            _ => "",
        }
    }

    /// Reports whether the failure ends the login.
    pub(crate) const fn disconnects(self) -> bool {
        matches!(self, Self::Logout | Self::Restart | Self::Removed | Self::Reinitialize)
    }

    /// Returns what an HSM's client does that never shows this failure, if there are such clients.
    pub(crate) const fn hidden_by(self) -> Option<&'static str> {
        match self {
            Self::Logout | Self::Restart | Self::Removed => Some("restores sessions and logins by itself"),
            Self::Reinitialize => Some("reconnects without C_Initialize"),
            Self::Code => Some("never returns these codes for a session that still works"),
            _ => None,
        }
    }

    /// Reports whether the failure lasts to the end of the run, so that no program can repair anything.
    pub const fn is_permanent(self) -> bool {
        matches!(self, Self::Outage | Self::Node | Self::Hang)
    }

    /// Reports whether the failure affects later calls, too.
    pub const fn lingers(self) -> bool {
        self.is_permanent()
            || matches!(
                self,
                Self::Logout
                    | Self::Restart
                    | Self::Removed
                    | Self::NoSessionKeys
                    | Self::Reinitialize
                    | Self::Busy
            )
    }

    /// Reports whether only the first call of a function gets the failure.
    pub(crate) const fn is_once_for_function(self) -> bool {
        matches!(self, Self::Slow | Self::Node | Self::Broken | Self::Hang)
    }

    /// Returns the action of each plan that makes a call fail in this way, with its return code if it has several.
    pub(crate) fn actions(self, call: &RecordedCall, nodes: usize) -> Vec<(Option<&'static str>, String)> {
        if let Some(service) = call.service() {
            return Vec::from_iter(self.aws_action(call, service).map(|action| (None, action)));
        }
        self.pkcs11_actions(call, nodes)
    }

    fn aws_action(self, call: &RecordedCall, service: &AwsService) -> Option<String> {
        let throw = |exception: &str| format!("return = \"{exception}\"");
        match self {
            Self::Error => Some(throw(service.internal)),
            Self::Outage => Some(throw(service.internal) + "\nonwards = true"),
            Self::Throttled => Some(throw(AWS_THROTTLING)),
            Self::Denied => Some(throw(service.denied)),
            Self::Stale => call.if_stale.map(throw),
            // Plans have the same words for these.
            Self::LostReply | Self::Slow | Self::Hang => {
                self.pkcs11_actions(call, 0).pop().map(|(_, action)| action)
            }
            _ => None,
        }
    }

    fn pkcs11_actions(self, call: &RecordedCall, nodes: usize) -> Vec<(Option<&'static str>, String)> {
        let needs_login = call.uses_key() || functions::creates(&call.function);
        let does_work = needs_login || functions::result_of(&call.function).is_some();
        let (is_possible, action) = match self {
            Self::Error => (true, "return = \"CKR_DEVICE_ERROR\"".to_owned()),
            Self::Outage => (true, "return = \"CKR_DEVICE_ERROR\"\nonwards = true".to_owned()),
            Self::LostReply => {
                (functions::changes(&call.function) && call.is_ok(), "drop = \"after\"\ntimes = 1".to_owned())
            }
            Self::Logout => (needs_login, "forget = \"login\"".to_owned()),
            Self::Restart => (does_work, "forget = \"sessions\"".to_owned()),
            // The libraries for OpenSSL and Java have neither sessions nor C_Finalize.
            Self::Reinitialize => {
                (does_work && call.arguments.session.is_some(), "forget = \"clients\"".to_owned())
            }
            Self::Busy => (does_work, "return = \"CKR_FUNCTION_FAILED\"\nburst = 3".to_owned()),
            Self::Full => (call.function == "C_OpenSession", "full = \"sessions\"".to_owned()),
            Self::Throttled | Self::Stale | Self::Denied => return Vec::new(),
            Self::Removed => {
                (needs_login, format!("remove_token = true\nfor = \"{}ms\"", REMOVAL.as_millis()))
            }
            Self::NoSessionKeys => (call.uses_key(), "forget = \"session-keys\"".to_owned()),
            Self::NoKey => (call.uses_key(), "forget = \"key\"".to_owned()),
            Self::Slow => (true, format!("delay = \"{}s\"", DELAY.as_secs())),
            Self::Code => {
                let codes = [
                    (true, "CKR_FUNCTION_FAILED"),
                    (call.arguments.session.is_some(), "CKR_SESSION_HANDLE_INVALID"),
                    (call.uses_key(), "CKR_KEY_HANDLE_INVALID"),
                    (needs_login, "CKR_USER_NOT_LOGGED_IN"),
                ];
                let possible = codes.into_iter().filter(|(is_possible, _)| *is_possible);
                return possible.map(|(_, code)| (Some(code), format!("return = \"{code}\""))).collect();
            }
            // The module answers a call without a node by itself.
            Self::Node => {
                (nodes > 1 && call.node.is_some(), format!("stop = {}", call.node.unwrap_or_default()))
            }
            Self::Broken => (call.node.is_some(), "drop = \"before\"\ntimes = 1".to_owned()),
            Self::Hang => (true, "hang = \"120s\"".to_owned()),
        };
        Vec::from_iter(is_possible.then_some((None, action)))
    }

    const fn row(self) -> (&'static str, u8, &'static str) {
        match self {
            Self::Error => {
                ("error", 1, "this one call fails with CKR_DEVICE_ERROR, or on AWS with status 500")
            }
            Self::Outage => ("outage", 1, "the HSM is unreachable, so this call and all later ones fail"),
            Self::LostReply => ("lost-reply", 1, "the HSM does the work, but its reply is lost"),
            Self::Logout => ("logout", 1, "the login ends before this call"),
            Self::Restart => {
                ("restart", 1, "the HSM restarts before this call, which ends all sessions and the login")
            }
            Self::Throttled => ("throttled", 1, "every attempt of this call gets ThrottlingException"),
            Self::Stale => ("stale", 1, "this call doesn't yet see what the command has just created"),
            Self::Removed => {
                ("removed", 2, "the token is removed for half a second, which closes all sessions")
            }
            Self::NoSessionKeys => {
                ("no-session-keys", 2, "the HSM loses its session keys and unfinished operations")
            }
            Self::NoKey => ("no-key", 2, "the HSM that gets this call lacks the key"),
            Self::Slow => ("slow", 2, "this call takes three seconds"),
            Self::Reinitialize => ("reinitialize", 2, "all calls fail until C_Finalize and C_Initialize"),
            Self::Busy => ("busy", 2, "this call and the next two return CKR_FUNCTION_FAILED"),
            Self::Full => ("full", 2, "the HSM has no session left for this call"),
            Self::Denied => ("denied", 3, "this one call is denied"),
            Self::Code => ("code", 3, "this one call returns another error code"),
            Self::Node => ("node", 3, "one HSM of the cluster crashes"),
            Self::Broken => ("broken", 3, "the connection breaks before the HSM gets this call"),
            Self::Hang => ("hang", 3, "this call gets no response for two minutes"),
        }
    }
}

impl fmt::Display for FailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for FailureKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = text.trim().replace('_', "-");
        let found = Self::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(&name));
        found.ok_or_else(|| format!("the failures are {}", Self::ALL.map(Self::name).join(", ")))
    }
}
