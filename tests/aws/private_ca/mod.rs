//! AWS Private CA by real clients. The tests are in `tests/aws/private_ca`.

mod clients;
mod keys;

/// Runs the tests of a file in `tests/aws/private_ca`.
#[track_caller]
fn pass(file: &str) {
    strongroom_tests::unittest::pass(&format!("aws/private_ca/{file}"));
}

#[test]
fn each_kind_of_key_makes_chains_that_other_software_accepts() {
    pass("chains.py");
}

#[test]
fn crls_and_ocsp_show_a_revocation_at_once() {
    pass("revocation.py");
}

#[test]
fn conditional_requests_get_304_until_a_revocation() {
    pass("caching.py");
}

#[test]
fn unsigned_requests_reveal_nothing_else_and_cost_little() {
    pass("unsigned_requests.py");
}

#[test]
fn each_operation_follows_the_state_of_its_authority() {
    pass("states.py");
}

#[test]
fn clock_fault_expires_certificates_crls_and_cas() {
    pass("time_passes.py");
}

#[test]
fn authorities_outlive_outages_of_their_cluster() {
    pass("outages.py");
}

#[test]
fn repeated_and_concurrent_calls_agree() {
    pass("at_once.py");
}

#[test]
fn bad_input_gets_an_exception_that_names_the_member() {
    pass("bad_input.py");
}

#[test]
fn the_members_are_those_of_the_model() {
    pass("members.py");
}

#[test]
fn a_policy_shares_an_authority_with_other_accounts() {
    pass("sharing.py");
}

#[test]
fn clients_of_s3_fetch_audit_reports() {
    pass("reports.py");
}

#[test]
fn lists_have_pages_and_limits() {
    pass("lists.py");
}

#[test]
fn cbor_and_json_responses_match() {
    pass("in_cbor.py");
}

#[test]
fn status_metrics_and_trail_know_the_troubles_of_the_apis() {
    pass("health.py");
}
