"""Measures a backup and a restore of an installation. Run it with the Python that `cargo xtask tools` installs:

cargo build --release && target/python/bin/python3 benches/backups.py target/release 10000 100000

For each count, the installation gets that many AES keys in a cluster, and as many certificates in Private CA.
With `--rounds 2000`, it prints the daemon's memory while a cluster is created and deleted that often.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import multiprocessing
import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

import pkcs11
from pkcs11.util.ec import encode_named_curve_parameters
from private_ca import EC, Connect, Root, openssl

PIN = "app:1234-secret"
FILLERS = 2
# The time between two calls of a load, in seconds.
PAUSE = 0.005


class Installation:
    """A data directory in a temporary folder."""

    def __init__(self, binaries: Path, folder: Path) -> None:
        self.binaries, self.folder, self.home = binaries, folder, folder / "home"

    def run(self, line: str) -> Any:
        words = [str(self.binaries / "strongroom"), *line.split(), "--home", str(self.home)]
        ended = subprocess.run(words, cwd=self.folder, capture_output=True, timeout=600, check=False)
        assert ended.returncode == 0, ended
        return json.loads(ended.stdout)["data"]

    def session(self) -> Any:
        os.environ["STRONGROOM_CONFIG"] = str(self.home / "client.toml")
        module = pkcs11.lib(str(self.binaries / "libstrongroom_pkcs11.so"))
        return module.get_slots()[0].get_token().open(rw=True, user_pin=PIN)

    def fill(self, root: Root, count: int) -> None:
        session, issue = self.session(), root.issuing()
        for _ in range(count):
            session.generate_key(pkcs11.KeyType.AES, 256, store=True)
            issue()

    def signing(self) -> Callable[[], object]:
        curve = {pkcs11.Attribute.EC_PARAMS: encode_named_curve_parameters("secp256r1")}
        _, key = self.session().generate_keypair(pkcs11.KeyType.EC, public_template=curve, store=True)
        return lambda: key.sign(bytes(32), mechanism=pkcs11.Mechanism.ECDSA)

    def process(self) -> Path:
        return Path("/proc", str(self.run("status")["pid"]))

    @contextlib.contextmanager
    def measure(self, what: str, loads: Sequence[Connect] = ()) -> Iterator[None]:
        """Prints the time of a block, the daemon's memory before it and at its peak, and each load's longest call."""
        process = self.process()
        pipes = []
        for connect in loads:
            own, other = multiprocessing.Pipe()
            multiprocessing.Process(target=repeat, args=[connect, other], daemon=True).start()
            assert own.poll(60) and own.recv() is None
            pipes.append(own)
        # This resets the peak (proc_pid_clear_refs(5)).
        (process / "clear_refs").write_text("5")
        before, began = memory(process, "VmRSS"), time.perf_counter()
        yield
        seconds = time.perf_counter() - began
        for own in pipes:
            own.send(None)
            assert own.poll(60), "a call has failed"
        longest = " | ".join(f"{own.recv() * 1000:.0f} ms" for own in pipes) or "– | –"
        print(f"| {what} | {seconds:.1f} s | {before} → {memory(process, 'VmHWM')} MiB | {longest} |", flush=True)


def memory(process: Path, name: str) -> int:
    """Returns a line of proc_pid_status(5), in MiB."""
    return int(re.findall(rf"{name}:\s*(\d+)", (process / "status").read_text())[0]) // 1024


def repeat(connect: Connect, parent: Connection) -> None:
    """Repeats a call until the parent sends something, and answers with the longest time in seconds."""
    call, longest = connect(), 0.0
    call()
    parent.send(None)
    while not parent.poll(PAUSE):
        began = time.perf_counter()
        call()
        longest = max(longest, time.perf_counter() - began)
    parent.send(longest)


def measure(site: Installation, count: int) -> None:
    port = int(site.run(f"up --aws 127.0.0.1:0 --crypto-user {PIN}")["aws_endpoint"].rpartition(":")[2])
    root = Root(port, EC, openssl("req -new -newkey rsa:2048 -nodes -keyout /dev/null -subj /CN=shop.example"))
    fillers = [multiprocessing.Process(target=site.fill, args=[root, count // FILLERS]) for _ in range(FILLERS)]
    for filler in fillers:
        filler.start()
    for filler in fillers:
        filler.join()
        assert filler.exitcode == 0

    loads = [site.signing, root.issuing]
    with site.measure(f"{count:,} | none", loads):
        time.sleep(2)
    with site.measure(f"{count:,} | `backup create`", loads):
        site.run("backup create")
    with site.measure(f"{count:,} | `cluster rotate-masking-key`", loads):
        site.run("cluster rotate-masking-key --cluster default")
    with site.measure(f"{count:,} | `root-keys rotate`", loads):
        backup = site.run("root-keys rotate")["backup"]
    site.run(f"backup copy --id {backup} --to image")
    content = site.run("backup verify --file image")
    assert min(content["objects"], content["apis"]["private-ca"]["certificates"]) >= count, content
    with site.measure(f"{count:,} | `backup restore --name clone`", loads):
        site.run(f"backup restore --id {backup} --name clone")

    for key in ("root.key", "maker.key"):
        shutil.copy(site.home / key, site.folder)
    site.run("down")
    shutil.rmtree(site.home)
    site.run("up --aws 127.0.0.1:0")
    size = (site.folder / "image").stat().st_size >> 20
    with site.measure(f"{count:,} | `backup restore` of everything, {size} MiB"):
        site.run("backup restore --file image --keys . --replace")
    began = time.perf_counter()
    site.run("down")
    site.run("up --aws 127.0.0.1:0")
    print(f"| {count:,} | `down` and `up` | {time.perf_counter() - began:.1f} s | – | – | – |", flush=True)


def create_and_delete(site: Installation, rounds: int) -> None:
    site.home.mkdir(0o711)
    (site.home / "config.toml").touch(0o600)
    (site.home / "config.toml").write_text("insecure_fast_password_hashes = true\n")
    site.run("up")
    process = site.process()
    for done in range(1, rounds + 1):
        site.run("up --cluster staging")
        site.run("cluster delete --cluster staging --yes")
        if done == 1 or done % max(rounds // 10, 1) == 0:
            print(f"| {done:,} | {memory(process, 'VmRSS')} MiB |", flush=True)


@contextlib.contextmanager
def installation(binaries: Path) -> Iterator[Installation]:
    with tempfile.TemporaryDirectory() as folder:
        site = Installation(binaries.resolve(), Path(folder))
        try:
            yield site
        finally:
            site.run("down")


def main() -> None:
    parser = argparse.ArgumentParser(description="Measures a backup and a restore of an installation.")
    parser.add_argument("binaries", type=Path, help="the folder with the command and the module")
    parser.add_argument("counts", type=int, nargs="*", help="numbers of keys and of certificates")
    parser.add_argument("--rounds", type=int, help="how often to create and delete a cluster")
    options = parser.parse_args()
    multiprocessing.set_start_method("fork")
    if options.counts:
        print("| count | command | time | daemon's memory | longest `C_Sign` | longest `IssueCertificate` |")
        print("|---|---|---|---|---|---|")
    for count in options.counts:
        with installation(options.binaries) as site:
            measure(site, count)
    if options.rounds:
        print("| rounds | daemon's memory |\n|---|---|")
        with installation(options.binaries) as site:
            create_and_delete(site, options.rounds)


if __name__ == "__main__":
    main()
