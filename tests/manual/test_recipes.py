"""The recipes for OpenSSL, NGINX and Java, with this system's versions, and at the full level with newer ones."""

import unittest

import pages
from reader import BIN, Reader

TARGET = BIN.parent
# The title of the page. The commands below it start the cluster that all recipes use.
INTRODUCTION = "Connecting PKCS#11 clients"
TEMPORARY = "".join(f"{kind}_temp_path {kind}; " for kind in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"])
VERIFY = "openssl dgst -sha256 -verify <(openssl x509 -in web.pem -pubkey -noout) -signature data.sig data"
JAVA = """
import java.security.*;

class Recipe {
    public static void main(String[] arguments) throws Exception {
        %s
        signature.update(new byte[] {1});
        Signature inSoftware = Signature.getInstance("SHA256withECDSA", "SunEC");
        inSoftware.initVerify(store.getCertificate("java"));
        inSoftware.update(new byte[] {1});
        System.exit(inSoftware.verify(signature.sign()) ? 0 : 1);
    }
}
"""


class Recipe(Reader):
    page = "docs/guides/clients.md"

    def type_sections(self, *headings):
        self.left = [command for heading in headings for command in pages.commands(self.page, heading)]
        while self.left:
            self.through(self.left[0].text)

    def enter_debian_13(self):
        self.assertTrue((TARGET / "debian-13/usr").is_dir(), "Debian 13 is missing: run `cargo xtask tools --full`")
        # The shell has mounts of its own.
        self.type(f"mount --bind {TARGET}/debian-13/usr /usr && hash -r")

    def engine(self):
        self.type_sections(INTRODUCTION, "OpenSSL", "The PKCS#11 engine")
        self.type(VERIFY)
        self.type("export OPENSSL_CONF=$PWD/engine.cnf")
        self.nginx(self.blocks("nginx")[1])

    def provider(self):
        self.type_sections(INTRODUCTION, "OpenSSL", "pkcs11-provider")
        self.type(f"OPENSSL_CONF= {VERIFY}")
        self.nginx("ssl_certificate_key /path/to/web.key;")

    def nginx(self, key):
        """Serves requests with the page's configuration, before and after a reload."""
        text = self.blocks("nginx")[0].replace("ssl_certificate_key /path/to/web.key;", f"{key} return 200 $pid;")
        text = text.replace("/path/to", str(self.folder)).replace("http {", f"http {{ access_log off; {TEMPORARY}")
        self.save("nginx.conf", f"user root; pid nginx.pid; error_log nginx.log;\n{text}")
        self.type("worker() { OPENSSL_CONF= curl -fsS --max-time 20 --cacert web.pem https://localhost; }")

        self.type("nginx -e stderr -p $PWD -c nginx.conf < /dev/null")
        self.type("first=$(worker) && kill -HUP $(< nginx.pid)")
        self.type("while [ -e /proc/$first ]; do sleep 0.05; done; worker", r"^\d+")

    def java(self):
        self.type("export JAVA_TOOL_OPTIONS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData'")
        self.type_sections(INTRODUCTION, "Java (SunPKCS11)")
        self.save("Recipe.java", JAVA % self.blocks("java")[0])
        self.type("java Recipe.java")

        keytool = pages.commands(self.page, "Java (SunPKCS11)")[1].text.replace("-alias java", "-alias rsa")
        self.type(keytool.replace("EC -groupname secp256r1", "RSA -keysize 2048 -providerName SunPKCS11-Strongroom"))
        self.type("strongroom key list --filter attr.id=0x727361 attr.local=true", "private-key")


class Engine(Recipe):
    def follow(self):
        self.engine()


class Java(Recipe):
    def follow(self):
        self.java()


class NewerEngine(Recipe):
    def follow(self):
        self.enter_debian_13()
        self.engine()


class NewerProvider(Recipe):
    def follow(self):
        # Debian 12 has no pkcs11-provider.
        is_installed, _ = self.terminal.type('test -e "$(openssl info -modulesdir)/pkcs11.so"')
        if not is_installed:
            self.enter_debian_13()
        self.provider()


class OlderJava(Recipe):
    def follow(self):
        for version in (17, 21):
            self.type(f"export PATH={TARGET}/java/{version}/bin:$PATH")
            self.type("javac --version", f"javac {version}")
            self.java()


class NewerOpenSsl(Recipe):
    page = "docs/guides/openssl.md"

    def follow(self):
        for version in ("3.5", "4.0"):
            self.type(f"mkdir {version} && cd {version} && PATH={TARGET}/openssl/{version}/bin:$PATH")
            self.type("openssl version", f"^OpenSSL {version}")
            # Its last command verifies the certificate.
            self.type_sections("Using the OpenSSL engine and provider")


if __name__ == "__main__":
    unittest.main(defaultTest=[case.__name__ for case in Recipe.__subclasses__()], verbosity=2)
