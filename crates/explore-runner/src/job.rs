//! A *job* is a worker that performs one run at a time.
//!
//! Each job has a *supervisor*, a helper process that starts the programs. It also has a temporary directory,
//! which contains the data directory of the run's daemon and a copy of the user's working directory.

use std::env;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde::de::DeserializeOwned;
use strongroom_daemon_home::Home;
use strongroom_explore::ProgramResult;
use strongroom_os::terminal::quoted_path;

use crate::error::RunnerError;
use crate::supervisor::{Program, Request};
use crate::workspace::workdir::Workdir;
use crate::workspace::{HOME_DIRECTORY, TEMP_DIRECTORY, tree};
use crate::{Context, Environment, TRACE_VARIABLE, own_clusters};

/// A worker, and the connection to its supervisor. Dropping a job stops the supervisor and deletes its files.
#[derive(Debug)]
pub(crate) struct Job {
    /// The job's number, from 0.
    pub(crate) number: usize,
    /// The temporary directory that contains all of the job's files.
    pub(crate) directory: PathBuf,
    pub(crate) home: Home,
    pub(crate) workdir: Workdir,
    /// The free port that the current run gets in `STRONGROOM_PORT`.
    pub(crate) port: u16,
    /// The environment variables of the current run.
    pub(crate) environment: Environment,
    supervisor: Child,
    connection: BufReader<UnixStream>,
}

impl Job {
    /// Starts a supervisor, and waits until it has created the job's directory.
    pub(crate) fn start(context: &Context, number: usize) -> Result<Self, RunnerError> {
        let (supervisor, connection) = spawn_supervisor(context).map_err(supervisor_error)?;
        let mut connection = BufReader::new(connection);
        let directory = PathBuf::from(receive::<OsString>(&mut connection)?);

        Ok(Self {
            number,
            home: Home::new(directory.join(HOME_DIRECTORY)),
            workdir: Workdir::new(&directory),
            directory,
            port: 0,
            environment: Environment::new(),
            supervisor,
            connection,
        })
    }

    /// Sends a request to the supervisor, and waits for the response.
    pub(crate) fn request<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, RunnerError> {
        let line = serde_json::to_string(request).expect("requests have texts and numbers") + "\n";
        self.connection.get_mut().write_all(line.as_bytes()).map_err(supervisor_error)?;
        receive(&mut self.connection)
    }

    /// Returns the directory in which programs run: the job's copy, or with `--in-place` the original.
    pub(crate) fn working_directory<'a>(&'a self, context: &'a Context) -> &'a Path {
        if context.options.in_place { &context.options.directory } else { &self.workdir.path }
    }

    /// Returns the directory that programs get as `TMPDIR`.
    pub(crate) fn temp_directory(&self) -> PathBuf {
        self.directory.join(TEMP_DIRECTORY)
    }

    /// Sets the environment for the programs of a run: the cluster's variables, plus a free port and the
    /// job's directories.
    pub(crate) fn set_environment(
        &mut self,
        context: &Context,
        mut variables: Environment,
    ) -> Result<(), RunnerError> {
        self.port = free_port().map_err(|error| {
            RunnerError::rejected(format!("the loopback interface has no free port: {error}"))
        })?;

        // Limit the SDK's attempts, unless the user has. A fault hits every attempt of an AWS call, so more
        // attempts would only add backoff time.
        if context.options.aws && env::var_os("AWS_MAX_ATTEMPTS").is_none() {
            variables.insert("AWS_MAX_ATTEMPTS", "2".into());
        }
        variables.insert("STRONGROOM_PORT", self.port.to_string().into());
        variables.insert("TMPDIR", self.temp_directory().into());
        variables.insert("PWD", self.working_directory(context).into());

        self.environment = variables;
        Ok(())
    }

    /// Builds a [`Program`] for the current run, without recording its calls. `initial_size` is the size of
    /// the working directory before the run, in bytes.
    pub(crate) fn program(
        &self,
        context: &Context,
        argv: &[OsString],
        time_limit: Duration,
        initial_size: u64,
    ) -> Program {
        Program {
            argv: argv.to_vec(),
            directory: self.working_directory(context).into(),
            environment: self.environment.iter().map(|(name, value)| (name.into(), value.clone())).collect(),
            time_limit,
            recording: None,
            initial_size,
        }
    }

    /// Has the supervisor run a program, and waits for the result.
    pub(crate) fn run(&mut self, program: Program) -> Result<ProgramResult, RunnerError> {
        self.request(&Request::Run(program))
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        // Closing the connection makes the supervisor delete the directory and exit.
        let _ = self.connection.get_ref().shutdown(Shutdown::Both);
        let _ = self.supervisor.wait();

        // Delete the directory here, too. Files remain if the supervisor was killed, or if this process wrote
        // to the directory in the meantime.
        let _ = tree::remove(&self.directory);
    }
}

/// Returns the arguments that run a command line in a shell.
pub(crate) fn shell_argv(line: &str) -> Vec<OsString> {
    ["/bin/sh", "-ec", line].map(OsString::from).to_vec()
}

/// Joins arguments into a command line for a shell.
pub(crate) fn quote_argv(argv: &[OsString]) -> String {
    argv.iter().map(quoted_path).collect::<Vec<_>>().join(" ")
}

/// Starts the current executable as a supervisor, with a socket as its standard input and output.
fn spawn_supervisor(context: &Context) -> io::Result<(Child, UnixStream)> {
    let (connection, supervisor_end) = UnixStream::pair()?;

    let supervisor = Command::new(env::current_exe()?)
        .arg0("strongroom")
        .args(context.host.supervisor_arguments())
        // An outer exploration or recording must not affect the supervisor and its programs.
        .env_remove(TRACE_VARIABLE)
        .env_remove(own_clusters::VARIABLE)
        .stdin(OwnedFd::from(supervisor_end.try_clone()?))
        .stdout(OwnedFd::from(supervisor_end))
        // The supervisor can outlive this process. If it inherited standard error, a reader of that pipe
        // would have to wait until the supervisor has cleaned up.
        .stderr(Stdio::null())
        .spawn()?;

    context.cancellation.register(connection.try_clone()?);
    Ok((supervisor, connection))
}

/// Reads one response from a supervisor. The response is a `Result`, so it can carry the supervisor's error.
fn receive<T: DeserializeOwned>(connection: &mut BufReader<UnixStream>) -> Result<T, RunnerError> {
    let mut line = String::new();
    connection.read_line(&mut line).map_err(supervisor_error)?;
    // A line that doesn't parse is empty or incomplete, because the supervisor has exited.
    serde_json::from_str(&line).map_err(|_| supervisor_error(io::ErrorKind::UnexpectedEof.into()))?
}

fn free_port() -> io::Result<u16> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port())
}

fn supervisor_error(error: io::Error) -> RunnerError {
    RunnerError::rejected(format!(
        "the process that supervises the runs has failed: {error}; check that the machine has free memory, and try fewer --jobs"
    ))
}
