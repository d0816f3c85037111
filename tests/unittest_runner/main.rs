//! Presents each class of `unittest` in `tests/` to the test runner as one test.

mod wycheproof;

use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};
use strongroom_tests::alone::{with_own_mounts, with_own_network};
use strongroom_tests::python_classes::{self, TestClass};
use strongroom_tests::unittest;

fn main() -> ExitCode {
    let trial = |class: TestClass| {
        Trial::test(class.id(), move || {
            run(&class);
            Ok(())
        })
    };
    let trials = python_classes::all().into_iter().map(trial).collect();
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

fn run(class: &TestClass) {
    let mut command = unittest::command(&class.file);
    command.arg(&class.name);
    match class.file.as_str() {
        "aws/https/clients.py" | "harness/containers.py" => command = with_own_network(command),
        "recovery/full_disk.py" | "recovery/image_layer.py" => command = with_own_mounts(command),
        "jce/test_vectors.py" => wycheproof::write_files(),
        _ => {}
    }
    let ended = unittest::run(&mut command);
    let said = ended.stderr();
    assert!(
        said.contains("\nRan ") && !said.contains("\nRan 0 "),
        "no test has run: the class needs one, and its file must end with a call of `main()`\n{}",
        ended.report()
    );
    // Some tests print figures.
    eprint!("{}", ended.stdout());
}
