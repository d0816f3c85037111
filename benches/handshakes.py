"""Measures full TLS handshakes of NGINX with two workers: with a software key, and with a key in a cluster.

    cargo build --release && python3 benches/handshakes.py

It needs NGINX, `ab` and libp11's engine; Debian has them in nginx, apache2-utils and libengine-pkcs11-openssl.
STRONGROOM_BIN_DIR names another folder than target/release. The client shares the cores with server and daemon.
"""

from __future__ import annotations

import argparse
import contextlib
import ctypes
import json
import os
import re
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

BIN = Path(os.environ.get("STRONGROOM_BIN_DIR", Path(__file__).parent.parent / "target/release")).resolve()
PIN = "bench:bench-secret"
LIMIT = 60
SOFTWARE, LIBP11, ENGINE, PROVIDER = WAYS = ("software key", "libp11's engine", "engine", "provider")
ENGINES = f"""\
openssl_conf = start
[start]
engines = engines
[engines]
pkcs11 = pkcs11
[pkcs11]
MODULE_PATH = {BIN}/libstrongroom_pkcs11.so
init = 1
"""
PROVIDERS = """\
openssl_conf = start
[start]
providers = providers
[providers]
default = active
cloudhsm = active
[active]
activate = 1
"""


class Kind(NamedTuple):
    """A type of key, with the options that make `strongroom` and `openssl` generate one."""

    name: str
    in_cluster: str
    in_software: str


KINDS = (
    Kind("RSA-2048", "rsa --modulus-size-bits 2048 --public-exponent 65537", "rsa:2048"),
    Kind("P-256", "ec --curve secp256r1", "ec -pkeyopt ec_paramgen_curve:P-256"),
)


class Server(NamedTuple):
    """NGINX with one key."""

    port: int
    workers: list[int]


class Round(NamedTuple):
    """Handshakes a second, and microseconds of processor time for each."""

    rate: float
    server: float
    daemon: float


class Bench:
    """A daemon and servers in a folder. They end with `stack`."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.stack = stack
        # The paths of sockets must be short, so TMPDIR won't do.
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sb", dir="/tmp")))
        # Workers have another user if this one is root.
        self.folder.chmod(0o755)
        (self.folder / "cloudhsm.so").symlink_to(BIN / "libstrongroom_openssl.so")
        (self.folder / "provider.cnf").write_text(PROVIDERS)
        (self.folder / "engine.cnf").write_text(ENGINES)
        path = f"{BIN}:{BIN.parent}/tools/bin:{os.environ['PATH']}:/usr/sbin"
        self.environment = {"PATH": path, "HOME": str(self.folder)}
        self.environment |= {"STRONGROOM_HOME": str(self.folder / "home"), "OPENSSL_CONF": os.devnull}
        up = self.start(["strongroom", "up", "--foreground", "--crypto-user", PIN], {})
        assert up.stdout
        answer = json.loads(up.stdout.readline())
        assert answer["error_code"] == 0, answer
        self.daemon: int = answer["data"]["pid"]
        library = {"CLOUDHSM_PIN": PIN, "OPENSSL_ENGINES": str(self.folder), "OPENSSL_MODULES": str(self.folder)}
        self.variables: dict[str, dict[str, str]] = {
            SOFTWARE: {},
            LIBP11: {"OPENSSL_CONF": str(self.folder / "engine.cnf")},
            ENGINE: library,
            PROVIDER: library | {"OPENSSL_CONF": str(self.folder / "provider.cnf")},
        }

    def make_keys(self, kind: Kind) -> None:
        """Makes a key in the cluster and one in software, and their certificates."""
        name, key_id = kind.name, f"id=0x{kind.name.encode().hex()}"
        labels = f"--public-label {name} --private-label {name}"
        attributes = f"--public-attributes {key_id} --private-attributes {key_id} sign=true"
        self.run(f"strongroom key generate-asymmetric-pair {kind.in_cluster} {labels} {attributes}")
        chosen = f"--filter attr.label={name} attr.class=private-key"
        self.run(f"strongroom key generate-file --encoding reference-pem --path {name}.key {chosen}")
        request = "openssl req -x509 -subj /CN=localhost"
        self.run(f"{request} -engine cloudhsm -key {name}.key -out {name}.crt", self.variables[ENGINE])
        self.run(f"{request} -newkey {kind.in_software} -nodes -keyout {name}-soft.key -out {name}-soft.crt")

    def serve(self, kind: Kind, way: str) -> Server:
        with socket.create_server(("127.0.0.1", 0)) as free:
            port: int = free.getsockname()[1]
        files = f"{self.folder}/{kind.name}{'-soft' if way == SOFTWARE else ''}"
        uri = f"pkcs11:token=default;object={kind.name};type=private?pin-value={PIN}"
        key = f"engine:pkcs11:{uri}" if way == LIBP11 else f"{files}.key"
        lines = ["ssl_engine cloudhsm;"] if way == ENGINE else []
        lines += ["daemon off;", "worker_processes 2;", f"pid {port}.pid;", "error_log stderr;", "events { }", "http {"]
        lines += [f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")]
        lines += ["access_log off;", "ssl_protocols TLSv1.3;", "ssl_session_cache off;", "ssl_session_tickets off;"]
        lines += ["server {", f"listen 127.0.0.1:{port} ssl reuseport;", "return 200 hello;"]
        lines += [f"ssl_certificate {files}.crt;", f'ssl_certificate_key "{key}";', "} }"]
        (self.folder / f"{port}.conf").write_text("\n".join(lines))
        line = ["nginx", "-p", str(self.folder), "-e", "stderr", "-c", f"{port}.conf"]
        master = self.start(line, self.variables[way])
        deadline = time.monotonic() + LIMIT
        while len(workers := Path(f"/proc/{master.pid}/task/{master.pid}/children").read_text().split()) < 2:
            assert master.poll() is None and time.monotonic() < deadline, f"NGINX doesn't start with the {way}"
            time.sleep(0.02)
        return Server(port, [int(worker) for worker in workers])

    def measure(self, server: Server, seconds: int, clients: int) -> Round:
        """Runs `ab`, which resumes no session, and fails if a request does."""
        before = processor_time(server.workers), processor_time([self.daemon])
        said = self.run(f"ab -q -t {seconds} -n 1000000 -c {clients} -f TLS1.3 https://127.0.0.1:{server.port}/")
        values = dict(re.findall(r"^([A-Z][\w -]+): +([\d.]+)", said, re.MULTILINE))
        # `ab` counts a failed handshake as a complete request, and only prints it.
        assert values["Failed requests"] == "0" and "failed" not in said and "Non-2xx" not in said, said
        count = int(values["Complete requests"])
        used = processor_time(server.workers) - before[0], processor_time([self.daemon]) - before[1]
        return Round(float(values["Requests per second"]), used[0] / count * 1e6, used[1] / count * 1e6)

    def run(self, line: str, variables: dict[str, str] | None = None) -> str:
        env = self.environment | (variables or {})
        ended = subprocess.run(
            line.split(), cwd=self.folder, env=env, capture_output=True, text=True, timeout=10 * LIMIT, check=False
        )
        assert ended.returncode == 0, f"{line}\n{ended.stdout}{ended.stderr}"
        return ended.stdout + ended.stderr

    def start(self, line: list[str], variables: dict[str, str]) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(line, cwd=self.folder, env=self.environment | variables, stdout=subprocess.PIPE)
        self.stack.enter_context(process)
        self.stack.callback(process.terminate)
        return process


def main() -> None:
    parser = argparse.ArgumentParser(description="Measures full TLS 1.3 handshakes of NGINX with two workers.")
    parser.add_argument("--rounds", type=int, default=7, help="rounds for each row (default: 7)")
    parser.add_argument("--seconds", type=int, default=1, help="length of a round (default: 1)")
    parser.add_argument("--clients", type=int, default=16, help="connections at once (default: 16)")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        bench = Bench(stack)
        for kind in KINDS:
            bench.make_keys(kind)
        servers = {(kind, way): bench.serve(kind, way) for kind in KINDS for way in WAYS}
        rounds: dict[tuple[Kind, str], list[Round]] = {row: [] for row in servers}
        for number in range(options.rounds):
            # The order changes, so that no row always follows the same one.
            for row in list(servers)[:: -1 if number % 2 else 1]:
                rounds[row].append(bench.measure(servers[row], options.seconds, options.clients))
    print(*table(rounds), sep="\n")


def table(rounds: dict[tuple[Kind, str], list[Round]]) -> Iterator[str]:
    """Yields the lines of a Markdown table with the medians."""
    yield "| key | by | handshakes a second | range | of the software key | NGINX, µs each | daemon, µs each |"
    yield "|---|---|---|---|---|---|---|"
    medians = {row: Round(*map(statistics.median, zip(*results))) for row, results in rounds.items()}
    for (kind, way), median in medians.items():
        rates = [result.rate for result in rounds[kind, way]]
        cells = [kind.name, way, f"{median.rate:,.0f}", f"{min(rates):,.0f} to {max(rates):,.0f}"]
        cells += [f"{100 * median.rate / medians[kind, SOFTWARE].rate:.0f} %"]
        cells += [f"{median.server:,.0f}", f"{median.daemon:,.0f}"]
        yield f"| {' | '.join(cells)} |"


def processor_time(processes: list[int]) -> float:
    """Returns the seconds that processes have used, with all their threads. /proc has them only in steps of 10 ms."""
    total = 0.0
    for pid in processes:
        clock = ctypes.c_int()
        assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0, f"process {pid} has ended"
        total += time.clock_gettime(clock.value)
    return total


if __name__ == "__main__":
    main()
