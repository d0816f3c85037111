//! Finds the daemon of a token in SoftHSM's place, and starts one if there is none.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, RwLock};
use std::time::{Duration, Instant};

use strongroom_model::{Blob, Error, Result, ReturnCode, Role};
use strongroom_os::application::is_privileged;
use strongroom_os::socket::CONNECT_LIMIT;
use strongroom_os::{files, on_demand};
use strongroom_softhsm_files::{AccessSecret, Prover, TokenDirectory, homes};
use strongroom_text::CommandTarget;
use strongroom_wire::token_gate::{self as gate, Admission, Answer, Greeting, Request, Run, receive};

use crate::config::{ClusterConfig, Config, Endpoint};
use crate::connection::dial::Address;
use crate::output::process_log;

/// How long another user's process may take to show that it's the daemon.
const STRANGER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the daemon may take for its greeting.
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);
/// How long it may take to start or to answer, which can include the import of a large token.
const WORK_TIMEOUT: Duration = Duration::from_secs(60);
/// How many daemons one call starts, if each is killed before it answers.
const MAX_STARTS: usize = 8;
/// How often a login tries to lock the PIN.
const LOCK_ATTEMPTS: usize = 1000;

/// The way to a token's daemon.
#[derive(Debug)]
pub struct TokenDaemon {
    directory: TokenDirectory,
    /// Whether SoftHSM wrote the token. A process may lose the right to find that out.
    is_of_softhsm: bool,
    slot: u64,
    command: PathBuf,
    run: Option<Run>,
    /// The daemon's home directory when the token was found.
    home: PathBuf,
    gate: Address,
    /// Kept for a process that gives up the right to read the token.
    secret: OnceLock<AccessSecret>,
    /// Whether a daemon has answered in `home`. Before that, anybody may own the directory.
    is_verified: AtomicBool,
    has_told_user: AtomicBool,
    last_warning: Mutex<String>,
    /// The PIN of the login to a token that SoftHSM wrote. A new daemon can't serve that login without it.
    pin: RwLock<Option<(Role, Blob)>>,
}

/// A daemon that has admitted this process.
#[derive(Debug)]
pub struct Admitted {
    /// Its home directory.
    pub home: PathBuf,
    client_config: Option<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
enum DaemonError {
    #[error("its directory can't be read: {0}")]
    Gone(io::Error),
    #[error("its daemon isn't running, and a setuid or setgid program doesn't start one")]
    Privileged,
    #[error("{} can't be run: {error}; {}", command.display(), spawn_remedy(error))]
    Spawn { command: PathBuf, error: io::Error },
    #[error("{} ends without serving it: run `strongroom softhsm on` again", .0.display())]
    NoStart(PathBuf),
    #[error("another program keeps changing it: try again when that program has finished")]
    Changing,
    #[error("the socket in {} belongs to the user with id {user}, who hasn't shown access to the token: remove that directory", home.display())]
    Stranger { home: PathBuf, user: u32 },
    #[error("its daemon doesn't answer: end it with `{}`", CommandTarget::of_home(.0).command("down"))]
    Silent(PathBuf),
    #[error("{0}")]
    Refused(String),
}

impl TokenDaemon {
    /// Describes a token with the slot that follows from its serial number. `command` starts its daemon.
    ///
    /// # Errors
    ///
    /// The directory is gone.
    pub fn new(directory: TokenDirectory, slot: u64, command: &Path) -> io::Result<Arc<Self>> {
        let home = directory.home(slot)?;
        let folder = |name| process_log::variable(name).map(PathBuf::from).filter(|folder| folder.is_dir());
        let run = folder(gate::RUN_VARIABLE)
            .map(|run| Run { folder: run, exploration: folder(gate::EXPLORE_VARIABLE) });
        Ok(Arc::new(Self {
            is_of_softhsm: directory.is_of_softhsm(),
            directory,
            slot,
            command: command.to_owned(),
            run,
            gate: gate_in(&home),
            home,
            secret: OnceLock::new(),
            is_verified: AtomicBool::new(false),
            has_told_user: AtomicBool::new(false),
            last_warning: Mutex::default(),
            pin: RwLock::default(),
        }))
    }

    /// Returns the token's directory.
    pub const fn directory(&self) -> &TokenDirectory {
        &self.directory
    }

    /// Returns whether SoftHSM wrote the token.
    pub const fn is_of_softhsm(&self) -> bool {
        self.is_of_softhsm
    }

    /// Returns the configuration for the token's client. Only under `run` and `explore` this starts the
    /// daemon, so that a fault plan meets the first call.
    ///
    /// # Errors
    ///
    /// `GENERAL_ERROR` if the options of the run can't be read.
    pub fn client_config(self: &Arc<Self>) -> Result<ClusterConfig> {
        // The first call that needs the daemon gets the same error.
        let admitted = match self.run {
            Some(_) => self.reach().ok(),
            None => self.knock(&self.home).ok().flatten(),
        };
        let of_run =
            admitted.and_then(|admitted| admitted.client_config).map(|file| Config::from_file(&file));
        let of_run = of_run.transpose().map_err(|error| self.failure(ReturnCode::GENERAL_ERROR, &error))?;
        let options = of_run.and_then(|config| config.clusters.into_iter().next());
        let options = options.unwrap_or_else(|| ClusterConfig::new("", Vec::new()));
        let socket =
            |node| self.home.join(gate::SOCKET).with_file_name(format!("{}-{node}.sock", gate::CLUSTER));
        Ok(ClusterConfig {
            name: gate::CLUSTER.to_owned(),
            nodes: (0..gate::NODES).map(socket).map(Endpoint::Unix).collect(),
            tls: None,
            token: Some(Arc::clone(self)),
            ..options
        })
    }

    /// Makes sure that a daemon serves the token's present files, and admits this process.
    ///
    /// # Errors
    ///
    /// `DEVICE_ERROR`. The first one also goes to standard error.
    pub fn reach(&self) -> Result<Admitted> {
        self.find_or_start().map_err(|error| self.failure(ReturnCode::DEVICE_ERROR, &error))
    }

    /// Keeps the PIN of a login for later handshakes, or forgets it.
    pub fn set_login(&self, login: Option<(Role, &[u8])>) {
        let login = login.filter(|_| self.is_of_softhsm);
        // Others hold the lock only for a moment, but after a fork it may stay taken.
        for _ in 0..LOCK_ATTEMPTS {
            if let Ok(mut pin) = self.pin.try_write() {
                *pin = login.map(|(role, pin)| (role, Blob::from(pin)));
                break;
            }
            std::thread::yield_now();
        }

        // Only now the daemon knows of private objects that it can't read. The next call reports an error.
        if login.is_some() {
            let _ = self.find_or_start();
        }
    }

    /// Returns the address of a node of a daemon whose home directory isn't the first one, as after a script
    /// has replaced the token's directory with a copy.
    pub(crate) fn moved(admitted: &Admitted, node: &Endpoint) -> Option<Address> {
        let Endpoint::Unix(socket) = node else { return None };
        let present = admitted.home.join(gate::SOCKET).with_file_name(socket.file_name()?);
        (present != *socket).then(|| Address::new(Endpoint::Unix(present)))
    }

    pub(crate) fn is_verified(&self) -> bool {
        self.is_verified.load(Ordering::Relaxed)
    }

    fn find_or_start(&self) -> std::result::Result<Admitted, DaemonError> {
        if let Some(admitted) = self.knock(&self.home)? {
            return Ok(admitted);
        }

        let begun = Instant::now();
        let mut starts = 0;
        while starts < MAX_STARTS {
            let before = files::stamp(self.directory.path()).ok();
            let attempt = self.start_and_knock();
            if let Ok(Some(admitted)) = attempt {
                return Ok(admitted);
            }

            // A new daemon is outdated at once if SoftHSM has created or deleted an object meanwhile.
            if !self.is_of_softhsm || files::stamp(self.directory.path()).ok() == before {
                attempt?;
                starts += 1;
            } else if begun.elapsed() > WORK_TIMEOUT {
                return Err(DaemonError::Changing);
            }
        }
        Err(DaemonError::NoStart(self.command.clone()))
    }

    fn start_and_knock(&self) -> std::result::Result<Option<Admitted>, DaemonError> {
        let home = self.directory.home(self.slot).map_err(DaemonError::Gone)?;
        if !homes::has_daemon(&home) {
            self.start(&home)?;
        }
        self.knock(&home)
    }

    fn start(&self, home: &Path) -> std::result::Result<(), DaemonError> {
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
        let report = on_demand::spawn(&self.command, &arguments, WORK_TIMEOUT)
            .map_err(|error| DaemonError::Spawn { command: self.command.clone(), error })?;
        report.filter(|line| line != gate::READY).map_or(Ok(()), |line| Err(DaemonError::Refused(line)))
    }

    /// Does the handshake. Returns `None` if there is no daemon, or it's ending.
    fn knock(&self, home: &Path) -> std::result::Result<Option<Admitted>, DaemonError> {
        let is_first = home == self.home;
        let stream =
            if is_first { self.gate.connect(CONNECT_LIMIT) } else { gate_in(home).connect(CONNECT_LIMIT) };
        let Ok(mut stream) = stream else { return Ok(None) };
        let user = stream.peer_process().map_or(u32::MAX, |peer| peer.uid);
        let is_exempt = AccessSecret::is_exempt(user);
        let secret = self.secret();
        // To read a token that SoftHSM wrote gives no right to learn its PIN.
        let is_proof = |proof| {
            !self.is_of_softhsm
                && secret.as_ref().is_some_and(|secret| secret.verify(Prover::Daemon, user, &proof))
        };
        match receive::<Greeting>(&mut stream, if is_exempt { GREETING_TIMEOUT } else { STRANGER_TIMEOUT }) {
            Ok(None) => return Ok(None),
            Ok(Some(greeting)) if is_exempt || is_proof(greeting.proof) => {}
            Err(_) if is_exempt => return Err(DaemonError::Silent(home.to_owned())),
            _ => return Err(DaemonError::Stranger { home: home.to_owned(), user }),
        }
        let request = Request {
            proof: secret.map(|secret| secret.prove(Prover::Client)).unwrap_or_default(),
            run: self.run.clone(),
            pin: self.pin.try_read().ok().and_then(|pin| pin.clone()),
        };
        // If the daemon has gone, the answer is missing, too.
        let _ = gate::send(&mut stream, &request);
        let answer =
            receive::<Answer>(&mut stream, WORK_TIMEOUT).map_err(|_| DaemonError::Silent(home.to_owned()))?;
        let Some(answer) = answer else { return Ok(None) };
        let Admission { client_config, warning } = answer.map_err(DaemonError::Refused)?;
        if let Some(warning) = warning
            && let Ok(mut last) = self.last_warning.try_lock()
            && *last != warning
        {
            process_log::tell_user(format_args!("the token {}: {warning}", self.directory.path().display()));
            *last = warning;
        }
        self.is_verified.fetch_or(is_first, Ordering::Relaxed);
        Ok(Some(Admitted { home: home.to_owned(), client_config }))
    }

    fn secret(&self) -> Option<AccessSecret> {
        let read = self.directory.access_secret();
        read.inspect(|secret| _ = self.secret.set(secret.clone())).or_else(|| self.secret.get().cloned())
    }

    fn failure(&self, code: ReturnCode, cause: &dyn std::error::Error) -> Error {
        let message = format!("the token {} can't be used: {cause}", self.directory.path().display());
        if !self.has_told_user.swap(true, Ordering::Relaxed) {
            process_log::tell_user(format_args!("{message}"));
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

fn gate_in(home: &Path) -> Address {
    Address::new(Endpoint::Unix(home.join(gate::SOCKET)))
}

fn spawn_remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::NotFound => "install Strongroom there, or run `strongroom softhsm on` again",
        _ => "this user must be allowed to run it, and a sandbox that forbids exec needs `strongroom up`",
    }
}
