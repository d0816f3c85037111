//! AWS CloudHSM's configure tools, such as `configure-pkcs11`.
//!
//! When this program is started through a link with a tool's name, it acts as `strongroom configure`, and
//! edits the configuration file of that tool's library.

use std::env;
use std::path::{Path, PathBuf};

use serde_json::json;
use strongroom_client::{
    ADDRESS_PLACEHOLDER, CLOUDHSM_CLI_FILE, CLOUDHSM_ENGINE_FILE, CLOUDHSM_FILE, CLOUDHSM_JCE_FILE,
    CLOUDHSM_KSP_FILE, CLOUDHSM_PROVIDER_FILE, CLOUDHSM_VARIABLE,
};
use strongroom_model::DEFAULT_PORT;
use strongroom_os::places;

/// The file name of the CA certificate in the configuration files of AWS's packages. AWS's guide tells users
/// to put the certificate into the same directory as those files.
const DEFAULT_CA_FILE_NAME: &str = "customerCA.crt";

/// A configure tool of AWS CloudHSM, and the configuration file that it edits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tool {
    /// The name of the tool's program.
    pub(crate) name: &'static str,
    /// The configuration file that the tool edits, unless the environment names another file.
    pub(crate) default_file: &'static str,
}

impl Tool {
    pub(crate) const ALL: [Self; 6] = [
        Self::CLI,
        Self { name: "configure-dyn", default_file: CLOUDHSM_ENGINE_FILE },
        Self { name: "configure-jce", default_file: CLOUDHSM_JCE_FILE },
        Self { name: "configure-ksp", default_file: CLOUDHSM_KSP_FILE },
        Self { name: "configure-openssl-provider", default_file: CLOUDHSM_PROVIDER_FILE },
        Self::PKCS11,
    ];
    pub(crate) const CLI: Self =
        Self { name: crate::cloudhsm_cli::CONFIGURE, default_file: CLOUDHSM_CLI_FILE };
    pub(crate) const PKCS11: Self = Self { name: "configure-pkcs11", default_file: CLOUDHSM_FILE };

    /// Returns the tool under whose name this program was started, if any.
    pub(crate) fn invoked() -> Option<Self> {
        let program = PathBuf::from(env::args_os().next()?);
        let name = places::program_name(&program)?;
        Self::ALL.into_iter().find(|tool| name == tool.name)
    }

    /// Returns whether the tool configures the Java provider.
    pub(super) fn is_for_java(self) -> bool {
        self.default_file == CLOUDHSM_JCE_FILE
    }

    /// Returns the file that the tool edits: the file that [`CLOUDHSM_VARIABLE`] names, or else the default.
    pub(crate) fn file(self) -> PathBuf {
        match env::var_os(CLOUDHSM_VARIABLE) {
            Some(path) if !path.is_empty() => path.into(),
            _ => self.default_file.into(),
        }
    }

    /// Returns the content of the tool's file right after installation, with a placeholder for the address.
    pub(crate) fn initial_content(self) -> String {
        let server = json!({ "hostname": ADDRESS_PLACEHOLDER, "port": DEFAULT_PORT, "enable": true });
        let cluster =
            json!({ "hsm_ca_file": Self::default_ca(Path::new(self.default_file)), "servers": [server] });
        let logging = json!({
            "log_type": "file",
            "log_file": self.default_log(),
            "log_level": "info",
            "log_interval": "daily",
        });

        let document = json!({ "clusters": [{ "type": "hsm1", "cluster": cluster }], "logging": logging });
        format!("{document:#}\n")
    }

    /// Returns the path of the CA certificate to use if `config_file` doesn't specify one.
    pub(super) fn default_ca(config_file: &Path) -> PathBuf {
        config_file.with_file_name(DEFAULT_CA_FILE_NAME)
    }

    /// Returns the log file to use if the configuration enables logging to a file without specifying a path.
    pub(super) fn default_log(self) -> PathBuf {
        let file_name = Path::new(self.default_file).file_name().unwrap_or_default();
        places::cloudhsm_logs().join(file_name).with_extension("log")
    }
}
