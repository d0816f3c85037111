"""Measures the file mode of examples/tokenization. Run it with the Python that `cargo xtask tools` installs:

cargo build --release && target/python/bin/python3 benches/tokenization.py target/release
"""

import argparse
import filecmp
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path

EXAMPLE = Path(__file__).resolve().parents[1] / "examples/tokenization"
sys.path.append(str(EXAMPLE))
from cardvault.cards import is_luhn_valid


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path)
    parser.add_argument("count", type=int, nargs="?", default=100_000)
    arguments = parser.parse_args()
    # The cluster ends when its standard input does.
    line = [arguments.binaries / "strongroom", "run"]
    with (
        tempfile.TemporaryDirectory() as name,
        subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as cluster,
    ):
        assert cluster.stdout
        os.environ.update(json.loads(cluster.stdout.readline())["data"]["environment"])
        directory = Path(name)
        write_cards(directory / "cards.csv", arguments.count)
        cardvault(directory, "init")
        for title, target in [("new numbers", "first.csv"), ("the same file again", "second.csv")]:
            seconds, mebibytes = cardvault(directory, "file", "cards.csv", target)
            print(f"{title}: {seconds:.1f} s, {arguments.count / seconds:,.0f} per second, at most {mebibytes:.0f} MiB")
        assert filecmp.cmp(directory / "first.csv", directory / "second.csv", shallow=False)


def write_cards(path: Path, count: int) -> None:
    """Writes different numbers in no order, as a real file has them."""
    with path.open("w") as file:
        print("order,card,amount", file=file)
        for order in range(count):
            body = f"4{random.randrange(10**7):07}{order:07}"
            number = next(body + digit for digit in "0123456789" if is_luhn_valid(body + digit))
            print(f"{order},{number},19.90", file=file)


def cardvault(directory: Path, *arguments: str) -> tuple[float, float]:
    """Returns the seconds of a command, with its start, and its peak resident memory in MiB."""
    start = time.perf_counter()
    line, environment = [sys.executable, "-m", "cardvault", *arguments], os.environ | {"PYTHONPATH": str(EXAMPLE)}
    with subprocess.Popen(line, cwd=directory, env=environment, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, f"{line} failed"
    return time.perf_counter() - start, usage.ru_maxrss / 1024


if __name__ == "__main__":
    main()
