"""The guide to moving from SoftHSM: SoftHSM mode, and importing tokens. `tests/packages` builds its Dockerfile."""

import re

import pages
from reader import MODULE, UP, Reader, copy, main
from terminal import Unseen

OBJECTS = "pkcs11-tool --module $MODULE --list-objects --login"


class SoftHsm(Reader):
    page = "docs/guides/softhsm.md"

    def follow(self):
        self.softhsm_mode()
        self.type(f"cd {self.folder}")
        self.clusters()

    def softhsm_mode(self):
        library = self.folder / "libsofthsm2.so"
        on = f"strongroom softhsm on --force --path {library}"
        self.placeholders["on --path"] = "on --force --path"
        self.placeholders["sudo strongroom softhsm on"] = on
        self.placeholders["sudo strongroom softhsm off"] = f"strongroom softhsm off --path {library}"
        self.placeholders["explore --"] = "explore --calls C_Login --failures error --"
        self.type("mkdir -p project/tokens && cd project && export SOFTHSM2_CONF=softhsm2.conf")
        self.save("project/softhsm2.conf", "directories.tokendir = tokens\n")
        self.save("project/Makefile", "check:\n\tpkcs11-tool --module $(LIB) --pin 1234 --show-info -O\n")
        self.save("project/plan.toml", '[[fault]]\nfunction = "C_Login"\nreturn = "CKR_DEVICE_ERROR"\n')
        self.type("softhsm2-util --init-token --free --label test --pin 1234 --so-pin 123456")

        self.type(f"export LIB={library}")
        self.through("make check", "Strongroom in place of SoftHSM")
        self.through("softhsm off", "as it was")

        self.type("export LIB=/usr/lib/softhsm/libsofthsm2.so")
        self.through("switched make check", "Strongroom in place of SoftHSM")
        self.through("switched strongroom explore", "C_Login")
        self.type("make check", "Implementation of PKCS11")

        self.type(f"export LIB={library}")
        self.type(on)
        self.through("run --faults", "CKR_DEVICE_ERROR", ok=False)
        self.through("test down", "Stopped")

    def clusters(self):
        self.type(f"MODULE={MODULE}; {UP} && strongroom key generate-symmetric aes --label web --key-length-bytes 32")
        self.type("openssl genpkey -algorithm EC -pkeyopt group:P-256 -out key.pem")
        self.save("softhsm2.conf", f"directories.tokendir = {self.folder}/tokens\n")
        self.type("mkdir tokens && export SOFTHSM2_CONF=$PWD/softhsm2.conf")
        self.import_token()
        self.counterparts()
        empty = self.type("strongroom up --cluster empty --uninitialized")
        self.type("SLOT=" + copy(r"^ *slot +(\d+)", empty))
        self.through("--init-pin")
        self.type(f"{OBJECTS} --token-label mine --pin 1234-user")
        self.type(f"{OBJECTS} --token-label old --pin former-pin", "label: +moved")
        self.type(f"{OBJECTS} --token-label default --pin app:1234-secret", "label: +web")
        self.old_script()

    def old_script(self):
        script = [self.left.pop(0).text for _ in pages.split(self.blocks("sh")[-2])]
        script += [
            'softhsm2-util --module "$PKCS11_MODULE" --show-slots',
            'pkcs11-tool --module "$PKCS11_MODULE" --token-label ca --login --pin 5678 --list-objects',
            'pkcs11-tool --module "$PKCS11_MODULE" --pin 1234 --sign -m ECDSA-SHA256 --id 01 -f openssl -i key.pem -o sig',
        ]
        self.save("run-tests", "\n".join(["#!/bin/sh -e", *script]))
        self.type("chmod +x run-tests")
        initialized = 2 * ["has been initialized"]
        self.through("./run-tests", *initialized, "has been imported", "Strongroom", "Label: +test", "Label: +ca")
        self.type("openssl dgst -sha256 -prverify key.pem -signature sig key.pem", "Verified OK")

    def import_token(self):
        self.placeholders["/etc/softhsm/"] = f"{self.folder}/"
        self.type("softhsm2-util --init-token --free --label old --pin former-pin --so-pin 1234-officer")
        self.type("softhsm2-util --import key.pem --token old --label moved --id 02 --pin former-pin")
        self.through("import softhsm", "(?i)slot", answers=[("PIN", Unseen("former-pin"))])
        self.type("cat $STRONGROOM_HOME/client.toml", 'name = "old"', 'ec_point = "der"')

    def counterparts(self):
        rows = re.findall(r"(?m)^\| `(--[^`]+)` \| `([^`]+)`", (pages.ROOT / self.page).read_text())
        counterparts = dict(rows)
        actions = self.type("softhsm2-util --help").partition("Options:")[0]
        self.assertLessEqual(set(re.findall(r"(?m)^  (--[a-z-]+)", actions)) - {"--help"}, set(counterparts))
        objects = f"{OBJECTS} --token-label 'My Token' --pin 1234"
        self.type(counterparts.pop("--init-token"))
        self.type(counterparts.pop("--show-slots"), "token label +: My Token")
        self.type(counterparts.pop("--import"))
        self.type(objects, "Private Key Object", "label: +web", r"ID: +(1 \(0x)?01", "Usage: +sign")
        self.type("openssl rand -out aes.key 32")
        self.type(counterparts.pop("--import --aes"))
        self.type(objects, "AES length 32", "label: +data")
        self.type(counterparts.pop("--delete-token"))
        self.type(objects, "No slot with token named", ok=False)
        self.type(counterparts.pop("--version"), r"strongroom \d")
        self.assertEqual(counterparts, {})


if __name__ == "__main__":
    main()
