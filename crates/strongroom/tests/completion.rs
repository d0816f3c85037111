//! Completion in a real bash, zsh and fish, with a real daemon.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use strongroom_testkit::{Cluster, bin_dir, run, run_with};

const LIMIT: Duration = Duration::from_secs(60);

/// Labels that a shell would run, split or expand. Each has a beginning of its own.
const ODD_LABELS: [&str; 6] = [
    "a$(touch ran)`touch ran`",
    "b'; touch ran; '",
    "c\" !! $HOME\\",
    "d x=y:z@host *",
    "e>ran&|#~{1,2}",
    "Schlüssel",
];

/// How zsh and fish start, and the line that loads the completion and lets a function write its arguments to the file `lines`.
const OTHER_SHELLS: [(&str, &str); 2] = [
    (
        "zsh -f -i",
        "autoload -U compinit; compinit -i -D; source <(strongroom completions zsh); \
         strongroom() { print -r -- \"${(j:|:)@}\" >>lines; }\n",
    ),
    (
        "fish --no-config -i",
        "strongroom completions fish | source; function strongroom; string join -- '|' $argv >>lines; end\n",
    ),
];

/// Types lines into an interactive bash, and returns the arguments that `strongroom` gets from each, with `|` between them.
///
/// Without a terminal, bash still edits and completes lines. A function stands for the command when bash runs the line.
fn typed(cluster: &Cluster, lines: &[&str]) -> Vec<String> {
    let setup =
        "source <(strongroom completions bash); strongroom() { local IFS='|'; printf '%s\\n' \"$*\"; }\n";
    let mut bash = shell(cluster, "setsid");
    bash.args(["--wait", "bash", "--norc", "-i"]).envs([("INPUTRC", "/dev/null"), ("TERM", "dumb")]);
    let finished = run_with(&mut bash, input(setup, lines).as_bytes(), LIMIT);
    assert!(!finished.stderr().contains("SR-"), "{}", finished.report());
    finished.stdout().lines().map(str::to_owned).collect()
}

/// Does the same for one of [`OTHER_SHELLS`]. They complete only at a terminal, which `script` provides.
fn typed_at_terminal(cluster: &Cluster, (start, setup): (&str, &str), lines: &[&str]) -> Vec<String> {
    let mut script = shell(cluster, "script");
    script.args(["-qec", start, "/dev/null"]).env("TERM", "xterm");
    let finished = run_with(&mut script, (input(setup, lines) + "exit\n").as_bytes(), LIMIT).expect_success();
    assert!(!finished.stdout().contains("SR-"), "{}", finished.report());
    let file = cluster.folder().join("lines");
    let found = fs::read_to_string(&file).expect("the shell has run the lines");
    fs::remove_file(file).expect("a file");
    found.lines().map(str::to_owned).collect()
}

/// Returns a command that starts a shell, which keeps its files in the cluster's folder.
fn shell(cluster: &Cluster, program: &str) -> Command {
    let mut command = cluster.command(program);
    command.current_dir(cluster.folder()).env("LC_ALL", "C.UTF-8");
    command.env("PATH", format!("{}:/usr/bin:/bin", bin_dir().display()));
    command.envs(["HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"].map(|name| (name, cluster.folder())));
    command
}

fn input(setup: &str, lines: &[&str]) -> String {
    setup.to_owned() + &lines.iter().map(|line| format!("strongroom {line}\n")).collect::<String>()
}

#[track_caller]
fn check(cluster: &Cluster, cases: &[(&str, &str)]) {
    let (lines, expected): (Vec<&str>, Vec<&str>) = cases.iter().copied().unzip();
    assert_eq!(typed(cluster, &lines), expected);
}

fn with_keys<'a>(labels: impl IntoIterator<Item = &'a str>) -> Cluster {
    let cluster = Cluster::builder().crypto_user("alice", "alices-secret").start();
    let mut lines = "login --username alice --role crypto-user --password alices-secret\n".to_owned();
    for label in labels {
        let label = label.replace('\'', "'\\''");
        lines += &format!("key generate-symmetric aes --key-length-bytes 16 --label '{label}'\n");
    }
    run_with(&mut cluster.strongroom(&["interactive"]), lines.as_bytes(), LIMIT).expect_success();
    cluster
}

#[test]
fn tab_offers_what_the_daemon_has_and_leaves_no_audit_record() {
    let cluster = with_keys(["payments"]);
    run(&mut cluster.strongroom(&["up", "--cluster", "second", "--nodes", "1", "--uninitialized"]));
    run(&mut cluster.strongroom(&["backup", "create"]));
    fs::write(cluster.folder().join("my plan.toml"), "").expect("a file");
    let audit = || run(&mut cluster.strongroom(&["audit", "show"])).stdout();
    let before = audit();
    check(
        &cluster,
        &[
            ("aud\tve\t--hu\t", "audit|verify|--human"),
            ("up --profile=cl\t--quirk kdf\tof\t", "up|--profile=cloudhsm|--quirk|kdf-required=off"),
            ("fault load my\t", "fault|load|my plan.toml"),
            ("node add --cluster s\t", "node|add|--cluster|second"),
            ("node remove --cluster second \t", "node|remove|--cluster|second|0"),
            ("login --role crypto-user --username \t", "login|--role|crypto-user|--username|alice"),
            ("key list --filter attr.la\t\t", "key|list|--filter|attr.label=payments"),
            (
                "key list --cluster second --filter attr.label=\t",
                "key|list|--cluster|second|--filter|attr.label=",
            ),
            ("--home nowhere node add --cluster s\t", "--home|nowhere|node|add|--cluster|s"),
        ],
    );
    let home = cluster.home().display().to_string();
    let lines = [
        "backup keep --id \t",
        "key delete --filter key-r\t\t",
        &format!("; unset STRONGROOM_CONFIG; place='{home}'"),
        "--home \"$place\" node add --cluster s\t",
    ];
    let found = typed(&cluster, &lines);
    assert!(found[0].starts_with("backup|keep|--id|backup-") && found[3].ends_with("|second"), "{found:?}");
    assert_eq!(audit(), before);
    assert!(!cluster.folder().join("nowhere").exists());
    run(&mut cluster.strongroom(&found[1].split('|').collect::<Vec<_>>()));
}

#[test]
fn a_label_is_inserted_as_it_is_and_runs_nothing() {
    let cluster = with_keys(ODD_LABELS.into_iter().chain(["f\u{1b}[2J", "g\rtouch ran"]));
    let mut cases = Vec::new();
    for label in ODD_LABELS {
        cases.push((format!("{}\t", &label[..1]), label));
    }
    cases.extend(
        [("'a\t", ODD_LABELS[0]), ("\"a\t", ODD_LABELS[0]), ("d\\ x=y:\t", ODD_LABELS[3])]
            .map(|(keys, label)| (keys.into(), label)),
    );
    // These can't be inserted.
    cases.extend(
        [("'b\t'", "b"), ("\"c\t\"", "c"), ("f\t", "f"), ("g\t", "g")]
            .map(|(keys, label)| (keys.into(), label)),
    );
    for ((keys, label), found) in
        cases.iter().zip(labels(&cluster, cases.iter().map(|(keys, _)| keys.as_str())))
    {
        assert_eq!(found, *label, "{keys:?}");
    }
    assert!(!cluster.folder().join("ran").exists());
}

#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs zsh and fish")]
fn zsh_and_fish_insert_commands_values_files_and_labels() {
    let cluster = with_keys(ODD_LABELS);
    fs::write(cluster.folder().join("my plan.toml"), "").expect("a file");
    let words = [
        ("aud\tve\t--hu\t", "audit|verify|--human"),
        ("up --profile=cl\t", "up|--profile=cloudhsm"),
        ("fault load my\t", "fault|load|my plan.toml"),
        ("node add --cluster \t", "node|add|--cluster|default"),
        ("login --role crypto-user --username \t", "login|--role|crypto-user|--username|alice"),
    ];
    let labels = ODD_LABELS.map(|label| {
        (
            format!("key list --filter attr.la\t{}\t", &label[..1]),
            format!("key|list|--filter|attr.label={label}"),
        )
    });
    let labels = labels.iter().map(|(keys, arguments)| (keys.as_str(), arguments.as_str()));
    let (lines, expected): (Vec<&str>, Vec<&str>) = words.into_iter().chain(labels).unzip();
    for shell in OTHER_SHELLS {
        assert_eq!(typed_at_terminal(&cluster, shell, &lines), expected, "{}", shell.0);
    }
    assert!(!cluster.folder().join("ran").exists());
}

#[test]
fn completion_of_truncated_list_inserts_common_prefix() {
    let many: Vec<String> = (0..210).map(|number| format!("key-a{number}")).chain(["key-b".into()]).collect();
    let cluster = with_keys(many.iter().map(String::as_str));
    assert_eq!(labels(&cluster, ["\t", "key-b\t", "key-a209\t"]), ["key-", "key-b", "key-a209"]);
}

#[test]
fn tab_waits_for_a_silent_daemon_only_briefly_and_starts_none() {
    let cluster = Cluster::start();
    let daemon = Pid::from_raw(cluster.daemon_pid().cast_signed()).expect("a process id");
    kill_process(daemon, Signal::STOP).expect("a daemon");
    let started = Instant::now();
    let found = labels(&cluster, ["\t"]);
    let waited = started.elapsed();
    kill_process(daemon, Signal::CONT).expect("a daemon");
    assert!(found == [""] && waited < Duration::from_secs(10), "{found:?} after {waited:?}");

    run(&mut cluster.strongroom(&["down"]));
    check(
        &cluster,
        &[
            ("node add --cluster \t", "node|add|--cluster|default"),
            ("login --username \t", "login|--username"),
        ],
    );
    assert!(!cluster.home().join("control.sock").exists());
}

/// Returns the labels that the filter has after these keys were pressed.
fn labels<'a>(cluster: &Cluster, keys: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let lines: Vec<String> =
        keys.into_iter().map(|keys| format!("key list --filter attr.label={keys}")).collect();
    let found = typed(cluster, &lines.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(found.len(), lines.len(), "{found:?}");
    found.iter().map(|line| line.replacen("key|list|--filter|attr.label=", "", 1)).collect()
}
