//! What `cargo xtask test NAME` has cargo build.

use std::fs;

use serde_json::Value;

use crate::compile::FEATURES;
use crate::step::{Failure, cargo, output};

/// The package of end-to-end tests.
pub(crate) const END_TO_END: &str = "strongroom-tests";
/// The package that starts clusters for tests.
const TESTKIT: &str = "strongroom-testkit";
/// The packages whose binaries testkit starts and loads.
const BINARIES: [&str; 3] = ["strongroom", "strongroom-openssl", "strongroom-pkcs11"];

/// What to build, and whose tests to run.
#[derive(Debug)]
pub(crate) struct Selection {
    /// Arguments for `cargo build`.
    pub(crate) arguments: Vec<String>,
    /// The name of the package.
    pub(crate) package: String,
}

/// Finds a package by its name, with `strongroom-` or without; else the end-to-end tests whose names begin so.
pub(crate) fn find(name: &str) -> Result<Selection, Failure> {
    let metadata = output(&mut cargo(&["metadata", "--no-deps", "--format-version", "1"]))?;
    let metadata: Value = serde_json::from_str(&metadata)
        .map_err(|error| Failure::new(format!("`cargo metadata` printed no JSON: {error}")))?;
    let packages = metadata["packages"].as_array().map(Vec::as_slice).unwrap_or_default();
    let named = |wanted: &str| packages.iter().find(|package| package["name"] == wanted);
    match named(name).or_else(|| named(&format!("strongroom-{name}"))) {
        Some(package) => Ok(of_package(package)),
        None => Ok(of_end_to_end_tests(named(END_TO_END).unwrap_or(&Value::Null), name)),
    }
}

fn of_package(package: &Value) -> Selection {
    let name = text(&package["name"]);
    let mut arguments = vec!["--all-targets".to_owned(), "--package".to_owned(), name.to_owned()];
    let starts_clusters =
        name == TESTKIT || array(&package["dependencies"]).any(|needed| needed["name"] == TESTKIT);
    if starts_clusters {
        for binaries in BINARIES {
            arguments.extend(["--package", binaries].map(str::to_owned));
        }
    }
    if starts_clusters || name == BINARIES[0] {
        arguments.extend(FEATURES.iter().map(|argument| (*argument).to_owned()));
    } else {
        arguments.push("--all-features".to_owned());
    }
    Selection { arguments, package: name.to_owned() }
}

/// The whole workspace is selected, as for all tests, since the selection decides on the features of the crates that packages
/// share. Of its tests, only the programs are built that have a module of this name.
fn of_end_to_end_tests(package: &Value, name: &str) -> Selection {
    let module = format!("mod {};", name.split("::").next().unwrap_or(name));
    let has_it = |target: &&Value| {
        let source = fs::read_to_string(text(&target["src_path"])).unwrap_or_default();
        target["name"] == name || source.lines().any(|line| line == module)
    };
    let programs = || array(&package["targets"]).filter(|target| target["kind"][0] == "test");
    let mut arguments = [&["--workspace", "--lib", "--bins"], FEATURES]
        .concat()
        .into_iter()
        .map(str::to_owned)
        .collect::<Vec<_>>();
    for program in programs().filter(has_it) {
        arguments.extend(["--test".to_owned(), text(&program["name"]).to_owned()]);
    }
    Selection { arguments, package: END_TO_END.to_owned() }
}

fn array(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
