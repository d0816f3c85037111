"""Files that are too large are refused quickly, and no message about a file repeats a secret."""

import json
import os
import shlex
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import PASSWORD, PIN, DaemonCase, main

# 600 MiB of address space and a second of CPU time. Unlike the clock, that doesn't depend on the machine's load.
LIMITED = "ulimit -v 614400; ulimit -t 1; exec strongroom"
TOO_LARGE = "larger than|longer than|more than|at most|too large|too long"
READERS = [
    "audit verify --file large",
    "audit verify --since large",
    "backup restore --file large",
    "backup verify --file large",
    "backup verify --file large --keys home",
    "cluster initialize --signed-cert large --trust-anchor large",
    "cluster mtls register-trust-anchor --path large",
    "configure --config large -a 127.0.0.1:1",
    "crypto sign ecdsa --key-filter attr.label=a --hash-function sha256 --data-path large",
    "explore --known large true",
    "fault load large",
    "import softhsm --config large --pin 1234",
    "join - < large",
    "key import pem --path large --label a --key-type-class ec-public",
    "probe compare large",
    "quorum token-sign sign --token large --private-key large",
    "serve --home new --config large",
    "up --cluster twin --profile large",
    "user create --username a --role admin --password - < large",
]


class OutsideInput(DaemonCase):
    profile = "standard"

    def refusal(self, line, config=None):
        env = self.cluster.plain | {"STRONGROOM_ROLE": "crypto-user", "STRONGROOM_PIN": PIN}
        env |= {"STRONGROOM_CONFIG": str(config)} if config else {"STRONGROOM_HOME": str(self.cluster.home)}
        ended = self.cluster.run("sh", "-c", f"{LIMITED} {line}", env=env, ok=False)
        return json.loads(ended.stdout)["data"]

    def sparse(self, name, size):
        path = self.cluster.file(name=name)
        path.touch(0o600)
        with path.open("wb") as file:
            file.truncate(size)
        return path

    def test_each_reader_refuses_a_file_past_its_limit(self):
        large = self.sparse("large", 50 << 30)
        for line in READERS:
            with self.subTest(line):
                self.assertRegex(self.refusal(line), TOO_LARGE)
        self.assertRegex(self.refusal("user list", large), TOO_LARGE)
        # A recording has no limit, but each of its lines has.
        self.assertIn("line 1", self.refusal("trace summary large"))

    def test_large_file_that_is_no_backup_is_not_read(self):
        self.sparse("disk", 1900 << 20)
        for line in ("verify --file disk --keys home", "verify --file disk", "restore --file disk"):
            self.assertIn("isn't a backup", self.refusal(f"backup {line}"))

    def test_errors_name_the_line_but_not_the_secret(self):
        """`Daemon.run` fails if the output has `PASSWORD`."""
        for text in (f"[xks]\npassword = {PASSWORD}", f'[backups.bucket]\nsecret_acces_key = "{PASSWORD}"'):
            config = self.cluster.file(text)
            config.chmod(0o600)
            self.assertIn("line 2", self.refusal(f"serve --home new --config {config}"))
            self.assertIn("line", self.refusal("user list", config))

    def test_advised_command_quotes_its_path(self):
        home = self.cluster.file(name="my keys;x")
        home.mkdir()
        home.chmod(0o755)
        advice = self.refusal(f"up --home {shlex.quote(str(home))}").split("`")[1]
        self.assertEqual(shlex.split(advice), ["chmod", "711", str(home)])

    def test_output_path_that_is_not_utf8_is_written_and_reported(self):
        for number, command in enumerate(["backup create --to", "root-keys generate --to", "audit export --to"]):
            with self.subTest(command):
                name = os.fsdecode(b"caf\xe9-%d" % number)
                data = self.cluster.strongroom(*command.split(), name)
                self.assertIn(f"caf\ufffd-{number}", str(data))
                self.assertTrue((self.cluster.root / name).exists())

    def test_path_that_is_not_utf8_is_rejected_where_it_would_be_saved(self):
        name = os.fsdecode(b"caf\xe9")
        for line in f"up --home {name}", f"configure --config aws.cfg -a 127.0.0.1:1 --log-file {name}":
            with self.subTest(line):
                self.assertIn("isn't UTF-8", self.refusal(line))
        # `up` creates the directory for its lock, but must not start a daemon in it.
        self.assertEqual([path.name for path in (self.cluster.root / name).iterdir() if not path.is_dir()], ["up.lock"])


if __name__ == "__main__":
    main()
