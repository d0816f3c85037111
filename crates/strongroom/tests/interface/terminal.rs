//! What the command prints on a terminal.

use std::fs;
use std::time::Duration;

use strongroom_testkit::{Cluster, run_any, run_with, strongroom};
use unicode_width::UnicodeWidthStr;

use super::{INTERACTIVE, SESSION};

/// Commands that print the same each time, with the heading of their tables.
const LISTS: [(&str, &str); 6] = [
    ("user list", "USERNAME"),
    ("key list", "KEY-REFERENCE"),
    ("backup list", "ID"),
    ("cluster hsm-info", "SERIAL-NUMBER"),
    ("quorum token-sign list-timeouts", "TIMEOUT"),
    ("audit verify", "CLUSTER"),
];

/// What a command has printed on a terminal.
#[derive(Debug)]
struct Shown {
    text: String,
    success: bool,
}

/// Runs a line of the shell on a pseudo-terminal with this many columns.
fn on_terminal(cluster: &Cluster, columns: usize, line: &str) -> Shown {
    let line = format!("stty cols {columns}; strongroom() {{ \"$PROGRAM\" \"$@\"; }}; {line}");
    let mut script = cluster.command("script");
    script.args(["-qefc", &line, "/dev/null"]).current_dir(cluster.folder());
    script.env("PROGRAM", strongroom()).env("STRONGROOM_HOME", cluster.home());
    script.env("SHELL", "/bin/sh").env("TERM", "xterm").env("NO_COLOR", "1").env_remove("COLUMNS");
    let finished = run_with(&mut script, b"", Duration::from_secs(60));
    Shown { text: finished.stdout().replace('\r', ""), success: finished.success() }
}

/// Returns the text of a command that succeeds, after checking that it isn't JSON and fits the terminal.
#[track_caller]
fn text(cluster: &Cluster, columns: usize, command: &str) -> String {
    let Shown { text, success } = on_terminal(cluster, columns, &format!("strongroom {command}"));
    assert!(success && !text.trim().is_empty(), "{command}: {text}");
    assert!(!text.contains("{\"") && !text.contains('\x1b'), "{command}: {text}");
    // A terminal of unknown width has 0 columns.
    let room = if columns == 0 { 80 } else { columns };
    // People copy paths, commands, base64 and long numbers, so those stay whole.
    let is_copied = |line: &str| {
        let is_number =
            line.rsplit_once("  0x").is_some_and(|(_, digits)| digits.len() > 60 && !digits.contains(' '));
        line.contains(" /") || line.starts_with('`') || !line.trim().contains(' ') || is_number
    };
    assert!(text.lines().all(|line| line.width() <= room || is_copied(line)), "{command}:\n{text}");
    text
}

/// Returns what a command prints into a pipe.
fn piped(cluster: &Cluster, command: &str) -> String {
    run_any(&mut cluster.strongroom(&command.split(' ').collect::<Vec<_>>())).stdout()
}

#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs script")]
fn commands_print_text_on_a_terminal_and_json_on_request() {
    // A scheduled backup comes at any moment, and would change the list between two commands.
    let without_schedule = Cluster::builder().daemon_config("[backups]\nevery_hours = 0\n");
    let cluster = without_schedule.crypto_user("app", "app-secret").start();
    assert!(text(&cluster, 80, "backup list").starts_with("There are no backups."));
    for command in SESSION.iter().filter(|command| !command.contains("--format json")) {
        text(&cluster, 80, command);
    }
    let created = text(&cluster, 80, "backup create");
    let id = created.split(' ').find(|word| word.starts_with("backup-")).expect("an id");
    for command in ["verify", "copy", "delete", "undelete", "keep", "restore --name restored"] {
        text(&cluster, 80, &format!("backup {command} --id {id}"));
    }
    for (command, heading) in LISTS {
        assert!(text(&cluster, 80, command).starts_with(heading), "{command}");
        let json = on_terminal(&cluster, 80, &format!("strongroom {command} --json")).text;
        assert!(json.starts_with("{\"error_code\":0,"), "{json}");
        assert_eq!(json, piped(&cluster, command));
    }
    let records = on_terminal(&cluster, 80, "strongroom audit show --json").text;
    assert_eq!(records, piped(&cluster, "audit show --format json"));
    for command in ["audit show --format text", "audit show | cat"] {
        assert!(on_terminal(&cluster, 80, &format!("strongroom {command}")).text.starts_with("--- node 0"));
    }

    let lines = INTERACTIVE.join("\n") + "\n";
    fs::write(cluster.folder().join("lines"), &lines).expect("a file");
    let read =
        on_terminal(&cluster, 80, "strongroom interactive < lines; rm user.json registration.json").text;
    assert_eq!(read.lines().filter(|line| line.starts_with("{\"error_code\":0,")).count(), INTERACTIVE.len());
    let read = text(&cluster, 80, "interactive --human < lines");
    assert!(read.starts_with("Logged in to cluster default as the officer admin.\n"), "{read}");
    assert!(text(&cluster, 80, "down").starts_with("Stopped the daemon."));
}

#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs script")]
fn errors_are_text_on_standard_error_only_for_a_terminal() {
    let cluster = Cluster::start();
    for (command, code) in [("node remove 7", "(SR-NODE)"), ("statsu", "(SR-USAGE)")] {
        let shown = on_terminal(&cluster, 80, &format!("strongroom {command} 2> errors"));
        assert_eq!((shown.text.as_str(), shown.success), ("", false));
        let error = fs::read_to_string(cluster.folder().join("errors")).expect("a file");
        assert!(error.starts_with("error: ") && error.trim_end().ends_with(code), "{error}");
        let json = piped(&cluster, command);
        assert!(json.starts_with("{\"error_code\":1,"), "{json}");
        assert_eq!(on_terminal(&cluster, 80, &format!("strongroom {command} --json")).text, json);
        assert_eq!(piped(&cluster, &format!("{command} --human")), json);
    }
    let tool =
        on_terminal(&cluster, 80, "ln -s \"$PROGRAM\" configure-pkcs11 && ./configure-pkcs11 --nonsense");
    assert!(tool.text.starts_with("{\"error_code\":1,"), "{tool:?}");
}

#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs script")]
fn trouble_comes_first_and_tables_fit_whatever_is_in_them() {
    let cluster = Cluster::builder().nodes(3).start();
    assert!(text(&cluster, 80, "status").starts_with("No problems: 1 cluster with 3 nodes.\n"));
    for label in
        ["x".repeat(10_000), "鍵🔑".repeat(30), "\x1b[2J\u{202e}ltr.exe".to_owned(), "web".to_owned()]
    {
        piped(&cluster, &format!("key generate-symmetric aes --key-length-bytes 32 --label {label}"));
    }
    piped(&cluster, "up --cluster payments");
    piped(&cluster, "fault node stop 1 --cluster payments");
    let status = text(&cluster, 80, "status");
    let first: Vec<&str> = status.lines().take(4).collect();
    assert_eq!(first[0], "Problems in 1 of 2 clusters.");
    assert!(first[3].starts_with("payments") && first[3].contains("Critical: Node 1 is stopped"), "{status}");
    let place = |heading: &str| status.find(heading).unwrap_or_else(|| panic!("no {heading:?} in {status}"));
    assert!(place("Cluster payments") < place("Cluster default"), "{status}");

    piped(&cluster, "login --username nobody --role admin --password wrong-password");
    cluster.delay(2, Duration::from_millis(1));
    cluster.cut(2);
    for columns in [80, 40, 0] {
        for command in ["status", "node list", "user list", "audit show"] {
            text(&cluster, columns, command);
        }
        let keys = text(&cluster, columns, "key list");
        assert_eq!(keys.lines().filter(|line| line.starts_with("0x")).count(), 4, "{keys}");
    }
    for (setting, has_colour) in [("NO_COLOR=", true), ("NO_COLOR=1", false), ("NO_COLOR= TERM=dumb", false)]
    {
        let nodes = on_terminal(&cluster, 80, &format!("export {setting}; strongroom node list")).text;
        let coloured: Vec<_> = nodes.lines().filter(|line| line.contains('\x1b')).collect();
        assert_eq!(coloured.first().map(|line| line.contains("cut")), has_colour.then_some(true), "{nodes}");
    }
}
