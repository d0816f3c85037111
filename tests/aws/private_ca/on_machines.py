"""Uses an authority through the APIs of one or more machines. `tests/sdk/machines.rs` runs this.

Usage: on_machines.py FILE ENDPOINT...

The first run creates the authority. FILE tells later runs about it and about its revoked certificates.
"""

import itertools
import json
import sys
from pathlib import Path

from common import REVOCATION, Authority, Issued, client
from plain_http import GOOD, REVOKED, crl, numbers, serials, status

KEYS = {"account": "tester", "secret": "a secret"}
file, endpoints = Path(sys.argv[1]), sys.argv[2:]
clients = itertools.cycle([client(endpoint, **KEYS) for endpoint in endpoints])


def on_the_next_machine():
    return made.through(next(clients))


def fetch_certificate(arn):
    return Issued(arn, on_the_next_machine().call("get_certificate", CertificateArn=arn))


def check_all_machines(leaf, expected):
    for endpoint in endpoints:
        assert serials(crl(f"{endpoint}/crl/{made.id}.crl", made)) == numbers(*revoked), endpoint
        assert status(leaf, made, f"{endpoint}/ocsp/{made.id}") == expected, endpoint


if file.exists():
    known = json.loads(file.read_text())
    made = Authority.existing(next(clients), known["authority"])
    revoked = [fetch_certificate(arn) for arn in known["revoked"]]
else:
    made, revoked = Authority(next(clients), RevocationConfiguration=REVOCATION), []
    own = on_the_next_machine().issue(on_the_next_machine().csr(), "RootCACertificate", 10)
    made = on_the_next_machine().install(own.pem)

for _ in endpoints:
    token = str(len(revoked))
    [arn] = {on_the_next_machine().order(IdempotencyToken=token)["CertificateArn"] for _ in endpoints}
    leaf = fetch_certificate(arn)
    leaf.certificate.verify_directly_issued_by(made.certificate)
    # Each machine now has answers in its memory that the revocation makes wrong.
    check_all_machines(leaf, GOOD)
    on_the_next_machine().revoke(leaf)
    revoked.append(leaf)
    check_all_machines(leaf, REVOKED)

key = made.through(client(endpoints[0], **KEYS)).report()["S3Key"]
entries = json.load(client(endpoints[-1], service="s3", **KEYS).get_object(Bucket="reports", Key=key)["Body"])
arns = [leaf.arn for leaf in revoked]
assert sorted(entry["certificateArn"] for entry in entries if "revokedAt" in entry) == sorted(arns), entries
assert len(entries) == len(revoked) + 1, entries
file.write_text(json.dumps({"authority": made.arn, "revoked": arns}))
