//! The `strongroom` command.

mod run;
mod saved_settings;
mod softhsm_import;
mod transcripts;

#[test]
fn up_and_run_tell_what_to_do_next() {
    strongroom_tests::unittest::pass("command/up.py");
}
