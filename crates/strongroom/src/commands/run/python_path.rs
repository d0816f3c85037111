//! Makes the Python programs of `run --aws` and `explore --aws` load `sitecustomize.py`.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::{env, fs};

use super::not_written;
use crate::error::CliError;

const VARIABLE: &str = "PYTHONPATH";
const FILES: [(&str, &str); 2] = [
    ("sitecustomize.py", include_str!("sitecustomize.py")),
    ("strongroom_moto_hook.py", include_str!("../../../../../kits/python/src/strongroom/moto_hook.py")),
];

/// Writes the files to a directory in `within`, and returns a `PYTHONPATH` that begins with it.
pub(crate) fn variable(within: &Path) -> Result<(&'static str, OsString), CliError> {
    let folder = within.join("python");
    let prepare = || {
        fs::create_dir_all(&folder)?;
        for (name, source) in FILES {
            fs::write(folder.join(name), source)?;
        }

        let inherited = env::var_os(VARIABLE).filter(|paths| !paths.is_empty());
        env::join_paths([folder.clone()].into_iter().chain(inherited.iter().flat_map(env::split_paths)))
            .map_err(io::Error::other)
    };
    Ok((VARIABLE, prepare().map_err(|error| not_written(&folder, &error))?))
}
