//! What the pages on users, keys and OpenSSL tell to type at a shell works, in the order in which it stands there. Passwords, which people are
//! asked for, come by standard input.

use std::process::Command;
use std::time::Duration;

use strongroom_testkit::{bin_dir, run_any, run_with};
use strongroom_tests::pages::{blocks, page, recoveries};

/// The page's blocks for a shell, one after the other.
fn typed(name: &str) -> String {
    let page = page(name);
    page.split("\n```sh\n").skip(1).filter_map(|rest| rest.split("```").next()).collect()
}

/// Plays a script in one shell and a home of its own; what it printed.
fn play(script: &str) -> String {
    let folder = tempfile::Builder::new().prefix("sr").tempdir().expect("a temporary folder");
    let command = |program: &str| {
        let mut command = Command::new(program);
        command.current_dir(folder.path()).env_clear();
        command.env("PATH", format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", bin_dir().display()));
        command.env("HOME", folder.path()).env("STRONGROOM_HOME", folder.path().join("h"));
        command
    };
    let ended =
        run_with(command("bash").args(["-euxo", "pipefail", "-c", script]), b"", Duration::from_secs(120));
    run_any(command(&bin_dir().join("strongroom").display().to_string()).arg("down"));
    ended.expect_success().stdout()
}

#[test]
fn keys_and_sharing() {
    let script = typed("docs/keys-and-sharing.md");
    let script = script.replace(
        "admin:PASSWORD",
        "admin:$(jq -r .default.officer.password \"$STRONGROOM_HOME/secrets.json\")",
    );
    assert!(script.lines().count() > 15 && script.contains("$(jq"), "{script}");
    let printed = play(&script);
    assert!(printed.contains("Key shared successfully") && printed.contains("Attribute set"), "{printed}");
}

#[test]
fn the_engine_and_the_provider() {
    let module = bin_dir().join("libstrongroom_pkcs11.so");
    let readme = format!("MODULE={}\nstrongroom up --crypto-user app:1234-secret\n", module.display());
    let printed = play(&(readme + &typed("docs/openssl.md")));
    for expected in ["[ available ]", "Key is valid", "Verified OK", "api.key needs the engine"] {
        assert!(printed.contains(expected), "{printed}");
    }
}

#[test]
fn users_and_quorum() {
    // The page says that its profile needs this option for `user reset-password`.
    let told =
        typed("docs/users-and-quorum.md").replace("strongroom up ", "strongroom up --password-reset allow ");
    let asks = ["cluster activate", "user create", "user change-password", "user reset-password"];
    let script: String = told
        .lines()
        // Signatures are the transcripts' matter: these lines wait for what only a session in between prints.
        .filter(|line| line.starts_with("strongroom ") || line.starts_with("export "))
        .map(|line| {
            let plain = line.split('#').next().unwrap_or_default().trim_end();
            match asks.iter().any(|words| plain.contains(words)) {
                true => format!("echo officers-secret | {plain} --password -\n"),
                false => format!("{plain}\n"),
            }
        })
        .collect();
    assert!(script.matches("--password -").count() == asks.len(), "{script}");
    let printed = play(&script);
    assert!(printed.contains("Cluster activation successful") && printed.contains("bob"), "{printed}");
}

/// A disk is lost, and later a store is damaged.
#[test]
fn backups() {
    let [lost, damaged, store] = recoveries("$STRONGROOM_HOME");
    let printed = play(&format!(
        "strongroom up --crypto-user app:1234-secret
         strongroom key generate-symmetric aes --label before --key-length-bytes 32
         {store}
         strongroom down
         rm -r \"$STRONGROOM_HOME\"
         {lost}
         export STRONGROOM_ROLE=crypto-user STRONGROOM_PIN=app:1234-secret
         strongroom key list --filter attr.label=before
         strongroom backup create
         strongroom down
         truncate --size 0 \"$STRONGROOM_HOME/clusters/default/db\"
         if strongroom up; then exit 1; fi
         {damaged}
         strongroom key list --filter attr.label=before"
    ));
    assert_eq!(printed.matches("\"total_key_count\":1").count(), 2, "{printed}");
}

/// The command to initialize a token leaves the imported ones alone.
#[test]
fn a_token_for_applications_of_softhsm() {
    let page = page("docs/clients.md");
    let lines: String = blocks(&page, "## SoftHSM", "sh").concat();
    let lines: Vec<&str> = lines.lines().filter(|line| line.starts_with("pkcs11-tool")).collect();
    assert_eq!(lines.len(), 2, "{lines:?}");
    let printed = play(&format!(
        "strongroom up --officer-password 1234-officer
         strongroom key generate-symmetric aes --label before --key-length-bytes 32
         up=$(strongroom up --cluster empty --uninitialized)
         export STRONGROOM_CONFIG=$STRONGROOM_HOME/client.toml
         MODULE=$(echo \"$up\" | jq --raw-output .data.module) SLOT=$(echo \"$up\" | jq --raw-output .data.slot)
         {}
         strongroom key list --cluster default",
        lines.join("\n")
    ));
    assert!(printed.contains("\"total_key_count\":1"), "{printed}");
}
