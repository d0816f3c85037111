//! The keys of authorities, as a client with the password of Private CA sees them.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use strongroom_aws::hsm::{Hsm, KeyName};
use strongroom_client::{ClusterConfig, Endpoint, Route};
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_home::Home;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Mechanism, MechanismType, NodeId, ObjectClass, ReturnCode, hex,
};
use strongroom_testkit::{run, run_any, strongroom};
use strongroom_tests::aws_service::Service;
use strongroom_tests::program;
use strongroom_wire::{AttributeResult, Request, Response};

const CLUSTER: &str = "aws-private-ca";

#[test]
fn ca_key_is_not_exportable() {
    let service = Service::start();
    for (algorithm, signing, secret) in [
        ("RSA_2048", "SHA256WITHRSA", A::PRIVATE_EXPONENT),
        ("EC_prime256v1", "SHA256WITHECDSA", A::VALUE),
        ("ML_DSA_44", "ML_DSA_44", A::VALUE),
    ] {
        let label = create(&service, algorithm, signing);
        let hsm = log_in(&Home::new(service.home()));
        let handle = hsm.find(&key(label)).unwrap().handle;
        let send = |request| hsm.send(Route::Of(handle), &request);

        let types = vec![secret, A::NEVER_EXTRACTABLE, A::ALWAYS_SENSITIVE];
        let Ok(Response::Answers(found)) = send(Request::GetAttributes { handle, types }) else {
            panic!("{algorithm}")
        };
        assert_eq!(
            found,
            [
                AttributeResult::Sensitive,
                AttributeResult::Value(true.into()),
                AttributeResult::Value(true.into())
            ],
            "{algorithm}"
        );
        for (attribute, value) in [(A::EXTRACTABLE, true), (A::SENSITIVE, false)] {
            let template = Attributes::new().with(attribute, value);
            let refused = send(Request::SetAttributes { handle, template }).unwrap_err();
            assert_eq!(refused.code, ReturnCode::ATTRIBUTE_READ_ONLY, "{algorithm}");
        }
    }
}

#[test]
fn after_a_restore_no_other_key_signs_for_a_lost_one() {
    let mut service = Service::start();
    let home = Home::new(service.home());
    let create = |service: &Service| key(create(service, "EC_prime256v1", "SHA256WITHECDSA"));
    let kept = create(&service);
    let backup = service.strongroom(&["backup", "create", "--cluster", CLUSTER]);
    let lost = create(&service);
    let hsm = log_in(&home);
    let sign = |key| hsm.sign(key, &Mechanism::plain(MechanismType::ECDSA_SHA256), &Blob::new(), false);
    assert!(sign(&kept).is_ok() && sign(&lost).is_ok());
    let handle = hsm.find(&lost).unwrap().handle;

    fs::remove_dir_all(home.cluster(CLUSTER)).unwrap();
    fs::remove_file(home.cluster(CLUSTER).with_extension("witness")).unwrap();
    service.crash();
    service.strongroom(&["backup", "restore", "--id", backup["id"].as_str().unwrap(), "--name", CLUSTER]);
    let newer = create(&service);

    assert!(sign(&kept).is_ok());
    assert!(hsm.find(&newer).unwrap().handle > handle);
    assert_eq!(sign(&lost).unwrap_err().code, ReturnCode::KEY_HANDLE_INVALID);
}

#[test]
fn service_sets_its_password_again_and_is_never_locked() {
    let service = Service::start();
    let home = Home::new(service.home());
    create(&service, "EC_prime256v1", "SHA256WITHECDSA");
    let set_password = |new: &str| {
        let mut command = Command::new(strongroom());
        command.args([
            "user",
            "change-password",
            "--cluster",
            CLUSTER,
            "--username",
            "causer",
            "--role",
            "crypto-user",
        ]);
        command.args(["--password", new]).env("STRONGROOM_CONFIG", service.folder().join("client.toml"));
        run(command
            .env("STRONGROOM_ROLE", "admin")
            .env("STRONGROOM_PIN", format!("admin:{}", password(&home))));
    };
    let config = format!(
        "[[cluster]]\nname = {CLUSTER:?}\nnodes = [\"unix:{}\"]\n",
        home.socket(CLUSTER, NodeId(0)).display()
    );
    fs::write(service.folder().join("client.toml"), config).unwrap();

    set_password("another password");
    create(&service, "EC_prime256v1", "SHA256WITHECDSA");
    for [role, user] in [["admin", "admin"], ["crypto-user", "causer"]].repeat(11) {
        let mut login = Command::new(strongroom());
        login.args(["login", "--role", role, "--username", user, "--password", "another password"]);
        let refused = run_any(login.env("STRONGROOM_CONFIG", service.folder().join("client.toml"))).stdout();
        assert!(refused.contains("CKR_PIN_INCORRECT"), "{refused}");
    }
    set_password(&password(&home));
    create(&service, "EC_prime256v1", "SHA256WITHECDSA");
}

fn key(label: String) -> KeyName {
    KeyName { class: ObjectClass::PrivateKey, label, id: String::new() }
}

/// Creates an authority, and returns its ARN.
fn create(service: &Service, algorithm: &str, signing: &str) -> String {
    let answer = try_create(service, algorithm, signing);
    answer["CertificateAuthorityArn"].as_str().unwrap_or_else(|| panic!("{answer}")).to_owned()
}

fn try_create(service: &Service, algorithm: &str, signing: &str) -> Value {
    let configuration =
        json!({"KeyAlgorithm": algorithm, "SigningAlgorithm": signing, "Subject": {"CommonName": "Root"}});
    let request =
        json!({"CertificateAuthorityType": "ROOT", "CertificateAuthorityConfiguration": configuration});
    let mut curl = Command::new(program("curl", "curl"));
    curl.args(["-sS", "--noproxy", "*", "-H", "X-Amz-Target: ACMPrivateCA.CreateCertificateAuthority", "-d"]);
    serde_json::from_str(&run(curl.arg(request.to_string()).arg(service.endpoint())).stdout()).unwrap()
}

/// Existing clusters have this password, so it must not change.
fn password(home: &Home) -> String {
    let root = SealingKey::from_bytes(Blob::from(fs::read(home.root_key()).unwrap())).unwrap();
    hex(&root.derive("private-ca").to_bytes()[..16])
}

fn log_in(home: &Home) -> Hsm {
    let password = Blob::from(password(home).into_bytes());
    let node = Endpoint::Unix(home.socket(CLUSTER, NodeId(1)));
    Hsm::new(ClusterConfig::new(CLUSTER, vec![node]), "causer".parse().unwrap(), password)
}
