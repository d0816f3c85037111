//! The options that many commands share, to select a data directory, a cluster and the user to log in as.

use std::path::PathBuf;

use clap::Args;
use strongroom_daemon_home::Home;
use strongroom_model::{Role, UserName};

use super::parse;
use crate::config::lookup;

/// Expands to the paragraph about logins that ends several help texts. It's a macro because `concat!` accepts
/// only literals.
macro_rules! login_help {
    () => {
        "\
By default, commands log in as a user that `strongroom up` created: the first crypto user for `key` and
`crypto`, and the officer for other commands. To choose another user, pass --login-username and
--login-role, or set STRONGROOM_PIN (user:password) and STRONGROOM_ROLE. CLOUDHSM_PIN and CLOUDHSM_ROLE work
too. The options take precedence over the variables. If no variable provides the password, the command reads
it from secrets.json in the data directory, or prompts for it."
    };
}
pub(super) use login_help;

/// The option for the daemon's data directory.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct HomeOption {
    /// The daemon's data directory; `strongroom status` prints the default
    #[arg(long, global = true, value_name = "DIR", env = "STRONGROOM_HOME")]
    pub(crate) home: Option<PathBuf>,
}

impl HomeOption {
    /// Returns the absolute path of the data directory for the commands that control the daemon. Without the
    /// option, that is the directory of the `client.toml` that the environment selects.
    pub(crate) fn path(&self) -> PathBuf {
        let file = lookup::for_daemon(self).path;
        Home::of_file(&file).path().to_owned()
    }
}

/// The options that select a cluster.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ClusterSelector {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Cluster to use [default: the first in client.toml]
    #[arg(long, visible_alias = "cluster-id", global = true, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
}

/// The options that select a cluster and a user.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Access {
    #[command(flatten)]
    pub(crate) selector: ClusterSelector,
    /// User to log in as
    #[arg(long, value_name = "NAME", value_parser = parse::<UserName>)]
    pub(crate) login_username: Option<UserName>,
    /// Role to log in with: admin (an officer) or crypto-user
    #[arg(long, value_name = "ROLE", value_parser = parse::<Role>)]
    pub(crate) login_role: Option<Role>,
}

impl Access {
    /// Returns whether `--login-username` or `--login-role` was given.
    pub(crate) const fn names_login(&self) -> bool {
        self.login_username.is_some() || self.login_role.is_some()
    }
}

/// The option for an approved quorum token.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ApprovalOption {
    /// File with an approved quorum request, if the operation needs one; see `strongroom quorum --help`
    #[arg(long, value_name = "FILE")]
    pub(crate) approval: Option<PathBuf>,
}
