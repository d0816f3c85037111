"""Data directories with something in every API, and a description of all that they contain."""

import base64
import contextlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest
import urllib.error
import urllib.request
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from daemon import BIN, FULL, LIMIT, PIN, WERROR, end, free_port, main, wait_until

__all__ = ["FULL", "LIMIT", "PIN", "WERROR", "end", "free_port", "main", "wait_until"]

ROOT = Path(__file__).resolve().parents[2]
TARGETS = {"kms": "TrentService", "acm-pca": "ACMPrivateCA", "cloudhsm": "BaldrApiService"}
NO_SCHEDULE = "[backups]\nevery_hours = 0\n"
SUBNETS = ["subnet-0123456789abcdef0", "subnet-0123456789abcdef1"]
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class ApiError(Exception):
    pass


class Case(unittest.TestCase):
    """A test with a folder. The daemons of its homes end with it."""

    maxDiff = None

    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(prefix="sv", dir="/tmp"))
        self.addCleanup(shutil.rmtree, self.folder)

    def home(self, name="home", config=""):
        """Returns a data directory with more configuration, or with `None` one that doesn't exist yet."""
        home = Home(self.folder, name)
        self.addCleanup(home.down)
        if config is not None:
            home.configure(config)
        return home


class Home:
    def __init__(self, folder, name):
        self.folder, self.path = folder, folder / name
        self.address = f"127.0.0.1:{free_port()}"
        self.env = {"PATH": f"{BIN}:{os.environ['PATH']}", "HOME": str(folder), "STRONGROOM_HOME": str(self.path)}
        # What `describe` tries: ciphertexts of KMS, and certificates with their authorities.
        self.ciphertexts, self.certificates = [], []

    def configure(self, more):
        self.path.mkdir(0o711, exist_ok=True)
        (self.path / "config.toml").touch(0o600)
        (self.path / "config.toml").write_text(f"insecure_fast_password_hashes = true\n{more}")

    def execute(self, words, stdin="", **variables):
        options = {"cwd": self.folder, "env": self.env | variables, "input": stdin, "timeout": LIMIT}
        return subprocess.run(words, capture_output=True, text=True, check=False, **options)

    def shell(self, script):
        ended = self.execute(["bash", "-euo", "pipefail", "-c", script])
        assert ended.returncode == 0, f"{script}\n{ended.stdout}{ended.stderr}"
        return ended.stdout

    def attempt(self, line, **more):
        """Returns whether a command succeeds, and its data or message."""
        ended = self.execute(["strongroom", *shlex.split(line)], **more)
        assert ended.stdout, f"{line}: {ended.stderr}"
        return ended.returncode == 0, json.loads(ended.stdout)["data"]

    def run(self, line, **more):
        succeeded, data = self.attempt(line, **more)
        assert succeeded, f"{line}: {data}"
        return data

    def refusal(self, line, **more):
        succeeded, data = self.attempt(line, **more)
        assert not succeeded, f"{line}: {data}"
        return data

    def up(self, options="", **variables):
        return self.run(f"up --aws {self.address} {options}", **variables)

    def down(self):
        self.execute(["strongroom", "down"])

    def lose(self):
        self.down()
        shutil.rmtree(self.path)

    def reset_to(self, copy):
        """Replaces the data directory by a copy of a stopped one."""
        self.lose()
        self.shell(f"cp -a {copy} {self.path}")

    def troubles(self):
        """Returns what `status` says is wrong, in one line."""
        text = self.execute(["strongroom", "status", "--human"], COLUMNS="2000").stdout
        return "" if text.startswith("No problems") else " ".join(text.split())

    def causes(self):
        """Returns the cause of each trouble, by its text. It leaves out reports of calls that have failed."""
        troubles = self.run("status")["troubles"]
        return {one["text"]: one["cause"] for one in troubles if not re.match(r"\d+ calls? of ", one["text"])}

    def damage(self, *stores, harm="data"):
        """Overwrites the data of stores, or removes their commit `marker` or `all` files, and starts the daemon again."""
        self.down()
        for store in stores:
            if harm == "data":
                data = self.path / store / "db"
                data.write_bytes(b"?" * data.stat().st_size)
                continue
            (self.path / f"{store}.witness").unlink()
            if harm == "all":
                shutil.rmtree(self.path / store)
        # This fails if the first cluster can't be served, but the daemon runs.
        self.attempt(f"up --aws {self.address}")

    def back_up_what_works(self):
        """Makes a backup of a damaged installation, and returns its description and the exit code."""
        ended = self.execute(["strongroom", "backup", "create"])
        return json.loads(ended.stdout)["data"], ended.returncode

    def restore(self, line):
        """Runs a restore after its dry run, which must say the same. Only the restore compares the parts."""
        planned, done = self.run(f"{line} --dry-run"), self.run(line)
        found_later = tuple(self.causes())
        said = done | {"warnings": [one for one in done["warnings"] if not one.startswith(found_later)]}
        planned["warnings"] = [one for one in planned["warnings"] if not one.startswith(found_later)]
        for member in planned.keys() - {"message", "dry_run"}:
            assert planned[member] == said[member], f"{line}: {planned[member]} != {said[member]}"
        return done

    def kill_at(self, step):
        """Returns the variables of a daemon that dies at a step of its commands, once the file `armed` exists."""
        library, armed = self.folder / "kill.so", self.folder / "armed"
        if not library.exists():
            source = Path(__file__).with_name("kill_at_step.c")
            self.shell(f"cc -Wall {' '.join(WERROR)} -shared -fPIC -o {library} {source}")
        armed.unlink(missing_ok=True)
        preloaded = f"{library} {self.env.get('LD_PRELOAD', '')}"
        return {"LD_PRELOAD": preloaded, "KILL_AT": str(step), "KILL_ARMED": str(armed)}

    def backups(self):
        return self.run("backup list")["backups"]

    def store_elsewhere(self, folder="safe", backup=None):
        """Stores a backup and the root keys, and returns the options that name them."""
        self.shell(f"mkdir {folder} && cp {self.path}/root.key {self.path}/maker.key {folder}")
        self.run(f"backup copy --id {backup or self.run('backup create')['id']} --to {folder}/image")
        return f"--file {folder}/image --keys {folder}"

    def as_user(self, line, pin=PIN, role="crypto-user"):
        return self.run(line, STRONGROOM_PIN=pin, STRONGROOM_ROLE=role)

    def create_key(self, label, cluster="default"):
        line = f"key generate-symmetric aes --label {label} --key-length-bytes 32 --cluster {cluster}"
        return self.as_user(line)["key"]["key-reference"]

    def keys(self, cluster="default"):
        return self.as_user(f"key list --verbose --max-items 1000 --cluster {cluster}")["matched_keys"]

    def labels(self, cluster="default"):
        return {key["attributes"]["label"] for key in self.keys(cluster)}

    def api(self, service, operation, **members):
        credential = f"111111111111/20260101/us-east-1/{service}/aws4_request"
        headers = {
            "X-Amz-Target": f"{TARGETS[service]}.{operation}",
            "Content-Type": "application/x-amz-json-1.1",
            "Authorization": f"AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders=host, Signature=0",
        }
        request = urllib.request.Request(f"http://{self.address}", json.dumps(members).encode(), headers)
        try:
            with OPENER.open(request, timeout=LIMIT) as answer:
                return json.loads(answer.read() or "{}")
        except urllib.error.HTTPError as error:
            with error:
                raise ApiError(f"{operation}: {error.read().decode()}") from None

    def create_kms_key(self, **members):
        key = self.api("kms", "CreateKey", **members)["KeyMetadata"]["KeyId"]
        self.ciphertexts.append(self.api("kms", "Encrypt", KeyId=key, Plaintext=encode("letter"))["CiphertextBlob"])
        return key

    def check_ciphertexts(self):
        for ciphertext in self.ciphertexts:
            assert self.api("kms", "Decrypt", CiphertextBlob=ciphertext)["Plaintext"] == encode("letter")

    def fill(self, options=""):
        """Starts the daemon, and creates two clusters and something in each API."""
        self.up(f"--crypto-user {PIN} --nodes 3 --listen {options}")
        self.run("node remove 1")
        self.run(f"up --cluster another --profile strict --nodes 1 --crypto-user {PIN}")
        for cluster in ("default", "another"):
            self.create_key("early", cluster)
        key = self.create_kms_key(Tags=[{"TagKey": "team", "TagValue": "payments"}])
        self.api("kms", "CreateAlias", AliasName="alias/orders", TargetKeyId=key)
        grantee = "arn:aws:iam::111111111111:role/shop"
        self.api("kms", "CreateGrant", KeyId=key, GranteePrincipal=grantee, Operations=["Decrypt"])
        self.api("kms", "EnableKeyRotation", KeyId=key)
        self.create_authority()
        self.create_cloudhsm_cluster()

    def create_authority(self):
        """Creates a root, and a certificate that it has revoked."""
        signing = {"SigningAlgorithm": "SHA256WITHECDSA"}
        configuration = {"KeyAlgorithm": "EC_prime256v1", "Subject": {"CommonName": "Root"}} | signing
        root = self.api(
            "acm-pca",
            "CreateCertificateAuthority",
            CertificateAuthorityType="ROOT",
            CertificateAuthorityConfiguration=configuration,
            RevocationConfiguration={"CrlConfiguration": {"Enabled": True, "S3BucketName": "crls"}},
            Tags=[{"Key": "team", "Value": "web"}],
        )

        def issue(csr, years, template):
            order = {"Csr": encode(csr), "Validity": {"Type": "YEARS", "Value": years}} | root | signing
            order["TemplateArn"] = f"arn:aws:acm-pca:::template/{template}/V1"
            return root | self.api("acm-pca", "IssueCertificate", **order)

        own = issue(self.api("acm-pca", "GetCertificateAuthorityCsr", **root)["Csr"], 10, "RootCACertificate")
        pem = self.api("acm-pca", "GetCertificate", **own)["Certificate"]
        self.api("acm-pca", "ImportCertificateAuthorityCertificate", **root, Certificate=encode(pem))
        csr = self.shell("openssl req -newkey ec -pkeyopt group:P-256 -nodes -keyout leaf.key -subj /CN=leaf")
        leaf = issue(csr, 1, "EndEntityCertificate")
        serial = leaf["CertificateArn"].rpartition("/")[2]
        self.api("acm-pca", "RevokeCertificate", **root, CertificateSerial=serial, RevocationReason="KEY_COMPROMISE")
        self.certificates.append(leaf)

    def create_cloudhsm_cluster(self):
        members = {"HsmType": "hsm2m.medium", "Mode": "FIPS", "SubnetIds": SUBNETS}
        made = self.api("cloudhsm", "CreateCluster", **members, TagList=[{"Key": "team", "Value": "web"}])
        return made["Cluster"]["ClusterId"]

    def describe(self, part):
        """Returns all lists and descriptions of an API or a cluster. Its ciphertexts and revocations must hold."""
        of_api = {"kms": self.describe_kms, "private-ca": self.describe_private_ca, "cloudhsm": self.describe_cloudhsm}
        return of_api[part]() if part in of_api else self.keys(part)

    def describe_all(self):
        return {part: self.describe(part) for part in ("default", "another", "kms", "private-ca", "cloudhsm")}

    def describe_kms(self):
        self.check_ciphertexts()
        found = {name: self.api("kms", name) for name in ("ListKeys", "ListAliases", "DescribeCustomKeyStores")}
        of_key = ["DescribeKey", "GetKeyPolicy", "GetKeyRotationStatus", "ListGrants", "ListKeyRotations"]
        for key in found["ListKeys"]["Keys"]:
            found[key["KeyId"]] = self.ask_each("kms", [*of_key, "ListResourceTags"], KeyId=key["KeyId"])
        return found

    def describe_private_ca(self):
        found = [self.api("acm-pca", "ListCertificateAuthorities")]
        of_root = ["DescribeCertificateAuthority", "GetCertificateAuthorityCertificate", "ListPermissions", "ListTags"]
        for leaf in self.certificates:
            root = leaf["CertificateAuthorityArn"]
            found += self.ask_each("acm-pca", of_root, CertificateAuthorityArn=root)
            found.append(self.api("acm-pca", "GetCertificate", **leaf))
            with OPENER.open(f"http://{self.address}/crl/{root.rpartition('/')[2]}.crl", timeout=LIMIT) as crl:
                assert bytes.fromhex(leaf["CertificateArn"].rpartition("/")[2]).lstrip(b"\0") in crl.read()
        return found

    def describe_cloudhsm(self):
        clusters = self.api("cloudhsm", "DescribeClusters")["Clusters"]
        return [(one, self.api("cloudhsm", "ListTags", ResourceId=one["ClusterId"])) for one in clusters]

    def ask_each(self, service, operations, **members):
        """Returns the answers of the operations that the resource supports."""
        answers = []
        for operation in operations:
            try:
                answers.append(self.api(service, operation, **members))
            except ApiError as error:
                if "UnsupportedOperationException" not in str(error):
                    raise
        return answers

    def serves(self, part):
        with contextlib.suppress(AssertionError, ApiError, OSError):
            self.describe(part)
            return True
        return False


def encode(text):
    return base64.b64encode(text.encode()).decode()


def section(page, heading):
    return re.search(rf"^## {heading}\n(.*?)(?=^## |\Z)", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)[1]


def files_of(folder):
    """Returns the content of all files in a folder, by their relative paths."""
    files = {}
    for path in sorted(folder.rglob("*")):
        # A running daemon replaces a file by renaming a draft.
        with contextlib.suppress(FileNotFoundError):
            if path.is_file():
                files[str(path.relative_to(folder))] = path.read_bytes()
    return files


def advised(text):
    """Returns the commands that a text advises, without the program's name."""
    return re.findall("`strongroom (.*?)`", text)


def cut(path):
    os.truncate(path, len(path.read_bytes().rstrip(b"\0")) // 2)


def flip(path):
    """Changes a bit in the middle of what a file holds."""
    content = bytearray(path.read_bytes())
    content[len(content.rstrip(b"\0")) // 2] ^= 1
    path.write_bytes(content)
