"""Measures the JCE provider beside SunPKCS11 with Strongroom's module, in one JVM and with one cluster.

    cargo build --release && python3 benches/providers.py

It needs a JDK 17 or later. STRONGROOM_BIN_DIR names another folder than target/release, and STRONGROOM_JCE_JAR a jar
that exists already. The JVM shares the cores with the daemon.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import statistics
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
BIN = Path(os.environ.get("STRONGROOM_BIN_DIR", HERE.parent / "target/release")).resolve()
USER, PASSWORD = "bench", "bench-secret"
LIMIT = 120
SUN, OWN = "SunPKCS11-module", "CloudHSM"
CONFIGURATION = f"""\
name = module
library = "{BIN / "libstrongroom_pkcs11.so"}"
attributes(generate, *, *) = {{ CKA_TOKEN = true }}
attributes(generate, CKO_PRIVATE_KEY, *) = {{ CKA_SIGN = true }}
attributes(generate, CKO_SECRET_KEY, CKK_AES) = {{ CKA_ENCRYPT = true CKA_DECRYPT = true }}
attributes(generate, CKO_SECRET_KEY, CKK_GENERIC_SECRET) = {{ CKA_SIGN = true }}
"""


def main() -> None:
    parser = argparse.ArgumentParser(description="Measures the JCE provider beside SunPKCS11.")
    parser.add_argument("--rounds", type=int, default=15, help="rounds for each row and provider (default: 15)")
    parser.add_argument("--seconds", type=float, default=0.4, help="length of a round (default: 0.4)")
    parser.add_argument("--java", default="java", help="the command that starts the JVM (default: java)")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        # The paths of sockets must be short, so TMPDIR won't do.
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sb", dir="/tmp")))
        environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "STRONGROOM_HOME": str(folder / "home")}
        jar = os.environ.get("STRONGROOM_JCE_JAR") or build_jar(folder)
        start_daemon(stack, environment)
        (folder / "module.cfg").write_text(CONFIGURATION)
        line = [options.java, "--enable-native-access=ALL-UNNAMED", "-cp", jar, str(HERE / "Providers.java")]
        line += [str(folder / "module.cfg"), str(options.rounds), str(options.seconds)]
        environment |= {"HSM_USER": USER, "HSM_PASSWORD": PASSWORD}
        limit = LIMIT + 50 * options.rounds * options.seconds
        output = subprocess.check_output(line, env=environment, text=True, timeout=limit)
    print(*table(output), sep="\n")


def build_jar(folder: Path) -> str:
    line: list[str | Path] = [HERE.parent / "kits/jce/build.sh", folder, "0", BIN / "libstrongroom_jce.so"]
    subprocess.run(line, stdout=subprocess.DEVNULL, timeout=LIMIT, check=True)
    return str(folder / "strongroom-jce-0.jar")


def start_daemon(stack: contextlib.ExitStack, environment: dict[str, str]) -> None:
    """Starts a daemon that ends with `stack`."""
    line = [str(BIN / "strongroom"), "up", "--foreground", "--crypto-user", f"{USER}:{PASSWORD}"]
    daemon = stack.enter_context(subprocess.Popen(line, env=environment, stdout=subprocess.PIPE))
    stack.callback(daemon.terminate)
    assert daemon.stdout
    answer = json.loads(daemon.stdout.readline())
    assert answer["error_code"] == 0, answer


def table(output: str) -> Iterator[str]:
    """Yields the lines of a Markdown table with the medians of the rounds that Providers.java has printed."""
    rows: dict[tuple[str, str], dict[str, list[int]]] = {}
    for line in output.splitlines():
        operation, threads, provider, rate = line.split("\t")
        rows.setdefault((operation, threads), {SUN: [], OWN: []})[provider].append(int(rate))
    yield "| operation | threads | JCE provider, a second | SunPKCS11, a second | ratio | ratios of single rounds |"
    yield "|---|---|---|---|---|---|"
    for row, rates in rows.items():
        own, sun = statistics.median(rates[OWN]), statistics.median(rates[SUN])
        ratios = [first / second for first, second in zip(rates[OWN], rates[SUN])]
        cells = [*row, f"{own:,.0f}", f"{sun:,.0f}", f"{own / sun:.2f}", f"{min(ratios):.2f} to {max(ratios):.2f}"]
        yield f"| {' | '.join(cells)} |"


if __name__ == "__main__":
    main()
