//! Help and completions.

use std::process::Command;

use strongroom_testkit::{run, strongroom};

/// `completion.rs` tests bash. These two get a script with all commands in it.
#[test]
fn elvish_and_powershell_get_commands_and_options() {
    for shell in ["elvish", "powershell"] {
        let script = run(Command::new(strongroom()).args(["completions", shell])).stdout();
        for word in ["token-sign", "generate-asymmetric-pair", "--key-filter"] {
            assert!(script.contains(word), "{shell} doesn't know {word}");
        }
    }
}

#[test]
fn help_teaches_by_examples_and_shows_no_passwords() {
    let groups = ["user", "key", "crypto", "quorum", "cluster", "login", "interactive", "node", "fault"];
    for group in groups {
        let help = run(Command::new(strongroom()).args([group, "--help"])).stdout();
        assert!(help.contains("Examples:"), "{group}: {help}");
        assert!(
            !help.contains("--password ") || help.contains("--password -") || help.contains("--password <P>"),
            "{group}: {help}"
        );
    }
}
