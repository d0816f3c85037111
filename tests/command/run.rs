//! `strongroom run`: a cluster for the time of a command.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use strongroom_testkit::{Finished, python, run_any, strongroom, wait_until};
use tempfile::TempDir;

const LIMIT: Duration = Duration::from_secs(20);

/// A folder for temporary files, which must be empty afterwards.
struct Folder(TempDir);

impl Folder {
    fn new() -> Self {
        Self(tempfile::Builder::new().prefix("sr").tempdir().expect("a temporary folder"))
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(strongroom());
        command.arg("run").args(arguments).env("TMPDIR", self.0.path());
        command
    }

    fn shell(&self, script: &str) -> Finished {
        run_any(&mut self.command(&["--nodes", "1", "--", "sh", "-c", script]))
    }

    #[track_caller]
    fn expect_empty(&self) {
        let is_empty = || fs::read_dir(self.0.path()).expect("a folder").next().is_none();
        wait_until("nothing remains of the cluster", LIMIT, is_empty);
    }
}

/// Starts a command that prints the ids of its own process and of the daemon's, and then waits.
fn start_endless(folder: &Folder) -> (Child, [Pid; 2]) {
    let script = "echo $$; head -n 1 $STRONGROOM_HOME/lock; exec sleep 60";
    let mut command = folder.command(&["--", "sh", "-c", script]);
    let mut run = command.stdout(Stdio::piped()).spawn().expect("a process");
    let mut lines = BufReader::new(run.stdout.take().expect("a pipe")).lines();
    let pids = [(); 2].map(|()| {
        let line = lines.next().expect("a line").expect("text");
        Pid::from_raw(line.parse().expect("a process id")).expect("a process id")
    });
    (run, pids)
}

#[track_caller]
fn expect_gone(pid: Pid) {
    // A zombie counts as ended: its parent may not care.
    let is_gone =
        || fs::read_to_string(format!("/proc/{pid}/stat")).map_or(true, |stat| stat.contains(") Z "));
    wait_until("a process has ended", LIMIT, is_gone);
}

#[test]
fn a_command_has_a_cluster_and_nothing_remains() {
    let folder = Folder::new();
    let said = folder.shell(
        "pkcs11-tool --module $PKCS11_MODULE --login --pin $PKCS11_PIN --token-label $PKCS11_TOKEN_LABEL \\
             --keypairgen --key-type EC:prime256v1 --label first 2>&1",
    );
    assert!(said.stdout().contains("Key pair generated"), "{}", said.report());
    folder.expect_empty();
}

#[test]
fn options_configure_the_module_and_let_people_watch() {
    let folder = Folder::new();
    let options = ["--client", "retry=off", "--client", "spin_us=0", "--console", "--metrics"];
    let said = run_any(folder.command(&options).args(["--", "sh", "-c", "cat $STRONGROOM_CONFIG"]));
    for setting in ["retry = \"off\"", "spin_us = 0"] {
        assert!(said.stdout().contains(setting), "{}", said.report());
    }
    for observer in ["console at http://127.0.0.1:", "metrics at http://127.0.0.1:"] {
        assert!(said.stderr().contains(observer), "{}", said.report());
    }
    let refused = run_any(&mut folder.command(&["--client", "colour=red", "--", "true"]));
    assert!(refused.expect_failure().stderr().contains("unknown field `colour`"));
    folder.expect_empty();
}

#[test]
fn variables_name_users_and_home() {
    let folder = Folder::new();
    let script = format!(
        "{0} user list && {0} status && STRONGROOM_ROLE=admin STRONGROOM_PIN=$STRONGROOM_OFFICER_PIN {0} user create \
         --username bob --role crypto-user --password bobs-secret",
        strongroom().display()
    );
    let said = folder.shell(&script).expect_success();
    let lines: Vec<Value> =
        said.stdout().lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!(lines[0]["data"]["users"][0]["username"], "admin");
    let home = lines[1]["data"]["home"].as_str().expect("a path");
    assert!(Path::new(home).starts_with(folder.0.path()), "{home}");
    assert_eq!(lines[2]["error_code"], 0);
    folder.expect_empty();
}

#[test]
fn openssl_finds_the_engine_and_the_provider_beside_its_own() {
    let folder = Folder::new();
    let script =
        "openssl engine -t cloudhsm pkcs11 && openssl list -providers -provider cloudhsm -provider legacy";
    let said = run_any(&mut folder.command(&["--nodes", "1", "--openssl", "--", "sh", "-c", script]));
    let said = said.expect_success();
    assert_eq!(said.stdout().matches("[ available ]").count(), 2, "{}", said.report());
    assert_eq!(said.stdout().matches("status: active").count(), 2, "{}", said.report());
    folder.expect_empty();
}

#[test]
fn the_java_provider_gets_a_login_only_on_request() {
    let folder = Folder::new();
    let cluster = ["--nodes", "1", "--crypto-user", "web:with:colons"];
    for (options, expected) in [(&["--jce"][..], "web with:colons"), (&[], "")] {
        let mut command = folder.command(&[&cluster, options].concat());
        command.args(["--", "sh", "-c", "echo $HSM_USER $HSM_PASSWORD"]);
        let said = run_any(command.env_remove("HSM_USER").env_remove("HSM_PASSWORD")).expect_success();
        assert_eq!(said.stdout().trim(), expected);
    }
}

/// Clients of AWS need nothing else, and don't use the account of the person who runs the tests.
#[test]
fn aws_clients_need_no_other_settings() {
    let folder = Folder::new();
    let script = "import boto3\n\
                  for region in (None, 'eu-west-1'):\n    \
                      key = boto3.client('kms', region_name=region).create_key()['KeyMetadata']\n    \
                      print(key['Arn'].rpartition(':')[0], boto3.client('sts').get_caller_identity()['Account'])\n";
    let mut command =
        folder.command(&["--aws", "--", python().to_str().expect("a path in Unicode"), "-c", script]);
    for name in
        ["AWS_ACCESS_KEY_ID", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_DEFAULT_PROFILE"]
    {
        command.env_remove(name);
    }
    command.envs([
        ("AWS_PROFILE", "work"),
        ("AWS_CONFIG_FILE", "/nowhere"),
        ("AWS_USE_FIPS_ENDPOINT", "true"),
    ]);
    let said = run_any(&mut command).expect_success();
    let right =
        ["us-east-1", "eu-west-1"].map(|region| format!("arn:aws:kms:{region}:123456789012 123456789012"));
    assert_eq!(said.stdout().lines().collect::<Vec<_>>(), right, "{}", said.report());
    folder.expect_empty();
}

#[test]
fn exit_codes_are_those_of_the_command() {
    let folder = Folder::new();
    let code = |arguments: &[&str]| run_any(&mut folder.command(arguments)).status().code();
    assert_eq!(code(&["true"]), Some(0));
    assert_eq!(code(&["--nodes", "1", "sh", "-c", "exit 7"]), Some(7));
    assert_eq!(code(&["--", "sh", "-c", "kill -9 $$"]), Some(128 + 9));
    assert_eq!(code(&["--", "/no/such/command"]), Some(127));
    assert_eq!(code(&["--", "/etc/passwd"]), Some(126));
    let script = tempfile::Builder::new().suffix(".sh").tempfile().expect("a temporary file");
    fs::write(script.path(), "exit $1").expect("a script without a first line");
    fs::set_permissions(script.path(), Permissions::from_mode(0o700)).expect("permissions");
    let script = script.into_temp_path();
    assert_eq!(code(&["--", script.to_str().expect("text"), "5"]), Some(5));
    let refused = run_any(&mut folder.command(&["--crypto-user", "app:abc", "--", "echo", "never"]));
    assert_eq!((refused.status().code(), refused.stdout().as_str()), (Some(125), ""));
    assert!(refused.stderr().starts_with("strongroom run: the password of app"), "{}", refused.report());
    let elsewhere = run_any(&mut folder.command(&["--home", "/somewhere", "--", "true"]));
    assert!(elsewhere.stdout().contains("use `up --home`"), "{}", elsewhere.report());
    folder.expect_empty();
}

#[test]
fn signals_reach_the_command() {
    let folder = Folder::new();
    let script = "trap 'exit 7' TERM; echo ready; while :; do sleep 0.01; done";
    let mut command = folder.command(&["--", "sh", "-c", script]);
    let mut run = command.stdout(Stdio::piped()).spawn().expect("a process");
    let mut line = String::new();
    BufReader::new(run.stdout.take().expect("a pipe")).read_line(&mut line).expect("a line");
    kill_process(Pid::from_child(&run), Signal::TERM).expect("a signal");
    assert_eq!(run.wait().expect("an exit code").code(), Some(7));
    folder.expect_empty();
}

#[test]
fn nothing_remains_when_it_is_killed() {
    let folder = Folder::new();
    let (mut run, pids) = start_endless(&folder);
    run.kill().expect("a process");
    run.wait().expect("an exit code");
    pids.into_iter().for_each(expect_gone);
    folder.expect_empty();
}

#[test]
fn nothing_remains_when_the_daemon_is_killed() {
    let folder = Folder::new();
    let (mut run, [command, daemon]) = start_endless(&folder);
    kill_process(daemon, Signal::KILL).expect("a signal");
    kill_process(command, Signal::INT).expect("a signal");
    assert_eq!(run.wait().expect("an exit code").code(), Some(128 + 2));
    folder.expect_empty();
}

/// Test frameworks use it so.
#[test]
fn without_a_command_the_cluster_stays_until_input_ends() {
    let folder = Folder::new();
    let mut command = folder.command(&["--nodes", "1", "--cluster", "tests"]);
    let mut run = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a process");
    let mut line = String::new();
    BufReader::new(run.stdout.take().expect("a pipe")).read_line(&mut line).expect("a line");
    let said: Value = serde_json::from_str(&line).expect("JSON");
    let environment = &said["data"]["environment"];
    assert_eq!(environment["PKCS11_TOKEN_LABEL"], "tests");
    assert_eq!(environment["STRONGROOM_PIN"], said["data"]["crypto_users"][0]["pin"]);
    let mut status = Command::new(strongroom());
    status.args(["node", "list", "--home"]).arg(said["data"]["home"].as_str().expect("a path"));
    run_any(&mut status).expect_success();
    run.stdin.take().expect("a pipe").write_all(b"\n").expect("a pipe");
    assert!(run.wait().expect("an exit code").success());
    folder.expect_empty();
}

#[test]
fn many_run_at_once() {
    let folder = Folder::new();
    let runs: Vec<Child> =
        (0..8).map(|_| folder.command(&["--nodes", "1", "--", "true"]).spawn().expect("a process")).collect();
    for mut run in runs {
        assert!(run.wait().expect("an exit code").success());
    }
    folder.expect_empty();
}
