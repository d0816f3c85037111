//! Every certificate that a command accepts works in a handshake.

use std::path::PathBuf;

use strongroom_testkit::{Cluster, Finished, run_any};
use strongroom_tests::output::data;

use crate::tls::{Ca, single, users};

const HASHES: [&str; 3] = ["-sha256", "-sha384", "-sha512"];
const PSS: &str = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest";

/// The kinds of key that a CA can have, and one that it can't.
const KEYS: [&str; 8] = [
    "rsa:2048 -pkeyopt rsa_keygen_primes:3",
    "rsa:3072 -pkeyopt rsa_keygen_primes:3",
    "rsa:4096 -pkeyopt rsa_keygen_primes:4",
    "ec -pkeyopt group:P-256",
    "ec -pkeyopt group:P-384",
    "ec -pkeyopt group:P-521",
    COMPRESSED,
    UNSUPPORTED,
];
/// Stands for P-256 with a compressed point in the certificate.
const COMPRESSED: &str = "ec -pkeyopt group:prime256v1";
const UNSUPPORTED: &str = "ec -pkeyopt group:secp256k1";

#[test]
fn registered_anchor_admits_its_clients_with_every_signature() {
    let cluster = single();
    let ca = Ca::new(cluster.folder());
    ca.openssl(
        "req -newkey ec -pkeyopt group:P-256 -nodes -keyout client.key -out client.csr -subj /CN=client",
    );
    std::fs::write(ca.path("client.ext"), "extendedKeyUsage = clientAuth\n").unwrap();

    let register = format!("cluster mtls register-trust-anchor --path {}", ca.path("ca.crt").display());
    strongroom(&cluster, &register).expect_success();
    strongroom(&cluster, "cluster mtls set-enforcement --level cluster").expect_success();

    for (reference, key) in (2..).zip(KEYS) {
        replace_authority(&ca, key);
        if key == UNSUPPORTED {
            assert!(strongroom(&cluster, &register).expect_failure().stdout().contains("secp256k1"));
            continue;
        }
        strongroom(&cluster, &register).expect_success();

        for signature in signatures(key) {
            connect_as_client(&cluster, &ca, &signature).expect_success();
        }

        // Only the node can name the algorithm, because a TLS alert has no text.
        let refusal = connect_as_client(&cluster, &ca, "-sha224").expect_failure().stdout();
        assert!(refusal.contains("signature algorithm"), "{key}: {refusal}");
        let status = strongroom(&cluster, "status").expect_success().stdout();
        assert!(status.to_lowercase().contains("sha224"), "{key}: {status}");

        let deregister =
            format!("cluster mtls deregister-trust-anchor --certificate-reference {reference:#04x}");
        strongroom(&cluster, &deregister).expect_success();
    }
}

#[test]
fn cluster_certificate_is_refused_or_accepted_by_clients() {
    let cluster = Cluster::builder().nodes(1).own_ca().start();
    let ca = Ca::new(cluster.folder());
    let up = data(&mut cluster.strongroom(&["up", "--listen"]));
    let config = write_config(&ca, up["nodes"][0]["address"].as_str().unwrap());
    strongroom(&cluster, &format!("cluster certificates --save {}", ca.path("pems").display()))
        .expect_success();

    let signed = ca.path("cluster.crt");
    let anchor = ca.path("ca.crt");
    let initialize =
        format!("cluster initialize --signed-cert {} --trust-anchor {}", signed.display(), anchor.display());

    for (extension, reason) in
        [("extendedKeyUsage = clientAuth", "purpose"), ("1.2.3.4 = critical,ASN1:NULL", "critical")]
    {
        std::fs::write(ca.path("cluster.ext"), extension).unwrap();
        sign(&ca, "pems/cluster.csr", "cluster.crt", "-extfile cluster.ext");
        let refusal = strongroom(&cluster, &initialize).expect_failure().stdout();
        assert!(refusal.contains(reason), "{refusal}");
    }

    for key in KEYS {
        replace_authority(&ca, key);
        for signature in signatures(key) {
            sign(&ca, "pems/cluster.csr", "cluster.crt", &signature);
            let is_accepted = strongroom(&cluster, &initialize).success();

            let has_ring_curve = key.ends_with("P-256") || key.ends_with("P-384");
            assert_eq!(
                is_accepted,
                key.starts_with("rsa") || (has_ring_curve && signature != "-sha512"),
                "{key} {signature}"
            );
            if is_accepted {
                users(&cluster, &config).expect_success();
            }
        }
    }
}

fn strongroom(cluster: &Cluster, line: &str) -> Finished {
    run_any(&mut cluster.strongroom(&line.split(' ').collect::<Vec<_>>()))
}

/// Gives the CA a new key and certificate.
fn replace_authority(ca: &Ca, key: &str) {
    ca.openssl(&format!("req -x509 -newkey {key} -nodes -keyout ca.key -out ca.crt -days 30 -subj /CN=new"));
    if key == COMPRESSED {
        ca.openssl("ec -in ca.key -conv_form compressed -out compressed.key");
        ca.openssl("req -x509 -key compressed.key -out ca.crt -days 30 -subj /CN=new");
    }
}

/// Returns OpenSSL's options for each signature algorithm that a key can use.
fn signatures(key: &str) -> Vec<String> {
    let mut options = HASHES.map(str::to_owned).to_vec();
    if key.starts_with("rsa") {
        options.extend(HASHES.map(|hash| format!("{hash} {PSS}")));
    }
    options
}

fn sign(ca: &Ca, request: &str, certificate: &str, options: &str) {
    ca.openssl(&format!(
        "x509 -req -in {request} -CA ca.crt -CAkey ca.key -days 30 -out {certificate} {options}"
    ));
}

fn connect_as_client(cluster: &Cluster, ca: &Ca, signature: &str) -> Finished {
    sign(ca, "client.csr", "client.crt", &format!("-extfile client.ext {signature}"));
    let certificate = ca.path("client.crt");
    let key = ca.path("client.key");
    let config = ca.path("client.toml");
    let options = [
        "--client-cert-hsm-tls-file",
        certificate.to_str().unwrap(),
        "--client-key-hsm-tls-file",
        key.to_str().unwrap(),
    ];

    cluster.configure(&config, &options).expect_success();
    users(cluster, &config)
}

/// Writes the configuration of a client that trusts the CA.
fn write_config(ca: &Ca, address: &str) -> PathBuf {
    let (host, port) = address.split_once(':').unwrap();
    let text = format!(
        "[[cluster]]\nname = 'default'\nservers = [{{ host = '{host}', port = {port} }}]\nca_file = 'ca.crt'\n"
    );

    let config = ca.path("client.toml");
    std::fs::write(&config, text).unwrap();
    config
}
