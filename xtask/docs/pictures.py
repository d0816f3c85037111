"""Takes the manual's screenshots of the real product: the console, and a report of `strongroom explore`.

`cargo xtask docs` runs this: pictures.py BINARIES FOLDER [SECONDS]
"""

import contextlib
import json
import os
import select
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import browser

HERE = Path(__file__).resolve().parent
LIMIT = 600
# The time of the traffic. The console's shortest timeline has five minutes, and shouldn't show the slow first calls.
SECONDS = 310
PLAN = """
[[fault]]
function = "C_Sign"
probability = 0.2
return = "CKR_DEVICE_ERROR"
"""
# The narrowest window in which the console has its marks beside the timeline.
WIDTH = 1040
# More than one pixel for each CSS pixel keeps text sharp when a page scales the picture.
SCALE = 1.25


class Sandbox:
    """A temporary directory in which commands find the binaries, and no setting of the user's own clusters."""

    def __init__(self, binaries: Path, folder: Path) -> None:
        self.folder = folder
        self.env = {"PATH": f"{binaries}:{os.environ['PATH']}", "HOME": str(folder)}

    def run(self, *command: str, code: int = 0) -> str:
        ended = subprocess.run(
            command, cwd=self.folder, env=self.env, capture_output=True, text=True, timeout=LIMIT, check=False
        )
        if ended.returncode != code:
            sys.exit(f"`{' '.join(command)}` exited with {ended.returncode}:\n{ended.stdout}{ended.stderr}")
        return ended.stdout

    @contextlib.contextmanager
    def background(self, *command: str) -> Iterator[str]:
        """Runs a command until the block ends, and yields its first line."""
        pipe = subprocess.PIPE
        with subprocess.Popen(command, cwd=self.folder, env=self.env, stdout=pipe, text=True) as process:
            try:
                assert process.stdout
                line = process.stdout.readline() if select.select([process.stdout], [], [], LIMIT)[0] else ""
                if not line:
                    sys.exit(f"`{' '.join(command)}` didn't start")
                yield line
                if process.poll() is not None:
                    sys.exit(f"`{' '.join(command)}` exited too early, with {process.returncode}")
            finally:
                process.terminate()
                process.wait(LIMIT)


def console(sandbox: Sandbox, seconds: float) -> bytes:
    """Shows a cluster under load that loses a node, and later fails signatures."""
    cluster = ["--cluster", "payments", "--nodes", "3", "--secure-password-hashes", "--console"]
    (sandbox.folder / "plan.toml").write_text(PLAN)
    with sandbox.background("strongroom", "run", *cluster, "--", sys.executable, str(HERE / "traffic.py")) as home:
        sandbox.env["STRONGROOM_HOME"] = home.strip()
        time.sleep(0.4 * seconds)
        sandbox.run("strongroom", "fault", "node", "stop", "1")
        time.sleep(0.3 * seconds)
        sandbox.run("strongroom", "fault", "load", "plan.toml")
        time.sleep(0.3 * seconds)
        url = json.loads(sandbox.run("strongroom", "console"))["data"]["url"]
        return screenshot(url, ".timeline", "Node 1 is stopped", "CKR_DEVICE_ERROR ×")


def report(sandbox: Sandbox) -> bytes:
    """Shows what the commands at the beginning of docs/guides/explore.md find."""
    shutil.copytree(HERE.parents[1] / "kits/explore", sandbox.folder, dirs_exist_ok=True)
    sandbox.run("cc", "-g", "-I/usr/include/p11-kit-1", "-o", "sign", "sign.c")
    options = ["--setup", "./setup", "--check", "./check"]
    sandbox.run("strongroom", "explore", *options, "--", "./sign", "contract.txt", code=2)
    return screenshot((sandbox.folder / "explore.out/report.html").as_uri(), ".pair", "3 findings", "sign.c:")


def screenshot(url: str, last: str, *texts: str) -> bytes:
    """Waits for texts in a page, and returns it from its top to the end of the element with the selector `last`."""
    with browser.start() as window:
        window.resize(WIDTH, 2000, SCALE)
        window.open(url)
        for text in texts:
            window.wait_for(f"document.body.innerText.includes({json.dumps(text)})")
        bottom = window.evaluate(f"document.querySelector({json.dumps(last)}).getBoundingClientRect().bottom")
        window.resize(WIDTH, round(bottom) + 10, SCALE)
        return window.screenshot()


def save(picture: bytes, path: Path) -> None:
    """Writes a picture with a palette, which takes a third of the space."""
    command = ["pngquant", "--nofs", "--speed=1", "--strip", "48", "-"]
    path.write_bytes(subprocess.run(command, input=picture, stdout=subprocess.PIPE, timeout=LIMIT, check=True).stdout)
    print(f"{path}: {path.stat().st_size // 1000} kB", flush=True)


def main(binaries: Path, pictures: Path, seconds: float) -> None:
    if not (binaries / "strongroom").is_file():
        sys.exit(f"{binaries} has no `strongroom`: run `cargo build`, or fix STRONGROOM_BIN_DIR")
    with tempfile.TemporaryDirectory() as first, tempfile.TemporaryDirectory() as second:
        save(report(Sandbox(binaries, Path(first))), pictures / "report.png")
        print(f"The console's timeline needs {seconds:.0f} s of traffic.", flush=True)
        save(console(Sandbox(binaries, Path(second)), seconds), pictures / "console.png")


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]), float(sys.argv[3]) if sys.argv[3:] else SECONDS)
