//! Tests of the daemon's start, its control socket and its end.

mod common;

use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::{PermissionsExt, symlink};

use rustix::process::Signal;
use strongroom_crypto::password::HashCost;
use strongroom_daemon::{ClusterManager, Network};
use strongroom_daemon::{backup_command, run_scheduled_backups};
use strongroom_daemon_backups::BackupPolicy;
use strongroom_daemon_control::{
    BackupCommand, BackupSource, ClusterSelection, ControlError, ControlRequest, ControlResponse, Fault,
    RequestError, RestoreRequest, Selection, Status, call,
};
use strongroom_daemon_home::Home;
use strongroom_model::{AttributeType as A, Attributes, Mechanism, MechanismType, NodeId, Params};
use strongroom_testkit::wait_until;
use strongroom_wire::{Numbered, Reply, Request, Response};

use common::{Client, LONG, Process, TestHome, cluster, create};

#[test]
fn a_daemon_is_controlled_by_its_socket() {
    let home = TestHome::new();
    let error = call::<()>(&home.home, ControlRequest::Status).unwrap_err();
    assert!(matches!(error, ControlError::NotRunning { .. }), "{error}");
    assert!(error.to_string().contains("strongroom up"), "{error}");

    let mut daemon = home.spawn();
    create(&home.home, "default");
    create(&home.home, "second");
    let twice = call::<()>(&home.home, ControlRequest::CreateCluster(cluster("default"))).unwrap_err();
    assert!(matches!(twice, ControlError::Exists), "{twice}");
    let nonsense = call::<()>(&home.home, ControlRequest::CreateCluster(cluster("a/b"))).unwrap_err();
    assert!(matches!(nonsense, ControlError::Refused(_)), "{nonsense}");

    let status: Status = call(&home.home, ControlRequest::Status).unwrap();
    assert_eq!(status.pid, daemon.id());
    assert_eq!(
        status.clusters.iter().map(|cluster| cluster.name.as_str()).collect::<Vec<_>>(),
        ["default", "second"]
    );
    let socket = &status.clusters[1].nodes[1].socket;
    assert_eq!(*socket, home.home.socket("second", NodeId(1)));
    let mode = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(socket.clone()), 0o666);
    assert_eq!(mode(home.home.control()), 0o600);
    assert_eq!(mode(home.home.log()), 0o600);
    assert_eq!(mode(home.home.cluster("default")), 0o700);

    let pid: u32 = call(&home.home, ControlRequest::Shutdown).unwrap();
    assert_eq!(pid, daemon.id());
    assert_eq!(daemon.wait(), Some(0));
}

#[test]
fn sigterm_lets_calls_in_flight_end() {
    for signal in [Signal::TERM, Signal::INT] {
        let home = TestHome::new();
        let mut daemon = home.spawn();
        create(&home.home, "default");
        let mut idle = Client::connect(&home.socket(0), 1);
        let mut busy = Client::login(&home.socket(1), 2);
        // This takes about as long as an RSA pair, whose search for primes the signal would cancel.
        let public = Attributes::new().with(A::PARAMETER_SET, strongroom_model::ck::CKP_SLH_DSA_SHA2_128S);
        busy.send(Request::GeneratePair {
            mechanism: Mechanism { kind: MechanismType::SLH_DSA_KEY_PAIR_GEN, params: Params::None },
            public,
            private: Attributes::new(),
        });
        daemon.signal(signal);
        let reply: Numbered<Reply> = busy.receive().unwrap().expect("the call was cut off");
        let reply = reply.message;
        assert!(matches!(reply.result, Ok(Response::Pair { .. })), "{:?}", reply.result);
        assert!(busy.is_dropped() && idle.is_dropped());
        assert_eq!(daemon.wait(), Some(0));
        // The file `watch` stays, because modules have mapped it.
        let left = fs::read_dir(home.home.sockets())
            .unwrap()
            .flatten()
            .filter(|entry| entry.file_name() != "watch")
            .count();
        assert_eq!((left, home.home.control().exists()), (0, false));
    }
}

#[test]
fn log_is_reopened_after_rotation() {
    let home = TestHome::new();
    let mut daemon = home.spawn();
    let (log, moved) = (home.home.log(), home.path().join("daemon.log.1"));
    wait_until("it says so in the log", LONG, || home.log().contains("serving"));
    fs::rename(&log, &moved).unwrap();
    daemon.signal(Signal::HUP);
    wait_until("the log is there again", LONG, || home.log().contains("reopened the log"));
    assert!(fs::read_to_string(&moved).unwrap().contains("serving"));
    assert_eq!(fs::metadata(&log).unwrap().permissions().mode() & 0o777, 0o600);
    create(&home.home, "default");
    assert!(home.log().contains("created cluster default"));
    daemon.signal(Signal::TERM);
    assert_eq!(daemon.wait(), Some(0));
}

#[test]
fn daemon_serves_with_unwritable_log() {
    let home = TestHome::new();
    home.home.prepare().unwrap();
    // Every write fails, as on a full disk. After `strongroom up`, standard error goes to the same file.
    symlink("/dev/full", home.home.log()).unwrap();
    let full = File::options().write(true).open("/dev/full").unwrap();
    let mut daemon = Process(home.command().stderr(full).spawn().unwrap());
    wait_until("the daemon serves", LONG, || {
        assert_eq!(daemon.0.try_wait().unwrap(), None, "the daemon ended");
        call::<()>(&home.home, ControlRequest::Status).is_ok()
    });
    create(&home.home, "default");
    assert!(Client::login(&home.socket(0), 1).is_served());
    daemon.signal(Signal::TERM);
    assert_eq!(daemon.wait(), Some(0));
}

#[test]
fn a_path_that_no_socket_can_have_is_refused() {
    let home = TestHome::new();
    // The path is short enough for the control socket (13 bytes more), but not for a node's socket (17 bytes
    // more).
    let parent = home.path().join(vec!["x".repeat(199); 9].join("/"));
    let long = Home::new(parent.join("x".repeat(2032 - parent.as_os_str().len())));
    let daemon = ClusterManager::start(&long).unwrap();
    let refused = daemon.create_cluster(cluster("default")).unwrap_err();
    let sentence = refused.to_string();
    assert!(sentence.contains("shorter directory"), "{sentence}");
    assert!(!long.cluster("default").exists());
}

/// The caller discards the generated passwords, so the cluster must not exist after the next start.
#[test]
fn failed_create_cluster_leaves_nothing() {
    let home = TestHome::new();
    // No machine has this address (RFC 5737).
    let addresses = vec![Ipv4Addr::new(192, 0, 2, 1)];
    let network = Network { enabled: true, addresses, ..Network::default() };
    let daemon =
        ClusterManager::start_with(&home.home, BackupPolicy::default(), network, HashCost::Fast).unwrap();
    let refused = daemon.create_cluster(cluster("default")).unwrap_err().to_string();
    assert!(refused.contains("192.0.2.1"), "{refused}");
    assert_eq!(fs::read_dir(home.home.clusters()).unwrap().count(), 0);
    assert!(daemon.status().clusters.is_empty());
}

/// A cluster that is restored can have its old name.
#[test]
fn recreated_cluster_survives_stale_removal_marker() {
    let home = TestHome::new();
    let daemon = ClusterManager::start(&home.home).unwrap();
    // This is the state after an interrupted removal of the earlier cluster.
    fs::create_dir(home.home.cluster("default")).unwrap();
    fs::write(home.home.cluster("default").join("db"), "what is left of it").unwrap();
    fs::write(home.home.clusters().join("default.removing"), "").unwrap();
    daemon.create_cluster(cluster("default")).unwrap();
    drop(daemon);
    assert_eq!(started_again(&home.home).status().clusters.len(), 1);
}

#[test]
fn a_node_that_could_not_listen_can_be_started_later() {
    let home = TestHome::new();
    let daemon = home.start();
    let fault = |fault| daemon.fault("default", NodeId(1), fault);
    fault(Fault::Stop).unwrap();
    fs::create_dir(home.socket(1)).unwrap();
    let refused = fault(Fault::Start).unwrap_err().to_string();
    assert!(refused.contains("default-1.sock"), "{refused}");
    fs::remove_dir(home.socket(1)).unwrap();
    fault(Fault::Start).unwrap();
    assert!(Client::login(&home.socket(1), 1).is_served());
}

#[test]
fn a_node_that_was_added_and_cannot_listen_leaves_no_log_open() {
    let home = TestHome::new();
    let daemon = home.start();
    fs::create_dir(home.socket(2)).unwrap();
    let refused = daemon.add_node("default").unwrap_err().to_string();
    assert!(refused.contains("default-2.sock"), "{refused}");
    assert_eq!(daemon.status().clusters[0].nodes.len(), 2);
    assert!(daemon.audit_heads().iter().all(|head| head.node != NodeId(2)));
}

#[test]
fn port_in_use_disables_only_tcp_of_its_node() {
    let home = TestHome::new();
    let start = || {
        let network = Network { enabled: true, port: 0, ..Network::default() };
        ClusterManager::start_with(&home.home, BackupPolicy::default(), network, HashCost::Fast)
    };
    let daemon = start().unwrap();
    daemon.create_cluster(cluster("default")).unwrap();
    let address = daemon.address_of("default", NodeId(1)).unwrap();
    drop(daemon);

    let other = TcpListener::bind(address).unwrap();
    let mut daemon = None;
    wait_until("nobody else has the home", LONG, || {
        daemon = start().ok();
        daemon.is_some()
    });
    let daemon = daemon.unwrap();
    let faults = |node: usize| daemon.status().clusters[0].nodes[node].faults.clone();
    assert!(faults(0).is_empty());
    assert!(faults(1)[0].contains("strongroom fault node start 1"), "{:?}", faults(1));
    assert!(Client::login(&home.socket(1), 1).is_served());
    let refused = daemon.fault("default", NodeId(1), Fault::Start).unwrap_err().to_string();
    assert!(refused.contains("stop the program that uses the port"), "{refused}");

    drop(other);
    daemon.fault("default", NodeId(1), Fault::Start).unwrap();
    assert!(faults(1).is_empty());
    TcpStream::connect(address).unwrap();
}

#[test]
fn damaged_cluster_is_isolated_and_restorable() {
    let home = TestHome::new();
    let daemon = home.start();
    daemon.create_cluster(cluster("second")).unwrap();
    let create = BackupCommand::Create { cluster: "default".to_owned() };
    let Ok(ControlResponse::Backup(backup)) = backup_command(&daemon, create) else {
        panic!("there is no backup")
    };
    drop(daemon);
    let marker = fs::read(home.home.clusters().join("default.witness")).unwrap();
    let data = home.home.cluster("default").join("db");
    let mut bytes = fs::read(&data).unwrap();
    bytes.iter_mut().step_by(256).for_each(|byte| *byte ^= 0x40);
    fs::write(&data, &bytes).unwrap();

    let daemon = started_again(&home.home);
    let problem = only_problem(&daemon, "default");
    assert!(problem.contains(&home.home.cluster("default").display().to_string()), "{problem}");
    let remedy = format!("strongroom backup restore --id {} --name default", backup.id);
    assert!(problem.contains(&remedy), "{problem}");
    assert!(!home.socket(0).exists() && home.home.socket("second", NodeId(0)).exists());
    // The name stays taken, and whoever asks for the cluster gets the reason.
    assert_eq!(daemon.create_cluster(cluster("default")).unwrap_err().to_string(), problem);
    assert_eq!(daemon.add_node("default").unwrap_err().to_string(), problem);

    let restore = |name: &str| {
        let source = BackupSource::Id(backup.id.clone());
        let selection = Selection::Cluster(ClusterSelection {
            name: name.to_owned(),
            source: None,
            nodes: 2,
            label: None,
        });
        let request = RestoreRequest {
            source,
            keys: None,
            selection,
            replace: false,
            all_settings: false,
            is_dry_run: false,
        };
        let command = BackupCommand::Restore(request);
        match backup_command(&daemon, command) {
            Ok(ControlResponse::Restored(restored)) => Ok(restored),
            other => Err(other.unwrap_err()),
        }
    };
    let restored = restore("default").unwrap();
    assert_eq!((daemon.status().clusters[0].nodes.len(), restored.has_other_keys), (2, false));
    assert!(Client::login(&home.socket(0), 1).is_served());
    assert!(daemon.status().unserved.is_empty());
    let former = Home::new(restored.set_aside.expect("the damaged files"));
    assert!(former.cluster("default").join("db").exists());
    assert_eq!(fs::read(former.clusters().join("default.witness")).unwrap(), marker);
    assert_eq!(fs::read(former.root_key()).unwrap(), fs::read(home.home.root_key()).unwrap());
    // One that works stays.
    assert_eq!(RequestError::from(restore("second").unwrap_err()), RequestError::Exists);
}

#[test]
fn backup_lists_twins_as_missing_if_client_toml_is_invalid() {
    let home = TestHome::new();
    let daemon = home.start();
    let missing = || match backup_command(&daemon, BackupCommand::CreateWhole) {
        Ok(ControlResponse::Backup(backup)) => backup.parts.missing,
        other => panic!("{other:?}"),
    };
    fs::write(home.home.client_config(), "[[").unwrap();
    assert_eq!(missing(), ["client.toml"]);
    home.home.write_twin("default", "token.toml", b"").unwrap();
    assert_eq!(missing(), ["client.toml", "the twins' files (client.toml can't be read)"]);
}

#[test]
fn cluster_is_served_only_with_its_root_key() {
    let home = TestHome::new();
    drop(home.start());
    let right = fs::read(home.home.root_key()).unwrap();
    fs::write(home.home.root_key(), [7; 32]).unwrap();
    let daemon = started_again(&home.home);
    assert!(only_problem(&daemon, "default").contains("restore the root.key"));
    // The daemon notices it, and leaves the file to the next start.
    fs::write(home.home.root_key(), &right).unwrap();
    let refused = daemon.create_cluster(cluster("second")).unwrap_err().to_string();
    assert!(refused.contains("restart the daemon"), "{refused}");
    drop(daemon);
    assert_eq!(fs::read(home.home.root_key()).unwrap(), right);
    assert_eq!(started_again(&home.home).status().clusters.len(), 1);
}

#[test]
fn replaced_root_keys_are_written_back() {
    let home = TestHome::new();
    let daemon = home.start();
    let own = fs::read(home.home.root_key()).unwrap();
    fs::write(home.home.root_key(), [7; 32]).unwrap();
    // Somebody may still be copying.
    run_scheduled_backups(&daemon);
    assert_eq!(fs::read(home.home.root_key()).unwrap(), [7; 32]);
    run_scheduled_backups(&daemon);
    assert_eq!(fs::read(home.home.root_key()).unwrap(), own);
    let aside = fs::read_dir(home.home.replaced()).unwrap().next().expect("a folder").unwrap().path();
    assert_eq!(fs::read(aside.join("root.key")).unwrap(), [7; 32]);
}

#[test]
fn a_cluster_that_was_moved_or_lost_is_noticed() {
    let home = TestHome::new();
    drop(home.start());
    let clusters = home.home.clusters();
    let rename = |from: &str, to: &str| fs::rename(clusters.join(from), clusters.join(to)).unwrap();
    rename("default", "other");
    let daemon = started_again(&home.home);
    let unserved = daemon.status().unserved;
    assert_eq!(unserved.len(), 2, "{unserved:?}");
    assert!(unserved[0].problem.contains("default.witness"), "{unserved:?}");
    drop(daemon);
    rename("default.witness", "other.witness");
    let daemon = started_again(&home.home);
    let [lost, renamed] = daemon.status().unserved.try_into().unwrap();
    assert!(lost.name == "default" && lost.problem.contains("is missing"), "{lost:?}");
    assert!(renamed.name == "other" && renamed.problem.contains("its name was default"), "{renamed:?}");
    drop(daemon);
    rename("other", "default");
    rename("other.witness", "default.witness");
    assert_eq!(started_again(&home.home).status().clusters.len(), 1);
}

/// Returns why the only cluster that isn't served isn't.
fn only_problem(daemon: &ClusterManager, name: &str) -> String {
    let unserved = daemon.status().unserved;
    assert_eq!(unserved.iter().map(|cluster| cluster.name.as_str()).collect::<Vec<_>>(), [name]);
    unserved[0].problem.clone()
}

fn started_again(home: &Home) -> ClusterManager {
    let mut daemon = None;
    wait_until("nobody else has the home", LONG, || {
        daemon = ClusterManager::start(home).ok();
        daemon.is_some()
    });
    daemon.unwrap()
}
