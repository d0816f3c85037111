//! A job does one run at a time. It has a supervisor, and a folder with a home directory and a working directory.

use std::collections::BTreeMap;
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
use serde_json::Value;
use strongroom_daemon_home::Home;
use strongroom_explore::Ended;
use strongroom_wire::token_gate::RUN_VARIABLE;

use super::supervisor::{Program, Request};
use super::workdir::Workdir;
use super::{Context, own_clusters, tree};
use crate::commands::softhsm::run_folder::{Options, RunFolder};
use crate::commands::{run, trace};
use crate::error::{CliError, ErrorCode};

/// A job.
#[derive(Debug)]
pub(super) struct Job {
    /// Its number, from 0.
    pub(super) number: usize,
    pub(super) folder: PathBuf,
    pub(super) home: Home,
    pub(super) workdir: Workdir,
    /// Where the daemons of SoftHSM tokens get the options of the present run.
    pub(super) tokens: Option<RunFolder>,
    /// The variables of the present run.
    environment: BTreeMap<&'static str, OsString>,
    supervisor: Child,
    connection: BufReader<UnixStream>,
}

impl Job {
    /// Starts the supervisor.
    pub(super) fn start(context: &Context, number: usize) -> Result<Self, CliError> {
        let start = || -> io::Result<_> {
            let (ours, theirs) = UnixStream::pair()?;
            let mut command = Command::new(env::current_exe()?);
            command
                .args(["run", "--supervise"])
                .env_remove(trace::VARIABLE)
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
            tokens: None,
            environment: BTreeMap::new(),
            supervisor,
            connection,
        })
    }

    /// Sends a request to the supervisor, and waits for the answer.
    pub(super) fn ask<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, CliError> {
        let line = serde_json::to_string(request).expect("requests have texts and numbers") + "\n";
        self.connection.get_mut().write_all(line.as_bytes()).map_err(lost)?;
        receive(&mut self.connection)
    }

    /// Returns the folder in which the programs run.
    pub(super) fn directory<'a>(&'a self, context: &'a Context) -> &'a Path {
        if context.arguments.in_place { &context.directory } else { &self.workdir.path }
    }

    /// Returns the programs' folder for temporary files.
    pub(super) fn temporary(&self) -> PathBuf {
        self.folder.join("tmp")
    }

    /// Sets the variables for the programs of a run, whose cluster `up` has described.
    pub(super) fn set_environment(&mut self, context: &Context, described: &Value) -> Result<(), CliError> {
        let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
        let port = port
            .map_err(|error| {
                CliError::new(ErrorCode::Explore, format!("the loopback interface has no free port: {error}"))
            })?
            .port();
        let mut variables = run::environment(&self.home, described)?;
        if context.arguments.openssl {
            variables.extend(run::openssl::environment(&self.folder, described)?);
        }
        if context.arguments.jce {
            variables.extend(run::implicit_login(described));
        }
        // All attempts of a call meet its fault, so more of them would only add the SDK's pauses.
        if context.arguments.aws && env::var_os("AWS_MAX_ATTEMPTS").is_none() {
            variables.insert("AWS_MAX_ATTEMPTS", "2".to_owned());
        }
        let variables = variables.into_iter().map(|(name, value)| (name, value.into()));
        let options = Options::of(&context.arguments.new, &self.home, !context.arguments.client.is_empty());
        let tokens = self.tokens.insert(RunFolder::create(&self.home, &options)?);
        let own = [
            (RUN_VARIABLE, tokens.0.clone().into()),
            ("STRONGROOM_PORT", port.to_string().into()),
            ("TMPDIR", self.temporary().into()),
            ("PWD", self.directory(context).into()),
            ("PATH", context.path.clone()),
        ];
        self.environment = variables.chain(own).collect();
        Ok(())
    }

    /// Describes a program of the present run, without a recording.
    pub(super) fn program(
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
    pub(super) fn run(&mut self, program: Program) -> Result<Ended, CliError> {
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
pub(super) fn shell(line: &str) -> Vec<OsString> {
    ["/bin/sh", "-ec", line].map(OsString::from).to_vec()
}

fn receive<T: DeserializeOwned>(connection: &mut BufReader<UnixStream>) -> Result<T, CliError> {
    let mut line = String::new();
    connection.read_line(&mut line).map_err(lost)?;
    let answer: Result<T, String> =
        serde_json::from_str(&line).map_err(|_| lost(io::ErrorKind::UnexpectedEof.into()))?;
    answer.map_err(CliError::printed)
}

fn lost(error: io::Error) -> CliError {
    let message = format!(
        "the process that supervises the runs has failed: {error}; check that the machine has free memory, and try fewer --jobs"
    );
    CliError::new(ErrorCode::Explore, message)
}
