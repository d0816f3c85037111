"""Prints as JSON what is in a home whose daemon runs: `contents.py HOME [EARLIER]`, with the programs in STRONGROOM_BIN_DIR.

EARLIER is what this printed for the same home before: of the audit logs, no more is described than there was then.
"""

import hashlib
import json
import sys
import time

import token_objects
from home import REGIONS, ask, aws, run, text
from PyKCS11 import PyKCS11Error

USERS = {"default": ["app", "ann", "ben"], "strict": ["app"], "cloud": ["app"], "clone": ["app"]}


def main(home, earlier):
    clusters = {one["name"]: one for one in run(home, "status")["clusters"] if not one["name"].startswith("aws-")}
    # First, since all that follows logs in.
    logs = {name: audit_logs(home, name, earlier.get("audit", {}).get(name, {})) for name in clusters}
    module = token_objects.Module(home)
    contents = {
        "time": earlier.get("time", int(time.time())),
        "audit": logs,
        "clusters": {name: describe(home, module, status) for name, status in clusters.items()},
        "backups": backups(home),
        "aws": {region: aws_resources(home, region) for region in REGIONS},
        "services": services(home),
    }
    json.dump(shorten(contents), sys.stdout, indent=1, sort_keys=True)


def shorten(value):
    """The same with digests of long texts, such as certificates."""
    if isinstance(value, dict):
        return {key: shorten(member) for key, member in value.items()}
    if isinstance(value, list):
        return [shorten(member) for member in value]
    return f"SHA-256 {digest(value)}" if isinstance(value, str) and len(value) > 200 else value


def digest(content):
    return hashlib.sha256(content.encode()).hexdigest()


def describe(home, module, status):
    name = status["name"]
    users = USERS.get(name, ["app"] if name.startswith("cluster-") else [])

    def command(words, user="!admin"):
        return ask(home, *words.split(), "--cluster", name, user=user)

    return {
        "status": {key: value for key, value in status.items() if key not in ("nodes", "revision")},
        "nodes": [{key: node.get(key) for key in ("node", "address", "lags")} for node in status["nodes"]],
        "users": command("user list"),
        "quorum": [command("quorum token-sign list-quorum-values"), command("quorum token-sign list-timeouts")],
        "certificates": command("cluster certificates"),
        "client certificates": [command("cluster mtls list-trust-anchors"), command("cluster mtls get-enforcement")],
        "keys": {user: key_info(command("key list --verbose --max-items 100", user)) for user in users},
        "objects": objects(module, status["serial"], users, (status.get("variant") or {}).get("quirks", [])),
    }


def key_info(answer):
    """Owners, sharing and quorum values of each key; attributes are told by `objects`."""
    return answer if isinstance(answer, str) else {key["key-reference"]: key["key-info"] for key in answer["matched_keys"]}


def objects(module, serial, users, quirks):
    """The token objects by their handles: attributes, and what each user who sees one makes with it.

    Where handles differ in each process, class and label stand for them.
    """
    found = {}
    for user in users:
        try:
            session = module.session(serial, user)
        except PyKCS11Error as error:
            found[user] = str(error)
            continue
        for one in session.findObjects([(token_objects.CKA_TOKEN, True)]):
            handle = str(one.value())
            if "per-process-handles" in quirks:
                handle = "{CLASS} {LABEL}".format(**token_objects.read(session, one))
            if handle not in found:
                found[handle] = {"attributes": token_objects.read(session, one), "use": {}}
            if made := token_objects.use(session, one):
                found[handle]["use"][user] = made
        # A logout alone would change the handles of private objects.
        module.restart()
    return found


def audit_logs(home, cluster, earlier):
    """The number of records in each node's audit log, and a digest of them."""
    logs = {}
    for line in text(home, "audit", "show", "--format", "json", "--cluster", cluster).splitlines():
        logs.setdefault(json.loads(line)["hsm"], []).append(line)
    described = {"clean": ask(home, "audit", "verify", "--cluster", cluster)["clean"]}
    for node, lines in logs.items():
        count = earlier.get(node, {}).get("records", len(lines))
        described[node] = {"records": count, "sha256": digest("\n".join(lines[:count]))}
    return described


def backups(home):
    """Every backup, and what reading it whole gives."""
    described = []
    for one in run(home, "backup", "list")["backups"]:
        verified = run(home, "backup", "verify", "--id", one["id"])
        described.append({**one, "verified": {key: value for key, value in verified.items() if key != "message"}})
    return described


def aws_resources(home, region):
    api = aws(home, region)
    clusters, found = api.describe_clusters()["Clusters"], api.describe_backups(SortAscending=True)["Backups"]
    arn = f"arn:aws:cloudhsm:{region}:111111111111:backup/"
    described = {
        "clusters": clusters,
        "deleted": api.describe_clusters(Filters={"states": ["DELETED"]})["Clusters"],
        "backups": found,
        "tags": {one: api.list_tags(ResourceId=one)["TagList"]
                 for one in [*(one["ClusterId"] for one in clusters), *(one["BackupId"] for one in found)]},
        "policies": {one["BackupId"]: policy_of(api, arn + one["BackupId"]) for one in found},
    }
    return json.loads(json.dumps(described, default=str))


def policy_of(api, arn):
    """The policy of a backup. The lists have None where the API answers with an empty one."""
    policy = api.get_resource_policy(ResourceArn=arn)["Policy"]
    return None if policy == "{}" else policy


def services(home):
    """The keys of KMS with a MAC of each, its aliases, and the authorities of Private CA."""
    kms = aws(home, service="kms")
    keys = [key["KeyId"] for key in kms.list_keys()["Keys"]]
    described = {
        "macs": {key: kms.generate_mac(KeyId=key, Message=b"letter", MacAlgorithm="HMAC_SHA_256")["Mac"].hex() for key in keys},
        "aliases": [alias for alias in kms.list_aliases()["Aliases"] if "TargetKeyId" in alias],
        "authorities": aws(home, service="acm-pca").list_certificate_authorities()["CertificateAuthorities"],
    }
    return json.loads(json.dumps(described, default=str))


if __name__ == "__main__":
    EARLIER = {}
    if len(sys.argv) > 2:
        with open(sys.argv[2], encoding="utf-8") as file:
            EARLIER = json.load(file)
    main(sys.argv[1], EARLIER)
