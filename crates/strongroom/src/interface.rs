//! Tests that keep the released interface stable.
//!
//! `tests/released/interface*.txt` list the commands, options, environment variables, configuration keys and
//! testkit functions that other programs rely on. These tests collect the current ones, and compare them with
//! the lists. The members of the JSON output are compared in this crate's `tests/interface.rs`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use clap::{Arg, Command};

use crate::args;

#[path = "../tests/common/released.rs"]
mod released;

use released::{LISTS, check, read, workspace};

/// Pairs of a configuration file's name and a source file with types that are deserialized from it.
const CONFIGURATION_SOURCES: [(&str, &str); 12] = [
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
const ENVIRONMENT_READERS: [&str; 10] = [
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

/// The prefixes by which a string literal is recognized as the name of an environment variable.
const VARIABLE_PREFIXES: [&str; 5] = ["AWS_", "CLOUDHSM_", "DESTINATION_", "STRONGROOM_", "XDG_"];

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
    for file in ENVIRONMENT_READERS.iter().flat_map(|reader| sources(&workspace().join(reader).join("src"))) {
        let text = without_tests(&file);
        let quoted = text.split('"').skip(1);
        let names = quoted.filter(|text| VARIABLE_PREFIXES.iter().any(|start| text.starts_with(start)));
        let plain = |name: &&str| {
            name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_' || byte.is_ascii_digit())
        };

        // `PORTABLE_VARIABLE` isn't part of the released interface, because only Strongroom's own tests set
        // it.
        let names = names.filter(|name| *name != strongroom_os::PORTABLE_VARIABLE);
        found.extend(names.filter(plain).map(|name| format!("environment: {name}")));
    }
    check("environment:", &found);
}

#[test]
fn configuration_keys_are_as_released() {
    for name in ["client.toml", "cloudhsm-pkcs11.cfg", "config.toml"] {
        let files = CONFIGURATION_SOURCES.iter().filter(|(config_file, _)| *config_file == name);
        let keys = files.flat_map(|(_, file)| serde_keys(&without_tests(&workspace().join(file))));
        let found = keys.map(|key| format!("{name}: {key}")).collect();
        check(&format!("{name}:"), &found);
    }
}

#[test]
fn testkit_functions_are_as_released() {
    let mut found = BTreeSet::new();
    for file in sources(&workspace().join("crates/testkit/src")) {
        let text = without_tests(&file);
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

/// Adds the lines for a command, its aliases and its options to `found`, and then those of its subcommands.
/// `list` is the text of the released lists.
fn describe(command: &Command, path: &str, list: &str, found: &mut BTreeSet<String>) {
    found.insert(path.to_owned());
    for name in command.get_all_aliases() {
        let parent = path.rsplit_once(' ').map_or("", |(parent, _)| parent);
        found.insert(format!("{parent} {name} (the same as {path})"));
    }

    for arg in command.get_arguments().filter(|arg| belongs_in_list(arg, path, list)) {
        found.extend(
            spellings(arg)
                .iter()
                .map(|name| format!("{path} {name}{}", describe_value(arg)).replace("  ", " ")),
        );
    }

    for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help") {
        describe(inner, &format!("{path} {}", inner.get_name()), list, found);
    }
}

/// Returns whether an option of the command at `path` needs a line in the lists. A global option is listed
/// for the top level, and for those commands that were released with it before it became global.
fn belongs_in_list(arg: &Arg, path: &str, list: &str) -> bool {
    match arg.get_id().as_str() {
        "help" | "version" => false,
        id @ ("home" | "json" | "human") => {
            path == "strongroom" || list.contains(&format!("\n{path} --{id}\n"))
        }
        _ => true,
    }
}

/// Returns every spelling of an option. A positional argument has one spelling, the empty string.
fn spellings(arg: &Arg) -> Vec<String> {
    let long = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
    let short = arg.get_short().into_iter().chain(arg.get_all_short_aliases().unwrap_or_default());
    let names = long.map(|name| format!("--{name}")).chain(short.map(|name| format!("-{name}")));
    let names: Vec<String> = names.collect();
    if names.is_empty() { vec![String::new()] } else { names }
}

/// Describes the value that an option takes: its placeholder, choices and default, and whether it's required.
fn describe_value(arg: &Arg) -> String {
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

/// Returns the text of a page, given its path within `docs/`.
pub(crate) fn page(name: &str) -> String {
    let path = workspace().join("docs").join(name);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the field names of all deserializable structs in a source text, including serde's aliases and
/// renames.
fn serde_keys(text: &str) -> Vec<String> {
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

/// Returns the text of a source file without its unit tests.
fn without_tests(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().to_owned()
}

/// Returns all Rust files in a directory and its subdirectories, except for this one.
fn sources(directory: &Path) -> Vec<PathBuf> {
    files(directory, "rs").into_iter().filter(|path| !path.ends_with("interface.rs")).collect()
}

/// Returns the files with the given extension in a directory and its subdirectories.
fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    let paths = entries.map(|entry| entry.expect("an entry").path());
    paths
        .flat_map(|path| if path.is_dir() { files(&path, extension) } else { vec![path] })
        .filter(|path| path.extension().is_some_and(|found| found == extension))
        .collect()
}
