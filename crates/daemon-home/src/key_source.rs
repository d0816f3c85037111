//! Where the root keys come from: files of the home directory, systemd's credentials, or a command.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use std::{env, fmt, thread};

use serde::Deserialize;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::Blob;
use strongroom_os::process::{Group, read_without_waiting};

use crate::root_keys::problem;
use crate::{Home, HomeError, KeyFileError, RootKeys};

/// The most bytes that are read from a command or a credential.
const MAX_OUTPUT: usize = 1024;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The source of the root keys. The daemon writes keys only to [`Self::Files`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum KeySource {
    /// `root.key` and `maker.key` in the home directory.
    #[default]
    Files,
    /// The same files in a folder whose access systemd controls (<https://systemd.io/CREDENTIALS/>).
    Credentials(PathBuf),
    /// The output of a command.
    Command(KeyCommand),
}

/// `[root_keys]` in the daemon's configuration.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyCommand {
    /// The program and its arguments.
    command: Vec<String>,
    #[serde(default = "default_timeout")]
    timeout_seconds: u32,
}

/// Why a command yields no keys. The message follows the program's name, and never shows its output.
#[derive(Debug, thiserror::Error)]
pub enum KeyCommandError {
    /// It can't be started, or its output can't be read.
    #[error("can't be run ({0})")]
    Io(#[from] io::Error),
    /// It has failed.
    #[error("has failed ({0}), and the daemon's log has its messages")]
    Failed(ExitStatus),
    /// It didn't end in time.
    #[error("was killed after its timeout of {0} s (`root_keys.timeout_seconds`)")]
    Timeout(u32),
    /// Its output isn't two keys.
    #[error("must print root.key and then maker.key, as 64 bytes or as 128 hexadecimal digits")]
    Output,
}

impl KeySource {
    /// Returns the configured command, else the credentials of this process if they have a key, else the
    /// files.
    pub fn choose(command: Option<KeyCommand>) -> Self {
        let credentials = env::var_os("CREDENTIALS_DIRECTORY").filter(|folder| !folder.is_empty());
        let has_key = |folder: &Home| folder.root_key().exists() || folder.maker_key().exists();
        match (command, credentials.map(Home::new).filter(has_key)) {
            (Some(command), _) => Self::Command(command),
            (None, Some(folder)) => Self::Credentials(folder.path().to_owned()),
            (None, None) => Self::Files,
        }
    }

    /// Returns whether the keys are kept outside the home directory.
    pub fn is_external(&self) -> bool {
        *self != Self::Files
    }

    /// Reads the keys, which must exist.
    pub(crate) fn read(&self, home: &Home) -> Result<RootKeys, HomeError> {
        match self {
            // Audit logs can be checked without the second key. A random one opens no backup.
            Self::Files if !home.maker_key().exists() => {
                Ok(RootKeys { root: read_key(&home.root_key())?, maker: SealingKey::generate() })
            }
            Self::Files => read_folder(home),
            Self::Credentials(folder) => read_folder(&Home::new(folder)),
            Self::Command(command) => command
                .run()
                .map_err(|problem| HomeError::KeyCommand { program: command.program().to_owned(), problem }),
        }
    }
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Files => f.write_str("the home directory"),
            Self::Credentials(folder) => write!(f, "the credentials in {}", folder.display()),
            Self::Command(command) => write!(f, "the command {}", command.program()),
        }
    }
}

impl fmt::Debug for KeyCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.program())
    }
}

impl KeyCommand {
    fn program(&self) -> &str {
        self.command.first().map_or("", String::as_str)
    }

    fn run(&self) -> Result<RootKeys, KeyCommandError> {
        let mut command = Command::new(self.program());
        command.args(self.command.iter().skip(1)).stdin(Stdio::null()).stdout(Stdio::piped());
        // A group of its own lets a timeout kill the children of a shell, too.
        let mut group = Group::spawn(&mut command)?;
        let status = self.wait(&mut group)?;
        if !status.success() {
            return Err(KeyCommandError::Failed(status));
        }
        let output = group.child.stdout.take().expect("the output is a pipe");
        // An agent that the command has started may keep the pipe open.
        parse(&read_secret(read_without_waiting(output)?)?).ok_or(KeyCommandError::Output)
    }

    /// Waits for the end of the command. Valid output fits into the pipe, so nobody needs to read meanwhile.
    fn wait(&self, group: &mut Group) -> Result<ExitStatus, KeyCommandError> {
        let deadline = Instant::now() + Duration::from_secs(self.timeout_seconds.into());
        while Instant::now() < deadline {
            if let Some(status) = group.child.try_wait()? {
                return Ok(status);
            }
            thread::sleep(POLL_INTERVAL);
        }
        if group.kill().is_ok() {
            group.child.wait()?;
        }
        Err(KeyCommandError::Timeout(self.timeout_seconds))
    }
}

const fn default_timeout() -> u32 {
    30
}

/// Reads both files, whatever their owner and mode.
fn read_folder(folder: &Home) -> Result<RootKeys, HomeError> {
    Ok(RootKeys { root: read_key(&folder.root_key())?, maker: read_key(&folder.maker_key())? })
}

fn read_key(path: &Path) -> Result<SealingKey, HomeError> {
    let bytes = File::open(path).and_then(read_secret).map_err(|error| HomeError::io("read", path, error))?;
    SealingKey::from_bytes(bytes).map_err(|error| problem(path, KeyFileError::Damaged(error)))
}

/// Reads into a buffer that never grows, so that no copy is left in memory.
fn read_secret(mut from: impl Read) -> io::Result<Blob> {
    let mut bytes = Blob::zeroed(MAX_OUTPUT);
    let mut len = 0;
    loop {
        match from.read(&mut bytes[len..]) {
            Ok(0) => break,
            Ok(read) => len += read,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
            Err(error) => return Err(error),
        }
    }
    bytes.truncate(len);
    Ok(bytes)
}

fn parse(output: &[u8]) -> Option<RootKeys> {
    // Text of 64 bytes is one key in hexadecimal, or a message. Random bytes are never all ASCII.
    if !output.is_ascii() {
        return RootKeys::from_bytes(output);
    }
    let digits = output.iter().filter(|byte| !byte.is_ascii_whitespace());
    let mut digits = digits.map(|byte| char::from(*byte).to_digit(16));
    let mut bytes = Blob::zeroed(RootKeys::LEN);
    for byte in bytes.iter_mut() {
        *byte = u8::try_from(digits.next()?? * 16 + digits.next()??).ok()?;
    }
    RootKeys::from_bytes(&bytes).filter(|_| digits.next().is_none())
}

#[cfg(test)]
mod tests {
    use strongroom_model::hex;

    use super::*;

    #[test]
    fn command_output_is_raw_or_hexadecimal() {
        let keys = RootKeys::generate();
        let [root, maker] = [&keys.root, &keys.maker].map(|key| hex(&key.to_bytes()));
        let lines = format!("{root}\r\n{}\r\n", maker.to_uppercase());
        for output in [&*keys.to_bytes(), lines.as_bytes()] {
            assert!(parse(output).unwrap().is_same(&keys));
        }
        for output in [&b""[..], root.as_bytes(), &keys.to_bytes()[1..], format!("{lines}00").as_bytes()] {
            assert!(parse(output).is_none());
        }
    }
}
