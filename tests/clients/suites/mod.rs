//! The tests that other projects ship with their PKCS#11 clients. `xtask/src/suites.rs` fetches them; none of them is in this
//! repository. The list here and that in `tests/support/suites.rs` have the tests that fail, with the reason.

use std::path::{Path, PathBuf};
use std::time::Duration;

use strongroom_testkit::{Cluster, python, run_with};
use strongroom_tests::level::is_full;
use strongroom_tests::suites::{Exceptions, judge, judge_python_pkcs11};

/// Tests of the crate cryptoki.
const CRYPTOKI: &Exceptions = &[
    ("derive_key_concatenation_key_and_data", NOT_EXTRACTABLE),
    ("derive_key_extract_from_key", NOT_EXTRACTABLE),
    ("derive_key_xor_key_and_data", NOT_EXTRACTABLE),
    ("get_slot_event", "the test wants C_WaitForSlotEvent to be missing, as in kryoptic"),
    (
        "import_export",
        "a key without a restriction has an empty CKA_ALLOWED_MECHANISMS, as in SoftHSM; the test wants none",
    ),
    ("ml_dsa_hash", ONE_PART),
    ("slh_dsa_hash", ONE_PART),
    ("kbkdf_additional_keys_counter_mode", USAGES),
    ("kbkdf_additional_keys_feedback_mode", USAGES),
    ("kbkdf_counter_mode", USAGES),
    ("kbkdf_feedback_mode", USAGES),
    ("unique_id", READ_ONLY),
    ("validation", READ_ONLY),
];
/// It waits for ever, for the same reason as `get_slot_event`.
const ENDLESS: &str = "wait_for_slot_event";

const ONE_PART: &str =
    "the test wants C_SignUpdate to end the operation with CKR_OPERATION_NOT_INITIALIZED, as in kryoptic";
const NOT_EXTRACTABLE: &str = "the base key's template has no CKA_EXTRACTABLE. The standard leaves the default to the token (section \
                               4.11); here it's false, as in SoftHSM, so the derived key can't be extractable";
const USAGES: &str = "the derived key's template has no CKA_SIGN. The standard leaves the default to the token (section 4.11); here it's \
                      true, as in SoftHSM";
const READ_ONLY: &str =
    "an attribute that only the token sets gives CKR_ATTRIBUTE_READ_ONLY (sections 4.1.1 and 4.4.1)";

/// This test of python-pkcs11 has the node search for a safe prime, which takes from one second to half a
/// minute, by chance. No budget can hold that, so only the full level runs it.
const NEW_DH_GROUP: &str = "tests.test_dh.DHTests.test_generate_params";

/// How long a suite may take.
const LIMIT: Duration = Duration::from_secs(300);

/// The programs with the crate's tests.
const PROGRAMS: [&str; 6] = ["allowed_mechanisms", "basic", "ml_dsa", "ml_kem", "slh_dsa", "wycheproof"];

#[test]
fn python_pkcs11() {
    let cluster = Cluster::start();
    let folder = suite("python-pkcs11");
    let mut command = cluster.command(python());
    command.current_dir(&folder).env("PYTHONPATH", &folder).env("PYTHONDONTWRITEBYTECODE", "1");
    command.env("PKCS11_MODULE", cluster.module()).env("PKCS11_TOKEN_LABEL", cluster.token_label());
    command.env("PKCS11_TOKEN_PIN", cluster.pin()).env("PKCS11_TOKEN_SO_PIN", cluster.officer_pin());
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/suites/suite.py"));
    command.args((!is_full()).then_some(NEW_DH_GROUP));
    let said = run_with(&mut command, b"", LIMIT);
    judge_python_pkcs11(&said);
    assert_eq!(said.stdout().contains(&format!("ok {NEW_DH_GROUP}\n")), is_full(), "{}", said.report());
}

#[test]
fn cryptoki() {
    for program in PROGRAMS {
        // Each of its tests initialises the token.
        let cluster = Cluster::uninitialized();
        let run = |arguments: &[&str]| {
            let mut command = cluster.command(suite("cryptoki").join(program));
            command.env("TEST_PKCS11_MODULE", cluster.module()).arg("--exact").args(arguments);
            run_with(&mut command, b"", LIMIT)
        };
        // A test that fails leaves the module initialised, which the next one may not expect. So each exception has a process
        // of its own.
        let listed = run(&["--list"]).stdout();
        let exceptions: Vec<_> =
            CRYPTOKI.iter().filter(|(name, _)| listed.contains(&format!("{name}: test\n"))).collect();
        let skipped = exceptions.iter().map(|(name, _)| *name).chain([ENDLESS]);
        let skipped: Vec<_> = skipped.flat_map(|name| ["--skip", name]).collect();
        let said = run(&skipped);
        judge(&said, outcomes_of_cargo(&said.stdout()), &[], 1);
        for exception in exceptions {
            let said = run(&[exception.0]);
            judge(&said, outcomes_of_cargo(&said.stdout()), &[*exception], 0);
        }
    }
}

/// Each test's name, and whether it passed.
fn outcomes_of_cargo(stdout: &str) -> impl Iterator<Item = (&str, bool)> {
    stdout.lines().filter_map(|line| {
        let (name, outcome) = line.strip_prefix("test ")?.split_once(" ... ")?;
        if outcome.starts_with("ignored") { None } else { Some((name, outcome == "ok")) }
    })
}

/// The folder of a suite.
fn suite(name: &str) -> PathBuf {
    let python = python();
    let target = python.ancestors().nth(3).expect("the target directory");
    let folder = target.join("suites").join(name);
    assert!(folder.is_dir(), "{} is missing; make it with `cargo xtask tools --full`", folder.display());
    folder
}
