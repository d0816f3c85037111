//! Files with keys and certificates, as OpenSSL, Windows and people save them.

mod common;

use std::fs;
use std::process::Command;

use common::{data, refusal};
use strongroom_testkit::{Cluster, run};

/// Files that the commands read, and how a shell makes them. `key.pem` has an EC key, `cert.pem` its certificate.
const PRIVATE: [(&str, &str); 11] = [
    ("genkey.pem", "openssl ecparam -name prime256v1 -genkey -out genkey.pem"),
    ("sec1.pem", "openssl ec -in key.pem -out sec1.pem"),
    ("sec1.der", "openssl ec -in key.pem -outform DER -out sec1.der"),
    ("key.der", "openssl pkcs8 -topk8 -nocrypt -in key.pem -outform DER -out key.der"),
    ("both.pem", "cat key.pem cert.pem > both.pem"),
    ("both-back.pem", "cat cert.pem key.pem > both-back.pem"),
    ("twice.pem", "cat key.pem key.pem > twice.pem"),
    (
        "p12.pem",
        "openssl pkcs12 -export -inkey key.pem -in cert.pem -passout pass:x -out k.p12 && \
         openssl pkcs12 -in k.p12 -passin pass:x -nodes -out p12.pem",
    ),
    ("crlf.pem", r"sed 's/$/\r/' key.pem > crlf.pem"),
    ("mark.pem", r"{ printf '\357\273\277'; cat key.pem; echo 'sent by mail'; } > mark.pem"),
    ("wide.pem", r"{ printf '\377\376'; iconv -t UTF-16LE key.pem; } > wide.pem"),
];

/// Files that are refused, and what their refusal says. `SECRET` stands for what OpenSSL would ask for.
const REFUSED: [(&str, &str, &str); 8] = [
    ("locked.pem", "openssl pkey -in key.pem -aes256 -passout pass:x -out locked.pem", "with a passphrase"),
    (
        "locked-old.pem",
        "openssl ec -in key.pem -aes256 -passout pass:x -out locked-old.pem",
        "with a passphrase",
    ),
    (
        "locked.der",
        "openssl pkcs8 -topk8 -in key.pem -passout pass:x -outform DER -out locked.der",
        "with a passphrase",
    ),
    (
        "my locked.pem",
        r"{ printf '\377\376'; iconv -t UTF-16LE locked.pem; } > 'my locked.pem'",
        "with a passphrase",
    ),
    ("key.p12", "cp k.p12 key.p12", "is a PKCS#12 file"),
    ("ssh", "ssh-keygen -q -t ecdsa -N '' -f ssh", "in OpenSSH's format"),
    ("two.pem", "cat key.pem genkey.pem > two.pem", "contains 2 different private keys"),
    ("two-old.pem", "cat sec1.pem genkey.pem > two-old.pem", "contains 2 different private keys"),
];

fn shell(cluster: &Cluster, command: &str) {
    run(Command::new("sh").args(["-euc", command]).current_dir(cluster.folder()));
}

/// A cluster with the files `key.pem` and `cert.pem` beside it, and an AES key `gate` for private keys.
fn cluster() -> Cluster {
    let cluster = Cluster::builder().crypto_user("app", "app-secret").start();
    shell(
        &cluster,
        "openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out key.pem
         openssl req -x509 -key key.pem -subj /CN=one -out cert.pem",
    );
    let gate = ["key", "generate-symmetric", "aes", "--label", "gate", "--key-length-bytes", "32"];
    data(cluster.strongroom(&gate).args(["--attributes", "encrypt=true", "unwrap=true"]));
    cluster
}

fn import(cluster: &Cluster, file: &str, kind: &str) -> Command {
    let mut command = cluster.strongroom(&["key", "import", "pem", "--path", file, "--label", file]);
    command.args(["--key-type-class", kind, "--wrapping-filter", "attr.label=gate"]);
    command.current_dir(cluster.folder());
    command
}

/// Returns the command in a message, with the passphrase that OpenSSL would ask for.
fn advice(message: &str) -> String {
    let command = message.split('`').nth(1).unwrap_or_else(|| panic!("no command: {message}"));
    match command.contains("pkcs12") || message.contains("passphrase") {
        true => format!("{command} -passin pass:x"),
        false => command.to_owned(),
    }
}

#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs openssl and ssh-keygen")]
fn private_keys_come_in_from_every_usual_file() {
    let cluster = cluster();
    for (file, how) in PRIVATE {
        shell(&cluster, how);
        data(&mut import(&cluster, file, "ec-private"));
    }
    for (file, how, why) in REFUSED {
        shell(&cluster, how);
        let message = refusal(&mut import(&cluster, file, "ec-private"));
        assert!(message.contains(why), "{file}: {message}");
        shell(&cluster, "rm -f new.pem first.pem");
        shell(&cluster, &advice(&message));
        shell(&cluster, "cat new.pem first.pem > made.pem 2>&- || true");
        data(&mut import(&cluster, "made.pem", "ec-private"));
    }
}

#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs openssl and ssh-keygen")]
fn public_keys_come_in_from_every_usual_file() {
    let cluster = cluster();
    for (file, how) in [
        ("key.pub", "openssl pkey -in key.pem -pubout -out key.pub"),
        ("pub.der", "openssl pkey -in key.pem -pubout -outform DER -out pub.der"),
        ("cert.pem", "true"),
        ("cert.der", "openssl x509 -in cert.pem -outform DER -out cert.der"),
        ("text.pem", "openssl x509 -in cert.pem -text -out text.pem"),
        ("with-key.pem", "cat key.pem cert.pem > with-key.pem"),
    ] {
        shell(&cluster, how);
        data(&mut import(&cluster, file, "ec-public"));
    }
    let message = refusal(&mut import(&cluster, "key.pem", "ec-public"));
    assert!(message.contains("must stay secret"), "{message}");
    shell(&cluster, &advice(&message));
    data(&mut import(&cluster, "public.pem", "ec-public"));

    shell(&cluster, "openssl genrsa -traditional 2048 | openssl rsa -RSAPublicKey_out -out rsa.pem");
    data(&mut import(&cluster, "rsa.pem", "rsa-public"));
}

#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs openssl and ssh-keygen")]
fn trust_anchors_are_read_like_keys() {
    let cluster = cluster();
    let register = |file: &str| {
        let mut command = cluster.strongroom(&["cluster", "mtls", "register-trust-anchor", "--path", file]);
        command.current_dir(cluster.folder());
        command
    };
    for (file, how) in [
        ("ca.der", "openssl x509 -in cert.pem -outform DER -out ca.der"),
        ("ca.txt", r"{ printf '\357\273\277'; openssl x509 -in cert.pem -text; cat key.pem; } > ca.txt"),
    ] {
        shell(&cluster, how);
        let anchor = data(&mut register(file));
        let reference = anchor["trust_anchor"]["certificate-reference"].as_str().expect("a reference");
        let remove = ["cluster", "mtls", "deregister-trust-anchor", "--certificate-reference", reference];
        data(&mut cluster.strongroom(&remove));
    }
    shell(
        &cluster,
        "openssl req -x509 -key key.pem -subj /CN=two -out two.pem && cat two.pem cert.pem > chain.pem",
    );
    let message = refusal(&mut register("chain.pem"));
    assert!(message.contains("contains 2 different certificates"), "{message}");
    shell(&cluster, &advice(&message));
    data(&mut register("first.pem"));
    assert!(fs::exists(cluster.folder().join("first.pem")).unwrap());
}
