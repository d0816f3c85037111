//! Why a command failed: a message for people and a code for programs.

use std::fmt;

use strongroom_client::ConfigError;
use strongroom_daemon_control::ControlError;
use strongroom_daemon_home::HomeError;
use strongroom_daemon_machines::SetupError;
use strongroom_model::{Error, ReturnCode};
use strongroom_seed::KeyFileError;
use strongroom_wire::UnexpectedResponse;

macro_rules! error_codes {
    ($($(#[doc = $meaning:literal])+ $name:ident = $code:literal,)*) => {
        /// A code for failures that have no PKCS#11 return code. `docs/reference/errors.md` lists them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum ErrorCode {
            $($(#[doc = $meaning])+ $name,)*
        }

        impl ErrorCode {
            /// All codes.
            #[cfg(test)]
            const ALL: &[Self] = &[$(Self::$name),*];

            /// Returns the code as it's printed.
            const fn text(self) -> &'static str {
                match self {
                    $(Self::$name => $code,)*
                }
            }
        }
    };
}

error_codes! {
    /// The command line is wrong: an unknown or missing option, or a value that the option can't have.
    Usage = "SR-USAGE",
    /// The command works only in interactive mode, or only outside it.
    Interactive = "SR-INTERACTIVE",
    /// The terminal or standard input gave no answer.
    Input = "SR-INPUT",
    /// A file or directory can't be read or written.
    File = "SR-FILE",
    /// The file that the command would write exists.
    FileExists = "SR-FILE-EXISTS",
    /// A file has other content than the command needs.
    FileContent = "SR-FILE-CONTENT",
    /// A file of quorum tokens or challenges is damaged, edited or not signed.
    TokenFile = "SR-TOKEN-FILE",
    /// A configuration file is missing or wrong.
    Config = "SR-CONFIG",
    /// The home directory can't be used.
    Home = "SR-HOME",
    /// `secrets.json` can't be used.
    Secrets = "SR-SECRETS",
    /// The PKCS#11 module isn't installed where the command looks for it.
    Module = "SR-MODULE",
    /// No daemon runs in the home directory.
    NoDaemon = "SR-NO-DAEMON",
    /// A daemon runs in the home directory already.
    DaemonRuns = "SR-DAEMON-RUNS",
    /// The daemon doesn't start, answer or stop.
    Daemon = "SR-DAEMON",
    /// The command and the daemon or node have different versions.
    Version = "SR-VERSION",
    /// There is no such cluster.
    NoCluster = "SR-NO-CLUSTER",
    /// There is a cluster of this name already.
    ClusterExists = "SR-CLUSTER-EXISTS",
    /// The daemon refused to create or change a cluster.
    Cluster = "SR-CLUSTER",
    /// The clusters can't be put into etcd or moved, or a machine can't join.
    Store = "SR-STORE",
    /// The daemon refused to add, remove or disturb a node.
    Node = "SR-NODE",
    /// A fault plan has a mistake, or the daemon allows none.
    FaultPlan = "SR-FAULT-PLAN",
    /// The command can't be explored, or there is no exploration to repeat.
    Explore = "SR-EXPLORE",
    /// A token can't be probed, or the probe has stopped.
    Probe = "SR-PROBE",
    /// A twin's file is missing, unfinished or wrong.
    Twin = "SR-TWIN",
    /// SoftHSM's library can't be replaced or restored, or a token can't be served in its place.
    SoftHsm = "SR-SOFTHSM",
    /// The daemon couldn't create, read or change a backup.
    Backup = "SR-BACKUP",
    /// An audit log is missing, damaged or changed.
    Audit = "SR-AUDIT",
    /// The AWS API can't be reached, or refused the call.
    Aws = "SR-AWS",
    /// No user is logged in, or another one than the command needs.
    Login = "SR-LOGIN",
    /// A password is wrong or unusable.
    Password = "SR-PASSWORD",
    /// No key matches the filter, or several do.
    KeyFilter = "SR-KEY-FILTER",
    /// The key can't be used for this command.
    Key = "SR-KEY",
    /// Something failed that should never fail.
    Internal = "SR-INTERNAL",
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// Why a command failed.
#[derive(Debug)]
pub(crate) struct CliError {
    message: String,
    code: Code,
    remedy: Option<Box<Hint>>,
}

/// What the user can do about a failure. It's apart from the message, which scripts compare.
#[derive(Debug)]
pub(crate) struct Hint {
    pub(crate) message: String,
    /// Command lines to copy.
    pub(crate) commands: Vec<String>,
}

impl Hint {
    /// Returns a remedy without commands to copy.
    pub(crate) const fn new(message: String) -> Self {
        Self { message, commands: Vec::new() }
    }
}

impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.commands.iter().try_for_each(|command| write!(f, "\n  {command}"))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Code {
    Command(ErrorCode),
    Pkcs11(ReturnCode),
    /// The message stands alone.
    None,
}

impl CliError {
    /// A failure with its message: what failed, why, and what to run.
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { message: message.into(), code: Code::Command(code), remedy: None }
    }

    /// A failure with the text that AWS's cloudhsm-cli prints for it. Scripts compare it, so nothing is added.
    pub(crate) fn verbatim(message: impl Into<String>) -> Self {
        Self { message: message.into(), code: Code::None, remedy: None }
    }

    /// A failure that another process has printed, with its code.
    pub(crate) fn forwarded(text: String) -> Self {
        Self { message: text, code: Code::None, remedy: None }
    }

    /// Returns the message without its code.
    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    /// Returns what the user can do, if the message doesn't say it.
    pub(crate) fn hint(&self) -> Option<&Hint> {
        self.remedy.as_deref()
    }

    /// Adds a remedy if there is one, and leaves the message as it is.
    pub(crate) fn with_hint(self, remedy: impl Into<Option<Hint>>) -> Self {
        Self { remedy: remedy.into().map(Box::new), ..self }
    }

    /// Returns whether the failure has this code.
    pub(crate) fn has_code(&self, code: ErrorCode) -> bool {
        self.code == Code::Command(code)
    }

    /// Returns whether the cluster refused with this code.
    pub(crate) fn has_return_code(&self, code: ReturnCode) -> bool {
        self.code == Code::Pkcs11(code)
    }

    /// Puts in front of the message what succeeded before the failure.
    pub(crate) fn after_success(mut self, done: &str) -> Self {
        self.message = format!("{done}, but {}", self.message);
        self
    }

    /// Puts in front of the message what it's about, such as a line of a file.
    pub(crate) fn at_location(mut self, place: &str) -> Self {
        self.message = format!("{place}: {}", self.message);
        self
    }

    /// Adds to the message what the user can do.
    pub(crate) fn with_advice(mut self, remedy: &str) -> Self {
        self.message = format!("{}. {remedy}", self.message);
        self
    }
}

impl fmt::Display for CliError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.message.as_str(), self.code) {
            (message, Code::None) => f.write_str(message),
            (message, Code::Command(code)) => write!(f, "{message} ({code})"),
            ("", Code::Pkcs11(code)) => write!(f, "{code}"),
            (message, Code::Pkcs11(code)) => write!(f, "{message} ({code})"),
        }
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        let code = if error.is_verbatim { Code::None } else { Code::Pkcs11(error.code) };
        Self { message: error.message, code, remedy: None }
    }
}

impl From<UnexpectedResponse> for CliError {
    fn from(_: UnexpectedResponse) -> Self {
        Self::new(
            ErrorCode::Version,
            "the node's response can't be read; it may have another version than this command: run `strongroom status`",
        )
    }
}

impl From<ConfigError> for CliError {
    fn from(error: ConfigError) -> Self {
        Self::new(ErrorCode::Config, error.to_string())
    }
}

impl From<KeyFileError> for CliError {
    fn from(error: KeyFileError) -> Self {
        Self::new(ErrorCode::FileContent, error.to_string())
    }
}

impl From<HomeError> for CliError {
    fn from(error: HomeError) -> Self {
        let code = match &error {
            HomeError::DamagedSettings { .. } => ErrorCode::Config,
            HomeError::Exposed { .. }
            | HomeError::ExposedByRoot { .. }
            | HomeError::NoHome { .. }
            | HomeError::NotOurs { .. }
            | HomeError::SharedVolume { .. }
            | HomeError::PathTooLong { .. }
            | HomeError::KeyCommand { .. }
            | HomeError::RootKey { .. } => ErrorCode::Home,
            HomeError::LaterFormat { .. } => ErrorCode::Version,
            HomeError::Busy { .. } => ErrorCode::DaemonRuns,
            HomeError::Io { .. } => ErrorCode::File,
        };
        Self::new(code, error.to_string())
    }
}

impl From<SetupError> for CliError {
    fn from(error: SetupError) -> Self {
        match error {
            SetupError::Home(error) => error.into(),
            SetupError::Etcd(error) => Self::new(ErrorCode::Store, error.to_string()),
        }
    }
}

impl From<ControlError> for CliError {
    fn from(error: ControlError) -> Self {
        let code = match &error {
            ControlError::NotRunning { .. } => ErrorCode::NoDaemon,
            ControlError::Exists => ErrorCode::ClusterExists,
            ControlError::Version { .. } | ControlError::UnexpectedResponse => ErrorCode::Version,
            ControlError::PathTooLong(_) => ErrorCode::Home,
            _ => ErrorCode::Daemon,
        };
        Self::new(code, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_failure_is_a_message_then_its_code() {
        let refused: CliError = Error::new(ReturnCode::PIN_INCORRECT, "the password is wrong").into();
        assert_eq!(refused.to_string(), "the password is wrong (CKR_PIN_INCORRECT)");
        let unread = CliError::new(ErrorCode::File, "the file a can't be read");
        assert_eq!(unread.to_string(), "the file a can't be read (SR-FILE)");
        assert_eq!(
            unread.after_success("the key was made").to_string(),
            "the key was made, but the file a can't be read (SR-FILE)"
        );
    }

    #[test]
    fn texts_of_cloudhsm_cli_stand_alone() {
        let text = "Quorum approval is required for this operation";
        let error: CliError = Error::verbatim(ReturnCode::FUNCTION_REJECTED, text).into();
        assert_eq!(error.to_string(), text);
    }

    #[test]
    fn the_page_about_errors_explains_each_code_and_no_other() {
        let page = crate::interface::page("reference/errors.md");
        let explained: BTreeSet<&str> =
            page.split('`').skip(1).step_by(2).filter(|text| text.starts_with("SR-")).collect();
        let codes: BTreeSet<&str> = ErrorCode::ALL.iter().map(|code| code.text()).collect();
        assert_eq!(explained, codes);
    }
}
