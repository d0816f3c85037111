"""What the tests of HTTPS share: a daemon that serves it, and strict clients.

To run the tests of a file: STRONGROOM_BIN_DIR=target/debug target/python/bin/python3 tests/aws/https/upkeep.py
"""

import os
import socket
import ssl
import subprocess
import sys
from pathlib import Path

import boto3
from botocore.config import Config
from cryptography import x509

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from daemon import BIN, LIMIT, AwsDaemon, end, free_port, main, wait_until

__all__ = ["BIN", "LIMIT", "AwsDaemon", "end", "free_port", "main", "wait_until"]

SETTINGS = {
    "AWS_ACCESS_KEY_ID": "AKIDEXAMPLE",
    "AWS_SECRET_ACCESS_KEY": "example",
    "AWS_DEFAULT_REGION": "us-east-1",
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": "none",
    "AWS_SHARED_CREDENTIALS_FILE": "none",
    "no_proxy": "*",
}
CREDENTIALS = '[[aws.credentials]]\naccess_key = "AKIDEXAMPLE"\nsecret_key = "example"\n'
# The settings of whoever runs the tests mustn't lead a client elsewhere.
for variable in [variable for variable in os.environ if variable.startswith("AWS_")]:
    del os.environ[variable]
os.environ.update(SETTINGS)


class Service(AwsDaemon):
    """A daemon that serves HTTPS at `url`, with the CA file `ca`, and checks signatures."""

    def __init__(self, settings=""):
        super().__init__(f"https = true\n{settings}\n{CREDENTIALS}")
        self.url = f"https://127.0.0.1:{self.port}"
        self.ca = self.home / "authorities/aws-apis.crt"
        self.chain = self.home / "authorities/aws-apis-chain.crt"

    def start(self):
        super().start()
        wait_until((self.home / "control.sock").exists, (self.root / "daemon.log").read_text)

    def restart(self):
        self.stop()
        self.start()

    def client(self, name, url=None):
        config = Config(retries={"total_max_attempts": 1})
        return boto3.client(name, endpoint_url=url or self.url, verify=str(self.ca), config=config)

    def connect(self, address="127.0.0.1"):
        return socket.create_connection((address, self.port), LIMIT)

    def certificate(self, name="localhost", context=None, address="127.0.0.1"):
        """Does a handshake, and returns the server's certificate."""
        context = context or strict(self.ca)
        with self.connect(address) as plain, context.wrap_socket(plain, server_hostname=name) as connection:
            return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True))


def strict(ca):
    """Returns settings that trust only one file, with the checks of `openssl verify -x509_strict`."""
    context = ssl.create_default_context(cafile=ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    context.hostname_checks_common_name = False
    return context


def run_with_https(*arguments, **variables):
    """Returns what `strongroom run --aws-https` prints."""
    line = [BIN / "strongroom", "run", "--aws-https", *arguments]
    env = {"PATH": os.environ["PATH"]} | variables
    ended = subprocess.run(line, env=env, input="", capture_output=True, text=True, timeout=3 * LIMIT, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout
