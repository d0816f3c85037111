"""Starts fresh PKCS#11 tokens: those of four other projects, and Strongroom's with any profile.

usage: tokens.py NAME COMMAND...

NAME is softhsm, nss, opencryptoki (which needs root), tpm, or the name or file of a profile. The command gets the
variables MODULE, TOKEN, STRONGROOM_PROBE_PIN and, for NSS, INIT_ARGS. The token is removed when the command ends.
"""

import contextlib
import os
import select
import signal
import subprocess
import sys
import sysconfig
import tempfile
from dataclasses import dataclass, field
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent
os.environ.setdefault("STRONGROOM_BIN_DIR", str(TESTS.parent / "target/debug"))
sys.path.append(str(TESTS / "support"))
from daemon import BIN, FULL, LIMIT, PIN, Daemon, end, main, wait_until

__all__ = ["BIN", "FULL", "LIMIT", "main"]

LIBRARIES = Path("/usr/lib", sysconfig.get_config_var("MULTIARCH"))
TOOLS = BIN.parent / "tools"
LABEL, USER_PIN = "twin", "pin-1234"
# A new token of openCryptoki has this PIN. The others take any.
OFFICER_PIN = "87654321"

# openCryptoki has one token for the machine, at fixed paths, so this script covers them. It's the first
# process of a PID namespace: when its input closes, the kernel ends the others and removes the mounts.
# $0 is the unpacked package, which a machine with its own installation doesn't have.
PRIVATE_SLOT_DAEMON = r"""
if [ -d "$0/usr" ]; then
    mount --no-mtab -t overlay -o "lowerdir=$0/usr:/usr" none /usr
fi
for folder in /var/log /run /dev/shm; do
    mount --no-mtab -t tmpfs none $folder
done
for folder in /etc /var/lib; do
    layer=$(mktemp -d -p /run)
    mkdir $layer/upper $layer/work
    mount --no-mtab -t overlay -o lowerdir=$folder,upperdir=$layer/upper,workdir=$layer/work none $folder
    mkdir -p $folder/opencryptoki
    mount --no-mtab -t tmpfs none $folder/opencryptoki
done
getent group pkcs11 >/dev/null || groupadd --system --users root pkcs11
install -d -g pkcs11 -m 770 /run/lock/opencryptoki/swtok /var/lib/opencryptoki/swtok/TOK_OBJ
printf 'version opencryptoki-3.1\nslot 0\n{\nstdll = libpkcs11_sw.so\n}\n' > /etc/opencryptoki/opencryptoki.conf
pkcsslotd >&2
echo ready
read -r _
"""


@dataclass
class Token:
    """An initialized token without objects, and what a program needs to reach it."""

    # A temporary folder that lives as long as the token.
    folder: Path
    module: Path
    variables: dict = field(default_factory=dict)
    label: str = LABEL
    pin: str = USER_PIN
    # The text that C_Initialize needs in pReserved.
    init_args: str = ""
    # The command that runs another in the token's namespaces.
    launcher: tuple = ()

    def environment(self):
        """Returns the variables of a program that uses the token."""
        system = {"PATH": f"{BIN}:{TOOLS}/bin:{os.environ['PATH']}:/usr/sbin", "HOME": str(self.folder)}
        access = {"MODULE": str(self.module), "TOKEN": self.label, "STRONGROOM_PROBE_PIN": self.pin}
        return system | access | self.variables | ({"INIT_ARGS": self.init_args} if self.init_args else {})

    def command(self, line, folder):
        """Returns the command that runs `line` in a folder, where it can reach the token."""
        return [*self.launcher, "env", f"--chdir={folder}", *map(str, line)]

    def run(self, *line, variables=None, check=True, limit=LIMIT):
        """Runs a program in the token's folder. After `limit` seconds, it kills it with its children, and raises."""
        with subprocess.Popen(
            self.command(line, self.folder),
            env=self.environment() | (variables or {}),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            errors="replace",
            start_new_session=True,
        ) as process:
            try:
                stdout, stderr = process.communicate(timeout=limit)
            except BaseException:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                raise
        assert not check or process.returncode == 0, f"{line}: exit code {process.returncode}\n{stdout}\n{stderr}"
        return subprocess.CompletedProcess(line, process.returncode, stdout, stderr)


def fresh(name):
    """Returns the context manager of a real token, or else of Strongroom with that profile."""
    return REAL[name]() if name in REAL else strongroom(name)


@contextlib.contextmanager
def strongroom(profile, *options):
    """Yields the token of a new cluster. `profile` is a name or a file, and `options` are those of `strongroom up`."""
    with Daemon(*options, profile=str(profile), nodes=1) as daemon:
        variables = {"STRONGROOM_CONFIG": str(daemon.config)}
        yield Token(daemon.root, Path(daemon.up["module"]), variables, label=daemon.up["token_label"], pin=PIN)


@contextlib.contextmanager
def softhsm():
    with temporary_folder() as folder:
        store, config = folder / "tokens", folder / "softhsm2.conf"
        store.mkdir()
        config.write_text(f"directories.tokendir = {store}\nlog.level = ERROR\n")
        token = Token(folder, LIBRARIES / "softhsm/libsofthsm2.so", {"SOFTHSM2_CONF": str(config)})
        initialize(token)
        yield token


@contextlib.contextmanager
def nss():
    with temporary_folder() as folder:
        fast_hashes = {f"NSS_{bound}_MP_PBE_ITERATION_COUNT": "1" for bound in ("MIN", "MAX")}
        init_args = f"configdir='sql:{folder}' dbTokenDescription='{LABEL}'"
        token = Token(folder, LIBRARIES / "libsoftokn3.so", fast_hashes, init_args=init_args)
        (folder / "pin").write_text(token.pin)
        token.run("certutil", "-N", "-d", f"sql:{folder}", "-f", "pin")
        yield token


@contextlib.contextmanager
def opencryptoki():
    # The namespace has its own /dev/shm, which would hide a folder there.
    with temporary_folder("/tmp") as folder:
        # The module needs the system's libitm. Without the preload, an interpreter that has its own library
        # directory in its RPATH would load another build of that library.
        variables = {"LD_PRELOAD": str(LIBRARIES / "libitm.so.1")}
        token = Token(folder, LIBRARIES / "libopencryptoki.so.0", variables)
        unshare = ["unshare", "--mount", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"]
        line = [*unshare, "sh", "-ec", PRIVATE_SLOT_DAEMON, TOOLS / "opencryptoki"]
        with subprocess.Popen(line, env=token.environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as owner:
            try:
                answered = select.select([owner.stdout], [], [], LIMIT)[0]
                assert answered and owner.stdout.readline() == b"ready\n", "pkcsslotd didn't start; it needs root"
                processes = f"--pid=/proc/{owner.pid}/ns/pid_for_children"
                token.launcher = ("nsenter", f"--target={owner.pid}", "--mount", "--ipc", processes)
                initialize(token)
                yield token
            finally:
                owner.stdin.close()
                try:
                    owner.wait(LIMIT)
                finally:
                    owner.kill()


@contextlib.contextmanager
def tpm():
    with temporary_folder() as folder, contextlib.ExitStack() as servers:
        chip, control, bus, log = (folder / name for name in ("tpm", "tpm.ctrl", "bus", "servers.log"))
        variables = {
            "DBUS_SESSION_BUS_ADDRESS": f"unix:path={bus}",
            "TPM2_PKCS11_BACKEND": "esysdb",
            "TPM2_PKCS11_LOG_LEVEL": "0",
            "TPM2_PKCS11_STORE": str(folder),
            "TPM2_PKCS11_TCTI": "tabrmd:bus_type=session",
            # Without a configuration, the module's other backend doesn't look for the machine's TPM.
            "TSS2_FAPICONF": str(folder / "missing"),
            "TSS2_LOG": "all+none",
        }
        token = Token(folder, LIBRARIES / "libtpm2_pkcs11.so.1", variables)

        def serve(*line, is_ready):
            with log.open("a") as output:
                streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
                server = subprocess.Popen(["setpriv", "--pdeathsig=KILL", *line], env=token.environment(), **streams)
            servers.callback(end, server)
            wait_until(lambda: server.poll() is not None or is_ready(), log.read_text)
            assert server.poll() is None, log.read_text()

        def module_loads():
            return token.run("pkcs11-tool", "--module", token.module, "--show-info", check=False).returncode == 0

        sockets = [f"--server=type=unixio,path={chip}", f"--ctrl=type=unixio,path={control}"]
        state = [f"--tpmstate=dir={folder}", "--flags=not-need-init,startup-clear"]
        serve("swtpm", "socket", "--tpm2", *sockets, *state, is_ready=lambda: chip.exists() and control.exists())
        serve("dbus-daemon", "--session", "--nofork", f"--address=unix:path={bus}", is_ready=bus.exists)
        # A TPM holds only a few keys at a time. The resource manager swaps them.
        manager = ["--session", "--allow-root", "--max-transients=100", f"--tcti=swtpm:path={chip}"]
        serve("tpm2-abrmd", *manager, is_ready=module_loads)
        initialize(token)
        yield token


REAL = {"softhsm": softhsm, "nss": nss, "opencryptoki": opencryptoki, "tpm": tpm}


@contextlib.contextmanager
def temporary_folder(parent="/dev/shm"):
    """Yields a new folder. By default it's in memory, so that a token's writes don't wait for a disk."""
    with tempfile.TemporaryDirectory(prefix="twin", dir=parent) as folder:
        yield Path(folder)


def initialize(token):
    """Sets the label and the PINs of the token in the first slot."""
    tool = ["pkcs11-tool", "--module", token.module, "--so-pin", OFFICER_PIN]
    token.run(*tool, "--init-token", "--label", token.label)
    token.run(*tool, "--token-label", token.label, "--init-pin", "--login", "--pin", token.pin)


def run_by_hand(name, *line):
    # An exception runs the cleanup, which the signal's default action wouldn't.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with fresh(name) as token:
        return subprocess.call(token.command(line, Path.cwd()), env=os.environ | token.environment())


if __name__ == "__main__":
    sys.exit(run_by_hand(*sys.argv[1:]) if len(sys.argv) > 2 else __doc__)
