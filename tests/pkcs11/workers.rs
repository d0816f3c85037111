//! The log and the recording of forked workers that lose their environment or change their user.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use strongroom_testkit::{Cluster, run};
use strongroom_tests::programs::{build, prepare};

/// The program `workers.c`, and the file for its log or its recording.
struct Server {
    cluster: Cluster,
    program: PathBuf,
    output: PathBuf,
}

impl Server {
    fn new() -> Self {
        let cluster = Cluster::start();
        let program = build("workers", cluster.folder());
        let output = cluster.folder().join("output");
        Self { cluster, program, output }
    }

    /// Returns the command for a scenario, with the log on.
    fn command(&self, scenario: &str) -> Command {
        let mut command = prepare(&self.cluster, &self.program, scenario);
        command.env("OUTPUT", &self.output).env("STRONGROOM_LOG", "debug");
        command
    }

    /// Plays a scenario with the log in the file, and returns its standard error.
    fn log_to_file(&self, scenario: &str) -> String {
        run(self.command(scenario).env("STRONGROOM_LOG_FILE", &self.output)).stderr()
    }

    /// Returns the number of failed calls in the file, which must be private.
    fn failures_in_file(&self) -> usize {
        let mode = fs::metadata(&self.output).expect("the file").permissions().mode();
        assert_eq!(mode & 0o077, 0, "{mode:o}");
        failures(&fs::read_to_string(&self.output).expect("the file"))
    }
}

/// Counts the lines about the two calls that fail in each scenario.
fn failures(text: &str) -> usize {
    text.lines().filter(|line| line.contains("C_Logout")).count()
}

#[test]
fn only_a_child_without_the_variable_keeps_the_log_level() {
    let server = Server::new();
    for (scenario, expected) in [("worker", 2), ("worker_with_own_level", 0), ("no_worker", 0)] {
        let log = run(&mut server.command(scenario)).stderr();
        assert_eq!(failures(&log), expected, "{scenario}: {log}");
    }
}

#[test]
fn unprivileged_worker_writes_to_its_parents_log_file() {
    let server = Server::new();
    for scenario in ["unprivileged_worker", "worker_after_closed_descriptors"] {
        assert_eq!(server.log_to_file(scenario), "", "{scenario}");
        assert_eq!(server.failures_in_file(), 2, "{scenario}");
        fs::remove_file(&server.output).expect("the log");
    }
}

#[test]
fn unprivileged_worker_appears_in_its_parents_recording() {
    let server = Server::new();
    let mut command = server.command("unprivileged_worker");
    command.env_remove("STRONGROOM_LOG").env("STRONGROOM_TRACE", &server.output);

    assert_eq!(run(&mut command).stderr(), "");
    assert_eq!(server.failures_in_file(), 2);
}

#[test]
fn log_never_writes_to_a_descriptor_that_the_application_reuses() {
    let server = Server::new();
    let said = server.log_to_file("worker_with_reused_descriptors");

    assert_eq!(server.failures_in_file(), 0);
    assert!(said.contains("the log can't be written"), "{said}");
}

#[test]
fn unwritable_log_is_reported_once() {
    let mut server = Server::new();
    server.output = server.cluster.folder().join("missing/module.log");
    let said = server.log_to_file("failures");

    assert_eq!(said.lines().count(), 1, "{said}");
    assert!(said.contains("missing/module.log"), "{said}");
}
