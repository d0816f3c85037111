"""Makes a small home that has everything a home can hold: `make.py FOLDER`, with the programs in STRONGROOM_BIN_DIR.

The folder gets `home.tar.gz` and `contents.json`. The daemon is killed in the end, as by a crash, while a quorum token waits
for its use.
"""

import os
import shutil
import ssl
import subprocess
import sys
import tarfile
import tempfile

import PyKCS11
import token_objects
from home import BIN, REGIONS, Approver, Conversation, aws, password, pin, run, text, until

HOME = "/tmp/strongroom-released"
CONFIG = """\
[backups]
every_hours = 0
retention_days = 379
"""
QUIRKS = [
    "no-read-only-sessions=off", "kdf-required=off", "sdk3-wraps=off", "certificate-storage=on", "unique-ids=on",
]
SUBNETS = ["subnet-0123456789abcdef0", "subnet-0123456789abcdef1"]
POLICY = """{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": "222222222222"},
"Action": ["cloudhsm:DescribeBackups", "cloudhsm:CreateCluster"], "Resource": "*"}]}"""


def main(folder):
    shutil.rmtree(HOME, ignore_errors=True)
    make(HOME)
    os.makedirs(folder, exist_ok=True)
    with tarfile.open(f"{folder}/home.tar.gz", "w:gz", compresslevel=9) as archive:
        archive.add(HOME, "home", filter=lambda one: None if one.name.endswith(("daemon.log", ".sock")) else one)
    daemon = subprocess.Popen([f"{BIN}/strongroom", "serve", "--home", HOME, "--aws", "127.0.0.1:0"], stderr=subprocess.DEVNULL)
    until("the daemon serves", lambda: "pid" in text(HOME, "status", check=False))
    listed = subprocess.run([sys.executable, f"{os.path.dirname(__file__)}/contents.py", HOME], check=True, capture_output=True)
    with open(f"{folder}/contents.json", "wb") as file:
        file.write(listed.stdout)
    daemon.terminate()
    daemon.wait()
    shutil.rmtree(HOME)


def make(home):
    os.makedirs(home, mode=0o711)
    with open(f"{home}/config.toml", "w", encoding="utf-8") as file:
        file.write(CONFIG)
    with tempfile.TemporaryDirectory() as folder:
        users = ["--officer-password", password("admin"), "--crypto-user", pin("app")]
        up(home, "default", *users, "--crypto-user", pin("ann"), "--listen", "--aws", "127.0.0.1:0")
        up(home, "strict", *users, "--profile", "strict", "--nodes", "1")
        switches = [word for quirk in QUIRKS for word in ("--quirk", quirk)]
        up(home, "cloud", *users, "--profile", "cloudhsm", "--mode", "NON_FIPS", "--nodes", "3", *switches)
        up(home, "older", "--profile", "cloudhsm", "--hsm-type", "hsm1.medium", "--own-ca", "--nodes", "1")
        up(home, "empty", "--uninitialized", "--nodes", "1")
        fill_strict(home)
        fill_cloud(home)
        make_by_api(home, folder)
        fill_default(home, folder)
        make_backups(home)
        fill_services(home)
        run(home, "cluster", "rotate-masking-key", "--cluster", "clone")
        run(home, "root-keys", "rotate")
        waiting = Conversation(home, "default", folder)
        waiting.login("admin", "admin")
        waiting.must(f"quorum token-sign generate --service user --token {folder}/pending.json")
        with open(f"{home}/lock", encoding="ascii") as file:
            subprocess.run(["kill", "-9", file.read().strip()], check=True)
        waiting.process.kill()


def up(home, cluster, *options):
    run(home, "up", "--cluster", cluster, *options)


def fill_default(home, folder):
    """Objects of every kind, sharing, quorums, a second factor, and users with wrong passwords."""
    serial = next(one["serial"] for one in run(home, "status")["clusters"] if one["name"] == "default")
    session = token_objects.Module(home).session(serial, "app")
    session.logout()
    # An object that nobody owns.
    session.createObject([(PyKCS11.CKA_CLASS, PyKCS11.CKO_DATA), (PyKCS11.CKA_TOKEN, True), (PyKCS11.CKA_PRIVATE, False),
                          (PyKCS11.CKA_LABEL, "anybody's")])
    session.login(pin("app"))
    with open(f"{home}/authorities/customerCA.crt", encoding="ascii") as file:
        token_objects.make_each_kind(session, ssl.PEM_cert_to_DER_cert(file.read()))
    session.logout()

    for name in ("ben", "locked", "careless"):
        create_user(home, "default", name)
    create_user(home, "default", "second", "admin")
    officers = [Conversation(home, "default", folder) for _ in range(2)]
    for talk, name in zip(officers, ("admin", "second")):
        talk.login(name, "admin")
        Approver(folder, name).register(talk)
    talk = Conversation(home, "default", folder)
    talk.login("ben")
    Approver(folder, "ben").become_second_factor(talk)
    talk.end()

    words = "key generate-asymmetric-pair ec --public-label guarded --private-label guarded --curve secp384r1 " \
        "--public-attributes verify=true --private-attributes sign=true --share-crypto-users ann ben " \
        "--manage-private-key-quorum-value 2 --use-private-key-quorum-value 2"
    run(home, *words.split(), "--cluster", "default", user="app")
    share = "key share --filter attr.label=AES --username ann --role crypto-user"
    run(home, *share.split(), "--cluster", "default", user="app")
    for name, times in (("locked", 10), ("careless", 3)):
        fail_to_log_in(home, "default", name, times)
    officers[0].must("quorum token-sign set-timeout --generated 900 --approved 300")
    officers[0].must("quorum token-sign set-quorum-value --service user --value 2")
    for talk in officers:
        talk.end()


def fill_strict(home):
    make_key(home, "strict", "letters")
    data = "key generate-symmetric aes --label payments --key-length-bytes 32 --attributes encrypt=true decrypt=true"
    run(home, *data.split(), "--cluster", "strict", user="app")


def fill_cloud(home):
    """A node that was removed, one that missed a change of a user, and wrong passwords that one node counted."""
    make_key(home, "cloud", "letters")
    create_user(home, "cloud", "late")
    run(home, "node", "remove", "0", "--cluster", "cloud")
    run(home, "fault", "node", "cut", "2", "--cluster", "cloud")
    words = f"user change-password --username late --role crypto-user --password {password('latest')}"
    run(home, *words.split(), "--cluster", "cloud", user="!admin")
    create_user(home, "cloud", "missed")
    run(home, "fault", "node", "heal", "2", "--cluster", "cloud")
    fail_to_log_in(home, "cloud", "app", 2)


def make_by_api(home, folder):
    """A cluster with HSMs, one that is deleted, one made from a backup, and backups with tags and policies."""
    hsm = aws(home)
    made = hsm.create_cluster(HsmType="hsm2m.medium", Mode="FIPS", SubnetIds=SUBNETS,
                              TagList=[{"Key": "team", "Value": "payments"}],
                              BackupRetentionPolicy={"Type": "DAYS", "Value": "379"})["Cluster"]["ClusterId"]
    hsm.create_hsm(ClusterId=made, AvailabilityZone="us-east-1a")
    csr = until("a request", lambda: describe(hsm, made)["Certificates"].get("ClusterCsr"))
    signed, anchor = sign(folder, csr)
    hsm.initialize_cluster(ClusterId=made, SignedCert=signed, TrustAnchor=anchor)
    until("the certificate is in place", lambda: describe(hsm, made)["State"] == "INITIALIZED")
    run(home, "cluster", "activate", "--password", password("admin"), "--cluster", made)
    until("the cluster is in use", lambda: describe(hsm, made)["State"] == "ACTIVE")
    create_user(home, made, "app")
    run(home, "cluster", "mtls", "register-trust-anchor", "--path", f"{folder}/ca.crt", "--cluster", made, user="!admin")
    run(home, "cluster", "mtls", "set-enforcement", "--level", "cluster", "--cluster", made, user="!admin")
    hsm.create_hsm(ClusterId=made, AvailabilityZone="us-east-1b")
    until("two HSMs", lambda: [one["State"] for one in describe(hsm, made)["Hsms"]] == ["ACTIVE"] * 2)
    make_key(home, made, "letters")

    backups = until("backups", lambda: len(found := hsm.describe_backups()["Backups"]) > 1 and found)
    ids = [one["BackupId"] for one in backups]
    hsm.tag_resource(ResourceId=ids[0], TagList=[{"Key": "kept", "Value": "for ever"}])
    hsm.modify_backup_attributes(BackupId=ids[0], NeverExpires=True)
    arn = f"arn:aws:cloudhsm:us-east-1:111111111111:backup/{ids[0]}"
    hsm.put_resource_policy(ResourceArn=arn, Policy=POLICY)
    hsm.copy_backup_to_region(BackupId=ids[0], DestinationRegion=REGIONS[1], TagList=[{"Key": "copy", "Value": ""}])
    hsm.create_cluster(HsmType="hsm2m.medium", SubnetIds=SUBNETS[:1], SourceBackupId=ids[0])
    gone = hsm.create_cluster(HsmType="hsm2m.medium", Mode="FIPS", SubnetIds=SUBNETS[:1])["Cluster"]["ClusterId"]
    hsm.delete_cluster(ClusterId=gone)
    hsm.delete_backup(BackupId=ids[1])


def fill_services(home):
    """A key of KMS with an alias, and an authority of Private CA."""
    kms = aws(home, service="kms")
    key = kms.create_key(KeySpec="HMAC_256", KeyUsage="GENERATE_VERIFY_MAC")["KeyMetadata"]["KeyId"]
    kms.create_alias(AliasName="alias/letters", TargetKeyId=key)
    configuration = {"KeyAlgorithm": "EC_prime256v1", "SigningAlgorithm": "SHA256WITHECDSA", "Subject": {"CommonName": "Root"}}
    aws(home, service="acm-pca").create_certificate_authority(
        CertificateAuthorityType="ROOT", CertificateAuthorityConfiguration=configuration)


def make_backups(home):
    """A backup of `strict` and a clone of it, and one that is being deleted."""
    kept, deleted = (run(home, "backup", "create", "--cluster", "strict")["id"] for _ in range(2))
    run(home, "backup", "delete", "--id", deleted)
    run(home, "backup", "keep", "--id", kept)
    run(home, "backup", "restore", "--id", kept, "--name", "clone", "--nodes", "1")


def create_user(home, cluster, name, role="crypto-user"):
    words = f"user create --username {name} --role {role} --password {password(name)} --cluster {cluster}"
    run(home, *words.split(), user="!admin")


def make_key(home, cluster, label):
    words = f"key generate-asymmetric-pair ec --public-label {label} --private-label {label} --curve secp256r1 " \
        f"--public-attributes verify=true --private-attributes sign=true --cluster {cluster}"
    run(home, *words.split(), user="app")


def fail_to_log_in(home, cluster, name, times):
    for _ in range(times):
        words = f"login --username {name} --role crypto-user --password wrong-secret --cluster {cluster}"
        run(home, *words.split(), check=False)


def describe(hsm, cluster):
    [found] = hsm.describe_clusters(Filters={"clusterIds": [cluster]})["Clusters"]
    return found


def sign(folder, csr):
    """The certificate of a cluster's request by an authority of its own, and that authority's certificate."""
    with open(f"{folder}/csr", "w", encoding="ascii") as file:
        file.write(csr)
    days = ["-days", "36500"]
    for words in (
        ["req", "-x509", "-newkey", "rsa:2048", "-nodes", *days, "-keyout", "ca.key", "-subj", "/CN=test", "-out", "ca.crt"],
        ["x509", "-req", *days, "-in", "csr", "-CA", "ca.crt", "-CAkey", "ca.key", "-CAcreateserial", "-out", "signed.crt"],
    ):
        subprocess.run(["openssl", *words], cwd=folder, check=True, capture_output=True)
    texts = []
    for name in ("signed.crt", "ca.crt"):
        with open(f"{folder}/{name}", encoding="ascii") as file:
            texts.append(file.read())
    return texts


if __name__ == "__main__":
    main(sys.argv[1])
