//! NSS, the library of Firefox and many others, with a cluster's token: what its programs make and import.

use std::process::Command;

use strongroom_testkit::{Cluster, run};
use strongroom_tests::workbench::{Listed, Workbench};

const PACKAGE: &str = "libnss3-tools";

/// NSS's programs in the cluster's folder, with a database that knows the module. Arguments are one text, split at blanks.
struct Nss<'a>(&'a Cluster);

impl<'a> Nss<'a> {
    fn new(cluster: &'a Cluster) -> Self {
        let nss = Self(cluster);
        Workbench::new(cluster).write("pin", format!("{}\n", cluster.pin()));
        std::fs::create_dir(cluster.folder().join("nss")).unwrap();
        nss.run("certutil", "-N --empty-password -d sql:nss");
        run(nss.command("modutil", "-force -dbdir sql:nss -add cluster -libfile").arg(cluster.module()));
        nss
    }

    fn command(&self, program: &str, words: &str) -> Command {
        let mut command = self.0.command(strongroom_tests::program(program, PACKAGE));
        command.current_dir(self.0.folder()).args(words.split_whitespace());
        command
    }

    #[track_caller]
    fn run(&self, program: &str, words: &str) -> String {
        run(&mut self.command(program, words)).stdout()
    }

    /// On the cluster's token.
    #[track_caller]
    fn on_token(&self, program: &str, words: &str) -> String {
        self.run(program, &format!("{words} -d sql:nss -h {}", self.0.token_label()))
    }
}

#[test]
fn keys_and_certificates_are_made_and_imported() {
    let cluster = Cluster::start();
    let (nss, bench) = (Nss::new(&cluster), Workbench::new(&cluster));
    bench.write("noise", [7; 64]);
    for kind in ["rsa -g 2048", "ec -q nistp256"] {
        let name = kind.split_whitespace().next().unwrap();
        nss.on_token("certutil", &format!("-S -x -n {name} -s CN={name} -t u,u,u -z noise -f pin -k {kind}"));
    }
    // As openssl writes them: with PBES2, for whose key derivation NSS gives the length of the password by a pointer.
    bench.openssl("req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=imported");
    bench.openssl(
        "pkcs12 -export -inkey key.pem -in cert.pem -name imported -passout pass:secret -out file.p12",
    );
    nss.on_token("pk12util", "-i file.p12 -W secret -k pin");
    let keys = nss.on_token("certutil", "-K -f pin");
    for name in ["rsa", "ec", "imported"] {
        assert!(keys.contains(name), "{keys}");
        let certificate =
            nss.run("certutil", &format!("-L -a -d sql:nss -n {}:{name}", cluster.token_label()));
        bench.write("certificate", certificate);
        bench.openssl("verify -check_ss_sig -CAfile certificate certificate");
    }
    let objects = bench.objects();
    let is_imported =
        |object: &&Listed| object.heading.starts_with("Private Key") && object.field("label") == "imported";
    let key = objects.iter().find(is_imported).expect("the key that was imported").field("ID");
    bench.write("text", "to be signed");
    bench.tool(&format!(
        "--sign --mechanism SHA256-RSA-PKCS --id {key} --input-file text --output-file signature"
    ));
    bench.openssl("x509 -in cert.pem -noout -pubkey -out public.pem");
    bench.openssl("dgst -sha256 -verify public.pem -signature signature text");
}
