//! The process that runs the programs of one job, and owns the job's temporary folder.
//!
//! It's a process of its own for two reasons. The orphans of a run become its children, so it ends them and nothing else. And it
//! outlives `kill -9` of `explore`: when its standard input ends, it ends its children and deletes the folder.

mod children;
mod output;
mod program;
mod server;

use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin};
use std::sync::OnceLock;
use std::time::Duration;
use std::{env, thread};

use rustix::net::{Shutdown, shutdown};
use rustix::process::{Pid, Resource, Rlimit, geteuid, getpid, set_child_subreaper, setrlimit, setsid};
use serde::{Deserialize, Serialize};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use strongroom_daemon_control::Status;
use strongroom_daemon_home::Home;

use crate::error::RunnerError;
use crate::workspace::tree;
pub(crate) use children::Orphans;
pub(crate) use program::{MAX_WRITTEN, Program};
use server::Server;
pub(crate) use server::ServerState;

/// How the names of the temporary folders begin.
pub(crate) const PREFIX: &str = "sr-explore-";
/// The longest path of a folder for them: a socket in a home directory below it has at most 107 bytes.
const LONGEST_FOLDER: usize = 40;
/// The file in a job's folder that its supervisor has locked.
const LOCK: &str = "lock";

/// The argument of [`serve`], which a process calls once.
static DAEMONS: OnceLock<Daemons> = OnceLock::new();

/// Starts a daemon as a child process. A temporary one ends with its standard input.
pub type Launch = fn(&Home, serves_aws: bool, is_temporary: bool) -> Result<(Child, Status), RunnerError>;

/// How a supervisor handles daemons.
#[derive(Debug)]
pub struct Daemons {
    /// Starts the daemon of a run.
    pub launch: Launch,
    /// Deletes what the killed daemons of SoftHSM tokens have left.
    pub clean_up_tokens: fn(),
}

/// What a job asks of its supervisor. Requests and answers are lines of JSON. An answer is a `Result`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Starts a daemon in the job's home directory. The answer is its status.
    StartDaemon { aws: bool, keeps_home: bool },
    /// Runs a program. The answer is its end.
    Run(Program),
    /// Starts a server, which stays while other programs run.
    StartServer(Program),
    /// The same for a program that is started again and again. The daemon isn't told, because it would keep
    /// a descriptor for each.
    StartInBackground(Program),
    /// The answer is the server's state.
    CheckServer,
    /// Stops the server, which gets this time to end by itself. The answer is its end.
    StopServer(Duration),
    /// Kills the daemon.
    KillDaemon,
}

/// The daemon of the present run.
struct RunningDaemon {
    pid: Pid,
    /// It kills the processes that this names if the supervisor is killed.
    input: Option<ChildStdin>,
}

/// Answers with the path of a new folder, and then serves requests until standard input ends.
pub fn serve(daemons: Daemons) {
    let launch = DAEMONS.get_or_init(|| daemons).launch;
    // Ctrl-C and signals to the process group must not end this process before it has cleaned up.
    let _ = setsid();
    // Without it, daemons that a command starts would only be missed.
    let _ = set_child_subreaper(Some(getpid()));
    // A command that crashes in each run would fill the disk.
    let _ = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
    if let Ok(mut signals) = Signals::new([SIGHUP, SIGINT, SIGTERM]) {
        thread::spawn(move || signals.forever().for_each(|_| _ = shutdown(io::stdin(), Shutdown::Read)));
    }
    let (folder, _lock) = match make_folder() {
        Ok(made) => made,
        Err(failure) => return answer::<()>(Err(failure)),
    };
    answer(Ok(folder.as_os_str()));
    let (mut running, mut server) = (None, None);
    for line in io::stdin().lock().lines().map_while(Result::ok) {
        let Ok(request) = serde_json::from_str(&line) else { break };
        handle(launch, &folder, request, &mut running, &mut server);
    }
    children::kill_all(None);
    // Nobody is left to tell.
    let _ = tree::remove(&folder);
}

fn handle(
    launch: Launch,
    folder: &Path,
    request: Request,
    running: &mut Option<RunningDaemon>,
    server: &mut Option<Server>,
) {
    let spared = running.as_ref().map(|daemon| daemon.pid);
    let to_daemon = running.as_mut().and_then(|daemon| daemon.input.as_mut());
    match request {
        Request::StartDaemon { aws, keeps_home } => {
            let started = launch(&Home::new(folder.join("home")), aws, !keeps_home);
            answer(started.map(|(mut child, status)| {
                *running = Some(RunningDaemon { pid: Pid::from_child(&child), input: child.stdin.take() });
                status
            }));
        }
        Request::Run(program) => answer(program.run(folder, spared, to_daemon, server.as_mut())),
        Request::StartServer(program) => {
            answer(program.start(to_daemon).map(|started| *server = Some(Server::new(started))))
        }
        Request::StartInBackground(program) => {
            answer(program.start(None).map(|started| *server = Some(Server::new(started))))
        }
        Request::CheckServer => answer(Ok(server.as_mut().map(|server| server.state(spared)))),
        Request::StopServer(grace) => {
            answer(Ok(server.take().map(|server| server.stop(folder, spared, grace))))
        }
        Request::KillDaemon => {
            children::kill_all(None);
            (*running, *server) = (None, None);
            answer(Ok(()));
        }
    }
}

fn answer<T: Serialize>(result: Result<T, RunnerError>) {
    let line = serde_json::to_string(&result).expect("answers have texts and numbers");
    // If `explore` has gone, standard input ends, too.
    let _ = writeln!(io::stdout(), "{line}");
}

/// Returns the folder for the jobs' folders.
fn parent() -> PathBuf {
    // Programs print their working directory without links.
    let usual = env::temp_dir();
    let usual = usual.canonicalize().unwrap_or(usual);
    if usual.as_os_str().len() > LONGEST_FOLDER { PathBuf::from("/tmp") } else { usual }
}

fn make_folder() -> Result<(PathBuf, File), RunnerError> {
    let parent = parent();
    // A server that root starts may change to another user.
    let mode = Permissions::from_mode(if geteuid().is_root() { 0o711 } else { 0o700 });
    let made =
        tempfile::Builder::new().prefix(PREFIX).permissions(mode).tempdir_in(&parent).and_then(|folder| {
            // The lock gets its name when it's taken, so nobody takes the folder for abandoned.
            let lock = tempfile::NamedTempFile::new_in(folder.path())?;
            lock.as_file().lock()?;
            let lock = lock.persist(folder.path().join(LOCK))?;
            Ok((folder.keep(), lock))
        });
    made.map_err(|error| {
        let message = format!(
            "no directory can be made in {}: {error}; set TMPDIR to a directory that you can write to",
            parent.display()
        );
        RunnerError::File(message)
    })
}

/// Deletes this user's folders whose supervisors were killed together with their `explore`.
pub(crate) fn remove_abandoned() {
    for entry in fs::read_dir(parent()).into_iter().flatten().flatten() {
        let is_ours = entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.metadata().is_ok_and(|found| found.is_dir() && found.uid() == geteuid().as_raw());
        if is_ours && File::open(entry.path().join(LOCK)).is_ok_and(|lock| lock.try_lock().is_ok()) {
            // The next exploration tries again.
            let _ = tree::remove(&entry.path());
        }
    }
}
