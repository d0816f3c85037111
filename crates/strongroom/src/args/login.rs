//! The arguments of `strongroom login` and `strongroom interactive`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use strongroom_model::{Role, UserName};

use super::{ClusterSelector, parse};
use crate::input::password::PasswordArg;

pub(super) const LOGIN_HELP: &str = "\
Examples:
  login --username admin --role admin                prompt for the password
  login --username alice --role crypto-user --password -
      read the password from the next line of standard input
  login --username bob --role crypto-user mfa-token-sign --token login.json
      log in with a second factor: write the challenges to login.json, then prompt for the signed file

In `strongroom interactive`, the login lasts until `logout` or `quit`. Outside interactive mode, `login`
only checks the name and the password. To choose the user for single commands, set STRONGROOM_ROLE and
STRONGROOM_PIN.";

pub(super) const INTERACTIVE_HELP: &str = "\
Examples:
  strongroom interactive
  strongroom> login --username admin --role admin
  strongroom> quorum token-sign generate --service user --token ok.json
  strongroom> user create --username bob --role crypto-user --approval ok.json
  strongroom> quit

  strongroom interactive < commands.txt     run the commands in a file, and print a line of JSON for each

Type commands as you would in a shell, but without the leading `strongroom`. Quote arguments with ' or \".
Logins, quorum tokens and session keys last until `quit`. The exit code is 1 if any command failed.";

#[derive(Debug, Args)]
pub(crate) struct Login {
    #[command(flatten)]
    pub(crate) selector: ClusterSelector,
    /// Name of the user
    #[arg(long, value_name = "NAME", value_parser = parse::<UserName>)]
    pub(crate) username: UserName,
    /// Role of the user: admin (an officer) or crypto-user
    #[arg(long, value_name = "ROLE", value_parser = parse::<Role>)]
    pub(crate) role: Role,
    /// Password, or - to read it from standard input [default: prompt]
    #[arg(long, value_name = "P")]
    pub(crate) password: Option<PasswordArg>,
    #[command(subcommand)]
    pub(crate) factor: Option<SecondFactor>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SecondFactor {
    /// Log in with a second factor, by signing a challenge from each node
    MfaTokenSign {
        /// File to write the challenges to; it must not exist yet
        #[arg(long, value_name = "FILE")]
        token: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Interactive {
    #[command(flatten)]
    pub(crate) selector: ClusterSelector,
}
