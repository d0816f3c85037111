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
    /// Exit with 1 if no daemon is running, or for some critical problems, such as an expired certificate.
    /// Injected faults and problems that a client can cause are ignored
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
    /// Also serve the AWS APIs, at ADDRESS or at the address in the configuration
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, num_args = 0..=1)]
    pub(crate) aws: Option<Option<SocketAddr>>,
    /// Accept only AWS clients that use the credentials in this command's AWS_ACCESS_KEY_ID and
    /// AWS_SECRET_ACCESS_KEY
    #[arg(long, requires = "aws")]
    pub(crate) aws_env_credentials: bool,
    /// Use fast, weak password hashes; only for tests
    #[arg(long)]
    pub(crate) insecure_fast_password_hashes: bool,
    /// Detach from the terminal; `strongroom up` uses this
    #[arg(long, hide = true)]
    pub(crate) background: bool,
    /// Exit and delete the data directory when standard input is closed
    #[arg(long, hide = true)]
    pub(crate) temporary: bool,
    /// Serve a token in SoftHSM mode; the module uses this
    #[arg(long, hide = true, value_name = "DIR")]
    pub(crate) token: Option<PathBuf>,
}
