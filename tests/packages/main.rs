//! The packages of `cargo xtask dist`, in Debian systems that have neither this checkout nor cargo.

mod kits;

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use strongroom_testkit::{Finished, bin_dir, python, run_with, strongroom};
use strongroom_tests::pages::recoveries;
use tempfile::TempDir;

const LIMIT: Duration = Duration::from_secs(240);

/// A root file system, which is deleted afterwards.
struct System(TempDir);

impl System {
    /// A small Debian with clients, and with a package.
    fn with(package: &Path) -> Self {
        let system = Self::empty();
        system.unpack(&target().join("debian.tar"), system.0.path());
        fs::copy(package, system.0.path().join("tmp").join(name(package))).expect("a copy of the package");
        let files = fs::read_dir(folder()).expect("the scripts").flatten();
        for script in files.filter(|file| file.path().extension().is_some_and(|end| end == "sh")) {
            fs::copy(script.path(), system.0.path().join("tmp").join(script.file_name())).expect("a script");
        }
        system
    }

    fn empty() -> Self {
        Self(tempfile::Builder::new().prefix("sr").tempdir().expect("a temporary folder"))
    }

    fn unpack(&self, archive: &Path, to: &Path) {
        let mut tar = as_root("tar");
        tar.args(["--extract", "--numeric-owner", "--exclude=./dev/*", "--file"]).arg(archive);
        run_with(tar.arg("--directory").arg(to), b"", LIMIT).expect_success();
    }

    /// Runs lines of a shell in it.
    #[track_caller]
    fn run(&self, script: &str) -> Finished {
        let mut enter = as_root(folder().join("enter.sh"));
        enter.arg(self.0.path()).args(["/usr/bin/env", "-i", "LANG=C.UTF-8"]);
        enter.arg("PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
        run_with(enter.args(["HOME=/root", "sh", "-e", "-c", script]), b"", LIMIT).expect_success()
    }

    /// Boots its systemd, and runs lines of a shell in it.
    #[track_caller]
    fn boot(&self, script: &str) -> Finished {
        run_with(as_root(folder().join("boot.sh")).arg(self.0.path()).arg(script), b"", LIMIT)
            .expect_success()
    }
}

impl Drop for System {
    fn drop(&mut self) {
        // Its files belong to root.
        let _ = as_root("rm").arg("-rf").arg(self.0.path()).status();
    }
}

fn as_root(program: impl AsRef<Path>) -> Command {
    if rustix::process::geteuid().is_root() {
        return Command::new(program.as_ref());
    }
    let mut command = Command::new("sudo");
    command.arg("-n").arg(program.as_ref());
    command
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("packages")
}

pub(crate) fn target() -> PathBuf {
    python().ancestors().nth(3).expect("the target directory").to_owned()
}

fn name(path: &Path) -> String {
    path.file_name().expect("a name").to_string_lossy().into_owned()
}

/// The package whose name ends so, unless it's for the other processor.
#[track_caller]
pub(crate) fn package(end: &str) -> PathBuf {
    let dist = target().join("dist");
    let files =
        fs::read_dir(&dist).expect("the packages; make them with `cargo xtask dist --binaries target/debug`");
    let others = if ARCH == "aarch64" { ["x86_64", "amd64"] } else { ["aarch64", "arm64"] };
    let is_wanted = |name: &str| name.ends_with(end) && !others.iter().any(|other| name.contains(other));
    let found = files.flatten().map(|entry| entry.path()).find(|path| is_wanted(&name(path)));
    found.unwrap_or_else(|| panic!("{} has no package *{end}", dist.display()))
}

/// Returns the package `strongroom-NAME-VERSION.jar`.
#[track_caller]
pub(crate) fn jar(name: &str) -> PathBuf {
    package(&format!("strongroom-{name}-{}.jar", env!("CARGO_PKG_VERSION")))
}

#[test]
fn deb_installs_works_and_uninstalls() {
    let package = package(".deb");
    let system = System::with(&package);
    let said = system.run(&format!(
        "dpkg --install /tmp/{0}
         /tmp/try.sh
         /tmp/openssl.sh
         /tmp/java.sh {1}
         strongroom up > /dev/null
         p11-kit list-modules
         strongroom down
         ls -l /usr/share/man/man1/strongroom-up.1.gz /usr/share/bash-completion/completions/strongroom
         ls -l /usr/share/strongroom/alerts.yml /usr/share/strongroom/dashboard.json
         dpkg --purge strongroom
         test ! -e /usr/bin/strongroom
         test -e /var/lib/strongroom/root.key
         test -z \"$(find /opt /usr/lib -name '*cloudhsm*')\"
         /tmp/beside.sh /tmp/{0}",
        name(&package),
        fs::metadata(jar("jce")).expect("a jar").len()
    ));
    let said = said.output();
    assert!(said.contains("Verified OK") && said.contains("token: default"), "{said}");
    assert_eq!(said.matches("served by the engine").count(), 2, "{said}");
    assert!(said.contains("The other package is unchanged."), "{said}");
    assert!(said.contains("The keys are still in /var/lib/strongroom"), "{said}");
}

#[test]
fn without_systemd_deb_upgrades_under_load() {
    let package = package(".deb");
    System::with(&package).run(&format!("RATE=100000 /tmp/life.sh /tmp/{}", name(&package)));
}

#[test]
fn without_systemd_rpm_upgrades_under_load() {
    let package = package(".rpm");
    let said = System::with(&package).run(&format!(
        "/tmp/life.sh /tmp/{0}
         rpm --query --package --queryformat '%{{FILEDIGESTALGO}} %{{PAYLOADCOMPRESSOR}}' /tmp/{0}",
        name(&package)
    ));
    // FIPS mode needs SHA-256, which has the number 8, and Amazon Linux 2 doesn't read zstd.
    assert!(said.stdout().ends_with("8 gzip"), "{}", said.report());
}

#[test]
fn systemd_service_of_deb_runs_until_removal() {
    try_service(&package(".deb"), "/tmp/up.sh $package");
}

#[test]
fn systemd_service_of_rpm_runs_until_removal() {
    try_service(&package(".rpm"), "/tmp/credentials.sh $package");
}

/// Runs the scripts about the service in a real systemd. `more` has lines whose result doesn't depend on the format.
#[track_caller]
fn try_service(package: &Path, more: &str) {
    let [lost, damaged, store] = recoveries();
    let quoted = [store, lost, damaged].map(|lines| format!("'{}'", lines.trim().replace('\'', r"'\''")));
    System::with(package).boot(&format!(
        "package=/tmp/{}
         /tmp/life.sh $package
         {more}
         /tmp/restore.sh $package {}
         /tmp/service.sh $package",
        name(package),
        quoted.join(" ")
    ));
}

#[test]
fn the_archive_works_wherever_it_lies() {
    let package = package("-linux.tar.gz");
    let system = System::with(&package);
    let said = system.run(&format!(
        "mkdir '/srv/some folder'
         cd '/srv/some folder'
         tar xzf /tmp/{}
         mv strongroom-* here
         PATH=$PWD/here/bin:$PATH /tmp/try.sh
         ls -l here/share/strongroom/alerts.yml here/share/strongroom/dashboard.json
         here/lib/strongroom/cloudhsm-links add
         cmp here/lib/strongroom/strongroom-jce.jar /opt/cloudhsm/java/cloudhsm-jce-5.18.1.jar
         here/bin/strongroom run --nodes 1 -- sh -c 'CLOUDHSM_PIN=$PKCS11_PIN openssl engine -t cloudhsm'",
        name(&package)
    ));
    assert!(said.stdout().contains("Verified OK"), "{}", said.report());
    assert!(said.stdout().contains("[ available ]"), "{}", said.report());
}

#[test]
fn jar_library_is_stripped_and_self_contained() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let script = "jar --extract --file \"$0\"
        library=$(find . -name '*.so')
        nm --dynamic --defined-only --format=just-symbols $library
        readelf --dynamic --sections $library | grep -o -e '\\[lib.*\\]' -e '\\.symtab'";
    let mut list = Command::new("sh");
    list.args(["-ec", script]).arg(jar("jce")).current_dir(folder.path());
    let said = run_with(&mut list, b"", LIMIT).expect_success().stdout();
    let expected = ["Java_", "JNI_", "[libc.so.", "[libgcc_s.so."];
    assert!(said.contains("Java_") && said.contains("[libc.so."), "{said}");
    assert!(said.lines().all(|line| expected.iter().any(|start| line.starts_with(start))), "{said}");
}

#[test]
fn the_wheel_brings_the_command_the_module_and_the_engine() {
    let package = package(".whl");
    let system = System::with(&package);
    let said = system.run(&format!(
        "python3 -m venv /srv/python
         /srv/python/bin/pip install --quiet --no-index /tmp/{}
         PATH=/srv/python/bin:$PATH /tmp/try.sh
         /srv/python/bin/strongroom run --nodes 1 --openssl -- openssl engine -t cloudhsm
         /srv/python/bin/strongroom cloudhsm on
         /srv/python/bin/strongroom run --profile cloudhsm -- sh -ec '
             /opt/cloudhsm/bin/cloudhsm-cli user list
             pkcs11-tool --module /opt/cloudhsm/lib/libcloudhsm_pkcs11.so --list-mechanisms
             CLOUDHSM_PIN=$PKCS11_PIN openssl list -providers -provider cloudhsm'
         rm /opt/cloudhsm/run/cloudhsm-pkcs11.log.*
         /srv/python/bin/strongroom cloudhsm off
         test ! -e /opt/cloudhsm",
        name(&package)
    ));
    assert!(said.stdout().contains("[ available ]"), "{}", said.report());
    assert!(said.stdout().contains("Verified OK"), "{}", said.report());
}

/// Without a container engine: the archive's layers are a file system, and its configuration names the command.
#[test]
fn the_image_serves_a_client_outside_of_it() {
    let archive = System::empty();
    let root = System::empty();
    let read = |name: &str| -> Value {
        let text = fs::read(archive.0.path().join(name)).expect("a file of the image");
        serde_json::from_slice(&text).expect("JSON")
    };
    archive.unpack(&package("-image.tar"), archive.0.path());
    let manifest = &read("manifest.json")[0];
    for layer in manifest["Layers"].as_array().expect("layers") {
        root.unpack(&archive.0.path().join(layer.as_str().expect("a name")), root.0.path());
    }
    let config = &read(manifest["Config"].as_str().expect("a name"))["config"];
    assert_eq!(config["User"], "1000:1000");
    assert_eq!(config["Healthcheck"]["Test"][1], "/usr/bin/strongroom");
    let words = |name: &str| config[name].as_array().expect("words").clone();
    let command = words("Entrypoint").into_iter().chain(words("Cmd"));
    let mut run = as_root(folder().join("image.sh"));
    run.arg(root.0.path()).arg(strongroom()).arg(bin_dir().join("libstrongroom_pkcs11.so"));
    run.args(command.map(|word| word.as_str().expect("a word").to_owned()));
    let said = run_with(&mut run, b"", LIMIT).expect_success();
    assert!(said.stdout().contains("Private Key Object"), "{}", said.report());
}
