//! `strongroom ksp`. The DLL has the calls that register it, and `regsvr32` of Windows runs them.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use serde_json::json;
use strongroom_os::places::client::key_storage_folder;

use crate::args::KspCommand;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::system::libraries::{self, KSP_LIBRARY};

/// Registers or unregisters the key storage provider.
pub(crate) fn run(command: &KspCommand) -> Result<Output, CliError> {
    let folder = key_storage_folder().ok_or_else(|| {
        CliError::new(ErrorCode::Usage, "the key storage provider needs Windows: run this command there")
    })?;
    let library = folder.join(KSP_LIBRARY);
    let message = match command {
        KspCommand::Register => register(&libraries::find_ksp_library()?, &library)?,
        KspCommand::Unregister => unregister(&library)?,
    };
    Ok(paragraph(format!("{message}.")).with_json(json!({ "message": message })))
}

fn register(source: &Path, library: &Path) -> Result<&'static str, CliError> {
    let is_upgrade = library.exists();
    fs::copy(source, library).map_err(|error| unchanged(library, &error))?;
    if is_upgrade {
        // Windows refuses a name that is taken. If this fails, the next step says so.
        regsvr32(library, &["/u"])?;
    }
    if regsvr32(library, &[])? {
        return Ok("Registered the key storage provider");
    }
    // If the file stayed, the next attempt would be an upgrade, and would unregister another provider.
    fs::remove_file(library).map_err(|error| unchanged(library, &error))?;
    let message = "Windows refuses the key storage provider: if `certutil -csplist` lists that of AWS CloudHSM, \
                   uninstall it first";
    Err(CliError::new(ErrorCode::Module, message))
}

fn unregister(library: &Path) -> Result<&'static str, CliError> {
    if !library.exists() {
        return Ok("The key storage provider isn't registered");
    }
    let was_registered = regsvr32(library, &["/u"])?;
    // Without the rights of an administrator, this fails too, and says so.
    fs::remove_file(library).map_err(|error| unchanged(library, &error))?;
    Ok(match was_registered {
        true => "Unregistered the key storage provider",
        false => "Deleted the key storage provider, for which Windows had no complete registration",
    })
}

/// Runs the program beside the library, without its dialogs, and returns whether it succeeded.
fn regsvr32(library: &Path, options: &[&str]) -> Result<bool, CliError> {
    let program = library.with_file_name("regsvr32.exe");
    let status = Command::new(&program).arg("/s").args(options).arg(library).status().map_err(|error| {
        CliError::new(ErrorCode::Module, format!("{} can't be started: {error}", program.display()))
    })?;
    Ok(status.success())
}

fn unchanged(library: &Path, error: &io::Error) -> CliError {
    let advice = "run the command as an administrator, after all programs that use the provider have ended";
    CliError::new(ErrorCode::File, format!("{} can't be changed ({error}): {advice}", library.display()))
}
