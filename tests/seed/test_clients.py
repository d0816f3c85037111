"""Real clients use the keys of one seed file, and no other command has run."""

import subprocess

from project import MODULE, PASSWORD, PIN, ProjectCase, end, free_port, is_listening, main, wait_until

NGINX = """
daemon off;
master_process off;
pid nginx.pid;
events {{ }}
http {{
  access_log off;
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  server {{
    listen 127.0.0.1:{port} ssl;
    ssl_certificate home/public/default/web.crt;
    ssl_certificate_key "engine:pkcs11:{key}";
    return 200 "served";
  }}
}}
"""
ENGINE = f"""
openssl_conf = openssl_init
[openssl_init]
engines = engines
[engines]
pkcs11 = pkcs11
[pkcs11]
MODULE_PATH = {MODULE}
init = 1
"""
KEY = f"pkcs11:token=test;object=web;type=private;pin-value=app:{PIN}"


class Standard(ProjectCase):
    profile = "standard"

    def test_nginx_jarsigner_and_openssl_use_the_keys(self):
        self.write_seed(
            'label = "web", id = "01", file = ["root.crt", "web.key", "web.crt", "issuer.crt"]',
            f'label = "client", file = "client.p12", password = "{PASSWORD}"',
            'label = "signer", type = "ec:secp256r1", self_signed = "CN=signer, O=Example"',
            'label = "pair", type = "ec:P-384"',
            'label = "orders", type = "aes:32", extractable = true',
            'label = "kek", type = "aes:32", wrap = true, unwrap = true',
            'label = "mac", type = "generic:32", file = "aes.bin"',
        )
        self.up(f"--profile {self.profile}")

        self.check_nginx()
        self.check_jarsigner()
        self.check_cms()
        self.check_repetition()

    def check_nginx(self):
        port = free_port()
        (self.root / "nginx.conf").write_text(NGINX.format(port=port, key=KEY))
        (self.root / "engine.cnf").write_text(ENGINE)
        line = ["nginx", "-p", self.root, "-e", "error.log", "-c", "nginx.conf"]
        nginx = subprocess.Popen(line, env=self.env | {"OPENSSL_CONF": str(self.root / "engine.cnf")})
        self.addCleanup(end, nginx)
        wait_until(lambda: is_listening(port) or nginx.poll(), lambda: "NGINX doesn't listen")

        # The client knows only the root, so the server must send the whole chain.
        curl = f"curl -sS --noproxy '*' --cacert root.crt --resolve localhost:{port}:127.0.0.1 https://localhost:{port}"
        self.assertEqual(self.shell(curl), "served")

    def check_jarsigner(self):
        (self.root / "hsm.cfg").write_text(f"name = Seed\nlibrary = {MODULE}\nslotListIndex = 0\n")
        token = f"-keystore NONE -storetype PKCS11 -addprovider SunPKCS11 -providerArg hsm.cfg -storepass app:{PIN}"

        for alias, subjects in ("client", ["client", "issuer", "root"]), ("signer", ["signer"]):
            listed = self.shell(f"""
                rm -rf app.jar META-INF
                python3 -m zipfile -c app.jar hsm.toml
                jarsigner -J-XX:TieredStopAtLevel=1 {token} -sigfile SEED app.jar {alias} > /dev/null
                python3 -m zipfile -e app.jar .
                openssl cms -verify -noverify -binary -inform DER -in META-INF/SEED.EC -content META-INF/SEED.SF \
                    -certsout chain.pem -out /dev/null 2> /dev/null
                openssl storeutl -noout -text -certs chain.pem | sed -n 's/.*Subject:.*CN *= *//p'
            """)
            self.assertEqual(sorted(listed.split()), subjects)

    def check_cms(self):
        # In FIPS mode, CloudHSM doesn't decrypt with the padding of PKCS#1 v1.5.
        padding = "-keyopt rsa_padding_mode:oaep" if self.profile == "cloudhsm" else ""
        decrypted = self.shell(f"""
            printf order | openssl cms -encrypt -aes256 -out order.cms -recip home/public/default/web.crt {padding}
            openssl cms -decrypt -in order.cms -engine pkcs11 -keyform engine -inkey '{KEY}' 2> /dev/null
        """)
        self.assertEqual(decrypted, "order")

    def check_repetition(self):
        before = self.strongroom("node list")["nodes"][0]["revision"]
        self.assertEqual(self.up()["warnings"], [])
        self.assertEqual(self.strongroom("node list")["nodes"][0]["revision"], before)


class Strict(Standard):
    profile = "strict"


class CloudHsm(Standard):
    profile = "cloudhsm"


if __name__ == "__main__":
    main()
