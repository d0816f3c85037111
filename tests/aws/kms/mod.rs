//! AWS KMS by real clients: boto3, Debian's `awscli`, and the software that is built on them.

mod key_stores;
mod keys;
mod regions;
mod software;

use std::path::Path;
use std::process::Command;

use strongroom_testkit::{Finished, python, run};
use strongroom_tests::aws_service::Service;

/// Runs a program in `tests/aws/kms` with a daemon. The program checks by itself.
#[track_caller]
fn play(service: &Service, program: &str, arguments: &[&str]) -> Finished {
    run(command(service, program).args(arguments))
}

fn command(service: &Service, program: &str) -> Command {
    let mut command = service.client(python());
    command
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("aws/kms").join(program))
        .env("AWS_ENDPOINT_URL_KMS", service.endpoint())
        .env("PYTHONPATH", Path::new(env!("CARGO_MANIFEST_DIR")).join("aws/cloudhsm"))
        .env("AWS_ACCESS_KEY_ID", "111111111111");
    command
}
