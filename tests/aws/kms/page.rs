//! What `docs/kms.md` tells people to type.

use std::process::Command;
use std::time::Duration;

use strongroom_testkit::{bin_dir, run_any, run_with};
use strongroom_tests::alone_with_own_network;
use strongroom_tests::pages::page;

#[test]
fn a_company_shares_keys_with_a_provider() {
    // The page has the API at its usual port.
    alone_with_own_network(|| {
        let page = page("docs/kms.md");
        let script: String =
            page.split("\n```sh\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
        let folder = tempfile::Builder::new().prefix("sr").tempdir().expect("a temporary folder");
        let command = |program: &str| {
            let mut command = Command::new(program);
            command.current_dir(folder.path()).env_clear();
            command.env("PATH", format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", bin_dir().display()));
            command.env("HOME", folder.path()).env("STRONGROOM_HOME", folder.path().join("h"));
            command
        };
        let keys = "STRONGROOM_ROLE=admin strongroom key list --cluster $ID --verbose";
        let script = format!("{script}\n{keys}\n");
        let ended = run_with(
            command("bash").args(["-euo", "pipefail", "-c", &script]),
            b"",
            Duration::from_secs(150),
        );
        run_any(command(&bin_dir().join("strongroom").display().to_string()).arg("down"));
        let printed = ended.expect_success().stdout();
        assert_eq!(printed.matches("Dear reader").count(), 2, "{printed}");
        let lost = printed.find("lost access").expect("a refusal while the key store is disconnected");
        assert!(printed.rfind("Dear reader").is_some_and(|at| at > lost), "{printed}");
        assert!(printed.contains("arn:aws:kms:us-east-1:111111111111:key/"), "{printed}");
    });
}
