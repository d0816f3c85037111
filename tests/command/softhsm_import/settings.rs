//! The import finds SoftHSM's configuration, keeps PINs unseen, and sets up the module as SoftHSM behaves.

use std::fs;

use strongroom_testkit::{Cluster, DEFAULT_TIMEOUT, run, run_with};
use strongroom_tests::program;

use super::{PIN, SO_PIN, SoftHsm, clusters};

#[test]
fn pins_from_standard_input_are_not_printed() {
    let cluster = Cluster::start();
    let softhsm = SoftHsm::new(&cluster);
    let pin = "only-i-know-it";
    softhsm.create("web", pin);
    for form in ["human", "json"] {
        let mut command =
            softhsm.command(&["--pin", "-", "--so-pin", "-", "--cluster", form, &format!("--{form}")]);
        let finished = run_with(&mut command, format!("{pin}\n{SO_PIN}\n").as_bytes(), DEFAULT_TIMEOUT);
        let printed = finished.expect_success().report();
        assert!(printed.contains("secrets.json"), "{printed}");
        assert!(!printed.contains(pin) && !printed.contains(SO_PIN), "{printed}");
    }
}

#[test]
fn import_finds_the_configuration_as_softhsm_does() {
    let cluster = Cluster::start();
    let softhsm = SoftHsm::new(&cluster);
    softhsm.create("web", PIN);
    let import = |name: &str| {
        let mut command = cluster.strongroom(&["import", "softhsm", "--pin", PIN, "--cluster", name]);
        command.env("HOME", cluster.folder()).env_remove("SOFTHSM2_CONF");
        command
    };
    let of_user = cluster.folder().join(".config/softhsm2/softhsm2.conf");
    fs::create_dir_all(of_user.parent().expect("a folder")).expect("a folder");
    fs::copy(softhsm.config(), &of_user).expect("a file");
    run(&mut import("home"));
    // The variable comes before that file, and the option before the variable.
    fs::write(&of_user, "").expect("a file");
    run(import("variable").env("SOFTHSM2_CONF", softhsm.config()));
    run(import("option").env("SOFTHSM2_CONF", &of_user).arg("--config").arg(softhsm.config()));
    assert_eq!(clusters(&cluster), ["default", "home", "option", "variable"]);
}

#[test]
fn pkcs11_tool_reads_new_ed25519_key_after_import() {
    let cluster = Cluster::start();
    let softhsm = SoftHsm::new(&cluster);
    softhsm.create("web", PIN);
    softhsm.import(&["--pin", PIN]);
    let tool = |arguments: &[&str]| {
        let mut command = cluster.command(program("pkcs11-tool", "opensc"));
        command.env("STRONGROOM_CONFIG", cluster.home().join("client.toml"));
        command.arg("--module").arg(cluster.module()).args(["--token-label", "web", "--id", "01"]);
        run(command.args(arguments)).stdout()
    };
    tool(&["--login", "--pin", PIN, "--keypairgen", "--key-type", "EC:edwards25519"]);
    assert!(!tool(&["--read-object", "--type", "pubkey"]).is_empty());
}
