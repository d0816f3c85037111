//! `strongroom cloudhsm on` and `off`: Strongroom at the paths of AWS CloudHSM's packages.

mod links;

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_os::process::own_program;

use self::links::{COMMAND, JAR, Links, MODULE, OPENSSL, OWN_FOLDER, entries, failure, is_ours};
use super::Tool;
use crate::args::CloudHsmCommand;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, say};
use crate::{cloudhsm_cli, files, module_path};

const ROOT: &str = "/opt/cloudhsm";
const PROGRAMS: [&str; 6] = [
    cloudhsm_cli::NAME,
    Tool::CLI.name,
    "configure-dyn",
    "configure-jce",
    "configure-openssl-provider",
    Tool::PKCS11.name,
];
/// The tools whose files exist from the start. The libraries for OpenSSL and Java would prefer theirs to a
/// `client.toml`.
const WITH_FILE: [Tool; 2] = [Tool::CLI, Tool::PKCS11];
const ENGINE: &str = "lib/libcloudhsm_openssl_engine.so";
const PROVIDER: &str = "lib/libcloudhsm_openssl_provider.so";
/// The versions that the builds of AWS's samples name, and the newest.
const JAR_VERSIONS: [&str; 3] = ["5.10.0", "5.18.0", "5.18.1"];

pub(crate) fn run(command: &CloudHsmCommand) -> Result<Output, CliError> {
    if !strongroom_os::IS_LINUX {
        return Err(CliError::new(
            ErrorCode::Usage,
            format!("{ROOT} is for Linux: use the module under its own name"),
        ));
    }

    let mut links = Links::default();
    let (summary, member) = match command {
        CloudHsmCommand::On { jar, versions } => {
            let jar = jar.clone().or_else(module_path::find_jar);
            install_module_and_commands(&mut links)?;
            install_openssl(&mut links)?;
            install_jar(&mut links, jar.as_deref(), versions)?;
            (
                format!("Strongroom answers at {} paths of AWS's client, in {ROOT}.", links.changed.len()),
                "links",
            )
        }
        CloudHsmCommand::Off { conflicting: true } => {
            yield_to_other_jar(&mut links)?;
            return Ok(links.warnings.iter().fold(Text::new(), Text::warn).alone());
        }
        CloudHsmCommand::Off { conflicting: false } => {
            uninstall(&mut links)?;
            links.warnings.extend(remaining_files());
            (format!("Removed Strongroom from {} paths of AWS's client.", links.changed.len()), "removed")
        }
    };

    let changed: Vec<_> = links.changed.iter().map(|path| path.to_string_lossy()).collect();
    let text = links.warnings.iter().fold(say(summary), Text::warn);
    Ok(text.with(json!({ member: changed, "warnings": links.warnings })))
}

/// Returns a warning if configuration files stay, because the libraries go on reading them.
fn remaining_files() -> Option<String> {
    let mut files = Vec::from(Tool::ALL.map(|tool| tool.usual_file));
    files.retain(|file| Path::new(file).exists());
    if files.is_empty() {
        return None;
    }

    Some(format!(
        "These files stay, and Strongroom's libraries may still take an address from them: {}.",
        files.join(", ")
    ))
}

fn install_module_and_commands(links: &mut Links) -> Result<(), CliError> {
    let module = module_path::content()?;
    let command = own_program().map_err(failure(Path::new(COMMAND)))?;

    links.add(&links::write(&module, MODULE)?, &at("lib").join(MODULE))?;
    let command = links::copy_unless_packaged(&command, COMMAND)?;
    for name in PROGRAMS {
        links.add(&command, &at("bin").join(name))?;
    }

    for folder in ["etc", "run"].map(at) {
        files::create_for_all(&folder).map_err(failure(&folder))?;
    }
    for tool in WITH_FILE {
        let file = Path::new(tool.usual_file);
        if is_ours(&at("bin").join(tool.name)) && file.symlink_metadata().is_err() {
            files::replace(file, PUBLIC, tool.installed_content().as_bytes())?;
        }
    }
    Ok(())
}

fn install_openssl(links: &mut Links) -> Result<(), CliError> {
    let Ok(library) = module_path::find_openssl_library() else {
        links.warnings.push(
            "This installation has no OpenSSL engine and provider: the wheel and the packages do.".to_owned(),
        );
        return Ok(());
    };

    let library = links::copy_unless_packaged(&library, OPENSSL)?;
    for name in [ENGINE, PROVIDER, "lib/libcloudhsm_openssl.so"] {
        links.add(&library, &at(name))?;
    }

    // The rest works without these, for example if only /opt is writable.
    for (target, link) in openssl_links().iter().filter(|(target, _)| is_ours(target)) {
        if let Err(error) = links.add(target, link) {
            links.warnings.push(format!("{}.", error.message()));
        }
    }
    Ok(())
}

/// Returns the targets and the links by which OpenSSL finds `cloudhsm`. They lead to AWS's names, so a later
/// package of AWS replaces the library together with its tool.
fn openssl_links() -> [(PathBuf, PathBuf); 4] {
    // OpenSSL's folders are beside the C library.
    let is_like_red_hat = Path::new("/usr/lib64/libc.so.6").exists();
    let system = PathBuf::from(if is_like_red_hat {
        "/usr/lib64".to_owned()
    } else {
        format!("/usr/lib/{ARCH}-linux-gnu")
    });
    [
        (at(ENGINE), system.join("engines-3/cloudhsm.so")),
        (at(ENGINE), system.join("engines-1.1/cloudhsm.so")),
        (at(PROVIDER), system.join("ossl-modules/cloudhsm.so")),
        // AWS's guide checks the provider with `-provider-path /opt/cloudhsm/lib -provider cloudhsm`.
        (at(PROVIDER), at("lib/cloudhsm.so")),
    ]
}

fn install_jar(links: &mut Links, source: Option<&Path>, versions: &[String]) -> Result<(), CliError> {
    if yield_to_other_jar(links)? {
        return Ok(());
    }

    let earlier = Path::new(OWN_FOLDER).join(JAR);
    let jar = match source {
        Some(source) => links::copy_unless_packaged(source, JAR)?,
        None if earlier.exists() => earlier,
        None => {
            links
                .warnings
                .push("This installation has no Java provider: name its jar with --jar.".to_owned());
            return Ok(());
        }
    };

    for version in JAR_VERSIONS.into_iter().chain(versions.iter().map(String::as_str)) {
        links.add(&jar, &at(&format!("java/cloudhsm-jce-{version}.jar")))?;
    }
    Ok(())
}

/// Removes our jars if there is another, and returns whether there is. Programs load all jars of that folder,
/// or the last one, so ours could take the place of AWS's under any name.
fn yield_to_other_jar(links: &mut Links) -> Result<bool, CliError> {
    let is_other = |path: &&PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("cloudhsm-") && name.ends_with(".jar") && path.exists() && !is_ours(path)
    };
    let jars = entries(&at("java"));
    let Some(other) = jars.iter().find(is_other) else { return Ok(false) };

    links.warnings.push(format!(
        "{} belongs to another installation, so Strongroom's Java provider has no links beside it.",
        other.display()
    ));
    links::remove(jars).map(|_| true)
}

fn uninstall(links: &mut Links) -> Result<(), CliError> {
    for tool in WITH_FILE.into_iter().filter(|tool| is_ours(&at("bin").join(tool.name))) {
        let file = Path::new(tool.usual_file);
        if files::read_small(file).is_ok_and(|content| *content == *tool.installed_content().as_bytes()) {
            fs::remove_file(file).map_err(failure(file))?;
        }
    }

    let of_openssl = openssl_links().map(|(_, link)| link);
    let installed = || ["bin", "lib", "java"].into_iter().flat_map(|folder| entries(&at(folder)));
    links.changed = links::remove(of_openssl.clone().into_iter().chain(installed()))?;
    links::remove_copies()?;

    // Only empty folders go, and those of AWS's packages stay with their files.
    let mut folders: Vec<_> = of_openssl
        .iter()
        .filter(|link| !link.starts_with(ROOT))
        .map(|link| link.with_file_name(""))
        .collect();
    folders.push(at("java"));
    if installed().next().is_none() {
        folders.extend(["bin", "lib", "run", "etc", ""].map(at));
    }
    for folder in folders {
        let _ = fs::remove_dir(folder);
    }
    Ok(())
}

fn at(path: &str) -> PathBuf {
    Path::new(ROOT).join(path)
}
