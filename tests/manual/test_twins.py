"""docs/guides/twins.md leads from a token to its twin."""

import re

from reader import Reader, main


class Twins(Reader):
    page = "docs/guides/twins.md"

    def follow(self):
        self.save("softhsm2.conf", f"directories.tokendir = {self.folder}/tokens\n")
        self.type("mkdir tokens && export SOFTHSM2_CONF=$PWD/softhsm2.conf")
        self.type("softhsm2-util --init-token --free --label test --pin 1234 --so-pin 123456")
        self.save("run-tests", 'pkcs11-tool --module "$PKCS11_MODULE" -l -p "$PKCS11_PIN" -k --key-type rsa:1024\n')
        self.type("chmod +x run-tests")
        self.placeholders["libvendor.so"] = "/usr/lib/softhsm/libsofthsm2.so --quick"
        answers = [("yes/no", "yes"), ("User PIN", "1234")]
        self.through("--output", "session objects", r"Wrote \d+ results", "0 objects, as before", answers=answers)
        self.through("probe compare", "Only device.toml rejects", "mechanisms:")
        self.through("./run-tests", "Key pair generated")
        self.save("device.toml", self.blocks("toml")[0])
        self.type("strongroom run --profile device.toml ./run-tests", "CKR_KEY_SIZE_RANGE", ok=False)
        self.through("STRONGROOM_TWIN", "Key pair generated")
        self.through("trace summary", r"\s+".join(map(re.escape, self.blocks("text")[0].split())))
        self.other_tables_apply()

    def other_tables_apply(self) -> None:
        calls = {
            "--list-slots": "model +: Example HSM",
            "--hash -m MD5 -i aes.key": "mechanisms: MD5 is CKR_MECHANISM_INVALID",
            "--write-object aes.key --type secrkey --key-type AES:32": "create aes: plain is CKR_TEMPLATE_INCONSISTENT",
            "--keygen --key-type AES:32 --usage-wrap --usage-decrypt": "together generate aes: .* is CKR_TEMPLATE_INC",
            "--keygen --key-type AES:32 --usage-decrypt": "Key generated",
        }
        tool = 'pkcs11-tool --module "$PKCS11_MODULE" -l -p "$PKCS11_PIN"'
        self.save("aes.key", 32 * "k")
        self.save("calls", "".join(f"{tool} {options}\n" for options in calls))
        self.type("STRONGROOM_LOG=warn strongroom run --profile device.toml sh calls", *calls.values())


if __name__ == "__main__":
    main()
