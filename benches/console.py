"""Measures what the console costs signatures: without it, while it runs, and with its page open in Chromium.

    cargo build --release && cargo build --release -p strongroom-benches --example signers
    unshare --map-root-user --net python3 benches/console.py

The network of its own keeps the browser from calling anybody. STRONGROOM_BIN_DIR names another folder than
target/release. The browser shares the cores with the application and the daemon.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

BIN = Path(os.environ.get("STRONGROOM_BIN_DIR", Path(__file__).parent.parent / "target/release")).resolve()
PIN = "bench:bench-secret"
LIMIT = 60
ROUNDS = 21
# The page asks each second, so each round has one of its updates.
SECONDS = 1
ROWS = [("p256", 1), ("p256", 16), ("rsa", 16)]
WITHOUT, RUNS, OPEN = WAYS = ("no console", "console runs", "page is open")


def run(*words: str | Path, env: dict[str, str] | None = None) -> str:
    return subprocess.run(words, env=env, check=True, stdout=subprocess.PIPE, text=True, timeout=LIMIT).stdout


@contextlib.contextmanager
def daemon(home: Path) -> Iterator[Path]:
    try:
        run(BIN / "strongroom", "up", "--home", home, "--crypto-user", PIN)
        yield home
    finally:
        run(BIN / "strongroom", "down", "--home", home)


@contextlib.contextmanager
def browser(url: str, profile: Path) -> Iterator[int]:
    """Opens the page, and yields the id of the browser's process group."""
    # Chromium has no sandbox for root, also in a namespace. Without a debugging port it ends after loading the page.
    options = ["--headless=new", "--no-sandbox", "--disable-gpu", "--window-size=1400,900", "--remote-debugging-port=0"]
    command = ["chromium", *options, f"--user-data-dir={profile}", url]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL, start_new_session=True) as process:
        try:
            # Its start isn't the page's cost.
            time.sleep(15)
            yield process.pid
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def signatures(home: Path, kind: str, threads: int) -> float:
    env = {**os.environ, "STRONGROOM_CONFIG": str(home / "client.toml")}
    words = [PIN, str(threads), str(SECONDS), "token", kind]
    return float(run(BIN / "examples/signers", BIN / "libstrongroom_pkcs11.so", *words, env=env).split("/")[0])


def share(rates: list[float], others: list[float]) -> float:
    """Compares round by round, because the speed of a virtual machine changes from minute to minute."""
    return statistics.median(rate / other for rate, other in zip(rates, others, strict=True))


def main() -> None:
    if [name for _, name in socket.if_nameindex() if name.startswith(("e", "w"))]:
        sys.exit("the browser would have a network: run this with `unshare --map-root-user --net`")
    run("ip", "link", "set", "lo", "up")
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        plain, watched = (stack.enter_context(daemon(folder / name)) for name in ("plain", "watched"))
        url = json.loads(run(BIN / "strongroom", "console", "--home", watched))["data"]["url"]
        group = stack.enter_context(browser(url, folder / "browser"))
        print("| signature | threads |", " | ".join(WAYS), "|")
        for kind, threads in ROWS:
            rates: dict[str, list[float]] = {way: [] for way in WAYS}
            for way in WAYS * ROUNDS:
                os.killpg(group, signal.SIGCONT if way == OPEN else signal.SIGSTOP)
                rates[way].append(signatures(plain if way == WITHOUT else watched, kind, threads))
            cells = [f"{statistics.median(rates[way]):,.0f} ({share(rates[way], rates[WITHOUT]):.0%})" for way in WAYS]
            print(f"| {kind} | {threads} |", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()
