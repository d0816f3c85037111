//! The guard of what other programs rely on: `tests/released/interface*.txt` list the commands, options, environment variables,
//! configuration keys and testkit functions that were released. `tests/interface.rs` compares the members of the output.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use clap::{Arg, Command};

use crate::args;

#[path = "../tests/common/released.rs"]
mod released;

use released::{LISTS, check, read, workspace};

/// Source files whose types are read from a configuration file, and that file's name.
const CONFIGURATION: [(&str, &str); 12] = [
    ("client.toml", "crates/client/src/config/client_toml.rs"),
    ("cloudhsm-pkcs11.cfg", "crates/client/src/config/cloudhsm.rs"),
    ("cloudhsm-pkcs11.cfg", "crates/client/src/config/logging.rs"),
    ("config.toml", "crates/aws/src/config.rs"),
    ("config.toml", "crates/aws-cloudhsm/src/resources/config.rs"),
    ("config.toml", "crates/daemon/src/aws/config.rs"),
    ("config.toml", "crates/daemon-backups/src/bucket/mod.rs"),
    ("config.toml", "crates/daemon-backups/src/policy.rs"),
    ("config.toml", "crates/daemon-home/src/key_source.rs"),
    ("config.toml", "crates/daemon/src/config.rs"),
    ("config.toml", "crates/daemon/src/cluster/addresses.rs"),
    ("config.toml", "crates/daemon/src/aws/xks.rs"),
];

/// Crates that read environment variables.
const READERS: [&str; 10] = [
    "crates/explore-runner",
    "crates/client",
    "crates/daemon",
    "crates/daemon-backups",
    "crates/daemon-home",
    "crates/os",
    "crates/strongroom",
    "crates/testkit",
    "crates/wire",
    "pkcs11-shim",
];

/// How the names of environment variables begin.
const VARIABLES: [&str; 5] = ["AWS_", "CLOUDHSM_", "DESTINATION_", "STRONGROOM_", "XDG_"];

#[test]
fn commands_and_options_are_as_released() {
    let mut tree = args::command();
    tree.build();
    let mut found = BTreeSet::new();
    describe(&tree, "strongroom", &LISTS.map(read).concat(), &mut found);
    check("strongroom", &found);
}

#[test]
fn environment_variables_are_as_released() {
    let mut found = BTreeSet::new();
    for file in READERS.iter().flat_map(|reader| sources(&workspace().join(reader).join("src"))) {
        let text = product(&file);
        let quoted = text.split('"').skip(1);
        let names = quoted.filter(|text| VARIABLES.iter().any(|start| text.starts_with(start)));
        let plain = |name: &&str| {
            name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_' || byte.is_ascii_digit())
        };
        // Portable mode is for Strongroom's own tests.
        let names = names.filter(|name| *name != strongroom_os::PORTABLE_VARIABLE);
        found.extend(names.filter(plain).map(|name| format!("environment: {name}")));
    }
    check("environment:", &found);
}

#[test]
fn configuration_keys_are_as_released() {
    for name in ["client.toml", "cloudhsm-pkcs11.cfg", "config.toml"] {
        let files = CONFIGURATION.iter().filter(|(of, _)| *of == name);
        let keys = files.flat_map(|(_, file)| keys(&product(&workspace().join(file))));
        let found = keys.map(|key| format!("{name}: {key}")).collect();
        check(&format!("{name}:"), &found);
    }
}

#[test]
fn testkit_functions_are_as_released() {
    let mut found = BTreeSet::new();
    for file in sources(&workspace().join("crates/testkit/src")) {
        let text = product(&file);
        let mut owner = String::new();
        for (at, line) in text.lines().enumerate() {
            if let Some(rest) = line.strip_prefix("impl ") {
                owner = rest.split(' ').next().map(|name| format!("{name}::")).unwrap_or_default();
            } else if line.starts_with('}') {
                owner.clear();
            }
            if line.trim_start().starts_with("pub fn ") {
                let rest = text.lines().skip(at).collect::<Vec<_>>().join(" ");
                let signature = rest.split(" {").next().unwrap_or_default();
                let signature = signature.split_whitespace().collect::<Vec<_>>().join(" ");
                found.insert(format!("testkit: {owner}{}", signature.trim_start_matches("pub fn ")));
            }
        }
    }
    check("testkit:", &found);
}

/// The order lets two changes be merged, and a reader find a line.
#[test]
fn the_lists_are_sorted() {
    for list in LISTS {
        let text = read(list);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines.windows(2).all(|pair| pair[0] < pair[1]), "run  LC_ALL=C sort -u -o {list} {list}");
    }
}

/// Adds a line for a command and one for each of its options, then those of the commands in it.
fn describe(command: &Command, path: &str, list: &str, found: &mut BTreeSet<String>) {
    found.insert(path.to_owned());
    for name in command.get_all_aliases() {
        let parent = path.rsplit_once(' ').map_or("", |(parent, _)| parent);
        found.insert(format!("{parent} {name} (the same as {path})"));
    }
    // Each command has the global options. The list names them once, and for the commands that had them before all did.
    let is_listed = |arg: &Arg| match arg.get_id().as_str() {
        "help" | "version" => false,
        id @ ("home" | "json" | "human") => {
            path == "strongroom" || list.contains(&format!("\n{path} --{id}\n"))
        }
        _ => true,
    };
    for arg in command.get_arguments().filter(|arg| is_listed(arg)) {
        found.extend(names(arg).iter().map(|name| format!("{path} {name}{}", value(arg)).replace("  ", " ")));
    }
    for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help") {
        describe(inner, &format!("{path} {}", inner.get_name()), list, found);
    }
}

/// Returns every spelling of an option, or nothing but an empty name for a positional argument.
fn names(arg: &Arg) -> Vec<String> {
    let long = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
    let short = arg.get_short().into_iter().chain(arg.get_all_short_aliases().unwrap_or_default());
    let names = long.map(|name| format!("--{name}")).chain(short.map(|name| format!("-{name}")));
    let names: Vec<String> = names.collect();
    if names.is_empty() { vec![String::new()] } else { names }
}

/// Describes the value that an option takes.
fn value(arg: &Arg) -> String {
    let mut text = String::new();
    if arg.get_action().takes_values() {
        let name =
            arg.get_value_names().and_then(|names| names.first()).map_or("VALUE", |name| name.as_str());
        let several = arg.get_num_args().is_some_and(|range| range.max_values() > 1);
        text += &format!(" <{name}>{}", if several { "..." } else { "" });
        let choices: Vec<_> =
            arg.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
        if !choices.is_empty() {
            text += &format!(" ({})", choices.join("|"));
        }
        let defaults: Vec<_> = arg.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
        if !defaults.is_empty() {
            text += &format!(" [default: {}]", defaults.join(" "));
        }
    }
    if arg.is_required_set() {
        text += " [required]";
    }
    text
}

/// Returns the paths of all pages of the documentation.
pub(crate) fn pages() -> Vec<PathBuf> {
    files(&workspace().join("docs"), "md")
}

/// Returns a page of the documentation.
pub(crate) fn page(name: &str) -> String {
    let path = workspace().join("docs").join(name);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the names of the fields that are read from a file, with their earlier names.
fn keys(text: &str) -> Vec<String> {
    let mut keys = Vec::new();
    for item in text.split("#[derive(").skip(1).filter(|item| item.contains("Deserialize")) {
        let fields = item.split_once("struct ").map(|(_, rest)| rest.split("\n}").next().unwrap_or_default());
        for line in fields.into_iter().flat_map(str::lines).skip(1).map(str::trim) {
            if line.starts_with("#[serde(") {
                let earlier = line.split("alias = \"").skip(1).chain(line.split("rename = \"").skip(1));
                keys.extend(earlier.filter_map(|rest| rest.split('"').next()).map(str::to_owned));
            } else if !line.starts_with("//") && !line.starts_with('#') {
                let name = line.trim_start_matches("pub(crate) ").trim_start_matches("pub(super) ");
                keys.extend(
                    name.trim_start_matches("pub ").split_once(": ").map(|(name, _)| name.to_owned()),
                );
            }
        }
    }
    keys
}

/// Returns a source file without its tests.
fn product(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().to_owned()
}

/// Returns all source files in a folder.
fn sources(folder: &Path) -> Vec<PathBuf> {
    files(folder, "rs").into_iter().filter(|path| !path.ends_with("interface.rs")).collect()
}

/// Returns the files with an extension, in a folder and below it.
fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let paths = entries.map(|entry| entry.expect("an entry").path());
    paths
        .flat_map(|path| if path.is_dir() { files(&path, extension) } else { vec![path] })
        .filter(|path| path.extension().is_some_and(|found| found == extension))
        .collect()
}
