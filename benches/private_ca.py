"""Measures Private CA beside moto, with the same client. Run it with a Python that has moto[server]:

cargo build --release && python benches/private_ca.py target/release/strongroom

It needs `openssl`. The clients share the cores with the servers.
"""

from __future__ import annotations

import argparse
import http.client
import multiprocessing
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from beside_moto import LIMIT, client, servers

# Returns a call that has a connection of its own.
Connect = Callable[[], Callable[[], object]]

CLIENTS = (1, 4)
REVOKED = 1000
# Both servers support this key and signature.
RSA = ("RSA_2048", "SHA512WITHRSA")
EC = ("EC_prime256v1", "SHA256WITHECDSA")
REVOCATION = {
    "CrlConfiguration": {"Enabled": True, "S3BucketName": "crls", "ExpirationInDays": 7},
    "OcspConfiguration": {"Enabled": True},
}


class Root:
    """An active root with a CRL and OCSP, and the request for the certificates that it issues."""

    def __init__(self, port: int, algorithms: tuple[str, str], csr: bytes) -> None:
        key, signing = algorithms
        self.port = port
        self.pca = client("acm-pca", port)
        configuration = {"KeyAlgorithm": key, "SigningAlgorithm": signing, "Subject": {"CommonName": "Root"}}
        self.own = self.pca.create_certificate_authority(
            CertificateAuthorityType="ROOT",
            CertificateAuthorityConfiguration=configuration,
            RevocationConfiguration=REVOCATION,
        )
        del self.own["ResponseMetadata"]
        self.id = self.own["CertificateAuthorityArn"].rpartition("/")[2]
        self.order = self.own | {"Csr": csr, "SigningAlgorithm": signing, "Validity": {"Type": "DAYS", "Value": 90}}
        arn = self.issue(
            Csr=self.pca.get_certificate_authority_csr(**self.own)["Csr"],
            TemplateArn="arn:aws:acm-pca:::template/RootCACertificate/V1",
            Validity={"Type": "YEARS", "Value": 10},
        )
        self.pem = self.pca.get_certificate(**self.own, CertificateArn=arn)["Certificate"]
        self.pca.import_certificate_authority_certificate(**self.own, Certificate=self.pem)

    def issue(self, **members: object) -> str:
        return str(self.pca.issue_certificate(**self.order | members)["CertificateArn"])

    def issuing(self) -> Callable[[], object]:
        pca = client("acm-pca", self.port)
        return lambda: pca.issue_certificate(**self.order)

    def fetching(self, path: str, content: bytes, body: bytes | None = None) -> Connect:
        """Returns requests for a CRL or, with a `body`, for an OCSP answer. The answer must contain `content`."""

        def connect() -> Callable[[], None]:
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=LIMIT)

            def fetch() -> None:
                if body:
                    connection.request("POST", path, body, {"Content-Type": "application/ocsp-request"})
                else:
                    connection.request("GET", path)
                answer = connection.getresponse().read()
                assert content in answer, answer[:200]

            return fetch

        return connect


def main() -> None:
    parser = argparse.ArgumentParser(description="Measures Private CA beside moto.")
    parser.add_argument("strongroom", help="the program, such as target/release/strongroom")
    parser.add_argument("--rounds", type=int, default=7, help="rounds for each row and server (default: 7)")
    parser.add_argument("--seconds", type=float, default=1, help="length of a round (default: 1)")
    options = parser.parse_args()
    csr = openssl("req -new -newkey rsa:2048 -nodes -keyout /dev/null -subj /CN=shop.example")
    with servers(options.strongroom) as (own, moto):
        rows: dict[str, list[Connect]] = {
            "`IssueCertificate`, RSA-2048 with SHA-512": [Root(port, RSA, csr).issuing for port in (own, moto)],
            "`IssueCertificate`, P-256 with SHA-256": [Root(own, EC, csr).issuing],
        }
        rows |= revocation(Root(own, RSA, csr))
        print("| request | clients | Strongroom, a second | moto, a second | ratio |\n|---|---|---|---|---|")
        for name, sides in rows.items():
            for clients in CLIENTS:
                rounds = [[rate(side, clients, options.seconds) for side in sides] for _ in range(options.rounds)]
                ours, *theirs = (statistics.median(rates) for rates in zip(*rounds))
                beside = f"{theirs[0]:,.1f} | {ours / theirs[0]:.1f}" if theirs else "– | –"
                print(f"| {name} | {clients} | {ours:,.0f} | {beside} |", flush=True)


def revocation(root: Root) -> dict[str, list[Connect]]:
    """Revokes certificates, and returns the rows that ask for the last of them."""
    for _ in range(REVOKED):
        serial = root.issue().rpartition("/")[2]
        root.pca.revoke_certificate(**root.own, CertificateSerial=serial, RevocationReason="SUPERSEDED")
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "root.crt").write_text(root.pem)
        request = openssl(f"ocsp -issuer root.crt -serial 0x{serial} -no_nonce -reqout -", folder)
    content = bytes.fromhex(serial).lstrip(b"\0")
    return {
        f"the same CRL, {REVOKED:,} entries": [root.fetching(f"/crl/{root.id}.crl", content)],
        "the same OCSP answer": [root.fetching(f"/ocsp/{root.id}", content, request)],
    }


def rate(connect: Connect, clients: int, seconds: float) -> float:
    """Returns the calls per second of all clients together. Each is a process, because threads would share one core."""
    context = multiprocessing.get_context("fork")
    start, rates = context.Barrier(clients), context.Queue()

    def work() -> None:
        call = connect()
        call()
        start.wait(LIMIT)
        begun, calls = time.perf_counter(), 0
        while (elapsed := time.perf_counter() - begun) < seconds:
            call()
            calls += 1
        rates.put(calls / elapsed)

    workers = [context.Process(target=work, daemon=True) for _ in range(clients)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join(seconds + LIMIT)
        if worker.exitcode != 0:
            raise SystemExit("A client failed or hangs, so the measurement ends.")
    return float(sum(rates.get(timeout=LIMIT) for _ in workers))


def openssl(line: str, folder: str | None = None) -> bytes:
    return subprocess.run(["openssl", *line.split()], cwd=folder, capture_output=True, check=True, timeout=LIMIT).stdout


if __name__ == "__main__":
    main()
