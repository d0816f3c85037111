"""Root never acts as root in the data directory of another user. The tests need root, and strace."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "support"))
from daemon import BIN, FAST_HASHES, LIMIT, PIN, main

OWNER = 61234
# A test keeps these lists of all commands and options complete.
LISTS = Path(__file__).parents[1].glob("released/interface*.txt")
INTERFACE = [line for path in LISTS for line in path.read_text().splitlines()]
# These have a temporary data directory, never end, need Windows, or would change the machine's libraries.
LEFT_OUT = ("run", "explore", "trace record", "ksp register", "ksp unregister")
LEFT_OUT += ("softhsm on", "softhsm off", "softhsm with", "cloudhsm on", "cloudhsm off")
VALUES = {
    "ROLE": "crypto-user",
    "SERVICE": "user",
    "LEVEL": "none",
    "SHELL": "bash",
    "FILE": "file",
    "DIR": "folder",
}
VALUES |= {"FILTER": "attr.label=a", "CURVE": "secp256r1", "BITS": "2048", "E": "65537", "N": "32"}
# The arguments that the list doesn't mark as required, and further uses. BACKUP is the ID of one.
USES = {
    "audit export": ["", "--to exported"],
    "backup copy": ["--id BACKUP", "--id BACKUP --to image"],
    "backup restore": ["--id BACKUP --name other", "--file image"],
    "backup verify": ["--id BACKUP", "--file image"],
    "cluster certificates": ["--save certificates"],
    "cluster delete": ["--cluster default --yes"],
    "configure": ["--config configured.toml -a 127.0.0.1:1"],
    "configure add-cluster": ["--config configured.toml --cluster-id other -a 127.0.0.1:1"],
    "configure remove-cluster": ["--config configured.toml --cluster-id other"],
    "key set-attribute": ["--filter attr.label=a --name label --value b"],
    "key unwrap aes-gcm": [f"--filter attr.label=a --key-type-class aes --label b --data AAAA --iv {'00' * 12}"],
    "login": ["--username web --role crypto-user", "--username web --role crypto-user mfa-token-sign --token file"],
    "login mfa-token-sign": [],
    "quorum approve": ["file --approver olga"],
}
# Of some options one is required, by the start of the command.
CHOICES = {
    "crypto sign": "--data AAAA",
    "crypto verify": "--data AAAA --signature AAAA",
    "key unwrap": "--data AAAA",
    "quorum token-sign set-timeout": "--generated 600",
    "quorum token-sign sign": "--private-key file",
    "user change-mfa": "--token file",
}
# The calls that only show whether the directory exists, and whose it is.
HARMLESS = re.compile(r"(\w*stat\w*|readlink\w*|\w*access\w*)\(|mkdir\(.* EEXIST")


class Root(unittest.TestCase):
    def setUp(self):
        self.assertEqual(os.geteuid(), 0, "this test needs root, for a second user")
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="sr", dir="/tmp")))
        self.folder.chmod(0o755)
        # The other user may be unable to enter the build's folder.
        for name in ("strongroom", "libstrongroom_pkcs11.so"):
            shutil.copy(BIN / name, self.folder)
        (self.folder / "file").touch(0o600)
        self.home = self.folder / "home"
        self.home.mkdir(0o711)
        os.chown(self.home, OWNER, OWNER)
        self.env = {"PATH": f"{self.folder}:{os.environ['PATH']}", "HOME": str(self.folder)}
        self.env |= {"STRONGROOM_HOME": str(self.home), "STRONGROOM_ROLE": "crypto-user", "STRONGROOM_PIN": PIN}
        self.addCleanup(self.execute, "strongroom down")
        self.succeed(f"strongroom up --crypto-user {PIN} --officer olga {FAST_HASHES}")
        self.backup = re.search(r"backup-\w+", self.succeed("strongroom backup create"))[0]

    def execute(self, line):
        options = {"cwd": self.folder, "env": self.env, "timeout": LIMIT, "input": "", "text": True}
        return subprocess.run(line.split(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, **options)

    def succeed(self, line):
        ended = self.execute(line)
        self.assertEqual(ended.returncode, 0, ended.stdout)
        return ended.stdout

    def calls_as_root(self, line):
        """Returns the system calls with which a command uses the data directory as root."""
        traced = "%file,connect,setuid,setresuid,clone,clone3,vfork"
        ended = self.execute(f"strace -f -qq -b execve -s 300 -o calls -e trace={traced} strongroom {line}")
        self.assertNotIn("SR-USAGE", ended.stdout, "add the command's arguments to USES")
        calls = [line.split(maxsplit=1) for line in (self.folder / "calls").read_text().splitlines()]
        started = re.compile(r"(?:<... )?(?:clone|vfork).* = (\d+)$")
        parents = {found[1]: thread for thread, call in calls if (found := started.match(call))}
        is_root, found = {None: True}, []
        for thread, call in calls:
            is_root.setdefault(thread, is_root.get(parents.get(thread), True))
            if changed := re.match(r"set(?:res)?uid\((\d+)", call):
                is_root[thread] = changed[1] == "0"
            elif is_root[thread] and str(self.home) in call and not HARMLESS.search(call):
                found.append(call)
        return found

    def test_no_command_uses_the_home_directory_as_root(self):
        lines = [line.replace("BACKUP", self.backup) for line in all_commands()]
        self.assertGreater(len(lines), 100)
        # The second round has a stopped daemon.
        for line in [*lines, *(line for line in lines if line.startswith(("audit", "backup", "root-keys", "store")))]:
            with self.subTest(line):
                self.assertEqual(self.calls_as_root(line), [])
        find = ["find", self.home, "-ignore_readdir_race", "-not", "-uid", str(OWNER)]
        self.assertEqual(subprocess.check_output(find, text=True, timeout=60), "")

    def test_key_command_of_the_owner_runs_as_the_owner(self):
        self.succeed("strongroom down")
        script = f"cd {self.home}; id -u >> who; cat root.key maker.key"
        config = self.home / "config.toml"
        config.touch(0o600)
        config.write_text(f'[root_keys]\ncommand = ["/bin/sh", "-c", "{script}"]\n')
        os.chown(config, OWNER, OWNER)
        for line in ("audit verify", f"backup verify --id {self.backup}"):
            self.succeed(f"strongroom {line}")
        self.assertEqual(set((self.home / "who").read_text().split()), {str(OWNER)})

    def test_files_that_root_names_are_roots(self):
        self.succeed(f"strongroom backup copy --id {self.backup} --to image")
        self.assertEqual((self.folder / "image").stat().st_uid, 0)
        self.succeed("strongroom backup restore --file image --name other")
        (self.home / "link").symlink_to(self.folder)
        self.assertIn("denied", self.execute(f"strongroom backup copy --id {self.backup} --to home/link/new").stdout)


def all_commands():
    """Returns a line for each command, with the arguments that it needs. Those that stop others come last."""
    names = {line.removeprefix("strongroom ") for line in INTERFACE if re.fullmatch(r"strongroom( \w[\w-]*)+", line)}
    leaves = {name for name in names if name in USES or not any(other.startswith(f"{name} ") for other in names)}
    last = ("fault node", "node remove", "cluster delete", "down")
    order = sorted(leaves, key=lambda name: ([name.startswith(start) for start in reversed(last)], name))
    uses = [(name, use) for name in order if name not in LEFT_OUT for use in USES.get(name, [required(name)])]
    return [f"{name} {use}" for name, use in uses]


def required(command):
    pattern = re.compile(rf"strongroom {command} (--\S+ )?<(\w+)>\S* (?:\(([\w-]+).*\) )?\[required\]")
    found = filter(None, map(pattern.fullmatch, INTERFACE))
    options = [f"{one[1] or ''}{one[3] or VALUES.get(one[2], '1')}" for one in found]
    return " ".join(options + [choice for start, choice in CHOICES.items() if command.startswith(start)])


if __name__ == "__main__":
    main()
