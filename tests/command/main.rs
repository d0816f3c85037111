//! The `strongroom` command.

mod run;
mod saved_settings;
mod softhsm_import;
mod transcripts;

#[test]
fn up_and_run_tell_what_to_do_next() {
    strongroom_tests::unittest::pass("command/up.py");
}

#[test]
fn ksp_says_that_it_needs_windows() {
    let cluster = strongroom_testkit::Cluster::builder().start();
    for action in ["register", "unregister"] {
        let said =
            strongroom_testkit::run(&mut cluster.strongroom(&["ksp", action])).expect_failure().stdout();
        assert!(said.contains("the key storage provider needs Windows"), "{said}");
    }
}
