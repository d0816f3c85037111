//! The *supervisor*: a helper process that runs the programs of one *job* (a worker that performs one run at
//! a time), and owns the job's temporary directory.
//!
//! The supervisor is a separate process for two reasons:
//!
//! - The orphans of a run become its children, so it can kill exactly the processes that the run left behind.
//! - It survives a `kill -9` of `explore`. When its standard input closes, it kills its children and deletes
//!   the directory.

mod children;
mod output;
mod program;
mod server;

use std::fs::{File, Permissions};
use std::io::{self, BufRead, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin};
use std::sync::OnceLock;
use std::time::Duration;
use std::{env, thread};

use rustix::net::{Shutdown, shutdown};
use rustix::process::{Pid, Resource, Rlimit, geteuid, setrlimit, setsid};
use serde::{Deserialize, Serialize};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use strongroom_daemon_control::Status;
use strongroom_daemon_home::Home;

use crate::error::RunnerError;
use crate::workspace::{HOME_DIRECTORY, tree};
pub(crate) use children::DescendantGuard;
pub(crate) use program::{MAX_WRITTEN_BYTES, Program};
use server::Server;
pub(crate) use server::ServerState;

/// The prefix of the name of each job's temporary directory.
pub(crate) const DIRECTORY_PREFIX: &str = "sr-explore-";
/// The maximum length of the path in which job directories are created. A job's data directory contains a
/// Unix socket, whose whole path is limited to 107 bytes.
const MAX_PARENT_PATH_LEN: usize = 40;
/// The file in a job's directory that the supervisor keeps locked for as long as it runs.
const LOCK_FILE: &str = "lock";

/// The callbacks that were passed to [`serve`]. They are unset in a process that isn't a supervisor.
static DAEMONS: OnceLock<Daemons> = OnceLock::new();

/// Starts a daemon as a child process. A temporary daemon exits when its standard input closes.
pub type Launch = fn(&Home, serves_aws: bool, is_temporary: bool) -> Result<(Child, Status), RunnerError>;

/// The callbacks with which a supervisor starts daemons and cleans up after them.
#[derive(Debug)]
pub struct Daemons {
    /// Starts the daemon of a run.
    pub launch: Launch,
    /// Deletes the files that killed daemons of SoftHSM tokens have left behind.
    pub clean_up_tokens: fn(),
}

/// A request from a job to its supervisor. Each request and each response is one line of JSON, and each
/// response is a `Result`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Starts a daemon in the job's data directory. The response is the daemon's [`Status`].
    ///
    /// `aws` enables the AWS APIs. Unless `keeps_home` is set, the daemon is a temporary one (see
    /// [`Launch`]).
    StartDaemon { aws: bool, keeps_home: bool },
    /// Runs a program to completion. The response is its exit status and output.
    Run(Program),
    /// Starts a server, which keeps running while other programs run.
    StartServer(Program),
    /// Like `StartServer`, but for a program that is started many times. The program's process ID isn't sent
    /// to the daemon, which would keep a file descriptor open for each of them.
    StartInBackground(Program),
    /// Queries the [`ServerState`].
    CheckServer,
    /// Stops the server, which gets this grace period to exit. The response is its exit status and output.
    StopServer(Duration),
    /// Kills the daemon and all other descendants.
    KillDaemon,
}

struct Supervisor<'a> {
    launch: Launch,
    directory: &'a Path,
    daemon: Option<RunningDaemon>,
    server: Option<Server>,
}

/// The daemon of the current run.
struct RunningDaemon {
    pid: Pid,
    /// The daemon's standard input. If the supervisor is killed, the daemon kills the processes whose IDs
    /// were written here.
    input: Option<ChildStdin>,
}

/// The main function of a supervisor process. It creates the job's directory, sends its path as the first
/// response, and then serves requests until standard input closes.
pub fn serve(daemons: Daemons) {
    let launch = DAEMONS.get_or_init(|| daemons).launch;
    set_up_process();

    let (directory, _lock) = match create_job_directory() {
        Ok(created) => created,
        Err(error) => return respond::<()>(Err(error)),
    };
    respond(Ok(directory.as_os_str()));

    let mut supervisor = Supervisor { launch, directory: &directory, daemon: None, server: None };
    for line in io::stdin().lock().lines().map_while(Result::ok) {
        let Ok(request) = serde_json::from_str(&line) else { break };
        supervisor.handle(request);
    }

    children::kill_all(None);
    // The connection is closed, so an error can't be reported.
    let _ = tree::remove(&directory);
}

fn set_up_process() {
    // Start a new session, so that Ctrl-C or a signal to `explore`'s process group doesn't kill the
    // supervisor before it has cleaned up.
    let _ = setsid();
    children::become_subreaper();

    // Core dumps are disabled, because a command that crashes in every run would fill the disk.
    let _ = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });

    // On a termination signal, close standard input. That ends the request loop, and the normal cleanup
    // follows.
    if let Ok(mut signals) = Signals::new([SIGHUP, SIGINT, SIGTERM]) {
        thread::spawn(move || {
            for _ in signals.forever() {
                let _ = shutdown(io::stdin(), Shutdown::Read);
            }
        });
    }
}

impl Supervisor<'_> {
    fn handle(&mut self, request: Request) {
        let daemon_pid = self.daemon.as_ref().map(|daemon| daemon.pid);
        let daemon_input = self.daemon.as_mut().and_then(|daemon| daemon.input.as_mut());

        match request {
            Request::StartDaemon { aws, keeps_home } => respond(self.start_daemon(aws, keeps_home)),
            Request::Run(program) => {
                respond(program.run(self.directory, daemon_pid, daemon_input, self.server.as_mut()));
            }
            Request::StartServer(program) => respond(start_server(&mut self.server, &program, daemon_input)),
            Request::StartInBackground(program) => respond(start_server(&mut self.server, &program, None)),
            Request::CheckServer => respond(Ok(self.server.as_mut().map(|server| server.state(daemon_pid)))),
            Request::StopServer(grace) => {
                respond(Ok(self.server.take().map(|server| server.stop(self.directory, daemon_pid, grace))));
            }
            Request::KillDaemon => {
                children::kill_all(None);
                self.daemon = None;
                self.server = None;
                respond(Ok(()));
            }
        }
    }

    fn start_daemon(&mut self, aws: bool, keeps_home: bool) -> Result<Status, RunnerError> {
        let home = Home::new(self.directory.join(HOME_DIRECTORY));
        let is_temporary = !keeps_home;
        let (mut child, status) = (self.launch)(&home, aws, is_temporary)?;

        self.daemon = Some(RunningDaemon { pid: Pid::from_child(&child), input: child.stdin.take() });
        Ok(status)
    }
}

fn start_server(
    server: &mut Option<Server>,
    program: &Program,
    daemon_input: Option<&mut ChildStdin>,
) -> Result<(), RunnerError> {
    let (pid, streams) = program.start(daemon_input)?;
    *server = Some(Server::new(pid, streams));
    Ok(())
}

fn respond<T: Serialize>(result: Result<T, RunnerError>) {
    let line = serde_json::to_string(&result).expect("answers have texts and numbers");
    // An error is ignored. It means that `explore` has exited, which also closes standard input and so ends
    // the request loop.
    let _ = writeln!(io::stdout(), "{line}");
}

/// Returns the directory in which job directories are created.
fn parent_directory() -> PathBuf {
    // The path is canonical so that it can be recognized in the output of programs, which print their working
    // directory with symbolic links resolved.
    let temp_dir = env::temp_dir();
    let temp_dir = temp_dir.canonicalize().unwrap_or(temp_dir);

    if temp_dir.as_os_str().len() > MAX_PARENT_PATH_LEN { PathBuf::from("/tmp") } else { temp_dir }
}

/// Creates a job's directory. Returns its path, and the lock that marks it as in use.
fn create_job_directory() -> Result<(PathBuf, File), RunnerError> {
    let parent = parent_directory();
    create_locked_directory(&parent).map_err(|error| {
        RunnerError::File(format!(
            "no directory can be created in {}: {error}; set TMPDIR to a directory that you can write to",
            parent.display()
        ))
    })
}

fn create_locked_directory(parent: &Path) -> io::Result<(PathBuf, File)> {
    // A server that root starts may switch to another user, so root's directory can be traversed by all
    // users.
    let mode = Permissions::from_mode(if geteuid().is_root() { 0o711 } else { 0o700 });
    let directory = tempfile::Builder::new().prefix(DIRECTORY_PREFIX).permissions(mode).tempdir_in(parent)?;

    // The file is locked before it gets its final name, so that `remove_abandoned` never sees it unlocked.
    let lock = tempfile::NamedTempFile::new_in(directory.path())?;
    lock.as_file().lock()?;
    let lock = lock.persist(directory.path().join(LOCK_FILE))?;

    Ok((directory.keep(), lock))
}

/// Deletes this user's job directories whose supervisors were killed before they could clean up.
pub(crate) fn remove_abandoned() {
    for entry in tree::entries(&parent_directory()) {
        let is_own_job = entry.file_name().to_string_lossy().starts_with(DIRECTORY_PREFIX)
            && entry
                .metadata()
                .is_ok_and(|metadata| metadata.is_dir() && metadata.uid() == geteuid().as_raw());

        // A running supervisor holds the lock, so a directory whose lock is free has been abandoned.
        if is_own_job && File::open(entry.path().join(LOCK_FILE)).is_ok_and(|lock| lock.try_lock().is_ok()) {
            // If the deletion fails, the next exploration tries again.
            let _ = tree::remove(&entry.path());
        }
    }
}
