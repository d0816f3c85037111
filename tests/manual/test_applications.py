"""The pages that connect applications to a cluster."""

import os
import re
import shutil
import sys

from reader import MODULE, UP, Reader, copy, main
from terminal import Unseen

PIN = Unseen("app:1234-secret")


class FirstKey(Reader):
    page = "docs/start/first-key.md"

    def follow(self):
        self.through("strongroom up", "2 nodes", "token label +default", r"client\.toml")
        self.through("--list-objects", "Private Key Object", "label: +web")
        self.through("openssl dgst", "Verified OK")

        objects = "pkcs11-tool --module $MODULE --login --pin app:1234-secret --list-objects"
        self.before("cluster delete")
        self.type(objects, "label: +web")
        self.through("strongroom up")
        self.assertNotIn("web", self.type(objects))
        self.type("strongroom down")


class Clients(Reader):
    page = "docs/guides/clients.md"

    def follow(self):
        up = self.through("strongroom up", "token label +default")
        self.assertEqual(copy(r"^ *slot +(\d+)", up), "0")
        self.type("echo $MODULE", re.escape(copy(r"^ *module +(\S+)", up)))
        self.openssl()
        self.through("ssh-keygen -D", "^ssh-rsa ")
        self.type('eval "$(ssh-agent -s -P $MODULE)"')
        self.through("ssh-add", answers=[("passphrase", PIN)])
        self.type("ssh-add -l", r"web \(RSA\)")
        for program, prints in zip(self.blocks("python"), ["^[0-9a-f]{512}$", "'web'"], strict=True):
            self.save("program.py", program)
            self.type(f"{sys.executable} program.py", prints)
        self.through("p11tool", "Label: java")
        self.nss()
        self.own_files()

    def openssl(self):
        self.through("openssl dgst")
        self.type("openssl dgst -verify <(openssl x509 -in web.pem -pubkey) -signature data.sig data", "Verified OK")
        self.through("s_server")
        self.type("until ss -ltn | grep :4433; do sleep 0.1; done")
        self.type("curl -sS --cacert web.pem https://localhost:4433", "Ciphers supported")
        self.through("pkcs11-uri-pem")
        self.type("cat web.key", "PKCS#11 PROVIDER URI")

    def nss(self):
        self.type("openssl req -x509 -newkey ec -pkeyopt group:P-256 -nodes -subj /CN=mail -keyout k.pem -out c.pem")
        self.type("openssl pkcs12 -export -inkey k.pem -in c.pem -name mail -passout pass:of-the-file -out keys.p12")
        self.through("pk12util", "SUCCESSFUL", answers=[("pin for", PIN), ("PKCS12 file", Unseen("of-the-file"))])
        self.through("certutil -K", "mail", answers=[("pin for", PIN)])

    def own_files(self):
        self.type("stat -c %a pin", "^600$")
        self.save("home/own.toml", self.blocks("toml")[0])
        key = '"pkcs11:token=default;object=web;type=private?pin-source=file:$PWD/pin"'
        sign = f"openssl dgst -engine pkcs11 -keyform engine -sign {key} data"
        self.type(f"STRONGROOM_CONFIG=$PWD/home/own.toml {sign} | cmp - data.sig")


class OpenSsl(Reader):
    page = "docs/guides/openssl.md"

    def follow(self):
        self.through("run --openssl", "demo.crt: OK")
        self.type("openssl pkey -in demo.key -check -noout", "invalid", ok=False)
        self.type(f"MODULE={MODULE}; {UP}")
        self.through("openssl engine", r"\[ available \]")
        self.through("web.key -check", "Key is valid")
        self.through("-prverify", "Verified OK")
        self.through("api.key -check", "api.key needs the engine")
        self.through("dgst -sign safe.key", "safe.key needs the provider")


class Network(Reader):
    page = "docs/guides/network.md"

    def follow(self):
        self.type("ip address add 10.0.1.5 dev lo")
        self.type(f"{UP} && strongroom key generate-symmetric aes --label far --key-length-bytes 32")
        address_only, all_settings, client = self.blocks("toml")
        self.save("h/config.toml", address_only)
        addresses = ["10.0.1.5:2223", "10.0.1.5:2224"]
        up = self.through("up --listen", *addresses)
        self.type("strongroom node list", *addresses)
        shutil.copy(copy(r"CA for TLS +(\S+)", up), self.folder)
        # The other machine has the module, but not the daemon's data directory.
        self.type(f"mkdir other && export STRONGROOM_HOME=$PWD/other MODULE={MODULE}")
        self.through("pkcs11-tool", "label: +far", answers=[("PIN", PIN)])

        self.save("h/config.toml", all_settings)
        self.type("(STRONGROOM_HOME=$PWD/h; strongroom down && strongroom up --listen)", *addresses)
        self.save("own.toml", client)
        self.type(f"STRONGROOM_CONFIG=$PWD/own.toml pkcs11-tool --module $MODULE -l -p {PIN} -O", "label: +far")


class Testing(Reader):
    page = "docs/start/testing.md"

    def follow(self):
        # The reader's own test suite needs nothing but the variables.
        suite = "sh -c 'pkcs11-tool --module $PKCS11_MODULE --session-rw -l -p $PKCS11_PIN -O && strongroom status'"
        self.placeholders = {"pytest": suite}
        self.type(f"PATH={os.path.dirname(sys.executable)}:$PATH")
        self.through("pytest", "standard")

        # An earlier page in the same shell may have changed the directory.
        self.type(f"cd {self.folder}")
        [script] = self.blocks("text")
        seed, plan = self.blocks("toml")
        for name, content in {"sign.sh": script, "hsm.toml": seed, "plan.toml": plan}.items():
            self.save(name, content)
        self.assertNotIn("never fired", self.through("--faults", ok=False))
        self.through("fault node stop")
        self.through("create_key", "arn:aws:kms:us-east-1:123456789012:key/")


if __name__ == "__main__":
    main()
