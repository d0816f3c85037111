//! The signer with a real HSM cluster.

use signer::Signer;
use strongroom_testkit::Cluster;

#[test]
fn documents_are_signed_while_an_hsm_fails() {
    let cluster = Cluster::builder().nodes(2).crypto_user("app", "secret-password").start();
    // The module finds the cluster by the environment of this process, so each such test has a file of its own.
    cluster.configure_this_process();
    let signer = Signer::new(cluster.module(), cluster.pin()).expect("a key");
    let signature = signer.sign(b"a contract").expect("a signature");
    assert!(signer.verify(b"a contract", &signature).expect("an answer"));
    assert!(!signer.verify(b"another contract", &signature).expect("an answer"));

    cluster.stop_node(0);
    for _ in 0..100 {
        signer.sign(b"a contract").expect("a signature by the other node");
    }
}
