"""The guides to CloudHSM's API and scripts lead from nothing to a signature with a shared key, over mutual TLS."""

import json
import sys

import pages
from linked_steps import sign_csr, start_api
from reader import Reader, main


class Api(Reader):
    page = "docs/guides/cloudhsm-api.md"

    def follow(self):
        self.save("create.py", self.blocks("python")[0])
        self.placeholders["python3"] = sys.executable
        # The reader may have a daemon from the README.
        self.type("strongroom up")


class Scripts(Reader):
    page = "docs/guides/cloudhsm-scripts.md"

    def follow(self):
        self.type(f"sh {pages.ROOT}/tests/support/private_opt.sh")
        self.type('sudo() { env -i PATH="$PATH" "$@"; }')
        self.provide_current_model()

        start_api(self)
        self.before("initialize-cluster")
        sign_csr(self)
        self.through("set-enforcement")
        # The application must get along without the daemon's sockets.
        self.type("mv h/s h/elsewhere")
        sign = self.left[self._index("--sign")].text
        self.through("-verify letters.pem", "Verified OK")

        bare = "CLOUDHSM_CONFIG_FILENAME=$PWD/bare.cfg"
        self.type(f"rm letter.sig && {bare} configure-pkcs11 --cluster-id $ID")
        self.type(f"{bare} {sign}", "without a client certificate", ok=False)
        self.type(f"test ! -e letter.sig && {sign}")
        self.type("openssl dgst -sha256 -verify letters.pem -signature letter.sig letter", "Verified OK")
        self.type("cloudhsm-cli key list", '"total_key_count": 2')

    def provide_current_model(self):
        """Gives any AWS CLI the options of today's API."""
        import botocore.loaders

        model = botocore.loaders.Loader().load_service_model("cloudhsmv2", "service-2")
        model["metadata"] |= {"protocol": "json", "protocols": ["json"]}
        folder = self.folder / "models/cloudhsmv2/2017-04-28"
        folder.mkdir(parents=True)
        (folder / "service-2.json").write_text(json.dumps(model))
        self.type("export AWS_DATA_PATH=$PWD/models")


if __name__ == "__main__":
    main()
