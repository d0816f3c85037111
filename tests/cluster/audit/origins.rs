//! The logs say where a failed login came from.

use strongroom_testkit::{Cluster, run_any};

use crate::audit::stream::{bytes, verify};

#[test]
fn failed_login_is_logged_with_its_process_or_address() {
    let local = format!("(strongroom), uid {}", rustix::process::geteuid().as_raw());
    for (builder, origin) in
        [(Cluster::builder(), local.as_str()), (Cluster::builder().by_tls(), "from 127.")]
    {
        let cluster = builder.start();
        // With `--home`, the command would always use the sockets.
        let mut command = cluster.command(cluster.strongroom(&[]).get_program());
        command.args(["key", "list"]);
        run_any(command.env("CLOUDHSM_ROLE", "crypto-user").env("CLOUDHSM_PIN", "app:not-the-password"))
            .expect_failure();
        let audit = String::from_utf8(bytes(&cluster)).expect("text");
        for (log, event) in [(audit, "CN_LOGIN"), (cluster.log(), "a login of app failed")] {
            assert!(log.lines().any(|line| line.contains(event) && line.contains(origin)), "{log}");
        }
        verify(&cluster);
    }
}
