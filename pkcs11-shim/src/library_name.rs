//! Recognizes the two file names of the module that change where it looks for its configuration.
//!
//! If the file is named like AWS CloudHSM's library, the module searches in the locations that AWS uses. If
//! it's named `strongroom-bound`, it's a *bound copy*, and reads the `client.toml` in its own directory.
//!
//! Bound copies let one process use several configurations. A process has only one environment, and most
//! clients pass no arguments to `C_Initialize`. So to reach a second cluster, a test kit copies the module
//! into that cluster's data directory.

use std::path::{Path, PathBuf};

use strongroom_client::{CLOUDHSM_FILE, Caller};

/// The file name of a bound copy, without the extension. The test kits for Python and Rust use the same name.
const BOUND_COPY_STEM: &str = "strongroom-bound";
/// The file names of AWS's library on Linux and on Windows, without the extension.
const AWS_STEMS: [&str; 2] = ["libcloudhsm_pkcs11", "cloudhsm_pkcs11"];

/// Returns whether the application has loaded the module under the file name of AWS's library.
pub(crate) fn has_aws_name() -> bool {
    let path = strongroom_os::library::loaded_path().unwrap_or_default();
    path.file_stem().is_some_and(|stem| AWS_STEMS.iter().any(|name| stem == *name))
}

/// Returns the path of the `client.toml` beside this library, if the library is a bound copy.
pub(crate) fn bound_config_path() -> Option<PathBuf> {
    config_beside(&strongroom_os::library::loaded_path()?)
}

/// Returns the identity that selects the search order for the configuration: AWS's library, or the module.
pub(crate) fn caller() -> Caller<'static> {
    if has_aws_name() {
        Caller::AwsName { file: CLOUDHSM_FILE, tool: "configure-pkcs11" }
    } else {
        Caller::Module
    }
}

/// Returns the path of the `client.toml` beside `library`, if `library` has the name of a bound copy.
///
/// The path is returned even if the file doesn't exist. Otherwise, the copy for a deleted cluster would fall
/// back to the normal search, and find a different cluster.
fn config_beside(library: &Path) -> Option<PathBuf> {
    if library.file_stem()? != BOUND_COPY_STEM {
        return None;
    }
    Some(library.with_file_name("client.toml"))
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
