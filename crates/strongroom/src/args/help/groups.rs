//! Defines the headings under which the help lists commands and options, and their order.

use clap::{Arg, Command};

/// A heading, and the names of the commands or options under it, separated by spaces.
type Group = (&'static str, &'static str);

/// The groups of commands in `strongroom --help`.
pub(super) const COMMANDS: [Group; 6] = [
    ("Daemon and clusters", "up status module-path console down serve node cluster"),
    ("Testing applications", "run explore fault trace probe softhsm cloudhsm"),
    ("Users and keys", "user key crypto quorum interactive login logout quit"),
    ("Administration", "backup root-keys clock audit configure ksp import"),
    ("Several machines", "invite join store"),
    ("Help", "completions manuals help"),
];

/// The heading of the options that belong to no group.
pub(super) const DEFAULT_HEADING: &str = "Options";
/// The heading of the options that nearly every command has.
pub(super) const COMMON_HEADING: &str = "Common options";

/// The groups that come last in every help, because many commands have these options, but users rarely need
/// them.
const TRAILING_GROUPS: [Group; 2] =
    [("Login", "login-username login-role"), (COMMON_HEADING, "cluster json human home")];

// The option groups of particular commands. `option_groups` maps the commands to them.

const NEW_CLUSTER: &[Group] = &[
    ("Cluster", "cluster token-label seed nodes profile weak-defaults"),
    ("Users", "crypto-user officer officer-password quorum password-reset uninitialized own-ca"),
    ("With --profile cloudhsm", "hsm-type mode quirk"),
    ("Access for applications", "listen aws aws-https aws-env-credentials kms-seed openssl jce client"),
    ("Faults and monitoring", "faults remote-faults daemon-wide-faults capacity console metrics"),
    ("Daemon", "foreground insecure-fast-password-hashes secure-password-hashes"),
    ("Several machines", "store store-ca store-cert store-key"),
];

const EXPLORE: &[Group] = &[
    ("Setup and checks", "setup check expect"),
    ("Calls and failures to try", "calls failures thorough shard list"),
    ("Earlier findings", "replay under shell failed"),
    ("Runs", "budget jobs timeout in-place test"),
    ("Results", "results known out html junit"),
];

const CONFIGURE: &[Group] = &[
    ("File", "config"),
    ("Cluster", "address cluster-id endpoint region"),
    (
        "Certificates",
        "hsm-ca-cert server-client-cert-file server-client-key-file client-cert-hsm-tls-file client-key-hsm-tls-file",
    ),
    ("Node failures", "default-retry-mode disable-key-availability-check enable-key-availability-check"),
    ("Logging", "log-level log-type log-file log-rotation"),
    (
        "Keys and secrets",
        "enable-clear-key-extraction-in-software disable-clear-key-extraction-in-software \
         enable-ecdh-without-kdf disable-ecdh-without-kdf enable-certificate-storage disable-certificate-storage",
    ),
];

const UNWRAP: &[Group] = &[
    ("Wrapped key", "data data-path"),
    ("Unwrapping", "filter initial-vector tag-length-bits aad hash-function mgf approval"),
];

const NEW_KEY: &[Group] = &[
    (
        "New key",
        "label public-label private-label key-type-class key-length-bytes curve mldsa-algorithm modulus-size-bits \
         public-exponent attributes public-attributes private-attributes session",
    ),
    (
        "Sharing and quorum",
        "share-crypto-users manage-key-quorum-value use-key-quorum-value manage-private-key-quorum-value \
         use-private-key-quorum-value",
    ),
];

/// Returns the option groups for a command such as `key unwrap aes-gcm`. A group can list options that the
/// command doesn't have.
fn option_groups(path: &str) -> Vec<Group> {
    match path.split(' ').collect::<Vec<_>>()[..] {
        ["up" | "run"] => NEW_CLUSTER.to_vec(),
        ["explore"] => [EXPLORE, NEW_CLUSTER].concat(),
        ["configure"] | ["configure", "add-cluster"] => CONFIGURE.to_vec(),
        ["key", "unwrap", _] => [UNWRAP, NEW_KEY].concat(),
        ["key", "generate-symmetric" | "generate-asymmetric-pair", _] => NEW_KEY.to_vec(),
        ["import", "softhsm"] => {
            vec![("Tokens", "config tokendir token pin so-pin"), ("New clusters", "cluster nodes")]
        }
        _ => Vec::new(),
    }
}

/// Returns the global options that have no effect on a command, and that its help therefore hides.
fn irrelevant_options(path: &str) -> &'static [&'static str] {
    match path {
        "run" | "softhsm with" | "completions" | "manuals" | "module-path" | "quit" => {
            &["json", "human", "home"]
        }
        "serve" | "trace record" => &["json", "human"],
        "explore"
        | "configure"
        | "configure add-cluster"
        | "configure remove-cluster"
        | "cloudhsm"
        | "cloudhsm on"
        | "cloudhsm off"
        | "ksp"
        | "ksp register"
        | "ksp unregister"
        | "softhsm"
        | "softhsm on"
        | "softhsm off"
        | "softhsm status"
        | "trace summary"
        | "probe"
        | "probe compare" => &["home"],
        _ => &[],
    }
}

/// Sets the heading and the order of each option of the command at `path`. The `global_options` are added to
/// the command first, so that they can be arranged too.
pub(super) fn arrange(mut command: Command, path: &str, global_options: &[Arg]) -> Command {
    for option in global_options {
        if command.get_arguments().all(|own| own.get_id() != option.get_id()) {
            command = command.arg(option);
        }
    }

    let groups = option_groups(path).into_iter().chain(TRAILING_GROUPS);
    let names = groups.flat_map(|(heading, names)| names.split(' ').map(move |name| (heading, name)));
    for (order, (heading, name)) in names.enumerate() {
        // An option that several groups list stays in the first one.
        let ungrouped = command
            .get_arguments()
            .find(|option| option.get_long() == Some(name) && option.get_help_heading().is_none());
        let Some(id) = ungrouped.map(|option| option.get_id().clone()) else { continue };

        // `mut_arg` moves the option to the end of clap's list, so the headings end up in the order of the
        // groups.
        command = command.mut_arg(id, |option| {
            option.help_heading(heading).display_order(order).hide(irrelevant_options(path).contains(&name))
        });
    }
    command
}
