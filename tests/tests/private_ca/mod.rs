//! AWS Private CA by real clients. The tests are in `tests/python/private_ca`.

/// Runs the tests of a file in `tests/python/private_ca`.
#[track_caller]
fn pass(file: &str) {
    strongroom_tests::unittest::pass(&format!("python/private_ca/{file}"));
}

#[test]
fn each_kind_of_key_makes_chains_that_other_software_accepts() {
    pass("chains.py");
}
