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
  strongroom run pytest               run tests with a temporary cluster
  strongroom explore -- ./run-tests   find HSM failures that break the tests
  strongroom up                       start a cluster that keeps its keys
  strongroom status                   show the clusters and their nodes
  strongroom key list                 list the keys
  strongroom down                     stop the daemon; the keys are kept
  strongroom key --help               show the commands for keys

Commands print text on a terminal, and one line of JSON in a pipe: {\"error_code\":0,\"data\":...}. When a
command fails, error_code is 1, data is the error message, and the exit code is 1.

Other users of this machine can see a password that you put on the command line. Pass - instead, and the
command reads the password from standard input.

Paths that start with docs/ refer to the manual in Strongroom's source code. Start with
docs/start/testing.md. If something doesn't work, see docs/guides/troubleshooting.md.";

/// A software HSM cluster for testing applications that use PKCS#11.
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
    /// The daemon is a background process that runs the clusters and stores their keys in its data directory.
    /// This command writes client.toml, which tells the PKCS#11 module how to reach them. It then prints what
    /// an application needs: the module's path, the slot, the token label and the PINs.
    ///
    /// You can run the command again to see the same information. An existing cluster keeps its users, keys,
    /// nodes and profile, except that a twin switches to the twin file that you pass with --profile.
    #[command(after_help = up::EXAMPLES)]
    Up(Up),
    /// Run a command, such as a test suite, with a temporary cluster
    ///
    /// Creates a cluster, runs COMMAND with environment variables that point to it, and deletes the cluster
    /// with all its keys when COMMAND exits.
    #[command(after_help = run::HELP)]
    Run(Run),
    /// Find bugs in a command by making its HSM calls fail
    ///
    /// Runs COMMAND once to record its PKCS#11 calls, and then many more times, each time with a different
    /// call failing. Each failure that COMMAND handles badly, for example by crashing or hanging, is reported
    /// as a finding.
    #[command(after_help = explore::HELP)]
    Explore(Box<Explore>),
    /// Record how an HSM behaves, so that a cluster can imitate it
    ///
    /// Checks which mechanisms a PKCS#11 token supports, which defaults it applies and which calls it
    /// rejects, and writes the results to a twin file. Pass that file to --profile to create a twin: a
    /// cluster that imitates the token.
    #[command(after_help = probe::HELP)]
    Probe(Probe),
    /// Stop the daemon, keeping its clusters and keys
    ///
    /// The clusters stay in the data directory, and `strongroom up` starts them again.
    Down(HomeOption),
    /// Show the daemon, its clusters, and any problems
    Status(Status),
    /// Print the path of the PKCS#11 module
    ModulePath,
    /// Run the daemon in the foreground
    ///
    /// Serves all clusters in the data directory until the process receives SIGTERM or SIGINT. The log goes
    /// to standard error, and STRONGROOM_LOG sets its level: error, warn, info, debug or trace.
    Serve(Serve),
    /// Create, list, change and delete users
    #[command(subcommand, after_help = user::HELP)]
    User(UserCommand),
    /// Create, list, change, share, wrap and delete keys
    #[command(subcommand, after_help = key::HELP)]
    Key(KeyCommand),
    /// Sign data and verify signatures
    #[command(subcommand, after_help = crypto::HELP)]
    Crypto(CryptoCommand),
    /// Manage operations that several users must approve (M of N)
    #[command(subcommand, after_help = quorum::HELP)]
    Quorum(QuorumCommand),
    /// Activate or delete a cluster, or manage its certificates
    #[command(subcommand, after_help = cluster::HELP)]
    Cluster(ClusterCommand),
    /// Set the node addresses and certificates that clients use
    ///
    /// Accepts the same options as CloudHSM's configure-pkcs11, configure-cli, configure-dyn, configure-jce,
    /// configure-ksp and configure-openssl-provider.
    #[command(after_help = configure::HELP)]
    Configure(Box<Configure>),
    /// Log in (for interactive mode)
    #[command(after_help = login::LOGIN_HELP)]
    Login(Login),
    /// Log out (for interactive mode)
    Logout(ClusterSelector),
    /// Start interactive mode, to run several commands with one login
    #[command(after_help = login::INTERACTIVE_HELP)]
    Interactive(Interactive),
    /// Leave interactive mode
    #[command(alias = "exit")]
    Quit,
    /// Print a tab completion script for a shell
    ///
    /// In bash, zsh and fish, Tab also completes the running daemon's clusters, nodes, backups, users and
    /// keys. Completion never logs in.
    #[command(after_help = completions::HELP)]
    Completions {
        #[command(flatten)]
        shell: Completions,
    },
    /// Write a man page for each command
    Manuals {
        /// Directory to write the pages to; it must exist
        #[arg(value_name = "DIR")]
        folder: PathBuf,
    },
    /// List, add and remove a cluster's nodes
    #[command(subcommand, after_help = node::NODE_HELP)]
    Node(NodeCommand),
    /// Create an invitation that lets another machine join
    #[command(after_help = machines::INVITE_HELP)]
    Invite(HomeOption),
    /// Accept an invitation, and serve the shared clusters here too
    #[command(after_help = machines::JOIN_HELP)]
    Join(Join),
    /// Move clusters between the data directory and etcd
    #[command(subcommand, after_help = machines::STORE_HELP)]
    Store(StoreCommand),
    /// Inject failures into calls and nodes, to test an application
    #[command(subcommand, after_help = fault::HELP)]
    Fault(FaultCommand),
    /// Record and analyze applications' PKCS#11 calls
    #[command(subcommand, after_help = trace::HELP)]
    Trace(TraceCommand),
    /// Start the web console, and print its address
    ///
    /// The console shows clusters, calls, keys and faults. Open the printed address in a browser. The console
    /// restarts with the daemon, at the same address, until you run `strongroom console --stop`.
    Console(Console),
    /// Show, verify and export the nodes' audit logs
    #[command(subcommand, after_help = audit::HELP)]
    Audit(AuditCommand),
    /// Create, verify and restore backups
    #[command(subcommand, after_help = backup::HELP)]
    Backup(BackupCommand),
    /// Rotate the keys that encrypt the stored data and the backups
    #[command(subcommand, after_help = root_keys::HELP)]
    RootKeys(RootKeysCommand),
    /// Confirm the system time after the clock has jumped
    #[command(subcommand, after_help = clock::HELP)]
    Clock(ClockCommand),
    /// Register or unregister the Windows key storage provider
    #[command(subcommand, after_help = ksp::HELP)]
    Ksp(KspCommand),
    /// Replace SoftHSM's library, to run tests written for SoftHSM
    #[command(subcommand, after_help = softhsm::HELP)]
    Softhsm(SoftHsmCommand),
    /// Set up /opt/cloudhsm, to run scripts written for CloudHSM
    #[command(subcommand, after_help = cloudhsm::HELP)]
    Cloudhsm(CloudHsmCommand),
    /// Import tokens from SoftHSM
    #[command(subcommand, after_help = import::HELP)]
    Import(ImportCommand),
}
