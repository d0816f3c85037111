//! `strongroom up`, `down`, `status` and `serve`, as a person or a script uses them.

mod common;
#[path = "daemon/local_addresses.rs"]
mod local_addresses;
#[path = "daemon/password_hashes.rs"]
mod password_hashes;

use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, thread};

use strongroom_testkit::{Cluster, run, run_any, run_with, strongroom, wait_until};

use common::{data, refusal};

const LIMIT: Duration = Duration::from_secs(60);

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap_or_else(|error| panic!("{}: {error}", path.display())).permissions().mode()
        & 0o7777
}

#[test]
fn up_twice_changes_nothing_and_prints_the_same() {
    let cluster = Cluster::start();
    let secrets = fs::read(cluster.home().join("secrets.json")).unwrap();
    let first = data(&mut cluster.strongroom(&["up"]));
    let second = data(&mut cluster.strongroom(&["up"]));
    assert_eq!(first, second);
    assert_eq!(first["pid"], cluster.daemon_pid());
    assert_eq!(first["crypto_users"][0]["pin"], cluster.pin());
    assert_eq!(first["nodes"].as_array().unwrap().len(), 2);
    assert_eq!(fs::read(cluster.home().join("secrets.json")).unwrap(), secrets);
}

#[test]
fn the_home_shows_others_only_the_way_to_the_sockets() {
    // Without a configuration to write, the testkit leaves it to `up` to create the data directory.
    let cluster = Cluster::builder().secure_password_hashes().start();
    let home = cluster.home();
    for (path, wanted) in [
        (home.clone(), 0o711),
        (home.join("clusters"), 0o700),
        (home.join("s"), 0o711),
        (home.join("secrets.json"), 0o600),
        (home.join("root.key"), 0o600),
        (home.join("control.sock"), 0o600),
        (home.join("daemon.log"), 0o600),
        (home.join("client.toml"), 0o644),
        (cluster.sockets()[0].to_path_buf(), 0o666),
    ] {
        assert_eq!(mode(&path), wanted, "{} has mode {:o}", path.display(), mode(&path));
    }
}

#[test]
fn up_refuses_options_that_existing_cluster_lacks() {
    let cluster = Cluster::builder().crypto_user("app", "first-secret").start();
    for (arguments, expected) in [
        (vec!["--nodes", "3"], "it has 2 nodes, not 3"),
        (vec!["--profile", "strict"], "its profile is standard, not strict"),
        (vec!["--crypto-user", "web"], "it has no crypto-user web"),
        (vec!["--crypto-user", "app:other-secret"], "app has a different password"),
        (vec!["--officer-password", "other-secret"], "the officer has a different password"),
    ] {
        let sentence = refusal(cluster.strongroom(&["up"]).args(&arguments));
        assert!(sentence.contains(expected), "{arguments:?}: {sentence}");
    }
    let same = ["--nodes", "2", "--profile", "standard", "--crypto-user", "app:first-secret"];
    assert_eq!(data(cluster.strongroom(&["up"]).args(same))["pid"], cluster.daemon_pid());
}

/// What isn't written down any more, since somebody changed it, is looked at all the same.
#[test]
fn up_saves_right_passwords_and_reports_wrong_ones() {
    let cluster = Cluster::builder().crypto_user("app", "first-secret").start();
    let forget = || fs::remove_file(cluster.home().join("secrets.json")).unwrap();
    let up = |option: &str, value: &str| cluster.strongroom(&["up", option, value]);
    forget();
    let wrong = refusal(&mut up("--officer-password", "other-secret"));
    assert!(wrong.contains("the officer has a different password"), "{wrong}");
    let noted = data(&mut up("--officer-password", cluster.officer_password()));
    assert_eq!(noted["officer"]["username"], "admin");

    forget();
    for _ in 0..10 {
        refusal(&mut up("--crypto-user", "app:other-secret"));
    }
    let saved = data(&mut up("--crypto-user", "app:first-secret"));
    assert_eq!(saved["crypto_users"][0]["pin"], "app:first-secret");
    // The wrong passwords haven't locked the user.
    data(&mut cluster.strongroom(&["key", "list"]));
}

#[test]
fn another_cluster_is_another_slot_and_slots_stay() {
    let cluster = Cluster::start();
    // It comes before `default` in every sorted list.
    let second = data(cluster.strongroom(&["up"]).args(["--cluster", "alpha", "--nodes", "1"]));
    assert_eq!((&second["slot"], &second["token_label"]), (&1.into(), &"alpha".into()));
    assert_eq!(second["pid"], cluster.daemon_pid());
    assert_eq!(data(&mut cluster.strongroom(&["up"]))["slot"], 0);
    fs::remove_file(cluster.config()).unwrap();
    let anew = data(&mut cluster.strongroom(&["up"]));
    assert!(cluster.config().is_file());
    assert_eq!(anew["slot"], 0, "a file that's written anew has another order");
}

#[test]
fn a_daemon_that_is_stopped_holds_nobody_up() {
    let cluster = Cluster::start();
    let signal =
        |name: &str| run(Command::new("sh").arg("-c").arg(format!("kill {name} {}", cluster.daemon_pid())));
    signal("-STOP");
    let begun = Instant::now();
    let sentence = refusal(&mut cluster.strongroom(&["status"]));
    let took = begun.elapsed();
    signal("-CONT");
    assert!(sentence.contains(&format!("process {}) hasn't responded", cluster.daemon_pid())), "{sentence}");
    assert!(took < Duration::from_secs(15), "{took:?}");
}

#[test]
fn a_path_without_room_for_a_socket_is_told_of_and_nothing_is_made() {
    let folder = tempfile::tempdir().unwrap();
    for depth in [11, 25] {
        let home = folder.path().join(vec!["d".repeat(199); depth].join("/"));
        for subcommand in ["up", "status", "down"] {
            let sentence = refusal(Command::new(strongroom()).arg(subcommand).arg("--home").arg(&home));
            assert!(sentence.contains("choose a shorter directory"), "{subcommand}: {sentence}");
        }
        assert!(!home.exists());
    }
}

#[test]
fn concurrent_up_commands_agree() {
    let folder = tempfile::Builder::new().prefix("sr").tempdir().unwrap();
    let home = folder.path().join("h");
    let up = || {
        let home = home.clone();
        thread::spawn(move || data(Command::new(strongroom()).arg("up").arg("--home").arg(home)))
    };
    let both = [up(), up()].map(|thread| thread.join().expect("an `up` that succeeds"));
    data(Command::new(strongroom()).arg("down").arg("--home").arg(&home));
    assert_eq!(both[0], both[1]);
}

#[test]
fn failed_up_leaves_no_daemon() {
    let folder = tempfile::Builder::new().prefix("sr").tempdir().unwrap();
    let command = |subcommand: &str| {
        let mut command = Command::new(strongroom());
        command.arg(subcommand).arg("--home").arg(folder.path().join("h"));
        command
    };
    let sentence = refusal(command("up").args(["--cluster", "bad/name"]));
    assert!(sentence.contains("name"), "{sentence}");
    assert_eq!(data(&mut command("status"))["running"], false);
    refusal(command("up").args(["--crypto-user", "app:x"]));
    assert_eq!(data(&mut command("status"))["running"], false);
    data(&mut command("up"));
    data(&mut command("down"));
}

#[test]
fn passwords_come_from_standard_input() {
    let folder = tempfile::Builder::new().prefix("sr").tempdir().unwrap();
    let home = folder.path().join("h");
    let mut up = Command::new(strongroom());
    up.arg("up").arg("--home").arg(&home).args([
        "--officer-password",
        "-",
        "--crypto-user",
        "web:-",
        "--crypto-user",
        "java",
    ]);
    let finished = run_with(&mut up, b"officer-secret\nweb-secret\n", LIMIT).expect_success();
    let again = run_with(&mut up, b"officer-secret\nweb-secret\n", LIMIT).expect_success();
    assert_eq!(finished.stdout(), again.stdout());
    data(Command::new(strongroom()).arg("down").arg("--home").arg(&home));
    let printed = common::parse(&finished);
    assert_eq!(printed["data"]["crypto_users"][0], serde_json::json!({ "username": "web", "pin": null }));
    assert_eq!(printed["data"]["crypto_users"][1]["pin"].as_str().unwrap().len(), "java:".len() + 20);
    let secrets = fs::read_to_string(home.join("secrets.json")).unwrap();
    assert!(secrets.contains("\"officer-secret\"") && secrets.contains("\"web-secret\""));
}

#[test]
fn a_home_that_was_deleted_costs_its_daemon_and_not_the_next_one() {
    let folder = tempfile::Builder::new().prefix("sr").tempdir().unwrap();
    let home = folder.path().join("h");
    let command = |subcommand: &str| {
        let mut command = Command::new(strongroom());
        command.arg(subcommand).arg("--home").arg(&home);
        command
    };
    let is_there = |pid: &serde_json::Value| Path::new(&format!("/proc/{pid}")).exists();
    let first = data(&mut command("up"))["pid"].take();
    // The deletion fails with "directory not empty" if the daemon writes its first backup at the same time.
    wait_until("the data directory is deleted", LIMIT, || fs::remove_dir_all(&home).is_ok());
    let second = data(&mut command("up"));
    wait_until("the end of the first daemon", LIMIT, || !is_there(&first));
    assert!(second["pid"] != first && is_there(&second["pid"]));
    for socket in ["control.sock", "s/default-0.sock", "s/default-1.sock"] {
        assert!(home.join(socket).exists(), "{socket}");
    }
    assert_eq!(data(command("key").args(["list"]))["total_key_count"], 0);

    // One that can't be asked any more is found by its lock.
    fs::remove_file(home.join("control.sock")).unwrap();
    let refused = refusal(&mut command("up"));
    assert!(refused.contains("strongroom down"), "{refused}");
    assert_eq!(data(&mut command("down"))["was_running"], true);
    wait_until("the end of the second daemon", LIMIT, || !is_there(&second["pid"]));
    data(&mut command("up"));
    data(&mut command("down"));
}

#[test]
fn up_reports_startup_error() {
    let mut cluster = Cluster::start();
    cluster.stop();
    let root_key = cluster.home().join("root.key");
    let good = fs::read(&root_key).unwrap();
    fs::write(&root_key, b"not a key").unwrap();
    let sentence = refusal(&mut cluster.strongroom(&["up"]));
    assert!(sentence.contains("root.key"), "{sentence}");
    fs::write(&root_key, good).unwrap();
    cluster.start_again();
}

#[test]
fn down_and_status_without_a_daemon_are_no_failures() {
    let mut cluster = Cluster::start();
    cluster.stop();
    assert_eq!(data(&mut cluster.strongroom(&["down"]))["was_running"], false);
    assert_eq!(data(&mut cluster.strongroom(&["status"]))["running"], false);
    let table = run_any(&mut cluster.strongroom(&["status", "--human"])).expect_success().stdout();
    assert!(table.contains("strongroom up --home"), "{table}");
}

#[test]
fn status_tells_of_every_node() {
    let cluster = Cluster::builder().nodes(3).start();
    let shown = data(&mut cluster.strongroom(&["status"]));
    assert_eq!(shown["running"], true);
    let nodes = shown["clusters"][0]["nodes"].as_array().unwrap();
    let sockets: Vec<_> = nodes.iter().map(|node| Path::new(node["socket"].as_str().unwrap())).collect();
    assert_eq!(sockets, cluster.sockets());
    let table = run_any(&mut cluster.strongroom(&["status", "--human"])).expect_success().stdout();
    assert_eq!(table.lines().filter(|line| line.ends_with(".sock")).count(), 3, "{table}");
}

#[test]
fn a_daemon_survives_the_end_of_whoever_started_it() {
    let cluster = Cluster::start();
    let stat = fs::read_to_string(format!("/proc/{}/stat", cluster.daemon_pid())).unwrap();
    // After the name in brackets: state, parent, process group, session (proc(5)).
    let fields: Vec<&str> = stat.rsplit(") ").next().unwrap().split(' ').collect();
    assert_eq!(fields[3], cluster.daemon_pid().to_string(), "the daemon leads its own session");
    // The daemon forbids tracing, so only root can see its working directory.
    let expected = if rustix::process::geteuid().is_root() {
        Ok(Path::new("/"))
    } else {
        Err(ErrorKind::PermissionDenied)
    };
    let directory = fs::read_link(format!("/proc/{}/cwd", cluster.daemon_pid()));
    assert_eq!(directory.as_deref().map_err(std::io::Error::kind), expected);
}
