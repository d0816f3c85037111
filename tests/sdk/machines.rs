//! The AWS APIs and backups on several machines.

use std::env;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use aws_sdk_cloudhsmv2::types::{Cluster, ClusterMode, ClusterState, HsmState};
use aws_sdk_kms::config::{BehaviorVersion, Credentials, Region};
use aws_sdk_kms::primitives::Blob;
use aws_sdk_kms::types::{ConnectionStateType, OriginType};
use rustix::process::Signal;
use serde_json::Value;
use strongroom_testkit::{bin_dir, free_port, python, run, run_any, run_with, strongroom, wait_until};
use strongroom_tests::etcd::Member;
use strongroom_tests::installation::{PATIENCE, Site, install};
use strongroom_tests::{alone, alone_with_own_network};

use crate::cloudhsm::{block_on, describe_cluster, wait_for_cluster};

const PORT: u16 = 5556;

/// The clients of a machine's APIs.
struct Apis {
    endpoint: String,
    cloudhsm: aws_sdk_cloudhsmv2::Client,
    kms: aws_sdk_kms::Client,
}

impl Apis {
    fn of(site: &Site) -> Self {
        Self::at(&format!("http://{}:{PORT}", site.machine.address()))
    }

    fn at(endpoint: &str) -> Self {
        let credentials = || Credentials::new("tester", "a secret", None, None, "test");
        let http = || aws_smithy_http_client::Builder::new().build_http();
        let cloudhsm = aws_sdk_cloudhsmv2::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new("us-east-1"))
            .endpoint_url(endpoint)
            .credentials_provider(credentials())
            .http_client(http());
        let kms = aws_sdk_kms::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new("us-east-1"))
            .endpoint_url(endpoint)
            .credentials_provider(credentials())
            .http_client(http());
        Self {
            endpoint: endpoint.to_owned(),
            cloudhsm: aws_sdk_cloudhsmv2::Client::from_conf(cloudhsm.build()),
            kms: aws_sdk_kms::Client::from_conf(kms.build()),
        }
    }
}

/// Starts the daemons again, with the APIs at the machines' addresses.
fn serve_apis(sites: &[Site]) {
    for site in sites {
        let text = format!(
            "[aws]\nlisten = \"{}:{PORT}\"\n[[aws.credentials]]\naccess_key = \"tester\"\nsecret_key = \"a secret\"\n",
            site.machine.address()
        );
        let path = site.home.join("config.toml");
        fs::write(&path, text).expect("a file in the test's own folder");
        fs::set_permissions(&path, Permissions::from_mode(0o600)).expect("the test's own file");
        run(&mut site.strongroom(&["down"]));
        site.start_daemon();
    }
}

#[test]
fn the_apis_are_the_same_on_all_machines_and_one_can_die() {
    alone_with_own_network(|| {
        let sites = install(&env::temp_dir(), 3);
        serve_apis(&sites);
        let apis: Vec<_> = sites.iter().map(Apis::of).collect();
        let cluster = block_on(use_cloudhsm(&sites, &apis));
        let (key, sealed) = block_on(use_kms(&apis));
        block_on(use_key_store(&sites, &apis, &cluster));
        use_private_ca(&apis);

        sites[0].signal_daemon(Signal::KILL);
        block_on(async {
            let opened = apis[2].kms.decrypt().ciphertext_blob(sealed).send().await.expect("the text");
            assert_eq!(opened.plaintext().expect("the text").as_ref(), b"text");
            apis[1].kms.schedule_key_deletion().key_id(&key).send().await.expect("a deletion");
            let found = apis[2].kms.describe_key().key_id(&key).send().await.expect("the key");
            assert!(found.key_metadata().is_some_and(|key| key.deletion_date().is_some()));
            let found = describe_cluster(&apis[1].cloudhsm, &cluster).await;
            assert_eq!(found.hsms().len(), 2, "{found:?}");
        });
        use_private_ca(&apis[1..]);
    });
}

/// Creates a cluster with calls to different machines. Returns its id.
async fn use_cloudhsm(sites: &[Site], apis: &[Apis]) -> String {
    let create = apis[0]
        .cloudhsm
        .create_cluster()
        .hsm_type("hsm2m.medium")
        .subnet_ids("subnet-0123456789abcdef0")
        .subnet_ids("subnet-0123456789abcdef1");
    let made = create.mode(ClusterMode::Fips).send().await.expect("a cluster");
    let id = made.cluster().and_then(|cluster| cluster.cluster_id()).expect("an id").to_owned();
    let has_hsms = |count: usize| {
        move |cluster: &Cluster| {
            let active = cluster.hsms().iter().filter(|hsm| hsm.state() == Some(&HsmState::Active));
            active.count() == count
        }
    };
    let add_hsm =
        |api: &Apis, zone: &str| api.cloudhsm.create_hsm().cluster_id(&id).availability_zone(zone).send();
    let state = |wanted: ClusterState| move |cluster: &Cluster| cluster.state() == Some(&wanted);
    add_hsm(&apis[1], "us-east-1a").await.expect("an HSM");
    let found = wait_for_cluster(&apis[2].cloudhsm, &id, "the HSM is there", has_hsms(1)).await;
    let csr = found.certificates().and_then(|known| known.cluster_csr()).expect("a request");
    let folder = env::temp_dir();
    fs::write(folder.join("cluster.csr"), csr).expect("the test's own file");
    run(Command::new("sh").current_dir(&folder).arg("-ec").arg(
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout own.key -out own.crt -days 365 -subj /CN=customer\n\
         openssl x509 -req -days 365 -in cluster.csr -CA own.crt -CAkey own.key -CAcreateserial -out cluster.crt",
    ));
    let read = |file: &str| fs::read_to_string(folder.join(file)).expect("a certificate");
    let call = apis[0].cloudhsm.initialize_cluster().cluster_id(&id);
    call.signed_cert(read("cluster.crt")).trust_anchor(read("own.crt")).send().await.expect("initialised");
    wait_for_cluster(&apis[1].cloudhsm, &id, "the cluster is initialised", state(ClusterState::Initialized))
        .await;
    let activate = ["cluster", "activate", "--cluster", &id, "--password", "officers-password"];
    run(&mut sites[1].strongroom(&activate));
    wait_for_cluster(&apis[2].cloudhsm, &id, "the cluster is activated", state(ClusterState::Active)).await;
    add_hsm(&apis[1], "us-east-1b").await.expect("another HSM");
    wait_for_cluster(&apis[1].cloudhsm, &id, "both HSMs are there", has_hsms(2)).await;
    let listed = run(&mut sites[2].strongroom(&["node", "list", "--cluster", &id])).stdout();
    let listed: Value = serde_json::from_str(&listed).expect("JSON");
    let machines: Vec<_> = listed["data"]["nodes"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|node| node["machine"].clone())
        .collect();
    assert!(machines.len() == 2 && machines[0] != machines[1], "{listed}");
    id
}

/// Creates a key with calls to different machines. Returns its id and a ciphertext.
async fn use_kms(apis: &[Apis]) -> (String, Blob) {
    let made = apis[0].kms.create_key().send().await.expect("a key");
    let key = made.key_metadata().expect("a key").key_id().to_owned();
    apis[1].kms.create_alias().alias_name("alias/mine").target_key_id(&key).send().await.expect("an alias");
    let call = apis[2].kms.encrypt().key_id("alias/mine").plaintext(Blob::new("text"));
    let sealed = call.send().await.expect("a ciphertext").ciphertext_blob().expect("a ciphertext").clone();
    for api in apis {
        let opened = api.kms.decrypt().ciphertext_blob(sealed.clone()).send().await.expect("the text");
        assert_eq!(opened.plaintext().expect("the text").as_ref(), b"text");
    }
    apis[2].kms.disable_key().key_id(&key).send().await.expect("a change");
    let refused = apis[0].kms.encrypt().key_id(&key).plaintext(Blob::new("text")).send().await;
    assert!(refused.expect_err("a refusal").into_service_error().is_disabled_exception());
    apis[1].kms.enable_key().key_id(&key).send().await.expect("a change");
    (key, sealed)
}

/// Issues and revokes certificates with calls to different machines. The first use creates the authority.
#[track_caller]
fn use_private_ca(apis: &[Apis]) {
    let mut command = Command::new(python());
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../aws/private_ca/on_machines.py"));
    command.arg(env::temp_dir().join("authority.json")).args(apis.iter().map(|api| &api.endpoint));
    command.env("STRONGROOM_BIN_DIR", bin_dir()).env("PYTHONDONTWRITEBYTECODE", "1");
    run_with(&mut command, b"", PATIENCE).expect_success();
}

/// Uses the cluster as a key store of KMS. One of the machines has no HSM of it.
async fn use_key_store(sites: &[Site], apis: &[Apis], cluster: &str) {
    let user = ["user", "create", "--username", "kmsuser", "--role", "crypto-user", "--password", "12345678"];
    let login = [("STRONGROOM_ROLE", "admin"), ("STRONGROOM_PIN", "admin:officers-password")];
    run(sites[1].strongroom(&user).args(["--cluster", cluster]).envs(login));
    let anchor = fs::read_to_string(env::temp_dir().join("own.crt")).expect("a certificate");
    let create =
        apis[0].kms.create_custom_key_store().custom_key_store_name("store").trust_anchor_certificate(anchor);
    let made =
        create.cloud_hsm_cluster_id(cluster).key_store_password("12345678").send().await.expect("a store");
    let id = made.custom_key_store_id().expect("an id");
    for round in 0..2 {
        apis[1].kms.connect_custom_key_store().custom_key_store_id(id).send().await.expect("a connection");
        state_of_store(&apis[2], id, &ConnectionStateType::Connected).await;
        let create = apis[2].kms.create_key().custom_key_store_id(id).origin(OriginType::AwsCloudhsm);
        let made = create.send().await.expect("a key");
        let key = made.key_metadata().expect("a key").key_id();
        for (number, api) in apis.iter().enumerate() {
            let sealed = api.kms.encrypt().key_id(key).plaintext(Blob::new("text")).send().await;
            let sealed = sealed.unwrap_or_else(|error| panic!("machine {number}, round {round}: {error:?}"));
            let sealed = sealed.ciphertext_blob().expect("a ciphertext").clone();
            apis[(number + 1) % apis.len()]
                .kms
                .decrypt()
                .ciphertext_blob(sealed)
                .send()
                .await
                .expect("the text");
        }
        apis[0].kms.disconnect_custom_key_store().custom_key_store_id(id).send().await.expect("a change");
        state_of_store(&apis[1], id, &ConnectionStateType::Disconnected).await;
    }
}

async fn state_of_store(api: &Apis, id: &str, wanted: &ConnectionStateType) {
    let mut last = None;
    for _ in 0..300 {
        let found =
            api.kms.describe_custom_key_stores().custom_key_store_id(id).send().await.expect("the store");
        let store = found.custom_key_stores()[0].clone();
        if store.connection_state() == Some(wanted) {
            return;
        }
        last = Some(store);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("the key store isn't {wanted} after 30 seconds: {last:?}");
}

#[test]
fn backups_are_on_all_machines_and_outlive_the_one_that_made_them() {
    alone_with_own_network(|| {
        let sites = install(&env::temp_dir(), 3);
        let json = |site: &Site, arguments: &[&str]| -> Value {
            let ended = run_with(&mut site.strongroom(arguments), b"", PATIENCE).expect_success();
            serde_json::from_str(&ended.stdout()).expect("JSON")
        };
        let made = json(&sites[0], &["backup", "create"])["data"].clone();
        let id = made["id"].as_str().expect("an id").to_owned();
        for site in &sites {
            let listed = json(site, &["backup", "list"]);
            let all = listed["data"]["backups"].as_array().expect("backups").clone();
            assert!(all.iter().any(|backup| backup["id"] == made["id"]), "{listed}");
        }
        json(&sites[1], &["backup", "keep", "--id", &id]);
        let image = |site: &Site| site.home.join("backups").join(&id).with_extension("image");
        wait_until("all machines have the image", PATIENCE, || sites.iter().all(|site| image(site).exists()));

        sites[0].signal_daemon(Signal::KILL);
        json(&sites[2], &["backup", "restore", "--id", &id, "--name", "again", "--nodes", "1"]);
        json(&sites[1], &["backup", "delete", "--id", &id]);
        sites[0].start_daemon();
        let listed = json(&sites[0], &["backup", "list"]).to_string();
        assert!(listed.contains("PENDING_DELETION") || listed.contains("pending"), "{listed}");
    });
}

#[test]
fn an_installation_that_uses_the_apis_moves_to_etcd_and_back() {
    alone(|| {
        let folder = env::temp_dir();
        let mut etcd = Member::alone(&folder, &[]);
        let store = format!("etcd://{}", etcd.address);
        let home = |name: &str| folder.join(name).join("h");
        let command = |name: &str, arguments: &[&str]| {
            let mut command = Command::new(strongroom());
            command.args(arguments).arg("--home").arg(home(name));
            command
        };
        let start = |name: &str, more: &[&str]| {
            let ports = format!("127.0.0.1:{}", free_port());
            let ended = run_with(command(name, &["up", "--aws", &ports]).args(more), b"", PATIENCE);
            ended.expect_success();
            Apis::at(&format!("http://{ports}"))
        };
        let api = start("a", &[]);
        let text = || Blob::new("text");
        let sealed = block_on(async {
            let made = api.kms.create_key().send().await.expect("a key");
            let key = made.key_metadata().expect("a key").key_id().to_owned();
            let sealed = api.kms.encrypt().key_id(key).plaintext(text()).send().await.expect("a ciphertext");
            sealed.ciphertext_blob().expect("a ciphertext").clone()
        });
        use_private_ca(&[api]);
        run(&mut command("a", &["up", "--store", &store]));
        let refused = run_any(&mut command("a", &["invite"])).expect_failure();
        let advice =
            format!("run `strongroom down --home {0}` and `strongroom up --home {0}`", home("a").display());
        assert!(refused.report().contains(&advice), "{}", refused.report());
        run(&mut command("a", &["down"]));
        let first = start("a", &[]);
        let invitation = run(&mut command("a", &["invite"])).stdout();
        run_with(&mut command("b", &["join", "-"]), invitation.as_bytes(), PATIENCE).expect_success();
        run(&mut command("b", &["down"]));
        let opens = |api: &Apis| {
            block_on(async {
                let opened =
                    api.kms.decrypt().ciphertext_blob(sealed.clone()).send().await.expect("the text");
                assert_eq!(opened.plaintext(), Some(&text()));
            });
        };
        let second = start("b", &[]);
        opens(&second);
        use_private_ca(&[first, second]);
        let refused = run_any(&mut command("a", &["store", "move", "--to", "home", "--cluster", "aws-kms"]));
        let refused = refused.expect_failure().report();
        assert!(
            refused.contains("the AWS APIs on other machines use the cluster")
                || refused.contains("runs on another machine"),
            "{refused}"
        );

        // Back again, and without etcd. `strongroom up` has created a cluster on the other machine, too.
        run(&mut command("b", &["store", "move", "--to", "home"]));
        run(&mut command("b", &["down"]));
        for cluster in ["aws-kms", "aws-private-ca"] {
            run(&mut command("a", &["node", "remove", "2", "--cluster", cluster]));
            run(&mut command("a", &["store", "move", "--to", "home", "--cluster", cluster]));
        }
        run(&mut command("a", &["down"]));
        opens(&start("a", &[]));
        etcd.kill();
        run(&mut command("a", &["down"]));
        let last = start("a", &[]);
        opens(&last);
        use_private_ca(&[last]);
        run(&mut command("a", &["down"]));
    });
}
