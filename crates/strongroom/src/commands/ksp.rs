//! `strongroom ksp`, which installs and removes the key storage provider (KSP) on Windows.
//!
//! The provider's DLL exports the functions that register and unregister it. The command copies the DLL to
//! `System32`, and calls those functions through Windows' `regsvr32`.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use serde_json::json;
use strongroom_os::places::client::key_storage_directory;

use crate::args::KspCommand;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::system::libraries::{self, KSP_LIBRARY};

/// The options of `regsvr32` for registering and for unregistering a DLL.
const REGISTER: &[&str] = &[];
const UNREGISTER: &[&str] = &["/u"];

/// Runs a subcommand of `ksp`. Fails on systems other than Windows.
pub(crate) fn run(command: &KspCommand) -> Result<Output, CliError> {
    let directory = key_storage_directory().ok_or_else(|| {
        CliError::new(ErrorCode::Usage, "the key storage provider needs Windows: run this command there")
    })?;
    let library = directory.join(KSP_LIBRARY);

    let message = match command {
        KspCommand::Register => register(&libraries::find_ksp_library()?, &library)?,
        KspCommand::Unregister => unregister(&library)?,
    };
    Ok(paragraph(format!("{message}.")).with_json(json!({ "message": message })))
}

/// Copies the DLL from `source` to `library`, registers it, and returns the message to print.
fn register(source: &Path, library: &Path) -> Result<&'static str, CliError> {
    let is_upgrade = library.exists();
    fs::copy(source, library).map_err(|error| change_error(library, &error))?;

    // Windows rejects a provider whose name is already registered, so an upgrade unregisters the old version
    // first. The exit status is ignored here, because a failure also makes the registration below fail.
    if is_upgrade {
        run_regsvr32(library, UNREGISTER)?;
    }
    if run_regsvr32(library, REGISTER)? {
        return Ok("Registered the key storage provider");
    }

    // The registration has failed, possibly because another provider has the same name. The DLL is deleted,
    // or else the next attempt would count as an upgrade, and would unregister that other provider.
    fs::remove_file(library).map_err(|error| change_error(library, &error))?;
    let message = "Windows rejected the key storage provider: if `certutil -csplist` lists AWS CloudHSM's \
                   provider, uninstall that first";
    Err(CliError::new(ErrorCode::Module, message))
}

/// Unregisters and deletes the DLL at `library`, and returns the message to print.
fn unregister(library: &Path) -> Result<&'static str, CliError> {
    if !library.exists() {
        return Ok("The key storage provider isn't registered");
    }

    // A failure of `regsvr32` is treated as a missing registration. It also fails without administrator
    // rights, but then the deletion below fails too, and its error explains the cause.
    let was_registered = run_regsvr32(library, UNREGISTER)?;
    fs::remove_file(library).map_err(|error| change_error(library, &error))?;

    if was_registered {
        Ok("Unregistered the key storage provider")
    } else {
        Ok("Deleted the key storage provider, for which Windows had no complete registration")
    }
}

/// Runs `regsvr32.exe` from the library's own directory, `System32`, and returns whether it succeeded. The
/// option `/s` suppresses its dialog boxes.
fn run_regsvr32(library: &Path, options: &[&str]) -> Result<bool, CliError> {
    let program = library.with_file_name("regsvr32.exe");
    let status = Command::new(&program).arg("/s").args(options).arg(library).status().map_err(|error| {
        CliError::new(ErrorCode::Module, format!("{} can't be started: {error}", program.display()))
    })?;
    Ok(status.success())
}

/// Returns the error for a DLL that couldn't be written or deleted.
fn change_error(library: &Path, error: &io::Error) -> CliError {
    let advice = "close all programs that use the provider, and run the command as an administrator";
    CliError::new(ErrorCode::File, format!("{} can't be changed ({error}): {advice}", library.display()))
}
