//! An import that ended early can be repeated, and imports nothing twice. Objects that don't fit don't stop it.

use std::fs;
use std::time::Duration;

use cryptoki_sys::*;
use rustix::process::{Pid, Signal, kill_process};
use strongroom_testkit::{Background, Cluster, run, wait_until};
use strongroom_tests::alone;
use strongroom_tests::raw::{Raw, Template};

use super::{PIN, SOFTHSM, SoftHsm, data};

const OBJECTS: u64 = 400;

#[test]
fn an_interrupted_import_begins_anew_and_imports_nothing_twice() {
    alone(|| {
        let cluster = Cluster::start();
        let softhsm = SoftHsm::new(&cluster);
        softhsm.create("many", PIN);
        // SAFETY: no other thread runs yet.
        unsafe { std::env::set_var("SOFTHSM2_CONF", softhsm.config()) };
        let raw = Raw::other(SOFTHSM.as_ref());
        let slot = raw.slots(true).expect("slots")[0];
        let session = raw.open_at(slot, CKF_SERIAL_SESSION | CKF_RW_SESSION).expect("a session");
        session.login(PIN).expect("a login");
        for number in 0..OBJECTS {
            let data = Template::of(CKO_DATA).placed(true, &number.to_string()).flag(CKA_PRIVATE, false);
            session.create(&data).expect("a data object");
        }
        let long = Template::of(CKO_DATA).placed(true, "long").flag(CKA_PRIVATE, false);
        session.create(&long.bytes(CKA_VALUE, vec![7; 500_000])).expect("a data object");
        raw.finalize().expect("C_Finalize");
        // SoftHSM creates an empty file first.
        let token =
            fs::read_dir(softhsm.tokens()).expect("a folder").next().expect("a token").expect("an entry");
        fs::write(token.path().join("new.object"), "").expect("a file");

        let objects = || {
            let status = data(&run(&mut cluster.strongroom(&["status"])));
            let clusters = status["clusters"].as_array().expect("clusters");
            let this = clusters.iter().find(|one| one["name"] == "many");
            this.and_then(|one| one["objects"].as_u64()).unwrap_or_default()
        };
        let printed = cluster.folder().join("printed");
        let start = |more_than: u64| {
            let output = fs::File::create(&printed).expect("a file");
            let mut import = Background::start(softhsm.command(&["--pin", PIN]).stdout(output));
            let limit = Duration::from_secs(60);
            wait_until("there are some objects", limit, || objects() > more_than);
            assert!(import.is_running(), "it has ended already");
            import
        };
        let mut import = start(5);
        import.signal(Signal::KILL);
        import.wait(Duration::from_secs(10));
        let left = objects();
        assert!((5..OBJECTS).contains(&left), "{left}");

        // So slowly that the daemon is killed in the middle, however busy the machine is.
        for node in ["0", "1"] {
            run(&mut cluster.strongroom(&["fault", "node", "delay", node, "10", "--cluster", "many"]));
        }
        let mut import = start(left + 1);
        let daemon = Pid::from_raw(cluster.daemon_pid().cast_signed()).expect("a process id");
        kill_process(daemon, Signal::KILL).expect("a daemon");
        assert!(!import.wait(Duration::from_secs(60)).success());
        let said = fs::read_to_string(&printed).expect("a message");
        assert!(said.contains(" of 402 objects were imported, but "), "{said}");
        assert!(
            said.contains("The cluster many is incomplete. Run the command again with --token "),
            "{said}"
        );

        let imported = softhsm.import(&["--pin", PIN]);
        let imported = &imported["clusters"][0];
        assert_eq!(imported["imported"], OBJECTS, "{imported}");
        let refused = |label: &str| {
            let refused = imported["refused"].as_array().expect("a list");
            let this = refused.iter().find(|object| object["label"] == label).expect(label);
            this["reason"].as_str().expect("a reason")
        };
        assert_eq!(refused("long"), "it has 500004 bytes, and an object can have 409600");
        assert_eq!(refused(""), "it's empty: SoftHSM was interrupted while it created it");
        assert_eq!(objects(), OBJECTS);
        assert!(softhsm.refusal(&["--pin", PIN]).contains("there is a cluster many already"));
    });
}
