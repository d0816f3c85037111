"""The test of docs/guides/test-keys.md."""

from reader import Reader, main


class TestKeys(Reader):
    page = "docs/guides/test-keys.md"

    def follow(self):
        self.save("hsm.toml", self.blocks("toml")[0])
        self.save("check.sh", self.blocks("text")[0])
        self.through("--pin 1234 -O", "label: +orders")
        self.through("key import file --label partner", "certificate")
        self.through("--profile cloudhsm", "signer")


if __name__ == "__main__":
    main()
