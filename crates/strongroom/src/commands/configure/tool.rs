//! The names of AWS CloudHSM's configure tools, under which this program is `strongroom configure` for one library's file.

use std::env;
use std::path::{Path, PathBuf};

use serde_json::json;
use strongroom_client::{
    ADDRESS_PLACEHOLDER, CLOUDHSM_CLI_FILE, CLOUDHSM_ENGINE_FILE, CLOUDHSM_FILE, CLOUDHSM_JCE_FILE,
    CLOUDHSM_KSP_FILE, CLOUDHSM_PROVIDER_FILE, CLOUDHSM_VARIABLE,
};
use strongroom_model::DEFAULT_PORT;
use strongroom_os::places;

/// The certificate that AWS's packages name in their files, and that its guide has people put beside them.
const CA: &str = "customerCA.crt";

/// One of AWS's tools.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tool {
    pub(crate) name: &'static str,
    pub(crate) usual_file: &'static str,
}

impl Tool {
    pub(crate) const ALL: [Self; 6] = [
        Self::CLI,
        Self { name: "configure-dyn", usual_file: CLOUDHSM_ENGINE_FILE },
        Self { name: "configure-jce", usual_file: CLOUDHSM_JCE_FILE },
        Self { name: "configure-ksp", usual_file: CLOUDHSM_KSP_FILE },
        Self { name: "configure-openssl-provider", usual_file: CLOUDHSM_PROVIDER_FILE },
        Self::PKCS11,
    ];
    pub(crate) const CLI: Self = Self { name: crate::cloudhsm_cli::CONFIGURE, usual_file: CLOUDHSM_CLI_FILE };
    pub(crate) const PKCS11: Self = Self { name: "configure-pkcs11", usual_file: CLOUDHSM_FILE };

    /// Returns the tool under whose name this program was started.
    pub(crate) fn invoked() -> Option<Self> {
        let program = PathBuf::from(env::args_os().next()?);
        let name = places::program_name(&program)?;
        Self::ALL.into_iter().find(|tool| name == tool.name)
    }

    /// Returns whether the tool's library is the Java provider.
    pub(super) fn is_for_java(self) -> bool {
        self.usual_file == CLOUDHSM_JCE_FILE
    }

    /// Returns the file that the tool changes.
    pub(crate) fn file(self) -> PathBuf {
        let named = env::var_os(CLOUDHSM_VARIABLE).filter(|named| !named.is_empty());
        named.map_or_else(|| self.usual_file.into(), PathBuf::from)
    }

    /// Returns the content that its file has after an installation.
    pub(crate) fn installed_content(self) -> String {
        let server = json!({ "hostname": ADDRESS_PLACEHOLDER, "port": DEFAULT_PORT, "enable": true });
        let cluster =
            json!({ "hsm_ca_file": Self::default_ca(Path::new(self.usual_file)), "servers": [server] });
        let logging = json!({
            "log_type": "file",
            "log_file": self.default_log(),
            "log_level": "info",
            "log_interval": "daily",
        });
        format!("{:#}\n", json!({ "clusters": [{ "type": "hsm1", "cluster": cluster }], "logging": logging }))
    }

    /// Returns the CA for a configuration file that names none.
    pub(super) fn default_ca(file: &Path) -> PathBuf {
        file.with_file_name(CA)
    }

    /// Returns the log file for a configuration that asks for one and names none.
    pub(super) fn default_log(self) -> PathBuf {
        places::cloudhsm_logs()
            .join(Path::new(self.usual_file).file_name().unwrap_or_default())
            .with_extension("log")
    }
}
