"""`cargo xtask install` and `uninstall`, with the binaries of the tests' build."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

from workspace import BIN, LIMIT, Workspace, blocks, main, pages

SIGN = """
strongroom key generate-asymmetric-pair ec --curve secp256r1 --public-label web --private-label web \\
    --private-attributes sign=true id=0x01
strongroom key generate-file --encoding reference-pem --path web.key --filter attr.label=web attr.class=private-key
strongroom key generate-file --encoding pem --path web.pub --filter attr.label=web attr.class=public-key
verify() { openssl dgst -sha256 -verify web.pub -signature $1 web.pub; }

pkcs11-tool --module "$PKCS11_MODULE" --login --pin "$PKCS11_PIN" --id 01 --sign --mechanism ECDSA-SHA256 \\
    --signature-format openssl --input-file web.pub --output-file by-module
verify by-module
openssl dgst -engine cloudhsm -sha256 -sign web.key -out by-engine web.pub
verify by-engine
java -cp "$HOME/.local/lib/strongroom/strongroom-jce.jar" Hello.java
"""
BINARIES = ["strongroom", "libstrongroom_pkcs11.so", "libstrongroom_openssl.so", "libstrongroom_jce.so"]


class Case(Workspace):
    def setUp(self):
        super().setUp()
        self.home = self.root / "a user"
        self.prefix = self.home / ".local"
        self.command = self.prefix / "bin/strongroom"
        self.home.mkdir()
        self.env |= {"HOME": str(self.home), "CARGO_TARGET_DIR": str(self.root / "target")}
        self.env |= {"CARGO": os.environ.get("CARGO", "cargo"), "CARGO_MANIFEST_DIR": str(pages.ROOT / "xtask")}

    def without_java(self):
        tools = self.root / "tools"
        tools.mkdir()
        for name in ("bash", "ln", "mount", "sh", "sha256sum", "unshare"):
            (tools / name).symlink_to(shutil.which(name))
        self.env["PATH"] = str(tools)

    def install(self, options="", *, binaries=BIN, ok=True):
        return self.sh(f"{quote(BIN / 'xtask')} install --binaries {quote(binaries)} {options}", ok=ok)

    def uninstall(self, options="", *, ok=True):
        return self.sh(f"{quote(BIN / 'xtask')} uninstall {options}", ok=ok)

    def other_build(self):
        """Returns a directory with binaries that differ from those of the tests' build."""
        directory = self.root / "other"
        directory.mkdir()
        for name in BINARIES:
            with Path(shutil.copy(BIN / name, directory)).open("ab") as file:
                file.write(b"another build")
        return directory

    def remaining(self):
        return sorted(str(path.relative_to(self.prefix)) for path in self.prefix.rglob("*"))


class WithJava(Case):
    def setUp(self):
        super().setUp()
        self.use_maven()
        (self.root / "target").mkdir()
        (self.root / "target/maven").symlink_to(self.repository)
        self.env |= {"MAVEN_ARGS": "--offline", "PATH": os.environ["PATH"]}
        self.env["RUSTUP_HOME"] = os.environ.get("RUSTUP_HOME", str(Path.home() / ".rustup"))

    def test_module_engine_and_provider_sign_without_the_checkout(self):
        printed = self.install()
        self.assertTrue((self.prefix / "lib/strongroom/strongroom-junit.jar").is_file())
        [export] = [line.strip() for line in printed.splitlines() if "export PATH" in line]

        self.save("Hello.java", blocks("docs/guides/java-provider.md", "java")[0])
        self.save("sign.sh", SIGN)
        hidden = "".join(f"mount -t tmpfs none {quote(path)}\n" for path in (BIN, pages.ROOT / "kits"))
        self.save("run.sh", f"{hidden}{export}\nstrongroom run --nodes 1 --openssl --jce -- sh -e sign.sh")
        signed = self.sh("unshare --map-root-user --mount sh -e run.sh")
        self.assertEqual(signed.count("Verified OK"), 2, signed)
        self.assertIn("signed with", signed)

        # Without a JDK, an upgrade must not keep the jar with the earlier library.
        self.without_java()
        self.assertIn("PATH has no javac and no mvn", self.install(binaries=self.other_build()))
        self.assertEqual(list(self.prefix.rglob("*.jar")), [])
        self.uninstall()
        self.assertEqual(self.remaining(), [])

    def test_failure_of_maven_leaves_a_working_command_and_fails(self):
        (self.root / "target/maven").unlink()
        self.assertIn("Everything but the jars is installed", self.install(ok=False))
        self.sh(f"{quote(self.command)} run --nodes 1 true")


class Files(Case):
    def setUp(self):
        super().setUp()
        self.without_java()

    def test_upgrade_keeps_a_daemon_and_uninstall_waits_for_its_end(self):
        self.install()
        home = self.prefix / "share/strongroom"
        self.addCleanup(subprocess.run, [BIN / "strongroom", "down", "--home", home], timeout=LIMIT)
        self.sh(f"{quote(self.command)} up --nodes 1 --insecure-fast-password-hashes --home {quote(home)}")

        self.assertIn("Running daemons keep", self.install(binaries=self.other_build()))
        self.assertTrue(self.command.read_bytes().endswith(b"another build"))
        self.sh(f"{quote(self.command)} status --home {quote(home)}")

        before = self.remaining()
        advice = self.uninstall(ok=False).splitlines()[-1]
        self.assertEqual(self.remaining(), before)
        self.sh(advice)

        kept = [path for path in self.remaining() if path.startswith("share")]
        self.uninstall()
        self.assertEqual(self.remaining(), kept)
        self.assertIn("share/strongroom/root.key", kept)

    def test_uninstall_names_the_command_that_turns_a_mode_off(self):
        self.install()
        for mode, directory in [("cloudhsm", "/opt"), ("softhsm", "/usr/local")]:
            with self.subTest(mode):
                self.save("run.sh", in_mode(self.command, mode, directory))
                printed = self.sh("unshare --map-root-user --mount sh -e run.sh")
                self.assertIn(f"sudo {quote(self.command)} {mode} off", printed)
        self.uninstall()

    def test_files_of_others_are_neither_replaced_nor_removed(self):
        self.command.parent.mkdir(parents=True)
        self.command.write_text("from pip")
        self.assertIn(str(self.command), self.install(ok=False))
        self.assertEqual(self.remaining(), ["bin", "bin/strongroom"])

        self.command.unlink()
        self.install()
        self.command.write_text("from pip")
        self.install(ok=False)
        self.assertIn(f"{self.command} wasn't removed", self.uninstall())
        self.assertEqual(self.remaining(), ["bin", "bin/strongroom"])
        self.assertEqual(self.command.read_text(), "from pip")

    def test_prefix_begins_in_the_callers_directory(self):
        self.install("--prefix here")
        self.assertTrue((self.project / "here/bin/strongroom").is_file())
        self.assertIn("has installed nothing", self.uninstall(ok=False))
        self.uninstall("--prefix ./here/")
        self.assertEqual(list((self.project / "here").iterdir()), [])

        for word in ("''", "'~/x'", "--etcd"):
            self.assertIn("--prefix needs a directory", self.install(f"--prefix {word}", ok=False))

    def test_another_command_earlier_in_path_is_named(self):
        self.env["PATH"] += f":{BIN}:{self.command.parent}"
        self.assertIn(f"{BIN}/strongroom, takes precedence in your PATH", self.install())

    def test_damaged_record_removes_nothing(self):
        self.install()
        before = self.remaining()
        with (self.prefix / "lib/strongroom/installed.txt").open("a") as record:
            record.write("directory ../outside\n")
        self.assertIn("is damaged", self.uninstall(ok=False))
        self.assertEqual(self.remaining(), before)


def in_mode(command, mode, directory):
    """Returns a script that turns a mode on in an empty directory, where `uninstall` must then fail."""
    # The script may run as root, so the system's own SoftHSM and OpenSSL are hidden or read-only.
    lines = ["mount --rbind /usr /usr", "mount -o remount,bind,ro /usr"]
    lines += [f"mount -t tmpfs none {path}" for path in (directory, *Path("/usr/lib").glob("*/softhsm"))]
    path = " --force --path /usr/local/lib/softhsm/libsofthsm2.so" if mode == "softhsm" else ""
    lines += [f"{quote(command)} {mode} on{path}", f"if {quote(BIN / 'xtask')} uninstall; then exit 1; fi"]
    return "\n".join(lines)


def quote(path):
    return shlex.quote(str(path))


if __name__ == "__main__":
    main()
