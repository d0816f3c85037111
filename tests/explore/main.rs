//! `strongroom explore` finds planted mistakes, and none in correct programs. The tests are in `tests/explore`, in Python.

use strongroom_tests::unittest::{VERY_LONG, pass, run};

#[test]
fn corrected_programs_have_no_finding() {
    pass("explore/test_corrected.py");
}

#[test]
fn twelve_planted_mistakes_are_found_and_replayed() {
    pass("explore/test_mistaken.py");
}

#[test]
fn planted_mistakes_of_servers_and_aws_clients_are_found() {
    pass("explore/test_planted.py");
}

#[test]
fn servers_are_started_watched_and_stopped() {
    pass("explore/test_servers.py");
}

#[test]
fn findings_name_the_line_in_each_language() {
    pass("explore/test_places.py");
}

#[test]
fn aws_calls_meet_plans_and_are_recorded() {
    pass("explore/test_aws_faults.py");
}

#[test]
fn surviving_examples_have_no_finding() {
    run("explore/test_surviving.py", VERY_LONG);
}

#[test]
fn tokenization_example_has_no_finding() {
    run("explore/test_tokenization.py", VERY_LONG);
}

#[test]
fn options_choose_plans_and_shape_runs() {
    pass("explore/test_options.py");
}

#[test]
fn an_exploration_keeps_its_budget() {
    pass("explore/test_budget.py");
}

#[test]
fn reports_serve_scripts_and_people() {
    pass("explore/test_reports.py");
}

#[test]
fn an_interruption_leaves_nothing_and_the_next_start_continues() {
    pass("explore/test_interruptions.py");
}

#[test]
fn a_command_that_cannot_be_explored_gets_advice() {
    pass("explore/test_bad_input.py");
}

#[test]
fn whole_catalog_gives_the_same_findings_under_load() {
    eprint!("{}", run("explore/full.py", VERY_LONG).stdout());
}
