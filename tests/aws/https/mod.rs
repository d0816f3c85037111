//! The AWS APIs over HTTPS, by real clients. The tests are in `tests/aws/https`.

use strongroom_tests::alone_with_own_network;
use strongroom_tests::unittest::pass;

#[test]
fn clients_verify_the_certificate_of_the_apis() {
    alone_with_own_network(|| pass("aws/https/clients.py"));
}

#[test]
fn https_outlasts_time_damage_and_bad_handshakes() {
    pass("aws/https/upkeep.py");
}

#[test]
fn pymongo_decrypts_a_field_with_a_data_key_from_kms() {
    pass("aws/https/with_pymongo.py");
}
