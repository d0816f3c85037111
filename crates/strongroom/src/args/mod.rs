//! Defines the command line with clap, and parses it. Each group of commands has a file with its arguments.
//!
//! The doc comments on clap's types, variants and fields are the help text that users see.

mod access;
mod audit;
mod backup;
mod clock;
mod cloudhsm;
mod cluster;
mod completions;
mod configure;
mod crypto;
mod daemon;
mod examples;
mod explore;
mod fast_path;
mod fault;
mod guess;
mod help;
mod import;
mod key;
mod key_generate;
mod key_type_class;
mod key_wrap;
mod ksp;
mod login;
mod machines;
mod names;
mod new_cluster;
mod node;
mod output_format;
mod probe;
mod quorum;
mod quorum_value;
mod root_keys;
mod run;
mod softhsm;
mod trace;
mod up;
mod user;
mod value_parsers;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};

pub(crate) use access::{Access, ApprovalOption, ClusterSelector, HomeOption};
pub(crate) use audit::{AuditCommand, Format as AuditFormat, Logs as AuditLogs};
pub(crate) use backup::{BackupCommand, BackupSelector, Restore};
pub(crate) use clock::ClockCommand;
pub(crate) use cloudhsm::CloudHsmCommand;
pub(crate) use cluster::{ClusterCommand, Initialize, MtlsCommand};
pub(crate) use completions::Completions;
pub(crate) use configure::{Configure, ConfigureCommand, Settings};
pub(crate) use crypto::{
    CryptoCommand, DataOption, DataType, Message, Pss, Sign, SignCommand, SignWhole, SignatureOption, Verify,
    VerifyCommand, VerifyWhole, WholeMessage,
};
pub(crate) use daemon::{Serve, Status};
pub(crate) use explore::{Choice, Expect, Explore};
pub(crate) use fault::{FaultCommand, NodeFault};
pub(crate) use help::{for_manuals, with_groups, with_help_or_tip};
pub(crate) use import::{ImportCommand, ImportSoftHsm, PinArg};
pub(crate) use key::{Encoding, KeyCommand, OneKey, Share};
pub(crate) use key_generate::{
    Import, ImportFile, KeyAclArgs, NewKeyArgs, Pair, PairCommand, Symmetric, SymmetricCommand,
};
pub(crate) use key_type_class::KeyTypeClass;
pub(crate) use key_wrap::{Gcm, Oaep, Unwrap, UnwrapCommand, Wrap, WrapCommand};
pub(crate) use ksp::KspCommand;
pub(crate) use login::{Interactive, Login, SecondFactor};
pub(crate) use machines::{AcceptStore, Join, MoveStore, StoreCertificates, StoreCommand};
pub(crate) use names::{HashName, MgfName};
pub(crate) use new_cluster::{NewCluster, NewUser, ProfileArg};
pub(crate) use node::{ClusterArgs, NodeArgs, NodeCommand};
pub(crate) use output_format::{FormatOptions, OutputFormat};
pub(crate) use probe::{Probe, ProbeCommand};
pub(crate) use quorum::{Approve, Purpose, QuorumCommand, Scope, SignToken, TokenSignCommand};
pub(crate) use root_keys::RootKeysCommand;
pub(crate) use run::Run;
pub(crate) use softhsm::{SoftHsmCommand, SoftHsmLibrary};
pub(crate) use trace::{Console, TraceCommand};
pub(crate) use up::{METRICS_ADDRESS, Up};
pub(crate) use user::{
    ChangeMfa, ChangeQuorum, ChangeQuorumTokenSign, ReplicationClusters, ResetPassword, User, UserCommand,
    UserWithPassword,
};
use value_parsers::parse;

use crate::output::suggestions;

const EXAMPLES: &str = "\
Examples:
  strongroom up                       create a cluster of two nodes
  strongroom status                   show the clusters and their nodes
  strongroom key list                 list the keys
  strongroom run pytest               run tests with a temporary cluster
  strongroom explore -- ./run-tests   find the failures that they don't survive
  strongroom down                     stop the daemon; the keys are kept
  strongroom key --help               show the commands for keys

On a terminal, commands print text. In a pipe they print one line of JSON: {\"error_code\":0,\"data\":...}. If a command
fails, error_code is 1, data is the message, and the exit code is 1.

Other users of the machine can see a password on the command line: write - to have the command read it from standard input.

Helps and messages cite the manual, which is the directory docs/ of Strongroom's source code.";

/// A software HSM cluster that speaks PKCS#11.
#[derive(Debug, Parser)]
#[command(name = "strongroom", version, after_help = EXAMPLES, arg_required_else_help = true)]
pub(crate) struct Arguments {
    // Commands declare `--home` themselves. Declaring it here too allows it before the name of the command.
    #[command(flatten)]
    _home: HomeOption,
    #[command(flatten)]
    _format: FormatOptions,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Returns clap's definition of the command line, without the help layout from [`help`].
pub(crate) fn command() -> clap::Command {
    Arguments::command()
}

/// Parses a command line that starts with the program's name. The output format is returned even for an
/// invalid command line, so that the caller can print the error in that format.
pub(crate) fn parse_command_line(arguments: &[OsString]) -> (OutputFormat, Result<Command, clap::Error>) {
    match try_parse(arguments) {
        Ok((format, command)) => (format, Ok(command)),
        Err(error) => (OutputFormat::from_raw_arguments(arguments.iter()), Err(error)),
    }
}

fn try_parse(arguments: &[OsString]) -> Result<(OutputFormat, Command), clap::Error> {
    let matches = match fast_path::matches(arguments) {
        Some(matches) => matches,
        None => command().try_get_matches_from(arguments).map_err(|error| {
            let redacted = new_cluster::without_password(error);
            with_help_or_tip(redacted, command, arguments)
        })?,
    };

    run::reject_home_option(&matches)?;
    from_matches(&matches)
}

/// Returns the output format and the command from a line that clap has accepted.
///
/// As a side effect, this records the line's data directory and cluster for the commands that later messages
/// suggest.
pub(crate) fn from_matches(matches: &ArgMatches) -> Result<(OutputFormat, Command), clap::Error> {
    suggestions::set_target(matches);

    let mut command = Command::from_arg_matches(matches)?;
    audit::clear_default_format(&mut command, matches);
    Ok((OutputFormat::from_matches(matches)?, command))
}

/// Returns the subcommands on a command line that may be invalid: `user create` for `user create --rloe x`.
pub(crate) fn subcommand_path<'w>(
    mut command: &clap::Command,
    words: impl Iterator<Item = &'w str>,
) -> String {
    let mut names = Vec::new();
    for word in words {
        if let Some(subcommand) = command.find_subcommand(word) {
            names.push(subcommand.get_name());
            command = subcommand;
        }
    }
    names.join(" ")
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Start the daemon, create a cluster, and print how to use it
    ///
    /// Writes client.toml for the module, and prints the module's path, slot, token label, PINs and sockets. Running it
    /// again prints the same, and changes nothing but a twin's file.
    #[command(after_help = up::EXAMPLES)]
    Up(Up),
    /// Run a command, such as a test suite, with a temporary cluster
    #[command(after_help = run::HELP)]
    Run(Run),
    /// Find out how a command fails when its HSM fails
    ///
    /// Records the command's PKCS#11 calls. Then it runs the command again and again, each time with one call failing, and
    /// reports what the command doesn't survive.
    #[command(after_help = explore::HELP)]
    Explore(Box<Explore>),
    /// Probe any HSM, to create a twin of it
    ///
    /// Writes what a PKCS#11 token offers, defaults and refuses to a file. With that file as --profile, a cluster behaves like
    /// the token.
    #[command(after_help = probe::HELP)]
    Probe(Probe),
    /// Stop the daemon; its data directory keeps clusters and keys
    Down(HomeOption),
    /// Show the daemon and its clusters
    Status(Status),
    /// Print the path of the PKCS#11 module
    ModulePath,
    /// Run the daemon in the foreground
    ///
    /// Serves all clusters of the data directory until it gets SIGTERM or SIGINT. It logs to standard error;
    /// STRONGROOM_LOG sets the level: error, warn, info, debug or trace.
    Serve(Serve),
    /// Manage users
    #[command(subcommand, after_help = user::HELP)]
    User(UserCommand),
    /// Create, list, change, share, wrap and delete keys
    #[command(subcommand, after_help = key::HELP)]
    Key(KeyCommand),
    /// Sign data and verify signatures
    #[command(subcommand, after_help = crypto::HELP)]
    Crypto(CryptoCommand),
    /// Manage quorum approvals (M of N)
    #[command(subcommand, after_help = quorum::HELP)]
    Quorum(QuorumCommand),
    /// Activate or delete a cluster; manage its certificates
    #[command(subcommand, after_help = cluster::HELP)]
    Cluster(ClusterCommand),
    /// Write the client configuration: addresses and certificates
    ///
    /// Accepts the options of CloudHSM's configure-pkcs11, configure-cli, configure-dyn, configure-jce,
    /// configure-ksp and configure-openssl-provider.
    #[command(after_help = configure::HELP)]
    Configure(Box<Configure>),
    /// Log in, for the next commands of interactive mode
    #[command(after_help = login::LOGIN_HELP)]
    Login(Login),
    /// Log out, in interactive mode
    Logout(ClusterSelector),
    /// Run several commands with one login
    #[command(after_help = login::INTERACTIVE_HELP)]
    Interactive(Interactive),
    /// End interactive mode
    #[command(alias = "exit")]
    Quit,
    /// Print a script that completes these commands in a shell
    ///
    /// In bash, zsh and fish, Tab also offers the clusters, nodes, backups, users and keys of the running daemon. It never logs in.
    #[command(after_help = completions::HELP)]
    Completions {
        #[command(flatten)]
        shell: Completions,
    },
    /// Write a manual page for each command
    Manuals {
        /// Existing directory for the pages
        #[arg(value_name = "FOLDER")]
        folder: PathBuf,
    },
    /// List, add and remove the nodes of a cluster
    #[command(subcommand, after_help = node::NODE_HELP)]
    Node(NodeCommand),
    /// Create an invitation for another machine to join
    #[command(after_help = machines::INVITE_HELP)]
    Invite(HomeOption),
    /// Serve the clusters of other machines here, too
    #[command(after_help = machines::JOIN_HELP)]
    Join(Join),
    /// Move clusters between the data directory and etcd
    #[command(subcommand, after_help = machines::STORE_HELP)]
    Store(StoreCommand),
    /// Make calls and nodes fail, to test applications
    #[command(subcommand, after_help = fault::HELP)]
    Fault(FaultCommand),
    /// Record and analyze the PKCS#11 calls of applications
    #[command(subcommand, after_help = trace::HELP)]
    Trace(TraceCommand),
    /// Start the console, and print its address for a browser
    ///
    /// The console shows clusters, calls, keys and faults. The command opens no browser. The console starts again with the daemon, at the
    /// same address, until `strongroom console --stop`.
    Console(Console),
    /// Show, check and export the audit logs of nodes
    #[command(subcommand, after_help = audit::HELP)]
    Audit(AuditCommand),
    /// Create, check and restore backups
    #[command(subcommand, after_help = backup::HELP)]
    Backup(BackupCommand),
    /// Rotate the keys that protect the data and the backups
    #[command(subcommand, after_help = root_keys::HELP)]
    RootKeys(RootKeysCommand),
    /// Confirm the time after a clock jump
    #[command(subcommand, after_help = clock::HELP)]
    Clock(ClockCommand),
    /// Register the key storage provider, on Windows
    #[command(subcommand, after_help = ksp::HELP)]
    Ksp(KspCommand),
    /// Take SoftHSM's place, for tests that were written for it
    #[command(subcommand, after_help = softhsm::HELP)]
    Softhsm(SoftHsmCommand),
    /// Provide /opt/cloudhsm, for scripts written for CloudHSM
    #[command(subcommand, after_help = cloudhsm::HELP)]
    Cloudhsm(CloudHsmCommand),
    /// Import the tokens of other software
    #[command(subcommand, after_help = import::HELP)]
    Import(ImportCommand),
}
