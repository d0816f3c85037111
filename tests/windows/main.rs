//! The zip file for Windows works with real clients under Wine, and a daemon on Linux. The tests are in `tests/windows`,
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
