//! A token that can't be read is refused before a cluster is created.

use std::fs::{self, File};
use std::path::PathBuf;

use rustix::fs::{FlockOperation, fcntl_lock};
use strongroom_testkit::{Cluster, DEFAULT_TIMEOUT, run, run_with};

use super::{PIN, SoftHsm, clusters, data, program};

/// The files of objects, and of the tokens themselves.
fn object_files(softhsm: &SoftHsm<'_>) -> Vec<PathBuf> {
    let is_object = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "object");
    softhsm.state().into_keys().filter(is_object).collect()
}

#[test]
fn unreadable_token_creates_no_cluster() {
    let cluster = Cluster::start();
    let softhsm = SoftHsm::new(&cluster);
    let refused = |arguments: &[&str], expected: &str| {
        let before = softhsm.state();
        let refusal = softhsm.refusal(arguments);
        assert!(refusal.contains(expected), "{refusal}");
        assert_eq!(clusters(&cluster), ["default"], "{refusal}");
        assert_eq!(softhsm.state(), before, "{refusal}");
    };
    refused(&["--pin", PIN], "contains no SoftHSM tokens");
    fs::write(softhsm.tokens().join("note"), "text").expect("a file");
    fs::create_dir(softhsm.tokens().join("folder")).expect("a folder");
    refused(&["--pin", PIN], "contains no SoftHSM tokens");

    softhsm.create("one", PIN);
    softhsm.create("two", "4321");
    softhsm.tool("one", PIN, &["--keygen", "--key-type", "AES:32", "--label", "aes"]);
    refused(&["--pin", PIN], "the PIN of the SoftHSM token \"two\" is wrong (SR-PASSWORD)");
    refused(
        &["--pin", PIN, "--token", "one", "--so-pin", "wrong"],
        "the SO PIN of the SoftHSM token \"one\" is wrong",
    );
    refused(&["--pin", PIN, "--token", "three"], "has no token \"three\". The tokens are \"");
    refused(&["--pin", PIN, "--cluster", "name"], "--cluster works only for a single token");
    refused(&["--pin", PIN, "--token", "one", "--cluster", "default"], "cluster default already exists");
    refused(&["--pin", PIN, "--token", "one", "--cluster", "a/b"], "a cluster's name has");

    fs::remove_dir_all(softhsm.folder_of("two")).expect("a folder");
    let header = softhsm.folder_of("one").join("token.object");
    let whole = fs::read(&header).expect("a file");
    fs::write(&header, &whole[..whole.len() - 1]).expect("a file");
    refused(&["--pin", PIN], "is damaged: it's truncated");
    refused(&["--pin", PIN, "--token", "one"], "is damaged: it's truncated");
}

#[test]
fn token_with_a_file_that_stays_locked_is_refused() {
    let cluster = Cluster::start();
    let softhsm = SoftHsm::new(&cluster);
    softhsm.create("one", PIN);
    softhsm.tool("one", PIN, &["--keygen", "--key-type", "AES:32", "--label", "aes"]);

    for path in object_files(&softhsm) {
        for locked in [path.clone(), path.with_extension("lock")] {
            let file = File::options().read(true).write(true).open(&locked).expect("a file");
            fcntl_lock(&file, FlockOperation::LockExclusive).expect("a lock");
            // Reading the file in this process would end the lock.
            let refusal = softhsm.refusal(&["--pin", PIN]);
            assert!(refusal.contains("stop the programs that use SoftHSM"), "{refusal}");
        }
    }
}

#[test]
fn tokens_named_by_the_configuration_become_clusters() {
    let cluster = Cluster::start();
    let softhsm = SoftHsm::new(&cluster);
    softhsm.create("one", PIN);
    softhsm.create("two", "43:21");
    softhsm.tool("one", PIN, &["--keypairgen", "--key-type", "rsa:2048", "--label", "rsa", "--id", "01"]);

    // A damaged token doesn't keep others from being imported by name.
    softhsm.create("damaged", PIN);
    let damaged = softhsm.folder_of("damaged");
    fs::write(damaged.join("token.object"), [0; 12]).expect("a file");
    assert!(softhsm.refusal(&["--pin", PIN]).contains("is damaged"));
    let first = softhsm.import(&["--pin", PIN, "--token", "one", "--cluster", "first"]);
    assert_eq!(first["clusters"][0]["crypto_user"]["pin"], format!("app:{PIN}"));
    fs::remove_dir_all(damaged).expect("a folder");

    let mut command = cluster.strongroom(&["import", "softhsm", "--pin", "-"]);
    // The PINs needn't be in the order of the tokens.
    let labels = softhsm.labels();
    let pins = labels.iter().rev().map(|label| if label == "one" { "1234\n" } else { "43:21\r\n" });
    let pins: String = pins.collect();
    let imported = data(
        &run_with(command.arg("--config").arg(softhsm.config()), pins.as_bytes(), DEFAULT_TIMEOUT)
            .expect_success(),
    );
    assert!(imported["message"].as_str().is_some_and(|text| text.contains("`app:`")), "{imported}");
    assert_eq!(clusters(&cluster), ["default", "first", "one", "two"]);
    for (name, keys) in [("one", 2), ("two", 0)] {
        let all = imported["clusters"].as_array().expect("clusters");
        let this = all.iter().find(|one| one["cluster"] == name).expect("a cluster");
        assert!(this["crypto_user"]["pin"].is_null(), "{this}");
        assert_eq!(this["imported"], keys);
        let listed = data(&run(&mut cluster.strongroom(&["key", "list", "--cluster", name])));
        assert_eq!(listed["total_key_count"], keys, "{listed}");
    }
    let again = softhsm.refusal(&["--pin", PIN, "--token", "one"]);
    assert!(again.contains("cluster one already exists"), "{again}");
}

#[test]
fn object_that_looks_like_the_mark_of_an_import_deletes_no_cluster() {
    let cluster = Cluster::start();
    let softhsm = SoftHsm::new(&cluster);
    softhsm.create("default", PIN);
    let mut plant = cluster.command(program("pkcs11-tool", "opensc"));
    plant.arg("--module").arg(cluster.module()).arg("--write-object").arg(softhsm.config());
    run(plant.args([
        "--type",
        "data",
        "--label",
        "unfinished import",
        "--application-label",
        "strongroom import",
    ]));
    let refusal = softhsm.refusal(&["--pin", PIN]);
    assert!(refusal.contains("cluster default already exists"), "{refusal}");
}
