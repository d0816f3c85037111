"""In docs/guides/private-ca.md, a company issues certificates for mutual TLS, and revokes one."""

import sys

from linked_steps import start_api
from reader import Reader, main


class PrivateCa(Reader):
    page = "docs/guides/private-ca.md"

    def follow(self):
        self.save("root.py", self.blocks("python")[0])
        self.placeholders["python3"] = sys.executable
        self.through("root.py")
        start_api(self)
        self.through("visit | grep", "Subject: CN=till.example")
        self.through("ocsp client.crt", "Response verify OK", "client.crt: good")
        self.through("ocsp client.crt", "Response verify OK", "client.crt: revoked")
        self.through("openssl verify", "lookup: certificate revoked", "The CRL lists the client")
        self.through("visit ||", "The server refuses the client")
        self.type("wait; cat server.log", "certificate revoked")
        self.through("s3 cp", "certificateArn", "KEY_COMPROMISE")
        self.save("later.toml", self.blocks("toml")[0])
        for command, status in [("load later.toml", "EXPIRED"), ("clear", "ACTIVE")]:
            self.type(f"strongroom fault {command}")
            self.type("pca describe-certificate-authority --certificate-authority-arn $CA | cat", status)
        self.save("sign.toml", '[[fault]]\nfunction = "C_Sign"\nstop = 0')
        self.type("strongroom fault load sign.toml --cluster aws-private-ca", "waits for a PKCS#11 call")


if __name__ == "__main__":
    main()
