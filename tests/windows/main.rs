//! The packages for Windows work with real clients under Wine. The other tests in this folder are
//! classes in Python; `tests/support/wine.py` runs the programs.

use strongroom_tests::suites::judge_python_pkcs11;
use strongroom_tests::unittest::{command, run};

#[test]
fn python_pkcs11_passes_its_own_tests_as_on_linux() {
    judge_python_pkcs11(&run(&mut command("windows/run_python_pkcs11.py")));
}
