//! The members of the command's JSON, compared with `tests/released/interface-output.txt`, and its text on a terminal.

#[path = "common/released.rs"]
mod released;
#[path = "interface/terminal.rs"]
mod terminal;

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use released::check;
use serde_json::Value;
use strongroom_testkit::{Cluster, run, run_with};

/// Commands whose output doesn't depend on one another's, in an order that works.
const SESSION: [&str; 46] = [
    "status",
    "node list",
    "node add",
    "fault node delay 1 1",
    "fault list",
    "fault node clear 1",
    "node remove 2",
    "cluster hsm-info",
    "cluster certificates",
    "cluster renew-certificate",
    "cluster rotate-masking-key",
    "cluster mtls get-enforcement",
    "cluster mtls list-trust-anchors",
    "user create --username bob --role crypto-user --password bobs-secret",
    "user list",
    "user change-password --username bob --role crypto-user --password bobs-other-secret",
    "user reset-password --username bob --role crypto-user --password bobs-third-secret",
    "user replicate --username bob --role crypto-user",
    "key generate-symmetric aes --label kek --key-length-bytes 32 --attributes wrap=true unwrap=true",
    "key generate-symmetric aes --label data --key-length-bytes 32 --share-crypto-users bob",
    "key generate-asymmetric-pair ec --public-label ec --private-label ec --curve secp256r1 --private-attributes sign=true",
    "key generate-asymmetric-pair rsa --public-label rsa --private-label rsa --modulus-size-bits 2048 --public-exponent 65537",
    "key list",
    "key list --max-items 1",
    "key list --verbose",
    "key set-attribute --filter attr.label=data --name id --value 0x01",
    "key unshare --filter attr.label=data --username bob",
    "key share --filter attr.label=data --username bob",
    "key wrap aes-zero-pad --payload-filter attr.label=data --wrapping-filter attr.label=kek",
    "key wrap aes-gcm --payload-filter attr.label=data --wrapping-filter attr.label=kek",
    "key wrap aes-gcm --payload-filter attr.label=data --wrapping-filter attr.label=kek --path wrapped.bin",
    "key generate-file --encoding pem --path ec.pem --filter attr.label=ec attr.class=public-key",
    "key import pem --path ec.pem --label imported --key-type-class ec-public",
    "key import file --path ec.pem --label from-file",
    "key replicate --filter attr.label=data",
    "key delete --filter attr.label=data",
    "crypto sign ecdsa --key-filter attr.label=ec --hash-function sha256 --data AQID",
    "quorum token-sign list-quorum-values",
    "quorum token-sign list-timeouts",
    "user delete --username bob --role crypto-user",
    "login --username app --role crypto-user",
    "audit show --format json",
    "audit verify",
    "audit export --to logs",
    "backup list",
    "configure --config other.toml -a 127.0.0.1 --cluster-id cluster-a",
];

/// Commands that need a login which outlives them.
const INTERACTIVE: [&str; 5] = [
    "login --username admin --role admin",
    "quorum token-sign generate --service registration --token registration.json",
    "quorum token-sign generate --service user --token user.json",
    "quorum token-sign list",
    "quorum token-sign list-quorum-values",
];

#[test]
fn the_members_of_the_output_are_as_released() {
    let cluster = Cluster::builder().crypto_user("app", "app-secret").start();
    let mut found = BTreeSet::new();
    play(&cluster, "up", &mut found);
    for line in SESSION {
        play(&cluster, line, &mut found);
    }
    let backup =
        play(&cluster, "backup create", &mut found)["id"].as_str().expect("a backup's id").to_owned();
    for rest in ["verify", "copy", "delete", "undelete", "keep", "copy --to image", "restore --name restored"]
    {
        let (command, options) = rest.split_once(' ').unwrap_or((rest, ""));
        play(&cluster, format!("backup {command} --id {backup} {options}").trim_end(), &mut found);
    }
    play(&cluster, "cluster delete --cluster restored --yes", &mut found);
    fs::remove_file(cluster.home().join("authorities/customerCA.key")).unwrap();
    for line in
        ["backup restore --file image", "root-keys generate --to keys", "root-keys rotate", "clock confirm"]
    {
        play(&cluster, line, &mut found);
    }

    let mut interactive = cluster.strongroom(&["interactive"]);
    let input = INTERACTIVE.join("\n");
    let limit = Duration::from_secs(60);
    let played =
        run_with(interactive.current_dir(cluster.folder()), input.as_bytes(), limit).expect_success();
    for (line, printed) in INTERACTIVE.iter().zip(played.stdout().lines()) {
        note(line, &parsed(printed), &mut found);
    }
    play(&cluster, "quorum token-sign sign --token user.json --dry-run", &mut found);
    let refused = ["login", "--username", "app", "--role", "crypto-user", "--password", "a-wrong-one"];
    run_with(&mut cluster.strongroom(&refused), b"", limit).expect_failure();
    play(&cluster, "trace errors --last 1", &mut found);
    play(&cluster, "down", &mut found);

    for (folder, file) in [
        (cluster.folder(), "registration.json"),
        (cluster.folder(), "user.json"),
        (&cluster.home(), "secrets.json"),
    ] {
        let text = fs::read_to_string(folder.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"));
        members(&format!("output of strongroom, in {file}:"), &parsed(&text), &mut found);
    }
    found.extend(members_with_a_seed());
    check("output of strongroom", &found);
}

/// Returns the members that `up --seed` prints. The other tokens have those of the first, so one stands for
/// all of them.
fn members_with_a_seed() -> BTreeSet<String> {
    let cluster = Cluster::start();
    fs::write(cluster.folder().join("hsm.toml"), "[[token]]\n[[token]]\n").unwrap();

    let mut found = BTreeSet::new();
    play(&cluster, "up --seed hsm.toml", &mut found);
    found.retain(|line| !line.contains("other_tokens") || line.ends_with("slot"));
    found
}

/// Runs a command, notes the members of what it prints, and returns the data of the first line.
fn play(cluster: &Cluster, line: &str, found: &mut BTreeSet<String>) -> Value {
    let mut command = cluster.strongroom(&line.split(' ').collect::<Vec<_>>());
    let finished = run(command.current_dir(cluster.folder()));
    let mut lines: Vec<Value> = finished.stdout().lines().map(parsed).collect();
    for printed in &lines {
        note(line, printed, found);
    }
    lines.first_mut().map(|first| first["data"].take()).unwrap_or_default()
}

/// Notes the members of a line of output. Those of logs are records, without a code.
fn note(line: &str, printed: &Value, found: &mut BTreeSet<String>) {
    let path = format!("output of strongroom {}:", name(line));
    members(&path, if printed.get("error_code").is_some() { &printed["data"] } else { printed }, found);
}

fn parsed(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("not JSON ({error}): {text}"))
}

/// Returns the words of a command line that name the command.
fn name(line: &str) -> String {
    let is_name =
        |word: &&str| !word.starts_with('-') && !word.starts_with(|first: char| first.is_ascii_digit());
    line.split(' ').take_while(is_name).collect::<Vec<_>>().join(" ")
}

/// Adds a line for each member of a value that has no members itself.
fn members(path: &str, value: &Value, found: &mut BTreeSet<String>) {
    let inner =
        |name: &str| if path.ends_with(':') { format!("{path} {name}") } else { format!("{path}.{name}") };
    match value {
        Value::Object(all) => all.iter().for_each(|(name, value)| members(&inner(name), value, found)),
        Value::Array(all) if !all.is_empty() => {
            for value in all {
                members(&format!("{path}[]"), value, found);
            }
        }
        Value::Array(_) => drop(found.insert(format!("{path}[]"))),
        _ => drop(found.insert(path.to_owned())),
    }
}
