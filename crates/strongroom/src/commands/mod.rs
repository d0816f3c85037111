//! The implementations of the commands, with a module for each command or group of commands.
//!
//! [`run()`] dispatches a parsed command line. A command returns its result as an [`Output`], which the
//! caller prints.

mod audit;
mod backup;
mod certificates;
mod clock;
mod cloudhsm;
mod cluster;
mod completions;
mod configure;
mod console;
mod crypto;
mod down;
#[cfg_attr(not(target_os = "linux"), path = "explore/without_linux.rs")]
mod explore;
mod fault;
mod import;
mod interactive;
mod key;
mod ksp;
mod login;
mod machines;
mod manuals;
mod mtls;
mod node;
mod probe;
mod quorum;
mod root_keys;
mod run;
mod second_factor;
mod serve;
mod sign_token;
mod softhsm;
mod status;
mod trace;
mod up;
mod user;

use strongroom_daemon_home::Home;

pub(crate) use configure::Tool;
pub(crate) use probe::CHILD_ARGUMENT as PROBE_CHILD;

use crate::args::{Command, HomeOption};
use crate::error::CliError;
use crate::output::{Output, Printer};
use crate::session::SessionManager;
use crate::system::{libraries, privileges};

/// Runs a command.
///
/// `printer` is passed only to the commands that print while they run, or whose work depends on the output
/// format.
pub(crate) fn run(sessions: &SessionManager, command: Command, printer: Printer) -> Result<Output, CliError> {
    match command {
        Command::Up(arguments) => up::run(&arguments, printer),
        // `explore` starts the supervisor of each of its workers with the hidden option `run --supervise`.
        Command::Run(arguments) if arguments.supervise => {
            explore::supervise();
            Ok(Output::Nothing)
        }
        Command::Explore(arguments) => Ok(explore::run(*arguments, printer)),
        Command::Run(arguments) => Ok(run::run(&arguments, printer)),
        Command::Probe(arguments) => probe::run(&arguments),
        Command::Down(option) => down::run(&option),
        Command::Status(arguments) => status::run(&arguments, printer),
        Command::ModulePath => Ok(Output::Text(format!("{}\n", libraries::find_module()?.display()))),
        Command::Serve(arguments) => serve::run(arguments),
        Command::User(command) => user::run(sessions, &command),
        Command::Key(command) => key::run(sessions, &command, printer),
        Command::Crypto(command) => crypto::run(sessions, &command),
        Command::Quorum(command) => quorum::run(sessions, &command),
        Command::Cluster(command) => cluster::run(sessions, &command),
        Command::Configure(arguments) => configure::run(&arguments),
        Command::Login(arguments) => login::login(sessions, &arguments),
        Command::Logout(selector) => login::logout(sessions, &selector),
        Command::Interactive(arguments) => interactive::run(&arguments, printer),
        Command::Quit => Ok(Output::Nothing),
        Command::Completions { shell } => Ok(completions::run(shell)),
        Command::Manuals { folder } => manuals::run(&folder),
        Command::Node(command) => node::run(&command),
        Command::Invite(option) => machines::invite(&option),
        Command::Join(arguments) => machines::join(&arguments),
        Command::Store(command) => machines::store(&command),
        Command::Fault(command) => fault::run(&command),
        Command::Trace(command) => trace::run(&command, printer),
        Command::Console(arguments) => console::run(&arguments),
        Command::Audit(command) => audit::run(&command, printer),
        Command::Backup(command) => backup::run(&command, printer),
        Command::RootKeys(command) => root_keys::run(&command),
        Command::Clock(command) => clock::run(&command),
        Command::Ksp(command) => ksp::run(&command),
        Command::Softhsm(command) => softhsm::run(&command),
        Command::Cloudhsm(command) => cloudhsm::run(&command),
        Command::Import(command) => import::run(&command),
    }
}

/// Returns the data directory that `--home` or the environment selects. If root runs the command, the process
/// continues with the privileges of the directory's owner.
fn enter_home(option: &HomeOption) -> Result<Home, CliError> {
    privileges::enter(option.path())
}
