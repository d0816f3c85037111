//! An import that ended early can be repeated, and imports nothing twice. Objects that don't fit don't stop it.

use std::fs;
use std::time::Duration;

use cryptoki_sys::*;
use rustix::process::{Pid, Signal, kill_process};
use strongroom_testkit::{Background, Cluster, bin_dir, run, wait_until};
use strongroom_tests::alone;
use strongroom_tests::raw::{Raw, Template};

use super::{PIN, SOFTHSM, SoftHsm, data};

const OBJECTS: u64 = 400;

/// Returns the number of objects in the daemon's cluster `name`, or 0 if that cluster doesn't exist yet.
fn object_count(cluster: &Cluster, name: &str) -> u64 {
    let status = data(&run(&mut cluster.strongroom(&["status"])));
    let clusters = status["clusters"].as_array().expect("clusters");
    let found = clusters.iter().find(|one| one["name"] == name);
    found.and_then(|one| one["objects"].as_u64()).unwrap_or_default()
}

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

        let objects = || object_count(&cluster, "many");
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
            said.contains("The cluster many is incomplete. Run the command again to restart its import"),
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
        assert_eq!(refused("long"), "it has 500004 bytes, and an object can have at most 409600");
        assert_eq!(refused(""), "it's empty: SoftHSM was interrupted while creating it");
        assert_eq!(objects(), OBJECTS);
        assert!(softhsm.refusal(&["--pin", PIN]).contains("cluster many already exists"));
    });
}

#[test]
fn interrupted_import_into_restored_cluster_can_be_repeated() {
    let cluster = Cluster::start();
    let softhsm = SoftHsm::new(&cluster);
    softhsm.create("one", PIN);
    softhsm.tool("one", PIN, &["--keygen", "--key-type", "AES:32", "--label", "aes"]);

    // After a restore in place, the nodes report another serial number than the daemon's status.
    run(&mut cluster.strongroom(&["up", "--cluster", "one", "--uninitialized", "--nodes", "1"]));
    let deleted = data(&run(&mut cluster.strongroom(&["cluster", "delete", "--cluster", "one", "--yes"])));
    let restore = deleted["restore"].as_str().expect("a command").split(' ').skip(1);
    run(cluster.command(bin_dir().join("strongroom")).args(restore));

    // The first object is the import's marker. The delay keeps the import from finishing before it's killed.
    run(&mut cluster.strongroom(&["fault", "node", "delay", "0", "500", "--cluster", "one"]));
    let mut import = Background::start(&mut softhsm.command(&["--pin", PIN]));
    wait_until("the marker exists", Duration::from_secs(60), || object_count(&cluster, "one") > 0);
    import.signal(Signal::KILL);
    assert!(!import.wait(Duration::from_secs(10)).success(), "the import had finished already");
    run(&mut cluster.strongroom(&["fault", "node", "delay", "0", "0", "--cluster", "one"]));

    let imported = softhsm.import(&["--pin", PIN]);
    let report = &imported["clusters"][0];
    assert!(report["imported"] == 1 && report["skipped"] == false, "{report}");
    assert_eq!(object_count(&cluster, "one"), 1);
}

#[test]
fn repeated_import_skips_only_finished_and_unchanged_tokens() {
    let cluster = Cluster::start();
    let softhsm = SoftHsm::new(&cluster);
    let generate =
        |token: &str| softhsm.tool(token, PIN, &["--keygen", "--key-type", "AES:32", "--label", "aes"]);
    for label in ["one", "two", "three"] {
        softhsm.create(label, PIN);
        generate(label);
    }
    let [finished, changed, last]: [String; 3] = softhsm.labels().try_into().expect("three tokens");
    fs::write(softhsm.folder_of(&finished).join("empty.object"), "").expect("a file");

    // The import fails at the last token, whose empty cluster doesn't answer.
    run(&mut cluster.strongroom(&["up", "--cluster", &last, "--uninitialized", "--nodes", "1"]));
    run(&mut cluster.strongroom(&["fault", "node", "stop", "0", "--cluster", &last]));
    let failure = softhsm.refusal(&["--pin", PIN]);
    assert!(failure.contains(&format!("The cluster {last} is incomplete")), "{failure}");
    run(&mut cluster.strongroom(&["fault", "node", "start", "0", "--cluster", &last]));
    let officer = || {
        let secrets = fs::read(cluster.home().join("secrets.json")).expect("saved passwords");
        let secrets: serde_json::Value = serde_json::from_slice(&secrets).expect("JSON");
        secrets[&last]["officer"]["password"].as_str().expect("a password").to_owned()
    };
    let first_password = officer();

    generate(&changed);
    let refusal = softhsm.refusal(&["--pin", PIN]);
    assert!(refusal.contains(&format!("cluster {changed} already exists")), "{refusal}");
    let remedy = refusal.split('`').nth(1).expect("a command").split(' ').skip(1);
    run(cluster.command(bin_dir().join("strongroom")).args(remedy).arg("--yes"));

    let imported = softhsm.import(&["--pin", PIN]);
    assert_eq!(officer(), first_password, "a request in flight may still set the first password");
    let expected = [(finished, true, 1, 1), (changed, false, 2, 0), (last, false, 1, 0)];
    for (at, (name, is_skipped, keys, refused)) in expected.into_iter().enumerate() {
        let report = &imported["clusters"][at];
        assert!(report["cluster"] == name && report["skipped"] == is_skipped, "{report}");
        assert_eq!(report["refused"].as_array().map(Vec::len), Some(refused), "{report}");
        let listed = data(&run(&mut cluster.strongroom(&["key", "list", "--cluster", &name])));
        assert_eq!(listed["total_key_count"], keys, "{listed}");
    }
    assert!(!cluster.home().join("import.json").exists());
}
