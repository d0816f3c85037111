//! The `strongroom` command.

mod run;
mod saved_settings;
mod softhsm_import;
mod transcripts;

#[test]
fn ksp_says_that_it_needs_windows() {
    let cluster = strongroom_testkit::Cluster::builder().start();
    for action in ["register", "unregister"] {
        let limit = std::time::Duration::from_secs(30);
        let ended = strongroom_testkit::run_with(&mut cluster.strongroom(&["ksp", action]), b"", limit);
        let said = ended.expect_failure().stdout();
        assert!(said.contains("the key storage provider needs Windows"), "{said}");
    }
}
