//! Adds the options `--home` and `--cluster` to the `strongroom` commands that messages suggest.
//!
//! `--home` selects a daemon by its data directory, and `--cluster` selects one of that daemon's clusters.
//! Without those options, a suggested command could act on a different cluster than the one that the message
//! is about.

use std::borrow::Cow;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use strongroom_os::terminal::quoted_path;

const COMMAND_PREFIX: &str = "strongroom ";

/// The subcommands that act on one cluster, which is the first cluster unless `--cluster` names another.
const CLUSTER_COMMANDS: [&str; 10] =
    ["audit", "cluster", "crypto", "fault", "interactive", "key", "node", "quorum", "trace", "user"];
/// The subcommands that act on a whole data directory. `invite` and `join` aren't listed, because messages
/// suggest running them on another machine, whose data directory is unknown.
const HOME_COMMANDS: [&str; 10] =
    ["backup", "clock", "console", "down", "import", "root-keys", "serve", "status", "store", "up"];
/// The exceptions among the [`CLUSTER_COMMANDS`], which act only on a file and need neither option.
const FILE_COMMANDS: [&str; 2] = ["quorum token-sign sign", "trace summary"];

/// The data directory and the cluster that a message is about, and that its suggested commands must act on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandTarget {
    /// The data directory, or `None` for the default data directory.
    pub home: Option<PathBuf>,
    /// Whether the variable `STRONGROOM_HOME` already selects `home`, which makes `--home` unnecessary.
    pub is_home_in_environment: bool,
    /// The name of the cluster, or `None` for the first cluster.
    pub cluster: Option<String>,
}

impl CommandTarget {
    /// Returns a target that always adds `--home`, for a user whose environment variables are unknown.
    pub fn of_home(home: &Path) -> Self {
        Self { home: Some(home.to_owned()), ..Self::default() }
    }

    /// Returns a target that selects the cluster `name`, and leaves the data directory unspecified.
    pub fn of_cluster(name: &str) -> Self {
        Self { cluster: Some(name.to_owned()), ..Self::default() }
    }

    /// Returns the full command line for `arguments`, such as `key list`, with the options that select this
    /// target. An option that `arguments` already has isn't added again.
    pub fn command(&self, arguments: &str) -> String {
        let mut line = format!("{COMMAND_PREFIX}{arguments}");

        let subcommand = arguments.split(' ').next().unwrap_or_default();
        let acts_on_cluster = CLUSTER_COMMANDS.contains(&subcommand);
        let acts_on_home = acts_on_cluster || HOME_COMMANDS.contains(&subcommand);
        let acts_on_file = FILE_COMMANDS.iter().any(|command| arguments.starts_with(command));
        if !acts_on_home || acts_on_file || has_option(arguments, "--help") {
            return line;
        }

        // A deletion always gets `--home`. The user may have set `STRONGROOM_HOME` for a single command only,
        // and the suggested deletion would then hit a cluster in another data directory.
        let needs_home = !self.is_home_in_environment || arguments.starts_with("cluster delete");
        if let Some(home) = &self.home
            && needs_home
            && !has_option(arguments, "--home")
        {
            let _ = write!(line, " --home {}", quoted_path(home));
        }

        // `--source-cluster-id` is another way to select the cluster.
        if let Some(cluster) = &self.cluster
            && acts_on_cluster
            && !has_option(arguments, "--cluster")
            && !has_option(arguments, "--source-cluster-id")
        {
            let _ = write!(line, " --cluster {}", quoted_path(cluster));
        }
        line
    }

    /// Applies [`Self::command`] to each `strongroom` command that appears between backticks in a message.
    ///
    /// The code that creates a message therefore doesn't need to know how the user has selected the target.
    pub fn complete<'a>(&self, message: &'a str) -> Cow<'a, str> {
        if !message.contains(COMMAND_PREFIX) {
            return message.into();
        }

        // Skip the first and the last part, which aren't enclosed in backticks and so can't be commands.
        let mut parts: Vec<Cow<'_, str>> = message.split('`').map(Cow::from).collect();
        let last = parts.len() - 1;
        for part in parts[..last].iter_mut().skip(1) {
            if let Some(arguments) = part.strip_prefix(COMMAND_PREFIX) {
                *part = self.command(arguments).into();
            }
        }
        parts.join("`").into()
    }
}

fn has_option(arguments: &str, option: &str) -> bool {
    arguments.split(' ').any(|argument| argument == option)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target() -> CommandTarget {
        CommandTarget { cluster: Some("pay".to_owned()), ..CommandTarget::of_home(Path::new("my home")) }
    }

    #[test]
    fn command_gets_only_the_options_that_select_its_target() {
        for (words, added) in [
            ("key list", " --home 'my home' --cluster pay"),
            ("backup create", " --home 'my home'"),
            ("node add --cluster other", " --home 'my home'"),
            ("key replicate --source-cluster-id old", " --home 'my home'"),
            ("down --home other", ""),
            ("key --help", ""),
            ("softhsm on", ""),
        ] {
            assert_eq!(target().command(words), format!("strongroom {words}{added}"));
        }
    }

    #[test]
    fn home_of_the_environment_is_named_only_for_a_deletion() {
        let target = CommandTarget { is_home_in_environment: true, ..target() };
        assert_eq!(target.command("status"), "strongroom status");
        assert_eq!(
            target.command("cluster delete"),
            "strongroom cluster delete --home 'my home' --cluster pay"
        );
    }

    #[test]
    fn message_changes_only_in_its_commands_and_only_once() {
        let completed =
            target().complete("strongroom up failed, with ` in `x`: run `strongroom down` or `strongroom up");
        assert_eq!(
            completed,
            "strongroom up failed, with ` in `x`: run `strongroom down --home 'my home'` or `strongroom up"
        );
        assert_eq!(target().complete(&completed), completed);
    }
}
