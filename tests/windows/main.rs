//! The packages for Windows work with real clients under Wine. The tests are in `tests/windows`,
//! in Python; `tests/support/wine.py` runs the programs.

mod ksp;

use std::time::Duration;

use strongroom_tests::suites::judge_python_pkcs11;
use strongroom_tests::unittest::{pass, run};

#[test]
fn zip_file_has_dlls_with_only_the_intended_exports() {
    pass("windows/test_module.py Package");
}

#[test]
fn keys_whose_handles_differ_only_above_bit_32_stay_apart() {
    pass("windows/test_module.py Handles");
}

#[test]
fn python_pkcs11_passes_its_own_tests_as_on_linux() {
    judge_python_pkcs11(&run("windows/run_python_pkcs11.py", Duration::from_secs(540)));
}

#[test]
fn python_pkcs11_and_pykcs11_pass_the_scenarios_of_linux() {
    pass("windows/test_module.py Scenarios");
}

#[test]
fn module_finds_its_cluster_and_meets_faults() {
    pass("windows/test_connections.py Module");
}

#[test]
fn sunpkcs11_agrees_with_the_jdk() {
    pass("windows/test_java.py SunPkcs11");
}

#[test]
fn each_service_of_the_provider_agrees_with_the_jdk() {
    pass("windows/test_java.py Services");
}

#[test]
fn provider_loads_its_dll_or_says_why_not() {
    pass("windows/test_java.py Loading");
}

#[test]
fn provider_finds_its_cluster_and_meets_faults() {
    pass("windows/test_connections.py Provider");
}

#[test]
fn system_calls_pass_their_unit_tests() {
    pass("windows/test_daemon.py Crates.test_system_calls");
}

#[test]
fn cryptography_gives_its_known_answers() {
    pass("windows/test_daemon.py Crates.test_known_answers");
}

#[test]
fn store_survives_kills_and_refuses_damage() {
    pass("windows/test_daemon.py Crates.test_store");
}

#[test]
fn daemon_serves_applications_faults_and_apis() {
    pass("windows/test_daemon.py Life");
}

#[test]
fn command_explains_bad_input() {
    pass("windows/test_daemon.py BadInput");
}

#[test]
fn home_and_backup_move_between_systems() {
    pass("windows/test_daemon.py Moves");
}

#[test]
fn wheel_passes_the_tests_of_the_sample() {
    pass("windows/test_daemon.py Wheel");
}
