//! Reads the root keys from their source: files in the data directory, systemd's credentials, or a command.
//! `root.key` protects the clusters. Backups need both `root.key` and `maker.key`.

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

use crate::root_keys::key_file_error;
use crate::{Home, HomeError, KeyFileError, RootKeys};

/// The maximum number of bytes that are read from a command or a key file.
const MAX_SECRET_LEN: usize = 1024;
/// The delay between checks whether the key command has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The source of the root keys. The daemon writes keys only to [`Self::Files`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum KeySource {
    /// `root.key` and `maker.key` in the data directory.
    #[default]
    Files,
    /// `root.key` and `maker.key` in a directory to which systemd controls access
    /// (<https://systemd.io/CREDENTIALS/>).
    Credentials(PathBuf),
    /// The standard output of a command.
    Command(KeyCommand),
}

/// A command that prints the root keys: the section `[root_keys]` of the daemon's configuration.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyCommand {
    /// The program and its arguments.
    command: Vec<String>,
    #[serde(default = "default_timeout")]
    timeout_seconds: u32,
}

/// The ways in which a [`KeyCommand`] can fail. Each message is printed after the program's name, and never
/// contains the program's output.
#[derive(Debug, thiserror::Error)]
pub enum KeyCommandError {
    /// The command can't be started, or its output can't be read.
    #[error("can't be run ({0})")]
    Io(#[from] io::Error),
    /// The command exited with a failure status.
    #[error("has failed ({0}), and its error output is in the daemon's log")]
    Failed(ExitStatus),
    /// The command didn't exit within this number of seconds.
    #[error("was killed after its timeout of {0} s (`root_keys.timeout_seconds`)")]
    Timeout(u32),
    /// The command's output doesn't consist of two keys.
    #[error("must print root.key and then maker.key, as 64 bytes or as 128 hexadecimal digits")]
    Output,
}

impl KeySource {
    /// Chooses the first available source: the configured command, then this process's systemd credentials if
    /// they contain a key, then the files in the data directory.
    pub fn choose(command: Option<KeyCommand>) -> Self {
        if let Some(command) = command {
            return Self::Command(command);
        }

        if let Some(path) = env::var_os("CREDENTIALS_DIRECTORY").filter(|path| !path.is_empty()) {
            // Use `Home` to build the paths, because the key files have the same names as in a data
            // directory.
            let credentials = Home::new(path);
            if credentials.root_key().exists() || credentials.maker_key().exists() {
                return Self::Credentials(credentials.path().to_owned());
            }
        }

        Self::Files
    }

    /// Returns whether the keys are kept outside the data directory.
    pub fn is_external(&self) -> bool {
        *self != Self::Files
    }

    /// Reads the keys. Never creates a missing key.
    pub(crate) fn read(&self, home: &Home) -> Result<RootKeys, HomeError> {
        match self {
            // Tolerate a missing `maker.key`, because some callers, such as the verification of audit logs,
            // need only `root.key`. The random substitute can't decrypt any backup.
            Self::Files if !home.maker_key().exists() => {
                Ok(RootKeys { root: read_key(&home.root_key())?, maker: SealingKey::generate() })
            }
            Self::Files => read_key_files(home),
            Self::Credentials(directory) => read_key_files(&Home::new(directory)),
            Self::Command(command) => command
                .run()
                .map_err(|problem| HomeError::KeyCommand { program: command.program().to_owned(), problem }),
        }
    }
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Files => f.write_str("the data directory"),
            Self::Credentials(directory) => write!(f, "the credentials in {}", directory.display()),
            Self::Command(command) => write!(f, "the command {}", command.program()),
        }
    }
}

impl fmt::Debug for KeyCommand {
    /// Prints only the program, because the arguments can contain secrets.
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

        // Run the command in its own process group, so that a timeout also kills its children.
        let mut group = Group::spawn(&mut command)?;
        let status = self.wait(&mut group)?;
        if !status.success() {
            return Err(KeyCommandError::Failed(status));
        }

        // Read only the output that is already there. A background process that the command started, such as
        // a key agent, may keep the pipe open.
        let stdout = group.child.stdout.take().expect("the output is a pipe");
        let output = read_secret(read_without_waiting(stdout)?)?;
        parse_output(&output).ok_or(KeyCommandError::Output)
    }

    /// Waits until the command exits, and kills it at the timeout. Valid output fits into the pipe's buffer,
    /// so the pipe needn't be drained while waiting.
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

/// Reads `root.key` and `maker.key` from a directory, without checking their owners and modes.
fn read_key_files(directory: &Home) -> Result<RootKeys, HomeError> {
    Ok(RootKeys { root: read_key(&directory.root_key())?, maker: read_key(&directory.maker_key())? })
}

fn read_key(path: &Path) -> Result<SealingKey, HomeError> {
    let bytes = File::open(path).and_then(read_secret).map_err(|error| HomeError::io("read", path, error))?;
    SealingKey::from_bytes(bytes).map_err(|error| key_file_error(path, KeyFileError::Damaged(error)))
}

/// Reads up to [`MAX_SECRET_LEN`] bytes. The buffer has a fixed size, because growing it would leave an
/// unwiped copy of the secret in memory.
fn read_secret(mut reader: impl Read) -> io::Result<Blob> {
    let mut bytes = Blob::zeroed(MAX_SECRET_LEN);
    let mut len = 0;
    loop {
        match reader.read(&mut bytes[len..]) {
            Ok(0) => break,
            Ok(read) => len += read,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
            Err(error) => return Err(error),
        }
    }

    bytes.truncate(len);
    Ok(bytes)
}

/// Parses a key command's output: both keys as raw bytes, or as hexadecimal digits with optional whitespace.
fn parse_output(output: &[u8]) -> Option<RootKeys> {
    // Treat the output as raw keys only if it isn't pure ASCII. 64 ASCII bytes are probably a message or a
    // single key in hexadecimal, and in practice, 64 random bytes are never all ASCII.
    if !output.is_ascii() {
        return RootKeys::from_bytes(output);
    }

    let mut digits =
        output.iter().filter(|byte| !byte.is_ascii_whitespace()).map(|byte| char::from(*byte).to_digit(16));
    let mut bytes = Blob::zeroed(RootKeys::LEN);
    for byte in bytes.iter_mut() {
        let high = digits.next().flatten()?;
        let low = digits.next().flatten()?;
        *byte = u8::try_from(high * 16 + low).ok()?;
    }

    if digits.next().is_some() {
        return None;
    }
    RootKeys::from_bytes(&bytes)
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
            assert!(parse_output(output).unwrap().is_same(&keys));
        }
        for output in [&b""[..], root.as_bytes(), &keys.to_bytes()[1..], format!("{lines}00").as_bytes()] {
            assert!(parse_output(output).is_none());
        }
    }
}
