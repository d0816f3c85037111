//! The arguments of `strongroom cloudhsm`, which installs Strongroom under the paths of AWS's client.

use std::path::PathBuf;

use clap::Subcommand;

use super::value_parsers::parse_version;

pub(super) const HELP: &str = "\
Examples:
  strongroom cloudhsm on    create /opt/cloudhsm
  strongroom cloudhsm off   remove it again

Both need root. Files of AWS's own packages always stay as they are.";

#[derive(Debug, Subcommand)]
pub(crate) enum CloudHsmCommand {
    /// Install Strongroom under the names of AWS's client
    ///
    /// Creates the module, its C header, cloudhsm-cli and the configure tools in /opt/cloudhsm, and the
    /// libraries for OpenSSL and Java if this installation has them. Fails if another installation has the
    /// path of the module or of cloudhsm-cli. Run the command again after an upgrade.
    On {
        /// Jar of the Java provider [default: that of the package]
        #[arg(long, value_name = "FILE")]
        jar: Option<PathBuf>,
        /// Further versions in the jar's name, such as 5.16.2
        #[arg(value_name = "VERSION", value_parser = parse_version)]
        versions: Vec<String>,
    },
    /// Remove what `on` has created
    ///
    /// Files that `on` didn't write, or that have changed since, stay and are listed.
    Off {
        // The conflict is between Strongroom's links in `/opt/cloudhsm/java` and a jar that other software
        // has put into that directory.
        /// Only remove the jar's links, and only beside another jar; the packages use this
        #[arg(long, hide = true)]
        conflicting: bool,
    },
}
