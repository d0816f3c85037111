//! Finds the daemon that serves a token in SoftHSM mode, and starts that daemon if it isn't running.
//!
//! In SoftHSM mode, the PKCS#11 module replaces SoftHSM's library, and each token's directory is served by a
//! daemon of its own. The daemon's sockets are in its *data directory*. Before a client connects to the
//! daemon's nodes, it performs a handshake on the *gate* socket ([`strongroom_wire::token_gate`]), in which
//! each side checks that the other may access the token.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, RwLock};
use std::time::{Duration, Instant};

use strongroom_model::{Blob, Error, Result, ReturnCode, Role};
use strongroom_os::application::is_privileged;
use strongroom_os::socket::CONNECT_TIMEOUT;
use strongroom_os::{files, on_demand};
use strongroom_softhsm_files::{AccessSecret, Prover, TokenDirectory, homes};
use strongroom_text::CommandTarget;
use strongroom_wire::Stream;
use strongroom_wire::token_gate::{self as gate, Authorization, Greeting, Request, Response, Run, receive};

use crate::config::{ClusterConfig, Config, Endpoint};
use crate::connection::dial::Address;
use crate::output::process_log;

/// How long a process of another OS user may take to prove that it's the token's daemon.
const OTHER_USER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a daemon of root or of this OS user may take to send its greeting.
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a daemon may take to start or to finish a handshake. Either can include importing a large token.
const WORK_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of times that one call starts a daemon, if each daemon exits before it responds.
const MAX_STARTS: usize = 8;
/// The maximum number of attempts to acquire the lock on the stored PIN.
const MAX_LOCK_ATTEMPTS: usize = 1000;
/// The user ID for a peer whose user can't be determined. No OS user has this ID.
const UNKNOWN_USER: u32 = u32::MAX;

/// A handle for reaching a token's daemon in SoftHSM mode. The daemon isn't necessarily running.
#[derive(Debug)]
pub struct TokenDaemon {
    directory: TokenDirectory,
    /// Whether the token's files were written by SoftHSM itself, instead of by Strongroom. This is cached,
    /// because the process may lose access to the files.
    is_written_by_softhsm: bool,
    slot: u64,
    /// The path of the `strongroom` command, which starts the daemon.
    command: PathBuf,
    /// The `strongroom run` or `strongroom explore` under which this process runs, if any.
    run: Option<Run>,
    /// The daemon's data directory at the time when the token was found.
    home: PathBuf,
    /// The address of the handshake socket in `home`.
    gate: Address,
    /// The secret that proves access to the token's files. It's cached for a process that later gives up its
    /// permission to read them.
    secret: OnceLock<AccessSecret>,
    /// Whether a handshake has succeeded in `home`. Until then, any OS user could own that directory.
    is_verified: AtomicBool,
    /// Whether an error has been printed to standard error, which happens only once.
    has_reported_error: AtomicBool,
    /// The daemon's last warning, which isn't printed again.
    last_warning: Mutex<String>,
    /// The role and PIN of the current login, for a token that SoftHSM wrote. A new daemon needs the PIN to
    /// serve that login.
    pin: RwLock<Option<(Role, Blob)>>,
}

/// A running daemon that has authorized this process to connect to its nodes.
#[derive(Debug)]
pub struct RunningDaemon {
    /// The daemon's data directory.
    pub home: PathBuf,
    /// The `client.toml` with the options of the enclosing run, if there is one.
    client_config: Option<PathBuf>,
}

/// The reason why a token's daemon can't be reached. Each message follows "the token ... can't be used: ".
#[derive(Debug, thiserror::Error)]
enum DaemonError {
    #[error("its directory can't be read: {0}")]
    UnreadableToken(io::Error),
    #[error("its daemon isn't running, and a setuid or setgid program doesn't start one")]
    Privileged,
    #[error("{} can't be run: {error}; {}", command.display(), spawn_hint(error))]
    Spawn { command: PathBuf, error: io::Error },
    #[error("{} exited without serving the token: run `strongroom softhsm on` again", .0.display())]
    ExitsEarly(PathBuf),
    #[error("another program keeps changing it: try again when that program has finished")]
    TokenKeepsChanging,
    #[error("the socket in {} belongs to the user with id {user}, who hasn't proven that they can access \
        the token: remove that directory", home.display())]
    UntrustedUser { home: PathBuf, user: u32 },
    #[error("its daemon doesn't respond: stop it with `{}`", CommandTarget::of_home(.0).command("down"))]
    Unresponsive(PathBuf),
    /// The daemon failed to start, and reported this line.
    #[error("{0}")]
    StartFailed(String),
    #[error(transparent)]
    NotAuthorized(#[from] gate::AuthorizationError),
}

impl TokenDaemon {
    /// Creates the handle for a token. `slot` is the slot ID that is derived from the token's serial number,
    /// and `command` is the program that starts the daemon.
    ///
    /// # Errors
    ///
    /// Fails if the token's directory no longer exists.
    pub fn new(directory: TokenDirectory, slot: u64, command: &Path) -> io::Result<Arc<Self>> {
        let home = directory.home(slot)?;
        let run = directory_in_variable(gate::RUN_VARIABLE)
            .map(|run| Run { directory: run, exploration: directory_in_variable(gate::EXPLORE_VARIABLE) });

        Ok(Arc::new(Self {
            is_written_by_softhsm: directory.is_written_by_softhsm(),
            directory,
            slot,
            command: command.to_owned(),
            run,
            gate: gate_address(&home),
            home,
            secret: OnceLock::new(),
            is_verified: AtomicBool::new(false),
            has_reported_error: AtomicBool::new(false),
            last_warning: Mutex::default(),
            pin: RwLock::default(),
        }))
    }

    /// Returns the token's directory.
    pub const fn directory(&self) -> &TokenDirectory {
        &self.directory
    }

    /// Returns whether SoftHSM wrote the token.
    pub const fn is_written_by_softhsm(&self) -> bool {
        self.is_written_by_softhsm
    }

    /// Returns the configuration for the token's client.
    ///
    /// Under `strongroom run` and `strongroom explore`, this starts the daemon, so that a fault plan applies
    /// from the first call on. In all other cases, the daemon starts on demand.
    ///
    /// # Errors
    ///
    /// Returns `CKR_GENERAL_ERROR` if the run's options can't be read.
    pub fn client_config(self: &Arc<Self>) -> Result<ClusterConfig> {
        let options = self.run_options()?.unwrap_or_else(|| ClusterConfig::new(gate::CLUSTER, Vec::new()));
        let nodes = (0..gate::NODES)
            .map(|node| Endpoint::Unix(socket_path(&self.home, format!("{}-{node}.sock", gate::CLUSTER))))
            .collect();

        Ok(ClusterConfig {
            name: gate::CLUSTER.to_owned(),
            nodes,
            tls: None,
            token: Some(Arc::clone(self)),
            ..options
        })
    }

    /// Fetches from the daemon the client options that a `strongroom run` has set for this token, if any.
    /// Only under such a run does this start the daemon.
    fn run_options(&self) -> Result<Option<ClusterConfig>> {
        // A failure to reach the daemon can be ignored here. The first call that needs the daemon reports it.
        let daemon = match self.run {
            Some(_) => self.reach().ok(),
            None => self.handshake(&self.home).ok().flatten(),
        };
        let Some(file) = daemon.and_then(|daemon| daemon.client_config) else { return Ok(None) };

        let config =
            Config::from_file(&file).map_err(|error| self.report_error(ReturnCode::GENERAL_ERROR, &error))?;
        Ok(config.clusters.into_iter().next())
    }

    /// Ensures that a daemon is serving the token's current files, and has authorized this process.
    ///
    /// # Errors
    ///
    /// Returns `CKR_DEVICE_ERROR` with the reason. The first such error is also printed to standard error.
    pub fn reach(&self) -> Result<RunningDaemon> {
        self.find_or_start().map_err(|error| self.report_error(ReturnCode::DEVICE_ERROR, &error))
    }

    /// Stores the PIN of a login for later handshakes, and passes it to the daemon. `None` removes the stored
    /// PIN. This applies only to tokens that SoftHSM wrote.
    pub fn set_login(&self, login: Option<(Role, &[u8])>) {
        if !self.is_written_by_softhsm {
            return;
        }

        // Other threads hold the lock only briefly, but after a fork it may never be released. So try a
        // limited number of times instead of blocking.
        for _ in 0..MAX_LOCK_ATTEMPTS {
            if let Ok(mut pin) = self.pin.try_write() {
                *pin = login.map(|(role, pin)| (role, Blob::from(pin)));
                break;
            }
            std::thread::yield_now();
        }

        // Repeat the handshake to pass the PIN to the daemon, which needs the PIN to find out whether any
        // private objects are unreadable. An error can be ignored here, since the next call reports it.
        if login.is_some() {
            let _ = self.find_or_start();
        }
    }

    /// Returns whether a handshake has confirmed that the data directory belongs to the token's daemon.
    pub(crate) fn is_verified(&self) -> bool {
        self.is_verified.load(Ordering::Relaxed)
    }

    /// Performs the handshake with the running daemon, or else starts a daemon and performs it with that one.
    fn find_or_start(&self) -> Result<RunningDaemon, DaemonError> {
        if let Some(daemon) = self.handshake(&self.home)? {
            return Ok(daemon);
        }

        let started = Instant::now();
        let mut starts = 0;
        while starts < MAX_STARTS {
            let stamp_before = files::stamp(self.directory.path()).ok();
            let attempt = self.start_and_handshake();
            if let Ok(Some(daemon)) = attempt {
                return Ok(daemon);
            }

            // If SoftHSM created or deleted an object while the daemon was starting, the daemon's view of the
            // token is already outdated. Such an attempt doesn't count toward `MAX_STARTS`, and its error is
            // ignored. `WORK_TIMEOUT` limits these retries instead.
            let has_token_changed =
                self.is_written_by_softhsm && files::stamp(self.directory.path()).ok() != stamp_before;
            if !has_token_changed {
                // Return an error at once. `Ok(None)` means that the daemon exited before it responded, so
                // start another one.
                attempt?;
                starts += 1;
            } else if started.elapsed() > WORK_TIMEOUT {
                return Err(DaemonError::TokenKeepsChanging);
            }
        }
        Err(DaemonError::ExitsEarly(self.command.clone()))
    }

    /// Starts a daemon in the token's current data directory unless one is running,
    /// and performs the handshake.
    fn start_and_handshake(&self) -> Result<Option<RunningDaemon>, DaemonError> {
        let home = self.directory.home(self.slot).map_err(DaemonError::UnreadableToken)?;
        if !homes::has_daemon(&home) {
            self.start(&home)?;
        }
        self.handshake(&home)
    }

    /// Starts a daemon, and waits until it reports its status. A daemon that exits without a message isn't an
    /// error here, because the following handshake finds out whether one is running.
    fn start(&self, home: &Path) -> Result<(), DaemonError> {
        if is_privileged() {
            return Err(DaemonError::Privileged);
        }

        let arguments: [&OsStr; _] = [
            "serve".as_ref(),
            "--token".as_ref(),
            self.directory.path().as_ref(),
            "--home".as_ref(),
            home.as_ref(),
        ];
        let status_line = on_demand::spawn(&self.command, &arguments, WORK_TIMEOUT)
            .map_err(|error| DaemonError::Spawn { command: self.command.clone(), error })?;

        match status_line {
            Some(line) if line != gate::READY => Err(DaemonError::StartFailed(line)),
            _ => Ok(()),
        }
    }

    /// Performs the handshake with the daemon in `home`. Returns `None` if no daemon is running there, or if
    /// the daemon is shutting down.
    fn handshake(&self, home: &Path) -> Result<Option<RunningDaemon>, DaemonError> {
        let is_original_home = home == self.home;
        let connection = if is_original_home {
            self.gate.connect(CONNECT_TIMEOUT)
        } else {
            gate_address(home).connect(CONNECT_TIMEOUT)
        };
        let Ok(mut stream) = connection else { return Ok(None) };

        let secret = self.access_secret();
        if self.receive_trusted_greeting(&mut stream, home, secret.as_ref())?.is_none() {
            return Ok(None);
        }

        let request = Request {
            // Without the secret, send zeros. The daemon needs no proof from root or from its own OS user.
            proof: secret.map(|secret| secret.prove(Prover::Client)).unwrap_or_default(),
            run: self.run.clone(),
            pin: self.pin.try_read().ok().and_then(|pin| pin.clone()),
        };
        // A send error can be ignored. If the daemon has exited, the following receive detects that.
        let _ = gate::send(&mut stream, &request);

        let Authorization { client_config, warning } = match receive::<Response>(&mut stream, WORK_TIMEOUT) {
            Ok(Some(response)) => response?,
            Ok(None) => return Ok(None),
            Err(_) => return Err(DaemonError::Unresponsive(home.to_owned())),
        };
        if let Some(warning) = warning {
            self.print_warning(warning);
        }

        self.is_verified.fetch_or(is_original_home, Ordering::Relaxed);
        Ok(Some(RunningDaemon { home: home.to_owned(), client_config }))
    }

    /// Receives the daemon's greeting, and checks that the daemon can be trusted. Returns `None` if the
    /// daemon has closed the connection.
    ///
    /// A daemon of root or of this OS user is always trusted. Any other user must prove access to the token.
    fn receive_trusted_greeting(
        &self,
        stream: &mut Stream,
        home: &Path,
        secret: Option<&AccessSecret>,
    ) -> Result<Option<Greeting>, DaemonError> {
        let user = stream.peer_process().map_or(UNKNOWN_USER, |peer| peer.uid);
        if AccessSecret::is_exempt(user) {
            return receive(stream, GREETING_TIMEOUT).map_err(|_| DaemonError::Unresponsive(home.to_owned()));
        }

        // The daemon belongs to another OS user, so it must prove that it can read the token's files. For a
        // token that SoftHSM wrote, reject it even then: the handshake would send it the PIN, and permission
        // to read the files doesn't entitle a user to the PIN.
        match receive::<Greeting>(stream, OTHER_USER_TIMEOUT) {
            Ok(None) => Ok(None),
            Ok(Some(greeting))
                if !self.is_written_by_softhsm
                    && secret.is_some_and(|secret| secret.verify(Prover::Daemon, user, &greeting.proof)) =>
            {
                Ok(Some(greeting))
            }
            _ => Err(DaemonError::UntrustedUser { home: home.to_owned(), user }),
        }
    }

    /// Reads the token's access secret, or returns the cached secret if the token is no longer readable.
    fn access_secret(&self) -> Option<AccessSecret> {
        let Some(secret) = self.directory.access_secret() else { return self.secret.get().cloned() };

        // Only the first secret is cached, so this fails harmlessly on later calls.
        let _ = self.secret.set(secret.clone());
        Some(secret)
    }

    /// Prints a warning from the daemon, unless it's the same as the previous warning.
    fn print_warning(&self, warning: String) {
        if let Ok(mut last_warning) = self.last_warning.try_lock()
            && *last_warning != warning
        {
            process_log::report_to_user(format_args!(
                "the token {}: {warning}",
                self.directory.path().display()
            ));
            *last_warning = warning;
        }
    }

    /// Builds the error for an unusable token. The first such error is also printed to standard error.
    fn report_error(&self, code: ReturnCode, cause: &dyn std::error::Error) -> Error {
        let message = format!("the token {} can't be used: {cause}", self.directory.path().display());
        if !self.has_reported_error.swap(true, Ordering::Relaxed) {
            process_log::report_to_user(format_args!("{message}"));
        }
        Error::new(code, message)
    }
}

impl PartialEq for TokenDaemon {
    fn eq(&self, other: &Self) -> bool {
        self.home == other.home
    }
}

impl Eq for TokenDaemon {}

impl RunningDaemon {
    /// Returns a node's current address if it differs from the `configured` one. The daemon's data directory
    /// changes when, for example, a script replaces the token's directory with a copy.
    pub(crate) fn relocated_address(&self, configured: &Endpoint) -> Option<Address> {
        let Endpoint::Unix(configured_socket) = configured else { return None };

        let current_socket = socket_path(&self.home, configured_socket.file_name()?);
        if current_socket == *configured_socket {
            return None;
        }
        Some(Address::new(Endpoint::Unix(current_socket)))
    }
}

/// Returns the directory that an environment variable names, if that directory exists.
fn directory_in_variable(name: &str) -> Option<PathBuf> {
    process_log::variable(name).map(PathBuf::from).filter(|path| path.is_dir())
}

fn gate_address(home: &Path) -> Address {
    Address::new(Endpoint::Unix(home.join(gate::SOCKET)))
}

/// Returns the path of a node's socket, which is in the same directory as the handshake's socket.
fn socket_path(home: &Path, file_name: impl AsRef<OsStr>) -> PathBuf {
    home.join(gate::SOCKET).with_file_name(file_name)
}

fn spawn_hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::NotFound => "install Strongroom there, or run `strongroom softhsm on` again",
        _ => {
            "this user must be allowed to run it; in a sandbox that forbids exec, use `strongroom up` \
             instead"
        }
    }
}
