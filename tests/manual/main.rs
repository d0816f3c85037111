//! Types the commands of the README and the manual on a terminal. `reader.py` explains how.

use strongroom_tests::unittest::pass;

#[test]
fn each_command_is_typed_played_or_exempt() {
    pass("manual/test_coverage.py");
}

#[test]
fn readme_test_survives_a_stopped_node() {
    pass("manual/test_readme.py");
}

#[test]
fn tutorial_finds_and_corrects_a_mistake() {
    pass("manual/test_tutorial.py");
}

#[test]
fn links_resolve_and_the_index_is_complete() {
    pass("manual/test_links.py");
}

#[test]
fn site_builds_and_works_in_a_browser() {
    pass("manual/test_site.py");
}

#[test]
fn screenshots_can_be_taken_again() {
    pass("manual/test_pictures.py");
}

#[test]
fn pages_on_applications_work_as_typed() {
    pass("manual/test_applications.py");
}

#[test]
fn pages_on_operations_work_as_typed() {
    pass("manual/test_operations.py");
}

#[test]
fn pages_on_users_and_keys_work_as_typed() {
    pass("manual/test_users.py");
}

#[test]
fn pages_on_softhsm_and_profiles_work_as_typed() {
    pass("manual/test_guides.py");
}

#[test]
fn explore_page_shows_three_findings() {
    pass("manual/test_explore.py");
}

#[test]
fn cloudhsm_page_creates_a_cluster_that_signs() {
    pass("manual/test_cloudhsm.py");
}

#[test]
fn kms_page_shares_a_key_with_a_provider() {
    pass("manual/test_kms.py");
}

#[test]
fn private_ca_page_issues_and_revokes_certificates() {
    pass("manual/test_private_ca.py");
}

#[test]
fn twins_page_probes_a_token_and_runs_its_twin() {
    pass("manual/test_twins.py");
}
