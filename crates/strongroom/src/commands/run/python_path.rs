//! Adds Strongroom's `sitecustomize.py` to the `PYTHONPATH` of `run --aws` and `explore --aws`.
//!
//! Python imports that file at startup. The file installs a hook that lets tests use moto, a library that
//! mocks AWS, together with the daemon's KMS. Under `explore`, it also saves a stack trace for each AWS call.

use std::ffi::OsString;
use std::path::Path;
use std::{env, fs, io};

use crate::error::CliError;
use crate::system::files::write_error;

const VARIABLE: &str = "PYTHONPATH";
/// The Python modules, as `(file name, source code)`.
const MODULES: [(&str, &str); 2] = [
    ("sitecustomize.py", include_str!("sitecustomize.py")),
    ("strongroom_moto_hook.py", include_str!("../../../../../kits/python/src/strongroom/moto_hook.py")),
];

/// Writes the Python modules to a directory in `parent`, and returns the name and the value of a `PYTHONPATH`
/// that starts with that directory.
pub(crate) fn variable(parent: &Path) -> Result<(&'static str, OsString), CliError> {
    let directory = parent.join("python");
    let python_path = write_modules(&directory)
        .and_then(|()| prepend_to_inherited(&directory))
        .map_err(|error| write_error(&directory, &error))?;
    Ok((VARIABLE, python_path))
}

fn write_modules(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    for (name, source) in MODULES {
        fs::write(directory.join(name), source)?;
    }
    Ok(())
}

fn prepend_to_inherited(directory: &Path) -> io::Result<OsString> {
    let mut directories = vec![directory.to_owned()];
    if let Some(inherited) = env::var_os(VARIABLE)
        && !inherited.is_empty()
    {
        directories.extend(env::split_paths(&inherited));
    }

    env::join_paths(directories).map_err(io::Error::other)
}
