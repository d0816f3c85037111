//! What `docs/private-ca.md` tells people to type.

use std::process::Command;
use std::{env, fs};

use strongroom_testkit::{bin_dir, run};
use strongroom_tests::alone_with_own_network;
use strongroom_tests::pages::{blocks, page};

const SECTIONS: [&str; 3] = ["## A company's authorities", "## Revoking a certificate", "## Audit reports"];

/// What the steps print, in this order.
const PRINTED: [&str; 7] = [
    "Subject: CN=till.example",
    "client.crt: good",
    "client.crt: revoked",
    "The CRL lists the client.",
    "The server refuses the client.",
    "certificateArn",
    "KEY_COMPROMISE",
];

#[test]
fn a_company_issues_certificates_for_mutual_tls_and_revokes_one() {
    // The page has the API and its server at fixed ports.
    alone_with_own_network(|| {
        let page = page("docs/private-ca.md");
        let steps = SECTIONS.map(|heading| blocks(&page, heading, "sh")).concat();
        assert_eq!(steps.len(), page.matches("```sh\n").count(), "a section with commands isn't typed");
        // `alone` stops the daemon of a home directory at this place, and removes the folder.
        let folder = env::temp_dir().join("page");
        fs::create_dir(&folder).expect("a folder");
        // The page's server ends by itself only if all steps succeed.
        let script = format!("trap 'jobs -pr | xargs -r kill' EXIT\n{}", steps.concat());
        let ended = run(Command::new("bash")
            .args(["-euo", "pipefail", "-c", &script])
            .current_dir(&folder)
            .env_clear()
            .env("PATH", format!("{}:/usr/bin:/bin", bin_dir().display()))
            .env("HOME", &folder)
            .env("STRONGROOM_HOME", folder.join("h")));

        let printed = ended.stdout();
        PRINTED.iter().fold(printed.as_str(), |rest, line| {
            rest.split_once(line).unwrap_or_else(|| panic!("{line:?} is missing: {}", ended.report())).1
        });
        // The refusals have the right reason, and OpenSSL trusts both answers of the responder.
        let errors = ended.stderr();
        assert!(errors.contains("lookup: certificate revoked"), "{errors}");
        assert_eq!(errors.matches("Response verify OK").count(), 2, "{errors}");
        let log = fs::read_to_string(folder.join("server.log")).expect("the server's log");
        assert!(log.contains("certificate revoked"), "{log}");
    });
}
