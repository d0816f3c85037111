//! The main figures of `docs/reference/limits.md` are those that the code enforces.

use std::{env, fs};

use strongroom_model::limits::{self, Limits};
use strongroom_model::{CloudHsmOptions, Handle, HsmType, Profile, ProfileSettings, UserName};
use strongroom_node::PasswordLimits;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

#[test]
fn page_has_the_limits_of_each_profile() {
    let cloudhsm =
        |hsm| ProfileSettings::new(Profile::CloudHsm, CloudHsmOptions { hsm, ..CloudHsmOptions::default() });
    // The page has one column for these two profiles.
    for first in [Profile::Standard, Profile::Strict] {
        let columns = [ProfileSettings::of(first), cloudhsm(HsmType::Hsm2m), cloudhsm(HsmType::Hsm1)];
        let limits = columns.map(Limits::under);
        assert_row("keys, including one node's session keys", &limits.map(|of| of.keys));
        assert_row("public and private keys among them", &limits.map(|of| of.asymmetric_keys));
        assert_row("sessions per process and slot", &limits.map(|of| of.sessions));
        assert_row("processes connected to a node", &limits.map(|of| of.clients));
        assert_row("users", &limits.map(|of| of.users));

        let passwords = columns.map(PasswordLimits::of);
        assert_row("bytes in a password", &passwords.map(|of| [of.min as usize, of.max as usize]).concat());
        assert_row("consecutive wrong passwords", &passwords.map(|of| of.failures as usize));
    }
}

#[test]
fn page_has_the_limits_that_are_constants() {
    assert_row("nodes in a cluster", &[limits::MAX_NODES]);
    assert_row("nodes over a cluster's lifetime", &[usize::from(Handle::MAX_NODE_ID) + 1]);
    assert_row("trust anchors", &[limits::MAX_TRUST_ANCHORS]);
    assert_row("token objects with", &[limits::MAX_TOKEN_OBJECTS]);
    assert_row("token objects created without", &[limits::MAX_UNOWNED, limits::MAX_UNOWNED_BYTES / MIB]);
    assert_row("certificates with the `cloudhsm` profile", &[limits::MAX_STORED_CERTIFICATES]);
    assert_row("session objects", &[limits::MAX_SESSION_OBJECTS]);
    assert_row("multi-part operations", &[limits::MAX_OPERATIONS]);
    assert_row("data in one message", &[limits::MAX_DATA / MIB]);
    assert_row("attributes in a template", &[limits::MAX_TEMPLATE]);
    assert_row("an attribute's value", &[limits::MAX_ATTRIBUTE / KIB]);
    assert_row("an object with all", &[limits::MAX_OBJECT / KIB]);
    assert_row("a label with the `cloudhsm` profile", &[limits::CLOUDHSM_LABEL]);
    assert_row("a user's name", &[UserName::MAX_LEN]);
    assert_row("quorum tokens", &[limits::MAX_QUORUM_TOKENS]);
    assert_row("connections to a node", &[limits::MAX_CONNECTIONS]);
    assert_row("concurrent TLS handshakes", &[limits::MAX_HANDSHAKES]);
    assert_row("a daemon's connections with shared memory", &[limits::MAX_MAILBOXES]);
}

/// Checks the numbers that follow the first cell, in the row that begins with `subject`.
#[track_caller]
fn assert_row(subject: &str, wanted: &[usize]) {
    // Cargo's current value, because the workspace can have moved since the test was built.
    let folder = env::var("CARGO_MANIFEST_DIR").unwrap_or_else(|_| env!("CARGO_MANIFEST_DIR").to_owned());
    let page = fs::read_to_string(format!("{folder}/../../docs/reference/limits.md")).unwrap();
    let row = page.lines().find_map(|line| line.strip_prefix("| ")?.strip_prefix(subject)?.split_once('|'));
    let Some((_, cells)) = row else { panic!("docs/reference/limits.md has no row for {subject:?}") };
    let found: Vec<usize> = cells.replace(',', "").split(' ').filter_map(|word| word.parse().ok()).collect();
    assert_eq!(found, wanted, "Correct {subject:?} in docs/reference/limits.md.");
}
