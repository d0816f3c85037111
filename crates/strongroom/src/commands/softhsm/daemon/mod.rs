//! `strongroom serve --token DIR`: the daemon that the module starts for a token.

mod gate;
mod lifetime;
mod membership;

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use parking_lot::Mutex;
use strongroom_daemon::TokenService;
use strongroom_daemon_home::Home;
use strongroom_os::files::{self, Stamp, User};
use strongroom_os::{on_demand, process};
use strongroom_softhsm_files::homes::slot_of;
use strongroom_softhsm_files::{AccessSecret, TokenDirectory};
use strongroom_wire::token_gate::{Admission, READY, Request, SOCKET};

use self::lifetime::Files;
use self::membership::Membership;
use super::homes::{self, Claim};
use super::{failure, file_failure};
use crate::error::CliError;
use crate::output::Output;

/// How often the daemon looks at its files and its clients.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

struct Daemon {
    service: TokenService,
    home: Home,
    /// The token as the client has named it.
    named: TokenDirectory,
    /// The token as this process finds it. A writer has it as its working directory, which follows a move.
    directory: TokenDirectory,
    /// The state of the directory of a read-only token.
    stamp: Option<Stamp>,
    secret: AccessSecret,
    end: Sender<()>,
    state: Mutex<State>,
}

struct State {
    /// When the daemon last had a client; `None` once it's ending.
    last_use: Option<Instant>,
    membership: Membership,
}

/// Serves a token in the background, unless a daemon does. The module reads one line: [`READY`] or an error.
pub(crate) fn serve(token: &Path, home: &Home) -> Result<Output, CliError> {
    on_demand::detach().map_err(failure)?;
    let token = TokenDirectory::new(token);
    let outcome = Claim::take(&token, home.path()).and_then(|claim| {
        let Some(claim) = claim else { return Ok(()) };
        let served = run(&claim, token, home);
        claim.clean_up();
        served
    });
    on_demand::report(outcome.as_ref().map_or_else(CliError::message, |()| READY));
    homes::remove_abandoned();
    Ok(Output::Exit(outcome.is_err().into()))
}

fn run(claim: &Claim, named: TokenDirectory, home: &Home) -> Result<(), CliError> {
    let (working, directory) = match named.is_writable() {
        true => (named.path(), TokenDirectory::new(".")),
        false => (Path::new("/"), named.clone()),
    };
    env::set_current_dir(working).map_err(file_failure("entered", working))?;
    on_demand::supervise(|| claim.clean_up()).map_err(failure)?;
    let (end, ended) = channel();
    let daemon = Arc::new(Daemon::start(named, directory, home, end.clone())?);
    let socket = home.path().join(SOCKET);
    let _gate = gate::listen(&socket, Arc::clone(&daemon)).map_err(file_failure("created", &socket))?;
    on_demand::report(READY);
    process::on_stop_signals(move |_| _ = end.send(())).map_err(failure)?;
    let mut pause = POLL_INTERVAL;
    while ended.recv_timeout(pause).is_err() {
        let begun = Instant::now();
        daemon.poll();
        // A token that SoftHSM wrote has a file for each object.
        pause = (20 * begun.elapsed()).clamp(POLL_INTERVAL, 10 * POLL_INTERVAL);
    }
    let mut state = daemon.state.lock();
    daemon.end(&mut state);
    state.membership.leave(home);
    drop(state);
    daemon.service.stop();
    Ok(())
}

impl Daemon {
    fn start(
        named: TokenDirectory,
        directory: TokenDirectory,
        home: &Home,
        end: Sender<()>,
    ) -> Result<Self, CliError> {
        let stamp = files::stamp(directory.path()).ok();
        let service = TokenService::start(home, &directory, end.clone()).map_err(failure)?;
        // Commands connect without a handshake.
        for user in User::current().id().into_iter().chain([0]) {
            service.admit(user);
        }
        let secret = directory.access_secret().ok_or_else(|| failure("it was deleted"))?;
        let state = Mutex::new(State { last_use: Some(Instant::now()), membership: Membership::default() });
        Ok(Self { service, home: home.clone(), named, directory, stamp, secret, end, state })
    }

    /// Returns the slot that follows from the token's serial number.
    fn slot(&self) -> u64 {
        slot_of(self.home.path()).expect("the claim has checked the name")
    }

    /// Returns the token's secret. It changes when an unprotected copy is deleted.
    fn secret(&self) -> AccessSecret {
        self.directory.access_secret().unwrap_or_else(|| self.secret.clone())
    }

    /// Admits a client. Returns `None` if the daemon is ending.
    fn admit(&self, user: u32, request: Request) -> Result<Option<Admission>, CliError> {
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
        self.service.admit(user);
        state.last_use = Some(Instant::now());
        Ok(Some(Admission {
            client_config: state.membership.client_config(),
            warning: self.service.warning(),
        }))
    }

    /// Returns whether the daemon is ending.
    fn end_if_outdated(&self) -> bool {
        // Whoever has the lock for long is loading objects, and the greeting must not wait for that.
        let Some(mut state) = self.state.try_lock_for(Duration::from_secs(1)) else { return false };
        if lifetime::is_outdated(self.files(), state.membership.state()) {
            self.end(&mut state);
        }
        state.last_use.is_none()
    }

    fn poll(&self) {
        // Halfway through `rm -r`, a token looks replaced.
        let mut files = self.files();
        if files == Files::Replaced {
            thread::sleep(POLL_INTERVAL);
            files = self.files();
        }
        let mut state = self.state.lock();
        match self.service.poll().zip(state.last_use) {
            Some((found, last_use))
                if !lifetime::is_over(files, state.membership.state(), found, last_use.elapsed()) =>
            {
                state.last_use = Some(if found.has_clients { Instant::now() } else { last_use });
            }
            _ => self.end(&mut state),
        }
    }

    /// Makes clients start another daemon, which waits for this one's locks.
    fn end(&self, state: &mut State) {
        if state.last_use.take().is_some() {
            // The home directory may be gone, and the main thread may be the caller.
            let _ = fs::remove_file(self.home.path().join(SOCKET));
            let _ = self.end.send(());
        }
    }

    fn files(&self) -> Files {
        let is_writable = self.service.is_writable();
        let is_same_directory = match is_writable {
            true => self.directory.is_writable(),
            false => files::stamp(self.directory.path()).ok() == self.stamp,
        };
        if is_same_directory && self.service.is_current(&self.directory) {
            Files::Current
        } else if is_writable && !self.directory.has_token() && !self.named.has_token() {
            Files::Deleted
        } else {
            Files::Replaced
        }
    }
}
