//! Judges the outcomes of the tests that other projects ship with their PKCS#11 clients.

use strongroom_testkit::Finished;

/// Tests that fail, and why.
pub type Exceptions = [(&'static str, &'static str)];

/// Tests of python-pkcs11.
const PYTHON_PKCS11: &Exceptions = &[
    ("tests.test_aes.AESTests.test_derive_using_cbc_encrypt_8_NEGATIVE_256_BIT_SHORT_DATA", TOO_SHORT),
    ("tests.test_aes.AESTests.test_derive_using_ecb_encrypt_4_NEGATIVE_256_BIT_SHORT_IV", TOO_SHORT),
];

const TOO_SHORT: &str =
    "data that are too short for the key give CKR_KEY_SIZE_RANGE, and the test wants another code";

/// Checks what `tests/clients/suites/suite.py` has printed for the tests of python-pkcs11.
///
/// # Panics
///
/// As [`judge`].
#[track_caller]
pub fn judge_python_pkcs11(said: &Finished) {
    let stdout = said.stdout();
    let outcomes = stdout.lines().filter_map(|line| {
        let mut words = line.split(' ');
        let outcome = words.next().filter(|word| ["ok", "failed"].contains(word))?;
        Some((words.next()?, outcome == "ok"))
    });
    judge(said, outcomes, PYTHON_PKCS11, 140);
}

/// Checks that the exceptions fail, and nothing else.
///
/// # Panics
///
/// When that isn't so, or fewer than `fewest` tests pass.
#[track_caller]
pub fn judge<'a>(
    said: &Finished,
    outcomes: impl Iterator<Item = (&'a str, bool)>,
    exceptions: &Exceptions,
    fewest: usize,
) {
    let (passed, mut failed): (Vec<_>, Vec<_>) = outcomes.partition(|(_, passed)| *passed);
    failed.retain(|(name, _)| !exceptions.iter().any(|(exception, _)| exception == name));
    assert!(failed.is_empty(), "{failed:?}\n{}", said.report());
    assert!(passed.len() >= fewest, "{}", said.report());
    for (name, _) in exceptions {
        assert!(!passed.contains(&(name, true)), "{name} passes now; delete its exception");
    }
}
