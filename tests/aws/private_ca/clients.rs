//! Programs that use Private CA and its certificates.

use strongroom_tests::unittest::{VERY_LONG, pass_within};

use crate::private_ca::pass;

#[test]
fn terraform_applies_updates_and_destroys_authorities() {
    pass_within("aws/private_ca/with_terraform.py", VERY_LONG);
}

#[test]
fn the_calls_of_terraform_create_keep_change_and_destroy_authorities() {
    pass("like_terraform.py");
}

#[test]
fn cert_manager_and_spire_calls_return_usable_chains() {
    pass("like_issuers.py");
}

#[test]
fn java_and_go_refuse_revoked_certificates_by_crl_and_by_ocsp() {
    pass("with_java_and_go.py");
}
