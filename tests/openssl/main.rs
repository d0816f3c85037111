//! Configuration for CloudHSM's OpenSSL engine and provider works with Strongroom's library. The tests are in `tests/openssl`, in Python.

use strongroom_tests::unittest::pass;

#[test]
fn the_commands_of_the_tutorials_work() {
    pass("openssl/test_tutorials.py");
}

#[test]
fn each_form_of_a_reference_pem_finds_its_key() {
    pass("openssl/test_key_files.py");
}

#[test]
fn each_padding_hash_and_type_of_key_works() {
    pass("openssl/test_operations.py");
}

#[test]
fn each_version_of_openssl_loads_the_engine_or_the_provider() {
    pass("openssl/test_versions.py");
}

#[test]
fn software_keys_work_as_before() {
    pass("openssl/test_software_keys.py");
}

#[test]
fn variables_files_and_fault_plans_take_effect() {
    pass("openssl/test_settings.py");
}

#[test]
fn bad_input_is_named_and_nothing_is_signed_with_filler() {
    pass("openssl/test_bad_input.py");
}

#[test]
fn the_library_needs_only_libc_and_works_in_threads_and_children() {
    pass("openssl/test_process.py");
}

#[test]
fn nginx_serves_with_keys_in_a_cluster() {
    pass("openssl/test_nginx.py");
}

#[test]
fn apache_haproxy_and_stunnel_serve_with_keys_in_a_cluster() {
    pass("openssl/test_servers.py");
}

#[test]
fn curl_and_python_use_keys_in_a_cluster() {
    pass("openssl/test_clients.py");
}

#[test]
fn entry_points_match_the_header() {
    pass("openssl/test_dispatch.py");
}

#[test]
fn c_api_returns_a_right_result_or_an_error() {
    pass("openssl/test_api.py");
}
