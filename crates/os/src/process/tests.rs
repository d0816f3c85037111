use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::process::{Command, Stdio};
use std::time::Instant;
use std::{env, thread};

use super::*;

/// Tells a child, which is this program, what to do.
const ROLE: &str = "OS_TEST_ROLE";
const LIMIT: Duration = Duration::from_secs(60);

fn with_role<'a>(command: &'a mut Command, role: &str) -> &'a mut Command {
    command.args(["--exact", "process::tests::child_plays_its_role", "--nocapture"]).env(ROLE, role)
}

fn child(role: &str) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    with_role(&mut command, role).stdout(Stdio::piped());
    command
}

#[test]
fn child_plays_its_role() {
    match env::var(ROLE).as_deref() {
        Ok("sleep") => thread::sleep(2 * LIMIT),
        Ok("exit") => std::process::exit(7),
        Ok("locate") => writeln!(io::stdout(), "\n{}", own_program().unwrap().display()).expect("a pipe"),
        Ok("parent") => {
            let mut sleeper = child("sleep").stdout(Stdio::inherit()).spawn().unwrap();
            writeln!(io::stdout(), "\nstarted").expect("a pipe");
            sleeper.wait().unwrap();
        }
        Ok("starter") => {
            let mut command = child("sleep");
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
            writeln!(io::stdout(), "\n{}", spawn_daemon(&mut command).unwrap().id()).expect("a pipe");
        }
        Ok("echo") => {
            let channel = ParentChannel::open().unwrap();
            let mut text = Vec::new();
            (&channel).read_to_end(&mut text).unwrap();
            (&channel).write_all(&text.to_ascii_uppercase()).unwrap();
        }
        _ => {}
    }
}

#[test]
fn process_lives_until_it_is_terminated() {
    let mut sleeper = child("sleep").spawn().unwrap();
    let process = Process::open(sleeper.id()).unwrap();
    assert!(exists(sleeper.id()) && !process.wait_at_most(Duration::from_millis(10)));
    process.terminate().unwrap();
    assert!(!sleeper.wait().unwrap().success());
    assert!(process.wait_at_most(LIMIT) && !exists(sleeper.id()));
}

#[test]
fn ids_of_process_groups_are_refused() {
    for id in [0, u32::MAX] {
        assert!(Process::open(id).is_err() && !exists(id), "{id}");
    }
}

#[test]
fn killed_group_takes_its_grandchildren_along() {
    let mut group = Group::spawn(&mut child("parent")).unwrap();
    let mut output = BufReader::new(group.child.stdout.take().unwrap());
    assert!(output.by_ref().lines().any(|line| line.unwrap() == "started"));
    let began = Instant::now();
    group.kill().unwrap();
    group.child.wait().unwrap();
    // The pipe ends with the last process that has it.
    output.read_to_end(&mut Vec::new()).unwrap();
    assert!(began.elapsed() < LIMIT);
}

#[test]
fn daemon_does_not_keep_the_output_of_its_starter_open() {
    let began = Instant::now();
    let output = String::from_utf8(child("starter").output().unwrap().stdout).unwrap();
    assert!(began.elapsed() < LIMIT);
    Process::open(output.lines().find_map(|line| line.parse().ok()).unwrap()).unwrap().kill().unwrap();
}

#[test]
fn open_pipe_is_read_without_waiting() {
    let mut sleeper = child("sleep").spawn().unwrap();
    let mut output = read_without_waiting(sleeper.stdout.take().unwrap()).unwrap();
    let error = output.read_to_end(&mut Vec::new()).unwrap_err();
    sleeper.kill().unwrap();
    sleeper.wait().unwrap();
    assert_eq!(error.kind(), ErrorKind::WouldBlock);
    output.read_to_end(&mut Vec::new()).unwrap();
}

#[test]
fn child_answers_after_its_input_has_ended() {
    let (mut echo, mut channel) = ChildChannel::spawn(child("echo"), Duration::from_millis(20)).unwrap();
    channel.write_all(b"hello").unwrap();
    let mut answer = Vec::new();
    assert_eq!(channel.read_to_end(&mut answer).unwrap_err().kind(), ErrorKind::WouldBlock);
    channel.close_writing();
    assert!(echo.wait().unwrap().success());
    while channel.read_to_end(&mut answer).is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {}
    assert_eq!(answer, b"HELLO");
}

#[test]
fn foreground_command_reports_its_exit_code() {
    let program = env::current_exe().unwrap();
    let command = Foreground::spawn(program.as_os_str(), None, |command| {
        with_role(command, "exit").stdout(Stdio::null())
    });
    assert_eq!(command.unwrap().wait().unwrap(), 7);
    let missing = Foreground::spawn("no-such-program".as_ref(), None, |command| command);
    assert_eq!(missing.unwrap_err().kind(), ErrorKind::NotFound);
}

#[cfg(unix)]
#[test]
fn program_started_through_a_link_finds_its_own_file() {
    let program = env::current_exe().unwrap().canonicalize().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let link = dir.path().join("link");
    std::os::unix::fs::symlink(&program, &link).unwrap();
    let output = with_role(&mut Command::new(link), "locate").output().unwrap();
    assert!(output.stdout.lines().any(|line| program.as_os_str() == line.unwrap().as_str()));
}

#[cfg(unix)]
#[test]
fn watcher_gets_the_id_before_exec() {
    let (reader, writer) = io::pipe().unwrap();
    let watcher = std::os::fd::OwnedFd::from(writer).into();

    // The parent never learns the id of a child whose `exec` fails.
    assert!(Foreground::spawn("no-such-program".as_ref(), Some(&watcher), |command| command).is_err());
    drop(watcher);

    let line = io::read_to_string(reader).unwrap();
    assert_ne!(line.strip_suffix('\n').unwrap().parse::<u32>().unwrap(), std::process::id());
}

#[cfg(unix)]
#[test]
fn foreground_command_runs_after_its_watcher_has_ended() {
    let watcher = std::os::fd::OwnedFd::from(io::pipe().unwrap().1).into();

    let child =
        Foreground::spawn("/bin/sh".as_ref(), Some(&watcher), |command| command.args(["-c", "exit 7"]));

    assert_eq!(child.unwrap().wait().unwrap(), 7);
}
