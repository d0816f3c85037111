//! `strongroom serve --token DIR`: the daemon that serves one token in SoftHSM mode.
//!
//! The PKCS#11 module starts this daemon on demand. The daemon exits when it's idle, or when the token's
//! files are replaced. `docs/internals/softhsm-mode.md` describes its life cycle.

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
/// How long a handshake waits for the daemon's state before it continues without checking the files.
const STATE_LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// The state that the main thread shares with the handshake threads.
struct Daemon {
    service: TokenService,
    home: Home,
    /// The token's directory under the path at which the daemon was started.
    original_directory: TokenDirectory,
    /// The token's directory as this process accesses it. For a writable token this is the working directory,
    /// which stays valid if the token is moved.
    directory: TokenDirectory,
    /// The stamp of `directory` at startup, which reveals later changes to a read-only token.
    initial_stamp: Option<Stamp>,
    initial_secret: AccessSecret,
    /// Tells the main thread to shut down.
    shutdown: Sender<()>,
    state: Mutex<State>,
}

struct State {
    /// When the daemon last had a client, or `None` once it's shutting down.
    last_use: Option<Instant>,
    membership: Membership,
}

/// Serves a token in the background, unless another daemon already does.
///
/// The module that has started this process reads one line from it: [`READY`] or an error message.
pub(crate) fn serve(token: &Path, home: &Home) -> Result<Output, CliError> {
    on_demand::detach().map_err(softhsm_error)?;

    let token = TokenDirectory::new(token);
    let result = Claim::acquire(&token, home.path()).and_then(|claim| {
        let Some(claim) = claim else { return Ok(()) };
        let result = run(&claim, token, home);
        claim.clean_up();
        result
    });

    on_demand::report(result.as_ref().map_or_else(CliError::message, |()| READY));
    homes::remove_abandoned();
    Ok(Output::Exit(result.is_err().into()))
}

/// Starts the daemon for a claimed token, and returns when the daemon has shut down.
fn run(claim: &Claim, token: TokenDirectory, home: &Home) -> Result<(), CliError> {
    // The daemon of a read-only token keeps nothing of the token open, so that the token can be unmounted.
    let (working_directory, directory) = if token.is_writable() {
        (token.path(), TokenDirectory::new("."))
    } else {
        (Path::new("/"), token.clone())
    };
    env::set_current_dir(working_directory).map_err(file_error("entered", working_directory))?;

    // This forks. The parent stays behind to delete the home directory in case the daemon is killed.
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
        for user in User::current().id().into_iter().chain([0]) {
            service.authorize(user);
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

    /// Returns the token's slot ID, which is part of the home directory's name.
    fn slot(&self) -> u64 {
        slot_of(self.home.path()).expect("the claim has checked the name")
    }

    /// Returns the secret from which the proofs of the handshake are computed.
    ///
    /// The secret is read again each time, because it changes when a login deletes the unprotected copy that
    /// an earlier version made of a SoftHSM token. If it can't be read, the secret from the start is used.
    fn secret(&self) -> AccessSecret {
        self.directory.access_secret().unwrap_or_else(|| self.initial_secret.clone())
    }

    /// Allows a user who has passed the handshake to connect to the nodes, after applying the run and the PIN
    /// in the request. Returns `None` if the daemon is shutting down.
    fn authorize(&self, user: u32, request: Request) -> Result<Option<Authorization>, CliError> {
        let mut state = self.state.lock();
        if state.last_use.is_none() {
            return Ok(None);
        }

        if let Some(run) = request.run {
            state.membership.join(self, &run, AccessSecret::is_exempt(user))?;
        } else {
            state.membership.rejoin(self)?;
        }
        if let Some((role, pin)) = &request.pin {
            self.service.unlock(*role, pin)?;
        }

        self.service.authorize(user);
        state.last_use = Some(Instant::now());
        Ok(Some(Authorization {
            client_config: state.membership.client_config(),
            warning: self.service.warning(),
        }))
    }

    /// Starts the shutdown if the token's files were replaced or the daemon's run has ended. Returns whether
    /// the daemon is shutting down.
    fn shut_down_if_outdated(&self) -> bool {
        // Another handshake holds the lock for a long time while it loads the token's objects. The greeting
        // of this handshake must not wait for that.
        let Some(mut state) = self.state.try_lock_for(STATE_LOCK_TIMEOUT) else { return false };

        if lifetime::is_outdated(self.file_state(), state.membership.run_state()) {
            self.start_shutdown(&mut state);
        }
        state.last_use.is_none()
    }

    fn poll_until_shutdown(&self, shutdown_requests: &Receiver<()>) {
        let mut interval = MIN_POLL_INTERVAL;
        while shutdown_requests.recv_timeout(interval).is_err() {
            let started = Instant::now();
            self.poll();

            // A token that SoftHSM wrote has a file for each object, so checking it can be slow. The interval
            // grows to keep polling at about 5% of the time.
            interval = (20 * started.elapsed()).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
        }
    }

    /// Checks the token's files and the clients, and starts the shutdown if the daemon is no longer needed.
    fn poll(&self) {
        // A token looks replaced while `rm -r` is deleting it, so that state is confirmed after a delay.
        let mut files = self.file_state();
        if files == FileState::Replaced {
            thread::sleep(MIN_POLL_INTERVAL);
            files = self.file_state();
        }

        let mut state = self.state.lock();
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
            // Errors are ignored: the home directory may have been deleted, and the main thread needs no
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
