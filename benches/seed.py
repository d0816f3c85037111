"""Measures what the keys of a seed file add to `strongroom run`. Needs openssl:

cargo build --release && python3 benches/seed.py target/release/strongroom
"""

import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROUNDS = {0: 41, 10: 41, 1000: 5}
#: The goals: the milliseconds that ten keys add, and how many times as long 1,000 keys take.
MAX_ADDED, MAX_FACTOR = 30, 100
#: The options of `openssl req` for each kind of key.
KINDS = {"RSA-2048": ["rsa:2048"], "P-256": ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"]}


def main() -> None:
    program = str(Path(sys.argv[1]).resolve())
    for kind, options in KINDS.items():
        with tempfile.TemporaryDirectory() as name:
            directory = Path(name)
            create_files(directory, options)
            none, ten, thousand = medians(program, directory)

        print(f"{kind}: no keys {none:.1f} ms, ten keys {ten:.1f} ms, 1,000 keys {thousand:.0f} ms")
        print(f"  ten keys add {ten - none:.1f} ms (goal: at most {MAX_ADDED})")
        print(f"  1,000 keys take {thousand / ten:.0f} times as long (goal: at most {MAX_FACTOR})", end="")
        print(f", and add {(thousand - none) / (ten - none):.0f} times as much")


def create_files(directory: Path, options: list[str]) -> None:
    """Writes a different key with its certificate for each entry, and a seed file for each count."""
    entries = []
    for number in range(max(ROUNDS)):
        files = ["-keyout", f"{number}.key", "-out", f"{number}.crt"]
        request = ["openssl", "req", "-x509", "-nodes", "-subj", f"/CN={number}", "-newkey", *options, *files]
        subprocess.run(request, cwd=directory, check=True, capture_output=True, timeout=60)
        entries.append(f'{{ label = "{number}", file = ["{number}.key", "{number}.crt"] }},\n')

    for count in ROUNDS:
        (directory / f"{count}.toml").write_text(f"[[token]]\nkeys = [\n{''.join(entries[:count])}]\n")


def medians(program: str, directory: Path) -> list[float]:
    """Returns the milliseconds for each count. The counts take turns, because the machine's speed varies."""
    times: dict[int, list[float]] = {count: [] for count in ROUNDS}
    for finished in range(max(ROUNDS.values())):
        for count in (count for count, rounds in ROUNDS.items() if finished < rounds):
            line = [program, "run", "--seed", f"{count}.toml", "true"]
            start = time.perf_counter()
            subprocess.run(line, cwd=directory, check=True, capture_output=True, timeout=600)
            times[count].append((time.perf_counter() - start) * 1000)
    return [statistics.median(measured) for measured in times.values()]


if __name__ == "__main__":
    main()
