//! The arguments of `strongroom cloudhsm`, which installs Strongroom under the paths of AWS's client.

use std::path::PathBuf;

use clap::Subcommand;

use super::value_parsers::parse_version;

pub(super) const HELP: &str = "\
Examples:
  strongroom cloudhsm on    create /opt/cloudhsm
  strongroom cloudhsm off   remove it again

Both commands need root. They never change files that belong to AWS's own packages.";

#[derive(Debug, Subcommand)]
pub(crate) enum CloudHsmCommand {
    /// Install Strongroom at the paths of AWS's CloudHSM client
    ///
    /// Creates the PKCS#11 module, its C header, cloudhsm-cli and the configure tools in /opt/cloudhsm. It
    /// also adds the OpenSSL and Java libraries, if your installation includes them. The command fails if the
    /// module or cloudhsm-cli of another installation is already there. Run it again after you upgrade
    /// Strongroom.
    On {
        /// JAR file of the Java provider [default: the packaged JAR]
        #[arg(long, value_name = "FILE")]
        jar: Option<PathBuf>,
        /// Additional version numbers to link the JAR under, such as 5.16.2
        #[arg(value_name = "VERSION", value_parser = parse_version)]
        versions: Vec<String>,
    },
    /// Remove the files that `cloudhsm on` created
    ///
    /// Files that `on` didn't write, or that have changed since then, are kept and listed.
    Off {
        // The conflict is between Strongroom's links in `/opt/cloudhsm/java` and a jar that other software
        // has put into that directory.
        /// Only remove the jar's links, and only beside another jar; the packages use this
        #[arg(long, hide = true)]
        conflicting: bool,
    },
}
