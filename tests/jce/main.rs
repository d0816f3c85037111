//! Java programs for CloudHSM's JCE provider work with Strongroom's jar. The tests are in `tests/jce`, in Python and Java.

use std::fs;
use std::path::Path;

use strongroom_tests::unittest::pass;

#[test]
fn each_service_agrees_with_the_jdk_on_each_version_of_java() {
    pass("jce/test_services.py");
}

#[test]
fn logins_clusters_profiles_and_faults_work_as_on_cloudhsm() {
    pass("jce/test_clusters.py");
}

#[test]
fn jvm_exits_cleanly_and_reports_missing_files() {
    pass("jce/test_process.py");
}

#[test]
fn dropped_providers_release_their_connections() {
    pass("jce/test_dropped.py");
}

#[test]
fn keytool_jarsigner_tomcat_and_bouncy_castle_use_keys_in_a_cluster() {
    pass("jce/test_tools.py");
}

#[test]
fn wycheproofs_vectors_get_their_results() {
    // The files stay in the target directory, so that the Python test also runs by itself.
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("wycheproof");
    fs::create_dir_all(&folder).expect("a folder");
    let lines = include_str!("vectors.txt").lines().filter(|line| !line.starts_with('#'));
    for name in lines.filter_map(|line| line.split(' ').next()) {
        let json = vectors(name).unwrap_or_else(|| panic!("the crate wycheproof has no file {name}"));
        fs::write(folder.join(format!("{name}_test.json")), json).expect("a file");
    }
    pass("jce/test_vectors.py");
}

/// Returns the JSON of one of Wycheproof's files. Each module of the crate has its own type for names.
fn vectors(name: &str) -> Option<&'static str> {
    macro_rules! first_of {
        ($($module:ident),*) => {
            None$(.or_else(|| name.parse::<wycheproof::$module::TestName>().ok().map(|file| file.json_data())))*
        };
    }
    first_of!(aead, cipher, ecdh, ecdsa, eddsa, keywrap, mac, mldsa_verify)
        .or_else(|| first_of!(rsa_oaep, rsa_pkcs1_decrypt, rsa_pkcs1_verify, rsa_pss_verify))
}
