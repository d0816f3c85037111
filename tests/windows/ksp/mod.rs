//! The key storage provider. Wine loads no providers, so `programs/ncrypt.c` does.

use strongroom_tests::unittest::pass;

#[test]
fn dotnet_manages_keys_and_openssl_verifies_its_requests() {
    pass("windows/ksp/test_dotnet.py Dotnet");
}

#[test]
fn functions_keep_their_contract() {
    pass("windows/ksp/test_table.py Contract");
}

#[test]
fn provider_logs_in_meets_faults_and_is_recorded() {
    pass("windows/ksp/test_table.py Connections");
}
