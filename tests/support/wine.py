"""Runs programs for Windows under Wine, in a temporary prefix."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from daemon import LIMIT, end, wait_until

# The tests run in the Python environment of the target directory. xtask/src/windows/ fills this folder.
FOLDER = Path(sys.prefix).parent / "windows"
PROCESS_PRNG = Path(__file__).resolve().parent / "programs/process_prng.c"
# The variable that is set in the network namespace.
ISOLATED = "STRONGROOM_TEST_ISOLATED"


def isolate():
    """Starts this program again in a network namespace that has only the loopback, unless it's in one.

    Call it before anything else. Wine and Java look up the machine's name, which could reach a name server.
    """
    if ISOLATED not in os.environ:
        unshare = ["unshare", "--net", *(["--map-root-user"] if os.geteuid() else [])]
        shell = ["sh", "-c", 'PATH=$PATH:/usr/sbin ip link set lo up && exec "$@"', "sh"]
        # Windows has a page at a fixed address. A heap at a random address covers it in one of some thousand starts,
        # and the program then ends without a message.
        fixed_layout = ["setarch", "--addr-no-randomize"]
        line = [*unshare, *shell, *fixed_layout, sys.executable, *sys.argv]
        os.execvpe(line[0], line, os.environ | {ISOLATED: "1"})


def installed(path):
    """Returns the path of a file in FOLDER, which must exist."""
    assert (FOLDER / path).exists(), f"{FOLDER / path} is missing: run `cargo xtask test windows --full`"
    return FOLDER / path


def for_windows(value):
    """Returns an argument or the value of a variable as text. A `Path` gets its drive, and a list is a search path."""
    if isinstance(value, list):
        return ";".join(map(for_windows, value))
    if isinstance(value, Path):
        return "Z:" + str(value.absolute()).replace("/", "\\")
    return str(value)


class Wine:
    """A prefix with a server of its own. Closing it ends all its programs, and deletes it.

    `drive` is the folder of C:. The files that it begins with are links that all prefixes share: replace them, but
    don't write to them.
    """

    def __init__(self):
        assert ISOLATED in os.environ, "call wine.isolate() first"
        # The path of the server's socket must be short, so TMPDIR won't do.
        self.root = Path(tempfile.mkdtemp(prefix="sw", dir="/tmp"))
        self.prefix = self.root / "prefix"
        self.drive = self.prefix / "drive_c"
        self.server = None
        try:
            self._link_template()
            self._start()
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self._stop()
        shutil.rmtree(self.root)

    def environment(self, **variables):
        """Returns the environment for `line`, with further variables. Those that are `None` are left out."""
        return {
            "PATH": os.environ["PATH"],
            # Wine writes to the first, and its server to the second.
            "HOME": str(self.root),
            "TMPDIR": str(self.root),
            # This is the encoding of file names and arguments.
            "LC_ALL": "C.UTF-8",
            "WINEPREFIX": str(self.prefix),
            "WINEDEBUG": "-all",
            # Otherwise Wine offers to download .NET and a browser, makes menus, and starts a debugger at a crash.
            # Without WMI, Python's module `platform` uses calls that work here.
            "WINEDLLOVERRIDES": "mscoree,mshtml,wbemprox,winemenubuilder.exe,winedbg.exe=",
        } | {name: for_windows(value) for name, value in variables.items() if value is not None}

    def line(self, program, *arguments):
        """Returns the command that starts a program. The arguments are those of `for_windows`."""
        return ["wine", str(program), *map(for_windows, arguments)]

    def run(
        self, program, *arguments, variables=None, folder=None, stdin=b"", ok=True, limit=3 * LIMIT, detaches=False
    ):
        """Runs a program. `ok` is whether it must succeed, or `None`. `detaches` is whether it may leave a daemon.

        The result has `stdout` and `stderr` as text, and `said`: the command with all its output.
        """
        line = self.line(program, *arguments)
        options = {"cwd": folder or self.root, "env": self.environment(**variables or {}), "timeout": limit}
        # All programs here keep the standard error of Linux open, so its pipe would only end with the daemon.
        with tempfile.TemporaryFile(dir=self.root) as errors:
            streams = {"stdout": subprocess.PIPE, "stderr": errors if detaches else subprocess.PIPE}
            ended = subprocess.run(line, input=stdin, check=False, **streams, **options)
            errors.seek(0)
            ended.stderr = ended.stderr or errors.read()
        ended.stdout, ended.stderr = (
            output.decode(errors="replace").replace("\r\n", "\n") for output in (ended.stdout, ended.stderr)
        )
        ended.said = f"{' '.join(line)}\nexit code {ended.returncode}\n{ended.stdout[-5000:]}\n{ended.stderr}"
        assert ok in (None, ended.returncode == 0), ended.said
        return ended

    def _start(self):
        """Starts the server and Wine's services. If a test's program started them, they would keep its pipes open."""
        self.server = subprocess.Popen(["wineserver", "--foreground", "--persistent"], **self._without_output())
        wait_until(lambda: any(self.root.rglob("server-*/socket")), lambda: "Wine's server doesn't listen")
        self._boot_step("wine", "wineboot")

    def _stop(self):
        if self.server:
            # This ends only the server of WINEPREFIX, and its programs.
            subprocess.run(["wineserver", "--kill"], timeout=LIMIT, check=False, **self._without_output())
            end(self.server)
            self.server = None

    def _without_output(self):
        return {"env": self.environment(), **dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)}

    def _boot_step(self, *line):
        subprocess.run(line, timeout=5 * LIMIT, check=True, **self._without_output())

    def _link_template(self):
        """Fills the prefix from a template, because a new one has 700 MB. The first test makes it for all."""
        version = subprocess.check_output(["wine", "--version"], env=self.environment(), timeout=LIMIT)
        source = hashlib.sha256(version + PROCESS_PRNG.read_bytes()).hexdigest()
        template = installed(".") / "prefix"
        mark = template / "source"
        with (FOLDER / "prefix.lock").open("w") as lock:
            wait_until(lambda: _try_lock(lock), lambda: "another test doesn't finish the template", 6 * LIMIT)
            if not mark.is_file() or mark.read_text() != source:
                self._make_template(template)
                mark.write_text(source)
        # Wine changes the registry and the other files at the top, so they are copies.
        shutil.copytree(template, self.prefix, symlinks=True, ignore=lambda *_: ["drive_c"])
        shutil.copytree(template / "drive_c", self.drive, symlinks=True, copy_function=os.symlink)

    def _make_template(self, template):
        self.prefix.mkdir()
        self._start()
        self._boot_step("wine", "winecfg", "-v", "win10")
        self._stop()
        library = self.drive / "windows/system32/bcryptprimitives.dll"
        if not library.exists():
            compiler = ["x86_64-w64-mingw32-gcc", "-Wall", "-Werror", "-shared", "-s"]
            subprocess.run([*compiler, "-o", library, PROCESS_PRNG, "-ladvapi32"], timeout=LIMIT, check=True)
        # Debian's Wine notes the folder of the server's socket here, which each prefix needs for itself.
        (self.prefix / "wineserver").unlink(missing_ok=True)
        # The user's folders are links to HOME, which is temporary.
        for link in [path for path in self.drive.glob("users/**/*") if path.is_symlink()]:
            link.unlink()
            link.mkdir()
        for folder in self.root.glob("wine-*"):
            shutil.rmtree(folder)
        shutil.rmtree(template, ignore_errors=True)
        shutil.move(self.prefix, template)


def _try_lock(file):
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
