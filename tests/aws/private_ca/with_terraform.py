"""Terraform applies tests/aws/private_ca/private_ca.tf with versions 5 and 6 of its provider for AWS.

This belongs to the full level. At the default one, like_terraform.py makes the provider's calls.
"""

import json
import shutil
import sys
import urllib.request
from pathlib import Path

from common import LIMIT, Case, csr, main
from cryptography import x509

# The tests run in the Python environment of the target directory.
TARGET = Path(sys.prefix).parent


def installed(name):
    """Returns the path of a file or folder that `cargo xtask tools --full` installs."""
    path = TARGET / "terraform" / name
    assert path.exists(), f"{path} is missing: run `cargo xtask tools --full`"
    return path


class Provider6(Case):
    release = 6
    # The provider has to wait for authorities and certificates, as on AWS.
    settings = "transition_delay_seconds = 1\n"

    def setUp(self):
        self.program = installed("cli/bin/terraform")
        mirror = installed(f"aws-{self.release}/plugins")
        settings = f'provider_installation {{\n  filesystem_mirror {{ path = "{mirror}" }}\n}}\n'
        self.env = self.service.env | {
            "TF_CLI_CONFIG_FILE": str(self.service.file(settings)),
            "TF_CLI_ARGS": "-no-color",
            "TF_INPUT": "0",
            "TF_VAR_endpoint": self.service.endpoint,
            # Terraform would ask its makers for newer versions.
            "CHECKPOINT_DISABLE": "1",
            # Each start of the provider takes half as long if it collects less garbage.
            "GOGC": "400",
        }
        shutil.copy(Path(__file__).with_name("private_ca.tf"), self.service.root)
        self.service.file(csr(), "server.csr")

    def terraform(self, *arguments):
        return self.service.run(self.program, *arguments, env=self.env, limit=600).stdout.decode()

    def test_it_applies_plans_no_changes_updates_and_destroys(self):
        self.terraform("init")
        self.assertIn("9 added, 0 changed, 0 destroyed", self.terraform("apply", "-auto-approve"))
        self.assertIn("No changes.", self.terraform("plan", "-detailed-exitcode"))
        outputs = {name: output["value"] for name, output in json.loads(self.terraform("output", "-json")).items()}
        leaf, chain = self.service.file(outputs["certificate"]), self.service.file(outputs["chain"])
        check = ["-verify_hostname", "shop.example", "-crl_download", "-crl_check"]
        self.service.run("openssl", "verify", "-CAfile", chain, *check, leaf)

        cname = f"localhost:{self.service.port}"
        self.env["TF_VAR_crl"] = json.dumps({"days": 2, "cname": cname})
        self.assertIn("0 added, 1 changed, 0 destroyed", self.terraform("apply", "-auto-approve"))
        self.assertIn("No changes.", self.terraform("plan", "-detailed-exitcode"))
        url = f"http://{cname}/crl/{outputs['authority'].rpartition('/')[2]}.crl"
        with urllib.request.urlopen(url, timeout=LIMIT) as answer:
            crl = x509.load_der_x509_crl(answer.read())
        self.assertEqual((crl.next_update_utc - crl.last_update_utc).days, 2)

        self.assertIn("9 destroyed", self.terraform("destroy", "-auto-approve"))
        authorities = self.pca.list_certificate_authorities()["CertificateAuthorities"]
        self.assertEqual([authority["Status"] for authority in authorities], ["DELETED"] * 2)


class Provider5(Provider6):
    release = 5


if __name__ == "__main__":
    main()
