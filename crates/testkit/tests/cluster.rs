//! The testkit's contract: a cluster comes, answers, survives and goes.

use std::io::{BufRead, BufReader};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use strongroom_testkit::{Cluster, Module, run, run_any, wait_until};

fn status(cluster: &Cluster) -> serde_json::Value {
    let finished = run(&mut cluster.strongroom(&["status"]));
    serde_json::from_str(&finished.stdout()).expect("JSON")
}

/// The daemon has sled's thread for flushes only if it flushes.
#[test]
fn only_a_durable_cluster_flushes() {
    let flushes = |cluster: &Cluster| {
        let threads = std::fs::read_dir(format!("/proc/{}/task", cluster.daemon_pid())).expect("a daemon");
        let name = |thread: std::fs::DirEntry| std::fs::read_to_string(thread.path().join("comm")).ok();
        threads.flatten().filter_map(name).any(|name| name.trim() == "log flusher")
    };

    let mut temporary = Cluster::start();
    temporary.restart();
    let durable = Cluster::builder().durable().start();

    wait_until("the durable cluster flushes", Duration::from_secs(30), || flushes(&durable));
    assert!(!flushes(&temporary));
}

#[test]
fn seed_is_loaded_only_at_the_first_start() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("hsm.toml");
    let seed = "[[token]]\nlabel = 'test'\npin = '1234'\nkeys = [{ label = 'data', type = 'aes:16' }]";
    std::fs::write(&file, seed).expect("a new file");

    let mut cluster = Cluster::builder().seed(&file).start();
    run(&mut cluster.strongroom(&["key", "delete", "--filter", "attr.label=data"]));
    cluster.restart();

    assert_eq!(cluster.pin(), "app:1234");
    assert_eq!(status(&cluster)["data"]["clusters"][0]["objects"], 0);
}

#[test]
fn a_cluster_is_as_it_was_built_and_goes_when_dropped() {
    let cluster = Cluster::builder()
        .name("mine")
        .nodes(3)
        .profile("strict")
        .officer_password("officer-secret")
        .crypto_user("web", "web-secret")
        .crypto_user("java", "java-secret")
        .start();
    let home = cluster.home();
    let shown = status(&cluster);
    assert_eq!(shown["data"]["pid"], cluster.daemon_pid());
    assert_eq!(shown["data"]["clusters"][0]["name"], "mine");
    assert_eq!(shown["data"]["clusters"][0]["profile"], "strict");
    assert_eq!(cluster.sockets().len(), 3);
    assert_eq!((cluster.token_label(), cluster.slot()), ("mine", 0));
    assert_eq!((cluster.pin(), cluster.pin_of("java")), ("web:web-secret", "java:java-secret"));
    assert_eq!(cluster.officer_pin(), "admin:officer-secret");
    assert!(cluster.module().is_file() && cluster.config().is_file());

    let pid = cluster.daemon_pid();
    drop(cluster);
    assert!(!home.exists());
    assert!(!is_alive(pid));
}

#[test]
fn unfired_fault_panics_when_its_plan_ends() {
    const UNFIRED: &str = "[[fault]]\nfunction = 'C_Sign'\nhang = '1s'";
    fn message(action: impl FnOnce()) -> String {
        *catch_unwind(AssertUnwindSafe(action)).unwrap_err().downcast().unwrap()
    }

    let cluster = Cluster::builder().nodes(1).fail_on_unfired().start();
    cluster.load_plan("[[fault]]\nclock = '+1h'");
    cluster.load_plan(UNFIRED);
    assert!(message(|| cluster.clear_plan()).contains("line 1 never fired: function = 'C_Sign'"));

    cluster.load_plan(UNFIRED);
    let pid = cluster.daemon_pid();
    assert!(message(|| drop(cluster)).contains("never fired"));
    assert!(!is_alive(pid));
}

#[test]
fn bound_modules_reach_their_own_clusters() {
    let clusters = ["old", "new"].map(|name| Cluster::builder().name(name).nodes(1).start());
    for cluster in &clusters {
        let module = Module::load(cluster.bound_module());
        let mut token = cryptoki_sys::CK_TOKEN_INFO::default();
        // SAFETY: `C_Initialize` allows a null argument, and `token` has the type that the standard requires.
        unsafe {
            assert_eq!(module.functions().C_Initialize.unwrap()(std::ptr::null_mut()), 0);
            assert_eq!(module.functions().C_GetTokenInfo.unwrap()(cluster.slot(), &raw mut token), 0);
        }
        assert_eq!(token.label.trim_ascii_end(), cluster.token_label().as_bytes());
    }
}

#[test]
fn a_daemon_is_killed_stopped_and_started_again() {
    let mut cluster = Cluster::start();
    let (pin, officer) = (cluster.pin().to_string(), cluster.officer_pin());
    let first = cluster.daemon_pid();
    cluster.kill();
    assert!(!is_alive(first));
    cluster.start_again();
    assert_ne!(cluster.daemon_pid(), first);
    assert_eq!((cluster.pin(), cluster.officer_pin()), (pin.as_str(), officer));
    cluster.stop();
    assert_eq!(status(&cluster)["data"]["running"], false);
    cluster.restart();
    assert_eq!(status(&cluster)["data"]["running"], true);
}

#[test]
fn a_panicking_test_leaves_no_daemon() {
    let (send, receive) = std::sync::mpsc::channel();
    let outcome = catch_unwind(AssertUnwindSafe(move || {
        let cluster = Cluster::uninitialized();
        send.send((cluster.daemon_pid(), cluster.home())).expect("a receiver");
        panic!("as a failing test does");
    }));
    assert!(outcome.is_err());
    let (pid, home) = receive.recv().expect("the daemon's process id");
    assert!(!is_alive(pid) && !home.exists());
}

#[test]
fn a_killed_test_leaves_no_daemon() {
    let this = std::env::current_exe().expect("the path of this test");
    let hold = this.ancestors().map(|directory| directory.join("examples/hold")).find(|path| path.is_file());
    let mut test = Command::new(hold.expect("the example `hold`, which cargo builds"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("a new process");
    let mut said = String::new();
    BufReader::new(test.stdout.take().expect("a pipe")).read_line(&mut said).expect("a line");
    let (pid, home) = said.trim().split_once(' ').expect("a process id and a folder");
    let (pid, home) = (pid.parse().expect("a number"), Path::new(home));
    assert!(is_alive(pid) && home.exists());
    test.kill().expect("a process of our own");
    test.wait().expect("its end");
    wait_until("the daemon is gone", Duration::from_secs(20), || !is_alive(pid) && !home.exists());
}

#[test]
fn an_uninitialized_cluster_has_no_users_yet() {
    let cluster = Cluster::uninitialized();
    assert_eq!(status(&cluster)["data"]["clusters"][0]["initialized"], false);
    let users = run_any(&mut cluster.strongroom(&["user", "list"]));
    assert!(users.stdout().contains("unactivated-admin"), "{}", users.report());
    assert!(!users.stdout().contains("crypto-user"), "{}", users.report());
}

/// Whether a process runs; one that ended and wasn't collected doesn't.
fn is_alive(pid: u32) -> bool {
    let stat = std::fs::read_to_string(Path::new("/proc").join(pid.to_string()).join("stat"));
    stat.is_ok_and(|stat| {
        !stat.rsplit(')').next().is_some_and(|rest| rest.trim_start().starts_with(['Z', 'X']))
    })
}

#[test]
fn labeled_cluster_lists_its_failed_calls() {
    let mut cluster = Cluster::builder().token_label("My Token").start();
    cluster.restart();
    assert_eq!((cluster.token_label(), cluster.failed_calls()), ("My Token", Vec::new()));
    let mut login =
        cluster.strongroom(&["login", "--username=app", "--role=crypto-user", "--password=a-wrong-one"]);
    assert!(!login.output().expect("the command").status.success());
    assert!(cluster.failed_calls()[0].starts_with("C_Login returned CKR_PIN_INCORRECT"));
}

#[test]
fn officers_get_their_quorum() {
    let cluster = Cluster::builder().officer("olga").quorum(2).start();

    let values = cluster.strongroom(&["quorum", "token-sign", "list-quorum-values"]).output().unwrap();
    assert!(String::from_utf8_lossy(&values.stdout).contains("\"user\":2"), "{values:?}");
}
