//! Builds the commands that messages suggest. Without `--home` and `--cluster`, such a command could act on
//! another cluster than the one that the message is about.

use std::borrow::Cow;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use strongroom_os::terminal::quoted_path;

const PROGRAM: &str = "strongroom ";

/// The commands that act on the first cluster unless `--cluster` names another.
const OF_CLUSTER: [&str; 10] =
    ["audit", "cluster", "crypto", "fault", "interactive", "key", "node", "quorum", "trace", "user"];
/// The other commands that act on a home directory. `invite` and `join` are missing, because messages suggest
/// them for another machine.
const OF_HOME: [&str; 10] =
    ["backup", "clock", "console", "down", "import", "root-keys", "serve", "status", "store", "up"];
/// The subcommands of those that act on a file only.
const OF_FILE: [&str; 2] = ["quorum token-sign sign", "trace summary"];

/// The home directory and the cluster that a message is about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandTarget {
    /// The home directory, unless it's the default one.
    pub home: Option<PathBuf>,
    /// Whether `STRONGROOM_HOME` names `home`, so that commands need no option for it.
    pub is_home_in_environment: bool,
    /// The cluster, unless it's the first one.
    pub cluster: Option<String>,
}

impl CommandTarget {
    /// Returns the target of a message about a home directory, for a reader whose environment is unknown.
    pub fn of_home(home: &Path) -> Self {
        Self { home: Some(home.to_owned()), ..Self::default() }
    }

    /// Returns the target of a message about a cluster.
    pub fn of_cluster(name: &str) -> Self {
        Self { cluster: Some(name.to_owned()), ..Self::default() }
    }

    /// Returns the command line for `words`, such as `key list`, with the options that select the target.
    pub fn command(&self, words: &str) -> String {
        let mut line = format!("{PROGRAM}{words}");
        let has_option = |option: &str| words.split(' ').any(|word| word == option);
        let name = words.split(' ').next().unwrap_or_default();
        let has_target = (OF_CLUSTER.contains(&name) || OF_HOME.contains(&name))
            && !OF_FILE.iter().any(|command| words.starts_with(command));
        if has_option("--help") || !has_target {
            return line;
        }

        // The variable may have been set for one command only. A deletion must not depend on that.
        let needs_home = !self.is_home_in_environment || words.starts_with("cluster delete");
        if let Some(home) = &self.home
            && needs_home
            && !has_option("--home")
        {
            let _ = write!(line, " --home {}", quoted_path(home));
        }

        if let Some(cluster) = &self.cluster
            && OF_CLUSTER.contains(&name)
            && !has_option("--cluster")
            && !has_option("--source-cluster-id")
        {
            let _ = write!(line, " --cluster {}", quoted_path(cluster));
        }
        line
    }

    /// Passes each command that a message has between backticks through [`Self::command`]. So the code that
    /// writes a message needn't know how its reader has selected the target.
    pub fn complete<'a>(&self, message: &'a str) -> Cow<'a, str> {
        if !message.contains(PROGRAM) {
            return message.into();
        }

        let mut parts: Vec<Cow<'_, str>> = message.split('`').map(Cow::from).collect();
        let last = parts.len() - 1;
        for part in parts[..last].iter_mut().skip(1) {
            if let Some(words) = part.strip_prefix(PROGRAM) {
                *part = self.command(words).into();
            }
        }
        parts.join("`").into()
    }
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
