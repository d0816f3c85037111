//! Programs that use Private CA and its certificates. `with_terraform.py` runs the real Terraform, which takes too long for CI.

use crate::private_ca::pass;

#[test]
fn the_calls_of_terraform_create_keep_change_and_destroy_authorities() {
    pass("like_terraform.py");
}

#[test]
fn the_calls_of_cert_manager_and_spire_give_chains_that_they_can_split() {
    pass("like_issuers.py");
}

#[test]
fn java_and_go_refuse_revoked_certificates_by_crl_and_by_ocsp() {
    pass("with_java_and_go.py");
}
