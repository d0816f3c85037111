//! `strongroom serve --token DIR`: the daemon that serves one token in SoftHSM mode.
//!
//! The PKCS#11 module starts this daemon on demand. The daemon exits when it's idle, or when the token's
//! files are *replaced*, which means that they no longer match what the daemon has loaded.
//! `docs/reference/softhsm-mode.md` describes its life cycle.

mod gate;
mod lifetime;
mod membership;

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use parking_lot::Mutex;
use strongroom_daemon::TokenService;
use strongroom_daemon_home::Home;
use strongroom_os::files::{self, Stamp, User};
use strongroom_os::{on_demand, process};
use strongroom_softhsm_files::homes::slot_of;
use strongroom_softhsm_files::{AccessSecret, TokenDirectory};
use strongroom_wire::token_gate::{Authorization, READY, Request, SOCKET};

use self::lifetime::FileState;
use self::membership::Membership;
use super::homes::{self, Claim};
use super::{file_error, softhsm_error};
use crate::error::CliError;
use crate::output::Output;

/// The minimum time between two checks of the token's files and the daemon's clients.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum time between two such checks, which applies to tokens with very many files.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a handshake waits for the lock on [`State`] before it continues without checking the files.
const STATE_LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// The ratio of the poll interval to the duration of one poll, which keeps polling at about 5% of the time.
const POLL_INTERVAL_FACTOR: u32 = 20;
const ROOT_UID: u32 = 0;

/// The state that the main thread shares with the handshake threads.
struct Daemon {
    service: TokenService,
    home: Home,
    /// The token's directory, by the path that it had when the daemon started.
    original_directory: TokenDirectory,
    /// The token's directory as this process accesses it. For a writable token this is the working directory,
    /// which stays valid if the token is moved.
    directory: TokenDirectory,
    /// The metadata of `directory` at startup. Comparing against it reveals changes to a read-only token.
    initial_stamp: Option<Stamp>,
    /// The handshake secret at startup; see [`Self::secret`].
    initial_secret: AccessSecret,
    /// Tells the main thread to shut down.
    shutdown: Sender<()>,
    state: Mutex<State>,
}

/// The mutable part of [`Daemon`].
struct State {
    /// When the daemon last had a client, or `None` once it's shutting down.
    last_use: Option<Instant>,
    membership: Membership,
}

impl State {
    const fn is_shutting_down(&self) -> bool {
        self.last_use.is_none()
    }
}

/// Serves a token in the background, unless another daemon already does.
///
/// The module that has started this process reads one line from it: [`READY`] or an error message.
pub(crate) fn serve(token: &Path, home: &Home) -> Result<Output, CliError> {
    on_demand::detach().map_err(softhsm_error)?;

    let token = TokenDirectory::new(token);
    let result = Claim::acquire(&token, home.path()).and_then(|claim| {
        // `None` means that another daemon is already serving the token, which counts as success.
        let Some(claim) = claim else { return Ok(()) };
        let result = run(&claim, token, home);
        claim.clean_up();
        result
    });

    // The module that started this process reads only one status line. If `run` has already sent `READY`,
    // this second line is discarded.
    on_demand::report(result.as_ref().map_or_else(CliError::message, |()| READY));
    homes::remove_abandoned();
    Ok(Output::Exit(result.is_err().into()))
}

/// Starts the daemon for a claimed token, and returns when the daemon has shut down.
fn run(claim: &Claim, token: TokenDirectory, home: &Home) -> Result<(), CliError> {
    // A writable token becomes the working directory, so that it can be moved. For a read-only token, the
    // daemon changes to `/` instead, so that the token can be unmounted.
    let (working_directory, directory) = if token.is_writable() {
        (token.path(), TokenDirectory::new("."))
    } else {
        (Path::new("/"), token.clone())
    };
    env::set_current_dir(working_directory).map_err(file_error("entered", working_directory))?;

    // This forks. The parent stays behind to delete the data directory in case the daemon is killed.
    on_demand::supervise(|| claim.clean_up()).map_err(softhsm_error)?;

    let (shutdown, shutdown_requests) = channel();
    let daemon = Arc::new(Daemon::start(token, directory, home, shutdown.clone())?);
    let socket = home.path().join(SOCKET);
    let _gate = gate::listen(&socket, Arc::clone(&daemon)).map_err(file_error("created", &socket))?;
    on_demand::report(READY);

    process::on_stop_signals(move |_| _ = shutdown.send(())).map_err(softhsm_error)?;
    daemon.poll_until_shutdown(&shutdown_requests);
    daemon.stop();
    Ok(())
}

impl Daemon {
    fn start(
        original_directory: TokenDirectory,
        directory: TokenDirectory,
        home: &Home,
        shutdown: Sender<()>,
    ) -> Result<Self, CliError> {
        let initial_stamp = files::stamp(directory.path()).ok();
        let service = TokenService::start(home, &directory, shutdown.clone()).map_err(softhsm_error)?;

        // `strongroom` commands connect to the nodes without a handshake, so the daemon's own user and root
        // are authorized from the start.
        for uid in User::current().id().into_iter().chain([ROOT_UID]) {
            service.authorize(uid);
        }

        let initial_secret = directory.access_secret().ok_or_else(|| softhsm_error("it was deleted"))?;
        let state = Mutex::new(State { last_use: Some(Instant::now()), membership: Membership::default() });
        let home = home.clone();
        Ok(Self {
            service,
            home,
            original_directory,
            directory,
            initial_stamp,
            initial_secret,
            shutdown,
            state,
        })
    }

    /// Returns the token's slot ID, which is part of the data directory's name.
    fn slot(&self) -> u64 {
        slot_of(self.home.path()).expect("the claim has checked the name")
    }

    /// Returns the secret from which the proofs of the handshake are computed.
    ///
    /// The secret is reread each time, because it can change: an earlier version of Strongroom made
    /// unprotected copies of SoftHSM's tokens, and a login that deletes such a copy changes the secret. If
    /// the secret can't be read, its value at startup is used.
    fn secret(&self) -> AccessSecret {
        self.directory.access_secret().unwrap_or_else(|| self.initial_secret.clone())
    }

    /// Allows a user who has passed the handshake to connect to the nodes. Returns `None` if the daemon is
    /// shutting down.
    ///
    /// Before that, the daemon joins the client's `strongroom run` or `explore`, and decrypts the token if
    /// the request has a PIN.
    fn authorize(&self, uid: u32, request: Request) -> Result<Option<Authorization>, CliError> {
        let mut state = self.state.lock();
        if state.is_shutting_down() {
            return Ok(None);
        }

        if let Some(run) = request.run {
            let is_trusted = AccessSecret::is_exempt(uid);
            state.membership.join(self, &run, is_trusted)?;
        } else {
            state.membership.rejoin(self)?;
        }
        if let Some((role, pin)) = &request.pin {
            self.service.unlock(*role, pin)?;
        }

        self.service.authorize(uid);
        state.last_use = Some(Instant::now());
        Ok(Some(Authorization {
            client_config: state.membership.client_config(),
            warning: self.service.warning(),
        }))
    }

    /// Starts the shutdown if the token's files were replaced or the daemon's run has ended. Returns whether
    /// the daemon is shutting down.
    fn shut_down_if_outdated(&self) -> bool {
        // Another handshake can hold the lock for a long time while it loads the token's objects. Skip the
        // check in that case, so that this handshake's greeting isn't held up.
        let Some(mut state) = self.state.try_lock_for(STATE_LOCK_TIMEOUT) else { return false };

        if lifetime::is_outdated(self.file_state(), state.membership.run_state()) {
            self.start_shutdown(&mut state);
        }
        state.is_shutting_down()
    }

    fn poll_until_shutdown(&self, shutdown_requests: &Receiver<()>) {
        let mut interval = MIN_POLL_INTERVAL;
        while shutdown_requests.recv_timeout(interval).is_err() {
            let started = Instant::now();
            self.poll();

            // A token that SoftHSM wrote has a file for each object, so checking it can be slow. The slower
            // the check, the longer the wait before the next one.
            interval = (POLL_INTERVAL_FACTOR * started.elapsed()).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
        }
    }

    /// Checks the token's files and the clients, and starts the shutdown if the daemon is no longer needed.
    fn poll(&self) {
        // While `rm -r` is deleting a token, the remaining files look like a replaced token. Replacement
        // shuts the daemon down at once, but deletion lets connected clients finish, so wait and check again.
        let mut files = self.file_state();
        if files == FileState::Replaced {
            thread::sleep(MIN_POLL_INTERVAL);
            files = self.file_state();
        }

        let mut state = self.state.lock();
        // `service.poll` returns `None` if the data directory was deleted, which also shuts the daemon down.
        if let Some(token_state) = self.service.poll()
            && let Some(last_use) = state.last_use
            && !lifetime::should_exit(files, state.membership.run_state(), token_state, last_use.elapsed())
        {
            if token_state.has_clients {
                state.last_use = Some(Instant::now());
            }
        } else {
            self.start_shutdown(&mut state);
        }
    }

    /// Stops accepting clients, and wakes the main thread. New clients then start another daemon, which waits
    /// for this daemon's locks.
    fn start_shutdown(&self, state: &mut State) {
        if state.last_use.take().is_some() {
            // Errors are ignored: the data directory may have been deleted, and the main thread needs no
            // message if it's the caller.
            let _ = fs::remove_file(self.home.path().join(SOCKET));
            let _ = self.shutdown.send(());
        }
    }

    /// Completes the shutdown: reports to the daemon's run, and stops the nodes.
    fn stop(&self) {
        let mut state = self.state.lock();
        self.start_shutdown(&mut state);
        state.membership.leave(&self.home);
        drop(state);

        self.service.stop();
    }

    /// Determines whether the token's files are unchanged, deleted or replaced.
    fn file_state(&self) -> FileState {
        let is_writable = self.service.is_writable();
        let is_same_directory = if is_writable {
            self.directory.is_writable()
        } else {
            files::stamp(self.directory.path()).ok() == self.initial_stamp
        };

        if is_same_directory && self.service.is_current(&self.directory) {
            FileState::Current
        } else if is_writable && !self.directory.has_token() && !self.original_directory.has_token() {
            FileState::Deleted
        } else {
            FileState::Replaced
        }
    }
}
