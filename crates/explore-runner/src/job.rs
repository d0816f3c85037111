//! A job does one run at a time. It has a supervisor, and a folder with a home directory and a working directory.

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

use crate::error::RunnerError;
use crate::supervisor::{Program, Request};
use crate::workspace::tree;
use crate::workspace::workdir::Workdir;
use crate::{Context, Environment, TRACE_VARIABLE, own_clusters};

/// A job.
#[derive(Debug)]
pub(crate) struct Job {
    /// Its number, from 0.
    pub(crate) number: usize,
    pub(crate) folder: PathBuf,
    pub(crate) home: Home,
    pub(crate) workdir: Workdir,
    /// The free port of the present run.
    pub(crate) port: u16,
    /// The variables of the present run.
    pub(crate) environment: Environment,
    supervisor: Child,
    connection: BufReader<UnixStream>,
}

impl Job {
    /// Starts the supervisor.
    pub(crate) fn start(context: &Context, number: usize) -> Result<Self, RunnerError> {
        let start = || -> io::Result<_> {
            let (ours, theirs) = UnixStream::pair()?;
            let mut command = Command::new(env::current_exe()?);
            command
                .args(context.host.supervisor_arguments())
                .env_remove(TRACE_VARIABLE)
                .env_remove(own_clusters::VARIABLE);
            command.stdin(OwnedFd::from(theirs.try_clone()?)).stdout(OwnedFd::from(theirs));
            // A reader of our standard error must not wait for a supervisor that cleans up.
            let supervisor = command.arg0("strongroom").stderr(Stdio::null()).spawn()?;
            context.stop.add(ours.try_clone()?);
            Ok((supervisor, BufReader::new(ours)))
        };
        let (supervisor, mut connection) = start().map_err(lost)?;
        let folder = PathBuf::from(receive::<OsString>(&mut connection)?);
        let (home, workdir) = (Home::new(folder.join("home")), Workdir::new(&folder));
        Ok(Self {
            number,
            folder,
            home,
            workdir,
            port: 0,
            environment: Environment::new(),
            supervisor,
            connection,
        })
    }

    /// Sends a request to the supervisor, and waits for the answer.
    pub(crate) fn ask<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, RunnerError> {
        let line = serde_json::to_string(request).expect("requests have texts and numbers") + "\n";
        self.connection.get_mut().write_all(line.as_bytes()).map_err(lost)?;
        receive(&mut self.connection)
    }

    /// Returns the folder in which the programs run.
    pub(crate) fn directory<'a>(&'a self, context: &'a Context) -> &'a Path {
        if context.options.in_place { &context.options.directory } else { &self.workdir.path }
    }

    /// Returns the programs' folder for temporary files.
    pub(crate) fn temporary(&self) -> PathBuf {
        self.folder.join("tmp")
    }

    /// Sets the variables for the programs of a run: those of its cluster, and our own.
    pub(crate) fn set_environment(
        &mut self,
        context: &Context,
        mut variables: Environment,
    ) -> Result<(), RunnerError> {
        let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
        self.port = port
            .map_err(|error| {
                RunnerError::refused(format!("the loopback interface has no free port: {error}"))
            })?
            .port();
        // All attempts of a call meet its fault, so more of them would only add the SDK's pauses.
        if context.options.aws && env::var_os("AWS_MAX_ATTEMPTS").is_none() {
            variables.insert("AWS_MAX_ATTEMPTS", "2".into());
        }
        let own = [
            ("STRONGROOM_PORT", self.port.to_string().into()),
            ("TMPDIR", self.temporary().into()),
            ("PWD", self.directory(context).into()),
        ];
        self.environment = variables.into_iter().chain(own).collect();
        Ok(())
    }

    /// Describes a program of the present run, without a recording.
    pub(crate) fn program(
        &self,
        context: &Context,
        words: &[OsString],
        time_limit: Duration,
        files: u64,
    ) -> Program {
        Program {
            words: words.to_vec(),
            directory: self.directory(context).into(),
            environment: self.environment.iter().map(|(name, value)| (name.into(), value.clone())).collect(),
            time_limit,
            recording: None,
            files,
        }
    }

    /// Runs a program.
    pub(crate) fn run(&mut self, program: Program) -> Result<ProgramResult, RunnerError> {
        self.ask(&Request::Run(program))
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        // The supervisor cleans up. If it was killed, or this process has written to the folder since, something is left.
        let _ = self.connection.get_ref().shutdown(Shutdown::Both);
        let _ = self.supervisor.wait();
        let _ = tree::remove(&self.folder);
    }
}

/// Returns the words that run a line in a shell.
pub(crate) fn shell(line: &str) -> Vec<OsString> {
    ["/bin/sh", "-ec", line].map(OsString::from).to_vec()
}

fn receive<T: DeserializeOwned>(connection: &mut BufReader<UnixStream>) -> Result<T, RunnerError> {
    let mut line = String::new();
    connection.read_line(&mut line).map_err(lost)?;
    serde_json::from_str(&line).map_err(|_| lost(io::ErrorKind::UnexpectedEof.into()))?
}

fn lost(error: io::Error) -> RunnerError {
    let message = format!(
        "the process that supervises the runs has failed: {error}; check that the machine has free memory, and try fewer --jobs"
    );
    RunnerError::refused(message)
}
