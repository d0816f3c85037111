"""What the tests of the guides share: containers without an engine, the linters, and a test suite that signs."""

from __future__ import annotations

import contextlib
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Mapping, Sequence
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1] / "manual"))

import pages

TARGET = Path(os.environ["STRONGROOM_BIN_DIR"]).resolve().parent
# The seconds that one command may take.
LIMIT = 240
SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# What a container prints when others may enter its namespaces. An earlier one could become its first process.
STARTED = "container-started"

# Each takes the path of a file. None uses the network.
ACTIONLINT = [TARGET / "actionlint/bin/actionlint"]
COMPOSE = ["sh", "-c", '"$0" --file "$1" config --format json', TARGET / "docker-compose/bin/docker-compose"]
GITLAB = [TARGET / "schemas/bin/check-jsonschema", "--builtin-schema", "vendor.gitlab-ci"]
KUBERNETES = [TARGET / "schemas/bin/kubernetes-validate", "--strict", "--kubernetes-version", "1.29"]

# Stands for the reader's `./run-tests`.
SIGN = """#!/bin/sh -e
cd "$(mktemp -d)"
token() { pkcs11-tool --module "$PKCS11_MODULE" --login --pin "$PKCS11_PIN" --id 01 "$@"; }
token --keypairgen --key-type EC:prime256v1
token --sign --mechanism ECDSA-SHA256 --signature-format openssl --input-file /etc/passwd --output-file signature
token --read-object --type pubkey --output-file public.der
openssl dgst -sha256 -verify public.der -keyform DER -signature signature /etc/passwd
"""

Words = Sequence[str | Path]


class Container:
    """A root file system, with the user, the variables and the mounts of its processes."""

    def __init__(self, root: Path, user: str, environment: Mapping[str, str]) -> None:
        self.root = root
        self.user = user
        self.environment = dict(environment)
        # The source, the path in the container, and whether it's read-only.
        self.mounts: list[tuple[Path, str, bool]] = []

    def command(self, words: Words, *, own_network: bool = True) -> list[str]:
        """Returns the command that runs a first process in new namespaces. Its end removes the mounts."""
        lines = ["ip link set lo up", "mkdir -p proc dev", "mount -t proc proc proc", "mount --rbind /dev dev"]
        for source, path, is_read_only in self.mounts:
            mode = "ro" if is_read_only else "rw"
            lines += [f"mkdir -p .{path}", f"mount -o bind,{mode} {shlex.quote(str(source))} .{path}"]
        script = "\n".join([f"cd {shlex.quote(str(self.root))}", *lines, f"echo {STARTED} >&2", 'exec "$@"'])
        unshare = ["unshare", "--mount", "--pid", "--fork", "--kill-child", *(["--net"] if own_network else [])]
        return [*unshare, "sh", "-ec", script, "container", *self._chroot(words)]

    def beside(self, first: subprocess.Popen[bytes], words: Words) -> list[str]:
        """Returns the command that runs another process in the namespaces of the first, as `docker exec` does."""
        kinds = {"mount": "mnt", "net": "net", "pid": "pid_for_children"}
        namespaces = [f"--{option}=/proc/{first.pid}/ns/{name}" for option, name in kinds.items()]
        return ["nsenter", *namespaces, *self._chroot(words)]

    def _chroot(self, words: Words) -> list[str]:
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        return ["env", "-i", *variables, "/usr/sbin/chroot", f"--userspec={self.user}", *map(str, [self.root, *words])]


class Guide(unittest.TestCase):
    """Tests the files that `page` shows, in a temporary directory."""

    page: str

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="sr")))

    def block(self, words: str) -> str:
        """Returns the page's only code block with these words."""
        [found] = [block for _, block in pages.blocks(self.page) if words in block]
        return found

    def lint(self, linter: Words, text: str, good: str, bad: str) -> str:
        """Checks that a linter accepts a file, but not with `bad` in place of `good`. Returns its first output."""
        file = self.folder / "file.yaml"
        file.write_text(text)
        accepted = run([*linter, file])
        file.write_text(text.replace(good, bad, 1))
        self.assertIn(bad.strip(":"), run([*linter, file], ok=False))
        return accepted

    def debian(self) -> Path:
        """Returns the root of a new, small Debian system with `pkcs11-tool`, and without sources of packages."""
        root = self.folder / "debian"
        unpack(TARGET / "debian.tar", root)
        (root / "etc/apt/sources.list").write_text("")
        return root


def run(command: Words, *, ok: bool = True, environment: Mapping[str, str] | None = None) -> str:
    """Returns the standard output of a command that must succeed, or all output of one that must fail."""
    ended = subprocess.run(
        command,
        env={"PATH": SYSTEM_PATH, **(environment or {})},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=LIMIT,
        check=False,
    )
    said = ended.stdout + ended.stderr
    assert (ended.returncode == 0) == ok, f"{command} exits with {ended.returncode}:\n{said}"
    return ended.stdout if ok else said


def kill_container(unshare: subprocess.Popen[bytes]) -> None:
    """Kills a running `Container.command`, and returns when none of its processes can write files any more."""
    if unshare.poll() is not None:
        return

    # If `unshare` itself were killed, its child would outlive it for a moment. So kill the child, for which
    # `unshare` waits. The kernel ends all other processes of the container before that child.
    for child in Path(f"/proc/{unshare.pid}/task/{unshare.pid}/children").read_text().split():
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(child), signal.SIGKILL)

    try:
        unshare.wait(LIMIT)
    finally:
        unshare.kill()


def package(pattern: str) -> Path:
    """Returns the package with such a name, unless it's for the other architecture."""
    others = ["x86_64", "amd64"] if os.uname().machine == "aarch64" else ["aarch64", "arm64"]
    [found] = [path for path in (TARGET / "dist").glob(pattern) if not any(other in path.name for other in others)]
    return found


def unpack(archive: Path, folder: Path, *options: str) -> None:
    """Unpacks an archive with its owners."""
    folder.mkdir(exist_ok=True)
    run(["tar", "--extract", "--numeric-owner", "--exclude=./dev/*", "--file", archive, "-C", folder, *options])


def save_script(path: Path, text: str) -> None:
    """Writes an executable file."""
    path.write_text(text)
    path.chmod(0o755)


def main() -> None:
    """Runs the tests of a file as root, with only a loopback, and as the process with which all others end."""
    if os.getpid() != 1:
        sudo = ["sudo", "-n"] if os.geteuid() else []
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        variables = [f"PATH={SYSTEM_PATH}", f"STRONGROOM_BIN_DIR={os.environ['STRONGROOM_BIN_DIR']}"]
        command = [*sudo, *unshare, "env", *variables, sys.executable, "-B", *sys.argv]
        os.execvp(command[0], command)
    run(["ip", "link", "set", "lo", "up"])
    unittest.main(verbosity=2)
