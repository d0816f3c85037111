//! Backups of a cluster that real programs use: what is in them, what isn't, and what becomes of them elsewhere.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use strongroom_testkit::{Background, Cluster, run, strongroom, wait_until};
use strongroom_tests::output::{data, error_message};
use strongroom_tests::pkcs11_tool::{pkcs11_tool, pkcs11_tool_as_nobody};

const PIN: &str = "needleworker:needles-secret";
const LABEL: &str = "needle-label";
/// AES-256.
const VALUE: [u8; 32] = *b"\x8e\x01needle-value-that-is-a-key\xf3\x9a\x07\x5c";

fn cluster() -> Cluster {
    Cluster::builder().nodes(1).crypto_user("needleworker", "needles-secret").start()
}

fn import(cluster: &Cluster, label: &str) {
    let file = cluster.folder().join("value");
    fs::write(&file, VALUE).unwrap();
    let file = file.to_str().unwrap();
    run(pkcs11_tool(cluster).args([
        "--write-object",
        file,
        "--type",
        "secrkey",
        "--key-type",
        "AES:32",
        "--label",
        label,
    ]));
}

/// What an imported key makes of a block, by any cluster of a home.
fn encrypt(module: &Path, config: &Path, slot: &str, folder: &Path) -> Vec<u8> {
    let (input, output) = (folder.join("block"), folder.join("encrypted"));
    fs::write(&input, [7; 16]).unwrap();
    let mut command = Command::new("pkcs11-tool");
    command.env("STRONGROOM_CONFIG", config).arg("--module").arg(module);
    command.args(["--slot", slot, "--login", "--pin", PIN, "--encrypt", "-m", "AES-ECB", "--label", LABEL]);
    run(command.arg("-i").arg(&input).arg("-o").arg(&output));
    fs::read(output).unwrap()
}

fn list(cluster: &Cluster) -> Vec<Value> {
    data(&mut cluster.strongroom(&["backup", "list"]))["backups"].as_array().unwrap().clone()
}

/// Another home, until this is dropped.
struct Elsewhere(PathBuf);

impl Elsewhere {
    fn new(home: PathBuf, roots: &Path) -> Self {
        fs::create_dir(&home).unwrap();
        fs::set_permissions(&home, fs::Permissions::from_mode(0o711)).unwrap();
        copy_keys(roots, &home);
        Self(home)
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(strongroom());
        command.args(words).env("STRONGROOM_HOME", &self.0).env_remove("STRONGROOM_CONFIG");
        command
    }
}

fn copy_keys(from: &Path, to: &Path) {
    for key in ["root.key", "maker.key"] {
        fs::copy(from.join(key), to.join(key)).unwrap();
    }
}

impl Drop for Elsewhere {
    fn drop(&mut self) {
        let _ = self.command(&["down"]).output();
    }
}

#[test]
fn a_cluster_is_backed_up_by_itself_and_nothing_shows_in_the_images() {
    let cluster = cluster();
    import(&cluster, LABEL);
    wait_until("the first backup", Duration::from_secs(10), || !list(&cluster).is_empty());
    assert_eq!(list(&cluster)[0]["reason"], "activated");
    data(&mut cluster.strongroom(&["backup", "create"]));
    data(&mut cluster.strongroom(&["node", "add"]));
    // Within one second their order isn't told.
    let all = list(&cluster);
    let mut reasons: Vec<_> = all.iter().map(|backup| backup["reason"].as_str().unwrap()).collect();
    reasons.sort_unstable();
    assert_eq!(reasons, ["activated", "node-added", "requested"]);

    let folder = cluster.home().join("backups");
    assert_eq!(fs::metadata(&folder).unwrap().permissions().mode() & 0o777, 0o700);
    let mut images = 0;
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600, "{path:?}");
        let content = fs::read(&path).unwrap();
        let holds = |word: &[u8]| content.windows(word.len()).any(|window| window == word);
        assert!(!holds(&VALUE[2..20]) && !holds(LABEL.as_bytes()) && !holds(b"needleworker"), "{path:?}");
        images += usize::from(path.extension().is_some_and(|kind| kind == "image"));
    }
    assert_eq!(images, 3);
}

#[test]
fn restored_key_works_without_source_cluster() {
    let cluster = cluster();
    import(&cluster, LABEL);
    let (module, config) = (cluster.module().to_owned(), cluster.config().to_owned());
    let expected = encrypt(&module, &config, "0", cluster.folder());
    let id = data(&mut cluster.strongroom(&["backup", "create"]))["id"].as_str().unwrap().to_owned();
    import(&cluster, "late-label");

    // Beside its cluster, through the module, and after a restart of the daemon.
    let clone = data(&mut cluster.strongroom(&["backup", "restore", "--id", &id, "--name", "clone"]));
    assert_eq!((&clone["slot"], &clone["objects"]), (&Value::from(1), &Value::from(1)));
    assert_eq!(encrypt(&module, &config, "1", cluster.folder()), expected);
    let mut cluster = cluster;
    cluster.restart();
    let mut shown = pkcs11_tool_as_nobody(&cluster);
    let shown = run(shown.args(["--slot", "1", "--login", "--pin", PIN, "--list-objects"])).stdout();
    assert!(shown.contains(LABEL) && !shown.contains("late-label"), "{shown}");

    let image = cluster.folder().join("safe.image");
    data(&mut cluster.strongroom(&["backup", "copy", "--id", &id, "--to", image.to_str().unwrap()]));
    let home = cluster.home();
    cluster.stop();

    // In a home of its own with both roots.
    let elsewhere = Elsewhere::new(cluster.folder().join("e"), &home);
    data(&mut elsewhere.command(&["up", "--cluster", "other", "--nodes", "1"]));
    let image = image.to_str().unwrap();
    let restored = data(&mut elsewhere.command(&["backup", "restore", "--file", image, "--name", "again"]));
    let slot = restored["slot"].to_string();
    assert_eq!(encrypt(&module, &elsewhere.0.join("client.toml"), &slot, cluster.folder()), expected);
}

/// docs/reference/attacks.md, A33.
#[test]
fn modified_or_foreign_backup_is_refused() {
    let cluster = cluster();
    let id = data(&mut cluster.strongroom(&["backup", "create"]))["id"].as_str().unwrap().to_owned();
    let file = cluster.folder().join("image").to_str().unwrap().to_owned();
    data(&mut cluster.strongroom(&["backup", "copy", "--id", &id, "--to", &file]));
    let image = fs::read(&file).unwrap();
    let restore_by =
        |cluster: &Cluster| cluster.strongroom(&["backup", "restore", "--name", "clone", "--file", &file]);
    let restore = |image: &[u8]| {
        fs::write(&file, image).unwrap();
        error_message(&mut restore_by(&cluster))
    };
    for at in (0..image.len()).step_by(image.len() / 12) {
        let mut touched = image.clone();
        touched[at] ^= 0x10;
        let why = restore(&touched);
        assert!(why.starts_with("the backup can't be used: "), "{at}: {why}");
        let why = restore(&image[..at]);
        assert!(why.starts_with("the backup can't be used: "), "{at}: {why}");
    }
    let other = Cluster::builder().nodes(1).start();
    fs::write(&file, &image).unwrap();
    let why = error_message(&mut restore_by(&other));
    assert!(why.contains("--keys DIR"), "{why}");
    let why = error_message(&mut cluster.strongroom(&["backup", "verify", "--file", "nothing-is-here"]));
    assert!(why.contains("can't be read"), "{why}");
    for cluster in [&cluster, &other] {
        let names: Vec<_> = fs::read_dir(cluster.home().join("clusters"))
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .filter(|name| name.to_string_lossy().contains("clone"))
            .collect();
        assert!(names.is_empty(), "{names:?}");
    }
    // What can't be told to the end isn't begun.
    fs::write(&file, &image).unwrap();
    let why = error_message(restore_by(&cluster).env("STRONGROOM_MODULE", "nothing-is-here"));
    assert!(why.contains("STRONGROOM_MODULE"), "{why}");
    // Twice the same name isn't made either.
    data(&mut restore_by(&cluster));
    let why = error_message(&mut restore_by(&cluster));
    assert!(why.contains("cluster clone already exists") && why.contains("--replace"), "{why}");
}

/// What somebody has done before he restores a backup into a data directory.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Start {
    Nothing,
    /// As the Debian package does: the daemon has made its own keys.
    Service,
    /// The keys were copied over those that the running daemon has made.
    KeysCopied,
    /// The keys were copied before the daemon ever ran, but others can read them.
    KeysExposed,
    /// `strongroom up` has created an empty cluster of the same name.
    EmptyCluster,
    /// The same, and then the keys were copied.
    EmptyClusterAndKeysCopied,
    /// The home has a key that nothing else has.
    OtherData,
}

#[test]
fn a_lost_cluster_comes_back_whatever_was_done_before() {
    let mut cluster = cluster();
    import(&cluster, LABEL);
    let expected = encrypt(cluster.module(), cluster.config(), "0", cluster.folder());
    let safe = cluster.folder().join("safe");
    fs::create_dir(&safe).unwrap();
    copy_keys(&cluster.home(), &safe);
    let image = safe.join("image");
    let id = data(&mut cluster.strongroom(&["backup", "create"]))["id"].as_str().unwrap().to_owned();
    data(&mut cluster.strongroom(&["backup", "copy", "--id", &id, "--to", image.to_str().unwrap()]));
    cluster.stop();
    let module = cluster.module().to_owned();

    for start in [
        Start::Nothing,
        Start::Service,
        Start::KeysCopied,
        Start::KeysExposed,
        Start::EmptyCluster,
        Start::EmptyClusterAndKeysCopied,
        Start::OtherData,
    ] {
        eprintln!("{start:?}");
        let home = Elsewhere(cluster.folder().join(format!("e{}", start as u8)));
        let path = home.0.clone();
        let mut service = None;
        match start {
            Start::Nothing => {}
            Start::Service | Start::KeysCopied => {
                service = Some(Background::start(home.command(&["serve"]).stderr(Stdio::null())));
                wait_until("the daemon", Duration::from_secs(20), || path.join("control.sock").exists());
            }
            Start::KeysExposed => {
                fs::create_dir(&path).unwrap();
                fs::set_permissions(&path, fs::Permissions::from_mode(0o711)).unwrap();
            }
            _ => drop(data(&mut home.command(&["up", "--nodes", "1"]))),
        }
        if matches!(start, Start::KeysCopied | Start::KeysExposed | Start::EmptyClusterAndKeysCopied) {
            copy_keys(&safe, &path);
        }
        let (image, keys) = (image.to_str().unwrap(), safe.to_str().unwrap());
        let mut words = vec!["backup", "restore", "--file", image, "--name", "default"];
        // Who copied the keys into the data directory needn't name them again.
        if !matches!(start, Start::KeysCopied | Start::KeysExposed | Start::EmptyClusterAndKeysCopied) {
            words.extend(["--keys", keys]);
        }
        match start {
            Start::KeysExposed => {
                fs::set_permissions(path.join("root.key"), fs::Permissions::from_mode(0o644)).unwrap();
                let why = error_message(&mut home.command(&words));
                let cure = why.split('`').nth(1).unwrap_or_else(|| panic!("no command: {why}"));
                run(Command::new("sh").args(["-c", cure]));
            }
            Start::EmptyCluster | Start::EmptyClusterAndKeysCopied => {
                let why = error_message(&mut home.command(&words));
                assert!(why.contains("add --replace"), "{why}");
                words.push("--replace");
            }
            Start::OtherData => {
                let label =
                    ["key", "generate-symmetric", "aes", "--label", "own", "--key-length-bytes", "32"];
                data(&mut home.command(&label));
                let why = error_message(home.command(&words).arg("--replace"));
                assert!(why.contains("has objects"), "{why}");
                words[5] = "second";
            }
            _ => {}
        }
        let restored = data(&mut home.command(&words));
        assert_eq!(restored["objects"], 1, "{restored}");
        let slot = restored["slot"].to_string();
        let again = || encrypt(&module, &path.join("client.toml"), &slot, cluster.folder());
        assert_eq!(again(), expected);

        // The copies of the keys stay valid, unless the home needs its own.
        let has_keys = fs::read(path.join("root.key")).unwrap() == fs::read(safe.join("root.key")).unwrap();
        let warns = restored["message"].as_str().unwrap().contains("store copies");
        assert_eq!((has_keys, warns), (start != Start::OtherData, start == Start::OtherData), "{restored}");
        data(&mut home.command(&["down"]));
        drop(service);
        data(&mut home.command(&["up"]));
        assert_eq!(again(), expected);
        let status = data(&mut home.command(&["status", "--check"]));
        assert_eq!(status["unserved"], Value::Array(Vec::new()));
    }
}
