"""Drives headless Chromium over WebDriver (https://www.w3.org/TR/webdriver2/), for the pictures and the site's tests.

As a program, it takes a screenshot of a page: browser.py FILE.html OUT.png WIDTH [HEIGHT]
"""

import base64
import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

LIMIT = 60
OPTIONS = [
    "--headless=new",
    "--disable-dev-shm-usage",
    "--disable-gpu",
    "--force-prefers-reduced-motion",
    "--hide-scrollbars",
    "--lang=en-US",
    # Colored edges of letters would double the size of a picture.
    "--disable-lcd-text",
    # Neither a page nor the browser itself may reach another host.
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-quic",
    "--disable-sync",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    "--no-first-run",
    "--no-proxy-server",
]


class Browser:
    """A browser with one window. `start` creates it."""

    def __init__(self, session: str) -> None:
        self.session = session

    def open(self, url: str) -> None:
        post(f"{self.session}/url", url=url)

    def resize(self, width: int, height: int, scale: float = 1) -> None:
        """Sets the size of the viewport in CSS pixels. `scale` is the number of real pixels for each."""
        size = {"width": width, "height": height, "deviceScaleFactor": scale, "mobile": False}
        post(f"{self.session}/goog/cdp/execute", cmd="Emulation.setDeviceMetricsOverride", params=size)

    def evaluate(self, expression: str) -> Any:
        return post(f"{self.session}/execute/sync", script=f"return ({expression})", args=[])

    def wait_for(self, expression: str) -> Any:
        """Returns the value of an expression as soon as Python takes it for true."""
        deadline = time.monotonic() + LIMIT
        while not (value := self.evaluate(expression)):
            if time.monotonic() > deadline:
                raise TimeoutError(f"{expression} stays false in:\n{self.evaluate('document.body.innerText')}")
            time.sleep(0.05)
        return value

    def press(self, keys: str) -> None:
        """Presses keys, one after another, wherever the focus is."""
        strokes = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        post(f"{self.session}/actions", actions=[{"type": "key", "id": "keyboard", "actions": strokes}])

    def errors(self) -> list[str]:
        """Returns the failed requests and script errors since the last call."""
        return [entry["message"] for entry in post(f"{self.session}/se/log", type="browser")]

    def screenshot(self) -> bytes:
        """Returns the viewport as PNG."""
        reply = post(f"{self.session}/goog/cdp/execute", cmd="Page.captureScreenshot", params={})
        return base64.b64decode(reply["data"])


@contextlib.contextmanager
def start() -> Iterator[Browser]:
    """Runs a browser with a temporary profile."""
    # Chromium puts a socket into TMPDIR, whose path must therefore be short.
    with tempfile.TemporaryDirectory(dir="/tmp", ignore_cleanup_errors=True) as folder:
        log = Path(folder, "driver.log")
        env = {**os.environ, "HOME": folder, "TMPDIR": folder, "TZ": "UTC"}
        with log.open("w") as output:
            command = ["chromedriver", "--port=0"]
            driver = subprocess.Popen(command, env=env, stdout=output, stderr=output)
        try:
            address = f"http://127.0.0.1:{port_of(driver, log)}/session"
            # As root, Chromium starts only without its sandbox.
            options = [*OPTIONS, f"--user-data-dir={folder}/profile", *(["--no-sandbox"] if os.geteuid() == 0 else [])]
            wanted = {"goog:chromeOptions": {"args": options}, "goog:loggingPrefs": {"browser": "SEVERE"}}
            session = f"{address}/{post(address, capabilities={'alwaysMatch': wanted})['sessionId']}"
            try:
                yield Browser(session)
            finally:
                # This ends the browser, which would outlive its driver.
                send("DELETE", session, {})
        finally:
            driver.kill()
            driver.wait()


def port_of(driver: subprocess.Popen[bytes], log: Path) -> str:
    deadline = time.monotonic() + LIMIT
    while not (started := re.search(r"successfully on port (\d+)\.", log.read_text())):
        if driver.poll() is not None or time.monotonic() > deadline:
            raise RuntimeError(f"chromedriver didn't start:\n{log.read_text()}")
        time.sleep(0.05)
    return started[1]


def post(address: str, **body: object) -> Any:
    return send("POST", address, body)


def send(method: str, address: str, body: object) -> Any:
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(address, json.dumps(body).encode(), headers, method=method)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=LIMIT) as reply:
            return json.load(reply)["value"]
    except urllib.error.HTTPError as error:
        raise RuntimeError(f"Chromium refused {body}: {json.load(error)['value']['message']}") from None


def main(page: str, picture: str, width: str, height: str = "900") -> None:
    with start() as browser:
        browser.resize(int(width), int(height))
        browser.open(Path(page).resolve(strict=True).as_uri())
        browser.evaluate("document.fonts.ready.then(() => true)")
        Path(picture).write_bytes(browser.screenshot())


if __name__ == "__main__":
    if len(sys.argv) not in (4, 5):
        sys.exit(__doc__)
    main(*sys.argv[1:])
