//! Keys of KMS's own.

use crate::kms::play;
use strongroom_tests::aws_service::Service;

#[test]
fn other_software_agrees_with_each_kind_of_key() {
    play(&Service::start(), "cryptography_agrees.py", &[]);
}

#[test]
fn key_lifecycle_matches_aws() {
    play(&Service::start(), "life_of_keys.py", &[]);
}

#[test]
fn concurrent_calls_are_consistent() {
    play(&Service::start(), "at_once.py", &[]);
}

#[test]
fn wrong_members_are_refused_and_nothing_has_changed() {
    eprintln!("{}", play(&Service::start(), "bad_input.py", &[]).stdout());
}

/// Policies name users and roles, and the configuration says which access key is whose.
#[test]
fn policies_name_users_and_roles() {
    let credential = |name: &str, identity: &str| {
        format!(
            "[[aws.credentials]]\naccess_key = \"{name}\"\nsecret_key = \"secret of {name}\"\naccount = \"111111111111\"\n\
             identity = \"{identity}\"\n"
        )
    };
    let service =
        Service::configured(&(credential("ANN", "user/ann") + &credential("APP", "role/service/app")));
    play(&service, "identities.py", &[]);
}

#[test]
fn policies_decide_as_aws_documents() {
    play(&Service::start(), "policies.py", &[]);
}

#[test]
fn clock_fault_deletes_rotates_and_expires_keys() {
    let service = Service::configured_with("fault_plans = true\n", "");
    play(&service, "time_passes.py", &[]);
}

#[test]
fn status_shows_failing_rotation_until_it_succeeds() {
    let service = Service::configured_with("fault_plans = true\n", "");
    eprintln!("{}", play(&service, "troubles.py", &[]).stdout());
}

/// Keys and ciphertexts outlive a crash, and a move to another machine.
#[test]
fn keys_survive_crash_and_copy_of_home() {
    let mut service = Service::start();
    play(&service, "before_a_move.py", &[]);
    service.crash();
    play(&service, "after_a_move.py", &[]);
    service.restore_elsewhere();
    play(&service, "after_a_move.py", &[]);
}
