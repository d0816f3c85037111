//! `cargo xtask quickstart`: from a fresh clone to HTTPS with a key in a cluster, and what comes next.

mod bridge;
mod nginx;

use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, thread};

use serde_json::Value;

use crate::step::{TaskError, announce, cannot, create_folder, json, output, quoted, write};
use crate::{compile, system, target};
use bridge::Bridge;

const RSA_KEY: &str = "quickstart-rsa";
const EC_KEY: &str = "quickstart-ec";

/// The CPU time of a first build, and its longest chain of crates, which more cores don't shorten.
const BUILD_CPU_MINUTES: usize = 16;
const MIN_BUILD_MINUTES: usize = 3;

/// What `strongroom up` said, as far as it's needed here.
struct Cluster {
    strongroom: PathBuf,
    home: PathBuf,
    module: String,
    config: String,
    token: String,
    pin: String,
    /// A file with the PIN, for `pin-source`: it keeps the PIN out of command lines and configurations.
    pin_file: PathBuf,
    bridge: Bridge,
    /// The file for `OPENSSL_CONF`.
    openssl_conf: PathBuf,
}

/// Runs it. Doing it again uses the cluster and the keys that are there.
pub(crate) fn run(home: Option<&Path>) -> Result<(), TaskError> {
    let bridge = find_tools()?;
    say_how_long();
    compile::product()?;

    let folder = target().join("quickstart");
    create_folder(&folder)?;
    announce("start a cluster of two simulated HSMs");
    let home = match home {
        Some(home) => home.to_path_buf(),
        None => demonstration_home(&folder)?,
    };
    let cluster = Cluster::up(&home, &folder, bridge)?;

    announce("generate an RSA key and an EC key in the cluster");
    cluster.make_key(RSA_KEY, "rsa --modulus-size-bits 2048 --public-exponent 65537", "01")?;
    cluster.make_key(EC_KEY, "ec --curve secp256r1", "02")?;

    announce("issue a certificate for the RSA key with OpenSSL");
    let certificate = folder.join("certificate.pem");
    cluster.issue_certificate(&certificate)?;

    announce("serve one HTTPS request from NGINX, using the RSA key");
    let page = nginx::serve_once(&cluster, &folder, &certificate)?;
    eprint!("{page}");

    announce("it works");
    cluster.say_what_comes_next(&folder);
    Ok(())
}

/// Finds or unpacks all programs, so that none turns out to be missing after the build.
fn find_tools() -> Result<Bridge, TaskError> {
    announce("find OpenSSL, NGINX, and OpenSSL's PKCS#11 engine or provider");
    let programs = system::install(&["nginx", "openssl"]);
    let bridge = match (programs, Bridge::find()) {
        (Err(one), Err(other)) => return Err(TaskError::new(format!("{other}\n{one}"))),
        (programs, bridge) => programs.and(bridge)?,
    };
    let (Bridge::Engine(library) | Bridge::Provider(library)) = &bridge;
    eprintln!("OpenSSL loads Strongroom's PKCS#11 module through {}", library.display());

    // With it, `cargo xtask test` can use this build.
    if system::install(&[system::PROTOC]).is_err() {
        eprintln!("protoc is missing, so this build won't support etcd. The quickstart doesn't need etcd.");
    }
    Ok(bridge)
}

fn say_how_long() {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let minutes = BUILD_CPU_MINUTES.div_ceil(cores).max(MIN_BUILD_MINUTES);
    eprintln!(
        "\nThe first build takes about {minutes} minutes on this machine, if Rust was installed with rustup.\n\
         Other Rust toolchains can take twice as long. The remaining steps take a few seconds."
    );
}

/// A home of our own. A daemon that an earlier run left there may be of an older build, so it's ended.
fn demonstration_home(folder: &Path) -> Result<PathBuf, TaskError> {
    let home = folder.join("home");
    output(Command::new(strongroom()).arg("down").arg("--home").arg(&home))?;
    Ok(home)
}

fn strongroom() -> PathBuf {
    target().join("debug/strongroom")
}

impl Cluster {
    fn up(home: &Path, folder: &Path, bridge: Bridge) -> Result<Self, TaskError> {
        let strongroom = strongroom();
        let printed = json(
            Command::new(&strongroom).arg("up").arg("--home").arg(home).env_remove("STRONGROOM_CONFIG"),
        )?;
        let data = &printed["data"];
        let text = |value: &Value, what: &str| {
            value
                .as_str()
                .map(str::to_string)
                .ok_or_else(|| TaskError::new(format!("the output of `strongroom up` contains no {what}")))
        };

        let pin = text(&data["crypto_users"][0]["pin"], "PIN of a crypto user")?;
        let pin_file = folder.join("pin");
        write_private(&pin_file, &pin)?;

        let module = text(&data["module"], "module")?;
        let openssl_conf = folder.join("openssl.cnf");
        write(&openssl_conf, &bridge.configuration(&module, &pin_file))?;

        Ok(Self {
            strongroom,
            home: home.to_path_buf(),
            module,
            config: text(&data["config"], "configuration")?,
            token: text(&data["token_label"], "token label")?,
            pin,
            pin_file,
            bridge,
            openssl_conf,
        })
    }

    /// A program that uses the cluster.
    fn command(&self, program: &str) -> Command {
        let mut command = system::command(program);
        command.env("STRONGROOM_CONFIG", &self.config).env("OPENSSL_CONF", &self.openssl_conf);
        command
    }

    /// Returns `strongroom key` with arguments that have no blanks, as the crypto user.
    fn key_command(&self, arguments: &str) -> Command {
        let mut command = Command::new(&self.strongroom);
        command.env("STRONGROOM_HOME", &self.home).env("STRONGROOM_CONFIG", &self.config);
        command.env("STRONGROOM_ROLE", "crypto-user").env("STRONGROOM_PIN", &self.pin);
        command.arg("key").args(arguments.split(' '));
        command
    }

    fn make_key(&self, label: &str, kind: &str, id: &str) -> Result<(), TaskError> {
        let filter = format!("--filter attr.label={label} attr.class=private-key");
        if output(&mut self.key_command(&format!("list {filter}")))?.contains(label) {
            eprintln!("{label} already exists");
        } else {
            output(&mut self.key_command(&format!(
                "generate-asymmetric-pair {kind} --public-label {label} --public-attributes id=0x{id} verify=true \
                 --private-label {label} --private-attributes id=0x{id} sign=true"
            )))?;
            eprintln!("{label}");
        }

        if let Bridge::Provider(_) = self.bridge {
            let mut export =
                self.key_command(&format!("generate-file {filter} --encoding pkcs11-uri-pem --path"));
            let _ = fs::remove_file(self.key(label));
            output(export.arg(self.key(label)))?;
        }
        Ok(())
    }

    /// Returns OpenSSL's name for a key: a PKCS#11 URI (RFC 7512) for the engine, and a file that has one for
    /// the provider. NGINX before 1.29 gives a provider only files.
    fn key(&self, label: &str) -> String {
        match self.bridge {
            Bridge::Engine(_) => {
                let pin_file = self.pin_file.display();
                format!("pkcs11:token={};object={label};type=private?pin-source=file:{pin_file}", self.token)
            }
            Bridge::Provider(_) => self.pin_file.with_file_name(format!("{label}.key")).display().to_string(),
        }
    }

    fn issue_certificate(&self, certificate: &Path) -> Result<(), TaskError> {
        let mut request = self.command("openssl");
        request.args(["req", "-new", "-x509", "-key", &self.key(RSA_KEY)]).args(self.bridge.options());
        request.args(["-sha256", "-days", "30", "-subj", "/CN=localhost"]);
        request.args(["-addext", "subjectAltName=DNS:localhost", "-out"]).arg(certificate);
        output(&mut request)?;
        let mut show = system::command("openssl");
        show.args(["x509", "-noout", "-subject", "-enddate", "-fingerprint", "-sha256", "-in"])
            .arg(certificate);
        eprint!("{}", output(&mut show)?);
        Ok(())
    }

    fn say_what_comes_next(&self, folder: &Path) {
        let strongroom = quoted(&self.strongroom);
        let home = quoted(&self.home);
        let sign = [&["openssl dgst"], self.bridge.options(), &["-sha256 -sign", &quoted(self.key(EC_KEY))]]
            .concat()
            .join(" ");
        eprintln!(
            "
The cluster is still running. To use it from this shell, run:

  export STRONGROOM_HOME={home}
  export PKCS11_MODULE_PATH={module}

Then list its keys, sign a message, read the NGINX configuration, or check the cluster's status:

  {strongroom} key list --human --home {home}
  echo hello | OPENSSL_CONF={openssl_conf} {sign} | base64
  less {configuration}
  {strongroom} status --human --home {home}

To stop the cluster:

  {strongroom} down --home {home}

This is a development build, which is only partly optimized. To install a faster build, run `cargo xtask install`.

What to read next:

  docs/start/testing.md    test your own application (start here)
  docs/start/tutorial.md   test an example application, step by step
  docs/start/team.md       set up a cluster for a team, with quorum approval, Java and a backup",
            module = quoted(&self.module),
            openssl_conf = quoted(&self.openssl_conf),
            configuration = quoted(folder.join("nginx.conf")),
        );
    }
}

/// Writes a file that only its owner may read.
fn write_private(path: &Path, content: &str) -> Result<(), TaskError> {
    let write = || {
        let mut file =
            fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
        file.set_permissions(fs::Permissions::from_mode(0o600))?;
        std::io::Write::write_all(&mut file, content.as_bytes())
    };
    write().map_err(|error| cannot("write", path, &error))
}
