"""What the benchmarks of the AWS APIs share: Strongroom's daemon and moto's server on free ports, and their clients."""

import contextlib
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import boto3
from botocore.config import Config

LIMIT = 60


@contextlib.contextmanager
def servers(strongroom: str) -> Iterator[tuple[int, int]]:
    """Runs both servers for the time of a block. Yields the ports of Strongroom and of moto."""
    own, moto = free_port(), free_port()
    with (
        tempfile.TemporaryDirectory() as folder,
        server(own, [strongroom, "serve", "--home", f"{folder}/h", "--aws", f"127.0.0.1:{own}"]),
        server(moto, [sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(moto)]),
    ):
        yield own, moto


def client(service: str, port: int) -> Any:
    """Returns a client that doesn't repeat calls, so that a failure ends the measurement."""
    return boto3.client(
        service,
        endpoint_url=f"http://127.0.0.1:{port}",
        region_name="us-east-1",
        aws_access_key_id="123456789012",
        aws_secret_access_key="unused",
        config=Config(retries={"total_max_attempts": 1}),
    )


@contextlib.contextmanager
def server(port: int, line: list[str]) -> Iterator[None]:
    with subprocess.Popen(line, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            deadline = time.monotonic() + LIMIT
            while not listens(port):
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"This server didn't start. Run it to see why: {' '.join(line)}")
                time.sleep(0.1)
            yield
        finally:
            process.terminate()


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])
