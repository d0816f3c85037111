"""The tests of docs/guides/kms.md, and the company of docs/guides/kms-key-stores.md that shares a key."""

from linked_steps import sign_csr, start_api
from reader import Reader, main


class Kms(Reader):
    page = "docs/guides/kms.md"

    def follow(self):
        self.provide_pytest()
        self.save("test_kms.py", "\n\n".join(self.blocks("python")))
        # The fixture would take the endpoint that guards this shell for another emulator.
        self.type("AWS_ENDPOINT_URL= pytest -q", "6 passed")
        self.save("seed.yaml", self.blocks("yaml")[0])
        self.through("--kms-seed", "us-east-1:123456789012:key/00000000-0000-4000-8000-000000000001")
        start_api(self)
        self.through("kms()")
        self.type("echo 'fault = [{ stop = \"all\" }]' | strongroom fault load - --cluster aws-kms")
        self.type("AWS_MAX_ATTEMPTS=1 kms create-key", "DependencyTimeoutException", ok=False)
        self.type("strongroom fault clear --cluster aws-kms")
        self.through("kms encrypt", "CiphertextBlob")


class KeyStores(Reader):
    page = "docs/guides/kms-key-stores.md"

    def follow(self):
        start_api(self)
        self.before("initialize-cluster")
        sign_csr(self)
        self.through("provider kms decrypt", "Dear reader")
        self.through("provider kms decrypt", "KMSInvalidStateException", "lost access")
        self.through("provider kms decrypt", "Dear reader")
        self.type("strongroom key list --cluster $ID --verbose", "arn:aws:kms:us-east-1:123456789012:key/")


if __name__ == "__main__":
    main()
