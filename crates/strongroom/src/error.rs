//! [`CliError`], the error of all commands: a message for people, a code for programs, and an optional hint.

use std::fmt;

use strongroom_client::ConfigError;
use strongroom_daemon_control::ControlError;
use strongroom_daemon_home::HomeError;
use strongroom_daemon_machines::SetupError;
use strongroom_model::{Error, ReturnCode};
use strongroom_seed::KeyFileError;
use strongroom_wire::UnexpectedResponse;

/// Defines [`ErrorCode`] from a list of variants, each with the text that is printed for it.
macro_rules! error_codes {
    ($($(#[doc = $meaning:literal])+ $name:ident = $code:literal,)*) => {
        /// A code for failures that have no PKCS#11 return code. `docs/reference/errors.md` lists them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum ErrorCode {
            $($(#[doc = $meaning])+ $name,)*
        }

        impl ErrorCode {
            /// Every code, for comparison with the manual.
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
    /// The command line has an unknown option, a missing option or an invalid value.
    Usage = "SR-USAGE",
    /// The command works only in interactive mode, or only outside it.
    Interactive = "SR-INTERACTIVE",
    /// Required input can't be read from the terminal or from standard input.
    Input = "SR-INPUT",
    /// A file or directory can't be read or written.
    File = "SR-FILE",
    /// The file that the command would write already exists.
    FileExists = "SR-FILE-EXISTS",
    /// A file doesn't have the content that the command expects.
    FileContent = "SR-FILE-CONTENT",
    /// A file of quorum tokens or challenges is corrupt, edited or unsigned.
    TokenFile = "SR-TOKEN-FILE",
    /// A configuration file is missing or invalid.
    Config = "SR-CONFIG",
    /// The data directory can't be used.
    Home = "SR-HOME",
    /// `secrets.json` can't be used.
    Secrets = "SR-SECRETS",
    /// The PKCS#11 module isn't installed where the command looks for it.
    Module = "SR-MODULE",
    /// No daemon is running for the data directory.
    NoDaemon = "SR-NO-DAEMON",
    /// A daemon is already running for the data directory.
    DaemonRuns = "SR-DAEMON-RUNS",
    /// The daemon failed to start, respond or stop.
    Daemon = "SR-DAEMON",
    /// The command's version differs from that of the daemon or node.
    Version = "SR-VERSION",
    /// The selected cluster doesn't exist.
    NoCluster = "SR-NO-CLUSTER",
    /// A cluster with the requested name already exists.
    ClusterExists = "SR-CLUSTER-EXISTS",
    /// The daemon rejected a request to create or change a cluster.
    Cluster = "SR-CLUSTER",
    /// The clusters can't be stored in etcd or moved, or a machine can't join.
    Store = "SR-STORE",
    /// The daemon rejected a request to add or remove a node, or to inject a fault into a node.
    Node = "SR-NODE",
    /// A fault plan is invalid, or the daemon doesn't allow fault plans.
    FaultPlan = "SR-FAULT-PLAN",
    /// `explore` can't explore the user's command, or has no earlier exploration to replay.
    Explore = "SR-EXPLORE",
    /// A token can't be probed, or the probe stopped early.
    Probe = "SR-PROBE",
    /// A twin file, which describes a device to imitate, is missing, incomplete or invalid.
    Twin = "SR-TWIN",
    /// SoftHSM's library can't be replaced or restored, or a token can't be served in SoftHSM mode.
    SoftHsm = "SR-SOFTHSM",
    /// The daemon couldn't create, read or change a backup.
    Backup = "SR-BACKUP",
    /// An audit log is missing, corrupt or modified.
    Audit = "SR-AUDIT",
    /// The AWS API is unreachable, or rejected the call.
    Aws = "SR-AWS",
    /// No user is logged in, or the command needs a different user.
    Login = "SR-LOGIN",
    /// A password is wrong or unusable.
    Password = "SR-PASSWORD",
    /// A filter that must match exactly one key matches none or several.
    KeyFilter = "SR-KEY-FILTER",
    /// The selected key is unsuitable for the command.
    Key = "SR-KEY",
    /// An operation that should be infallible has failed.
    Internal = "SR-INTERNAL",
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// The error of a failed command. It's displayed as the message followed by the code in parentheses.
#[derive(Debug)]
pub(crate) struct CliError {
    message: String,
    code: Code,
    hint: Option<Box<Hint>>,
}

/// Advice on how to resolve an error. It's kept out of the error's message, because scripts compare that
/// message with a fixed text.
#[derive(Debug)]
pub(crate) struct Hint {
    pub(crate) message: String,
    /// Command lines that the user can copy and run.
    pub(crate) commands: Vec<String>,
}

impl Hint {
    /// Creates a hint without commands.
    pub(crate) const fn new(message: String) -> Self {
        Self { message, commands: Vec::new() }
    }
}

impl fmt::Display for Hint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        for command in &self.commands {
            write!(f, "\n  {command}")?;
        }
        Ok(())
    }
}

/// The code that is printed after an error's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Code {
    /// One of this program's own `SR-…` codes.
    Cli(ErrorCode),
    /// A `CKR_…` return code.
    Pkcs11(ReturnCode),
    /// The message is printed without a code.
    None,
}

impl CliError {
    /// Creates an error. The message should state what failed, why, and what to run.
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { message: message.into(), code: Code::Cli(code), hint: None }
    }

    /// Creates an error with the exact text of AWS's cloudhsm-cli. No code is appended, because scripts
    /// compare the text.
    pub(crate) fn verbatim(message: impl Into<String>) -> Self {
        Self { message: message.into(), code: Code::None, hint: None }
    }

    /// Wraps an error that another process, such as the daemon, has already formatted. No code is appended,
    /// because `text` includes it.
    pub(crate) fn forwarded(text: String) -> Self {
        Self::verbatim(text)
    }

    /// Returns the message without the code.
    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    /// Returns the advice that is printed separately from the message, if there is any.
    pub(crate) fn hint(&self) -> Option<&Hint> {
        self.hint.as_deref()
    }

    /// Sets the hint, without changing the message.
    pub(crate) fn with_hint(self, hint: impl Into<Option<Hint>>) -> Self {
        Self { hint: hint.into().map(Box::new), ..self }
    }

    /// Returns whether the error has the given `SR-…` code.
    pub(crate) fn has_code(&self, code: ErrorCode) -> bool {
        self.code == Code::Cli(code)
    }

    /// Returns whether the error has the given PKCS#11 return code.
    pub(crate) fn has_return_code(&self, code: ReturnCode) -> bool {
        self.code == Code::Pkcs11(code)
    }

    /// Prefixes the message with the step that succeeded before the error: "the key was created, but …".
    pub(crate) fn after_success(mut self, completed_step: &str) -> Self {
        self.message = format!("{completed_step}, but {}", self.message);
        self
    }

    /// Prefixes the message with the location of the error, such as a file and a line.
    pub(crate) fn at_location(mut self, location: &str) -> Self {
        self.message = format!("{location}: {}", self.message);
        self
    }

    /// Appends a sentence to the message, usually about what the user can do. Unlike [`Self::with_hint`],
    /// this changes the message itself.
    pub(crate) fn with_advice(mut self, advice: &str) -> Self {
        self.message = format!("{}. {advice}", self.message);
        self
    }
}

impl fmt::Display for CliError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.message.as_str(), self.code) {
            (message, Code::None) => f.write_str(message),
            (message, Code::Cli(code)) => write!(f, "{message} ({code})"),
            ("", Code::Pkcs11(code)) => write!(f, "{code}"),
            (message, Code::Pkcs11(code)) => write!(f, "{message} ({code})"),
        }
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        // A verbatim message is cloudhsm-cli's exact text. Scripts compare it, so no code is appended.
        let code = if error.is_verbatim { Code::None } else { Code::Pkcs11(error.code) };
        Self { message: error.message, code, hint: None }
    }
}

impl From<UnexpectedResponse> for CliError {
    fn from(_: UnexpectedResponse) -> Self {
        Self::new(
            ErrorCode::Version,
            "the node's response can't be read; the node may run a different version than this command: run \
             `strongroom status`",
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
