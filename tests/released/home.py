"""What `make.py` and `contents.py` share: commands, conversations, approvers, and the AWS API of a home's daemon."""

import base64
import json
import os
import re
import subprocess
import time

import boto3
from botocore.config import Config
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa, utils

BIN = os.environ["STRONGROOM_BIN_DIR"]
REGIONS = ["us-east-1", "eu-west-1"]


def password(name):
    """Every user's password follows from the name: these homes hold nothing but test data."""
    return f"{name}-secret"


def pin(name):
    return f"{name}:{password(name)}"


def environment(home, user=None):
    """The environment of a command; `user` is a name, and `admin` or another officer's has `!` in front."""
    variables = {name: value for name, value in os.environ.items() if not name.startswith(("STRONGROOM_", "CLOUDHSM_"))}
    variables["STRONGROOM_HOME"] = home
    if user:
        variables["STRONGROOM_ROLE"] = "admin" if user.startswith("!") else "crypto-user"
        variables["STRONGROOM_PIN"] = pin(user.lstrip("!"))
    return variables


def text(home, *words, user=None, check=True):
    """What a `strongroom` command prints."""
    command = [f"{BIN}/strongroom", *words]
    done = subprocess.run(command, env=environment(home, user), capture_output=True, text=True, stdin=subprocess.DEVNULL)
    assert not check or done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout


def run(home, *words, user=None, check=True):
    """The data that a `strongroom` command answers."""
    return json.loads(text(home, *words, user=user, check=check))["data"]


def ask(home, *words, user=None):
    """As `run`; of a refusal the return code, since sentences may change."""
    answer = json.loads(text(home, *words, user=user, check=False))
    if answer["error_code"] == 0:
        return answer["data"]
    return "refused " + " ".join(re.findall("CKR_[A-Z_]+", answer["data"]))


class Conversation:
    """`strongroom interactive` at a cluster. It ends when the process does."""

    def __init__(self, home, cluster, folder):
        self.folder = folder
        self.process = subprocess.Popen(
            [f"{BIN}/strongroom", "interactive", "--cluster", cluster],
            env=environment(home), cwd=folder, text=True, bufsize=1, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
        )

    def say(self, line):
        print(line, file=self.process.stdin, flush=True)

    def hear(self, line):
        answer = json.loads(self.process.stdout.readline())
        assert answer["error_code"] == 0, f"{line}: {answer}"
        return answer["data"]

    def must(self, line):
        self.say(line)
        return self.hear(line)

    def login(self, name, role="crypto-user"):
        self.must(f"login --username {name} --role {role} --password {password(name)}")

    def end(self):
        self.process.stdin.close()
        self.process.wait()


class Approver:
    """A user's RSA key outside of the cluster."""

    def __init__(self, folder, name):
        self.folder, self.name = folder, name
        self.key = rsa.generate_private_key(65537, 2048)
        self.public = f"{folder}/{name}.pem"
        encoding, form = serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        with open(self.public, "wb") as file:
            file.write(self.key.public_key().public_bytes(encoding, form))

    def sign_all(self, path):
        with open(path, encoding="utf-8") as file:
            content = json.load(file)
        for token in content["tokens"]:
            digest = base64.b64decode(token["unsigned"])
            signature = self.key.sign(digest, padding.PKCS1v15(), utils.Prehashed(hashes.SHA256()))
            token["signed"] = base64.b64encode(signature).decode()
        with open(path, "w", encoding="utf-8") as file:
            json.dump(content, file)

    def register(self, talk):
        """Registers the key for the user who is logged in."""
        path = f"{self.folder}/{self.name}-register.json"
        talk.must(f"quorum token-sign generate --service registration --token {path}")
        self.sign_all(path)
        talk.must(f"user change-quorum token-sign register --public-key {self.public} --signed-token {path}")

    def become_second_factor(self, talk):
        """Makes the key the second factor of the crypto user who is logged in."""
        path = f"{self.folder}/{self.name}-mfa.json"
        command = f"user change-mfa token-sign --username {self.name} --role crypto-user --token {path}"
        talk.say(command)
        until(f"{path} is written", lambda: is_json(path))
        self.sign_all(path)
        talk.say("")
        talk.say(self.public)
        talk.hear(command)


def is_json(path):
    try:
        with open(path, encoding="utf-8") as file:
            return bool(json.load(file))
    except (OSError, ValueError):
        return False


def until(what, check, seconds=60):
    end = time.monotonic() + seconds
    while not (found := check()):
        assert time.monotonic() < end, f"{what}: not within {seconds} seconds"
        time.sleep(0.05)
    return found


def aws(home, region=REGIONS[0], account="111111111111", service="cloudhsmv2"):
    """A client of the daemon's AWS API."""
    return boto3.client(
        service, endpoint_url=run(home, "status")["aws_endpoint"], region_name=region,
        aws_access_key_id=account, aws_secret_access_key="unused", config=Config(retries={"total_max_attempts": 1}),
    )
