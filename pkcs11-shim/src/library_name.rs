//! The names of the module's file that choose its configuration: AWS's, and that of a bound copy.
//!
//! A process has one environment, and most clients pass no arguments to `C_Initialize`. So a test kit reaches
//! a second cluster through a copy of the module in that cluster's home directory.

use std::path::{Path, PathBuf};

use strongroom_client::{CLOUDHSM_FILE, Caller};

/// The name of a bound copy, without the extension. The kits for Python and Rust have it, too.
const FILE_STEM: &str = "strongroom-bound";
/// The names of AWS's library on Linux and Windows, without the extension.
const AWS_STEMS: [&str; 2] = ["libcloudhsm_pkcs11", "cloudhsm_pkcs11"];

/// Reports whether the application has loaded the module as AWS's library.
pub(crate) fn has_aws_name() -> bool {
    let path = strongroom_os::library::loaded_path().unwrap_or_default();
    path.file_stem().is_some_and(|stem| AWS_STEMS.iter().any(|name| stem == *name))
}

/// Returns the path of the configuration, if this library is a bound copy.
pub(crate) fn bound_config_path() -> Option<PathBuf> {
    config_beside(&strongroom_os::library::loaded_path()?)
}

/// Returns whose search order belongs to the library's name.
pub(crate) fn caller() -> Caller<'static> {
    if has_aws_name() {
        Caller::AwsName { file: CLOUDHSM_FILE, tool: "configure-pkcs11" }
    } else {
        Caller::Module
    }
}

/// Only the name decides. If the file's existence did, the copy of a deleted cluster would use another one.
fn config_beside(library: &Path) -> Option<PathBuf> {
    (library.file_stem()? == FILE_STEM).then(|| library.with_file_name("client.toml"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bound_copy_reads_the_configuration_beside_it() {
        for copy in ["/h/strongroom-bound.so", "/h/strongroom-bound.dll", "/h/strongroom-bound.dylib"] {
            assert_eq!(config_beside(Path::new(copy)), Some("/h/client.toml".into()));
        }
        for other in ["/h/libstrongroom_pkcs11.so", "/strongroom-bound/java.so", ""] {
            assert_eq!(config_beside(Path::new(other)), None);
        }
    }
}
