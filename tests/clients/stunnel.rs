//! stunnel, whose threads have stacks of 64 KiB, in the background, where they are those of a forked child.

use std::fs;
use std::time::Duration;

use strongroom_testkit::{Cluster, free_port, run, run_any, wait_until};
use strongroom_tests::openssl::OpenSsl;
use strongroom_tests::program;

const LIMIT: Duration = Duration::from_secs(20);

#[test]
fn stunnel_in_the_background_answers_with_a_key_in_the_cluster() {
    let cluster = Cluster::start();
    let openssl = OpenSsl::new(&cluster);
    openssl.generate("rsa:2048", "web", "01");
    let certificate = openssl.self_sign("web");
    let (port, pid) = (free_port(), openssl.path("stunnel.pid"));
    let config = openssl.file(
        "stunnel.conf",
        format!(
            "pid = {}\noutput = {}\nengine = pkcs11\nengineCtrl = PIN:{}\n[echo]\naccept = 127.0.0.1:{port}\n\
             exec = /bin/cat\ncert = {}\nengineId = pkcs11\nkey = pkcs11:token={};object=web;type=private\n",
            pid.display(),
            openssl.path("stunnel.log").display(),
            cluster.pin(),
            certificate.display(),
            cluster.token_label(),
        ),
    );
    let mut stunnel = cluster.command(program("stunnel4", "stunnel4"));
    run(stunnel.env("PKCS11_MODULE_PATH", cluster.module()).arg(config));
    wait_until("stunnel runs", LIMIT, || fs::read_to_string(&pid).is_ok_and(|pid| !pid.is_empty()));
    let address = format!("127.0.0.1:{port}");
    let shaken: Vec<_> = (0..3)
        .map(|_| {
            let mut client = strongroom_tests::openssl::plain(&["s_client", "-connect", &address, "-brief"]);
            run_any(client.arg("-CAfile").arg(&certificate).arg("-verify_return_error"))
        })
        .collect();
    let pid = fs::read_to_string(&pid).expect("its process id");
    run(std::process::Command::new("kill").arg(pid.trim()));
    for client in shaken {
        assert!(client.stderr().contains("Verification: OK"), "{}", client.report());
    }
}
