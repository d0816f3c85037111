//! The signer with each way in which its calls can fail. Only exploring tests can share this file.

use signer::Signer;
use strongroom_testkit::{Cluster, Exploration};

#[test]
fn signing_works_again_after_a_failure() {
    // `strongroom_testkit::explore(|cluster, failure| ...)` tries all calls.
    let exploration = Exploration::new().calls(&["C_GenerateKeyPair", "C_Verify"]);
    exploration.failures(&["error", "lost-reply"]).run(|cluster, failure| {
        match sign_and_verify(cluster) {
            Ok(is_valid) => assert!(is_valid),
            Err(error) => assert!(failure.is_some(), "{error}"),
        }
        cluster.clear_plan();
        assert!(sign_and_verify(cluster).expect("an HSM that works"));
    });
}

fn sign_and_verify(cluster: &Cluster) -> cryptoki::error::Result<bool> {
    let signer = Signer::new(cluster.module(), cluster.pin())?;
    signer.verify(b"a contract", &signer.sign(b"a contract")?)
}
