"""Java and Go verify chains, and refuse revoked certificates by the CRLs and OCSP responders that these name."""

import sys
from pathlib import Path

from common import REVOCATION, Case, main, root, subordinate
from daemon import WERROR

HERE = Path(__file__).resolve().parent
PARTITIONED = REVOCATION | {"CrlConfiguration": REVOCATION["CrlConfiguration"] | {"CrlType": "PARTITIONED"}}


class Verifiers(Case):
    def java(self):
        # Starting takes most of the time.
        quick = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
        source = HERE / "Revocation.java"
        self.service.run("javac", *(f"-J{option}" for option in quick), "-Xlint:all", *WERROR, "-d", ".", source)
        return ["java", *quick, "-cp", ".", "Revocation"]

    def go(self):
        # Debian's package with OCSP is a folder of sources, not a module.
        env = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOCACHE": str(Path(sys.prefix).parent / "go")}
        program = self.service.file()
        self.service.run("go", "build", "-o", program, HERE / "revocation.go", env=self.service.plain | env, limit=240)
        return [program]

    def test_they_accept_a_chain_until_one_of_its_certificates_is_revoked(self):
        top = root(self.pca, key="RSA_2048", signing="SHA256WITHRSA", RevocationConfiguration=REVOCATION)
        complete = subordinate(top, "Complete", RevocationConfiguration=REVOCATION)
        partitioned = subordinate(top, "Partitioned", RevocationConfiguration=PARTITIONED)
        closed = subordinate(top, "Closed", RevocationConfiguration=REVOCATION)
        leaves = [authority.issue() for authority in (complete, complete, partitioned, partitioned, closed)]
        files = [self.service.file(f"{leaf.pem}\n{leaf.chain}\n") for leaf in leaves]
        programs = {"Java": self.java(), "Go": self.go()}

        def expect(*verdicts):
            for language, program in programs.items():
                lines = self.service.run(*program, *files).stdout.decode().splitlines()
                self.assertEqual(lines[0::2], list(verdicts), f"{language} by CRL")
                self.assertEqual(lines[1::2], list(verdicts), f"{language} by OCSP")

        expect(*["good"] * len(leaves))
        complete.revoke(leaves[0], "KEY_COMPROMISE")
        partitioned.revoke(leaves[2], "UNSPECIFIED")
        serial = f"{closed.certificate.serial_number:x}"
        top.call("revoke_certificate", CertificateSerial=serial, RevocationReason="CESSATION_OF_OPERATION")
        expect(
            "certificate 0 is revoked for reason 1",
            "good",
            "certificate 0 is revoked for reason 0",
            "good",
            "certificate 1 is revoked for reason 5",
        )


if __name__ == "__main__":
    main()
