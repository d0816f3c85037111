//! What python-pkcs11 offers beyond RSA, ECDSA and AES, which `mod.rs` has. The program is
//! `tests/clients/python/newer_with_python_pkcs11.py`.

use std::path::Path;

use strongroom_testkit::{Cluster, python, run};

#[track_caller]
fn play(scenario: &str) {
    let cluster = Cluster::start();
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/python/newer_with_python_pkcs11.py");
    let mut command = cluster.command(python());
    command.current_dir(cluster.folder()).env("PYTHONDONTWRITEBYTECODE", "1").arg(source).arg(scenario);
    command.env("MODULE", cluster.module()).env("TOKEN", cluster.token_label()).env("PIN", cluster.pin());
    run(&mut command);
}

#[test]
fn python_pkcs11_signs_with_eddsa() {
    play("edwards");
}

#[test]
fn python_pkcs11_derives_with_diffie_hellman() {
    play("diffie_hellman");
}

#[test]
fn python_pkcs11_signs_with_dsa() {
    play("dsa");
}

#[test]
fn python_pkcs11_generates_domain_parameters() {
    play("domain_parameters");
}
