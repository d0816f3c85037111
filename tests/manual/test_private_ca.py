"""In docs/private-ca.md, a company issues certificates for mutual TLS, and revokes one."""

from reader import Reader, main


class PrivateCa(Reader):
    page = "docs/private-ca.md"

    def follow(self):
        self.through("visit | grep", "Subject: CN=till.example")
        self.through("ocsp client.crt", "Response verify OK", "client.crt: good")
        self.through("ocsp client.crt", "Response verify OK", "client.crt: revoked")
        self.through("openssl verify", "lookup: certificate revoked", "The CRL lists the client")
        self.through("visit ||", "The server refuses the client")
        self.type("wait; cat server.log", "certificate revoked")
        self.through("s3 cp", "certificateArn", "KEY_COMPROMISE")


if __name__ == "__main__":
    main()
