//! The arguments of `strongroom status` and `strongroom serve`, which show and run the daemon.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use strongroom_text::socket_address;

use super::HomeOption;

#[derive(Debug, Args)]
pub(crate) struct Status {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Fail if no daemon is running, or if it reports a serious problem
    #[arg(long)]
    pub(crate) check: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Configuration file [default: config.toml in the data directory]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Serve the AWS APIs, by default at the configured address
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, num_args = 0..=1)]
    pub(crate) aws: Option<Option<SocketAddr>>,
    /// Require AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY of AWS clients
    #[arg(long, requires = "aws")]
    pub(crate) aws_env_credentials: bool,
    /// Hash passwords at the lowest cost; only for tests
    #[arg(long)]
    pub(crate) insecure_fast_password_hashes: bool,
    /// Detach from the terminal; `strongroom up` uses this
    #[arg(long, hide = true)]
    pub(crate) background: bool,
    /// End and delete the data directory with standard input
    #[arg(long, hide = true)]
    pub(crate) temporary: bool,
    /// Serve a token in SoftHSM's place; the module uses this
    #[arg(long, hide = true, value_name = "DIR")]
    pub(crate) token: Option<PathBuf>,
}
